#![no_main]

use kubesup_fuzz::{check, settings};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(settings::check_invariants, input));
