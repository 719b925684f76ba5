//! Random bytes from the system, for ids and seeds.

use rustix::io::Errno;
use rustix::rand::{GetRandomFlags, getrandom};

/// The error of a system that gives no random bytes.
#[derive(Debug, thiserror::Error)]
#[error("cannot get random bytes: {0}")]
pub(crate) struct EntropyError(Errno);

/// Returns random bytes from the system.
pub(crate) fn entropy() -> Result<[u8; 16], EntropyError> {
    let mut bytes = [0; 16];
    // Reads of up to 256 bytes are always complete and never interrupted.
    let got = getrandom(&mut bytes, GetRandomFlags::empty()).map_err(EntropyError)?;
    assert_eq!(got, 16, "the system gives small requests of random bytes whole");
    Ok(bytes)
}
