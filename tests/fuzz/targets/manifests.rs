#![no_main]

use kubesup_fuzz::{check, manifests};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(manifests::check_invariants, input));
