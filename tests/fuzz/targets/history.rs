#![no_main]

use kubesup_fuzz::{check, history};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(history::check_invariants, input));
