//! The target `bucket` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quipu_fuzz::bucket::run(data));
