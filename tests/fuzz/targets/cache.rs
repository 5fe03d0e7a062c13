#![no_main]

use kubesup_fuzz::{cache, check};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(cache::check_invariants, input));
