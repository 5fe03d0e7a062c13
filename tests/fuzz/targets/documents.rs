#![no_main]

use kubesup_fuzz::{check, documents};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(documents::check_invariants, input));
