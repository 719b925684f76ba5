//! The target `registry` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quipu_fuzz::registry::run(data));
