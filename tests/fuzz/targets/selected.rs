#![no_main]

use kubesup_fuzz::{check, selected};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(selected::check_invariants, input));
