#![no_main]

use kubesup_fuzz::{check, requests};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(requests::check_invariants, input));
