#![no_main]

use kubesup_fuzz::{check, lease};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(lease::check_invariants, input));
