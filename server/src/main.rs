//! The `quipu` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;
use quipu::Linking;

/// The global allocator is mimalloc, because one thread allocates the memory of a request and
/// another one, the lane, frees it.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    quipu::run(if cfg!(target_feature = "crt-static") { Linking::Static } else { Linking::Dynamic })
}
