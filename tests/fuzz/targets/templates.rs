#![no_main]

use kubesup_fuzz::{check, templates};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(templates::check_invariants, input));
