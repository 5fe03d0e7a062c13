#![no_main]

use kubesup_fuzz::{check, documents};

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(documents::hold, input));
