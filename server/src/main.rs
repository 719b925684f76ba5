//! The `quipu` binary, and its allocator.
//!
//! One thread allocates the memory of a request, and another one, the lane, frees it. Both
//! allocators are made for that, whichever C library the system has.

use std::process::ExitCode;

use quipu::Linking;

/// mimalloc builds wherever there is a C compiler. It has pages for each thread and size, and a page
/// with one object in use keeps the room of its largest burst. So memory creeps up.
#[cfg(not(feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The packages have jemalloc. Its build needs `make`, and a path without spaces.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The options of jemalloc, as a pointer to a C string. All threads share one arena and cache little,
/// because most of them are idle. One thread returns free pages. Huge pages would keep them.
#[cfg(feature = "jemalloc")]
#[expect(unsafe_code, reason = "jemalloc finds its options by the name of this symbol")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static JEMALLOC_OPTIONS: &u8 = &c"narenas:1,tcache_max:1024,tcache_nslots_small_max:32,\
    background_thread:true,max_background_threads:1,dirty_decay_ms:2000,thp:never"
    .to_bytes_with_nul()[0];

fn main() -> ExitCode {
    quipu::run(if cfg!(target_feature = "crt-static") { Linking::Static } else { Linking::Dynamic })
}
