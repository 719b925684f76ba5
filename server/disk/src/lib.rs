//! A broker's storage on real files, and what depends on the operating system.
//!
//! Every record passes through this package, so it is optimized for speed. The rest of the server
//! is optimized for size, which compiles much sooner.

pub mod descriptors;
pub mod guarded_disk;
pub mod platform;
pub mod real_disk;
pub mod start;
pub mod test_mode;
