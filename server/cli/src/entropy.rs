//! Random bytes from the system, for ids and seeds.

use ring::rand::{Random, SystemRandom, generate};

/// The error of a system that gives no random bytes.
#[derive(Debug, thiserror::Error)]
#[error("cannot get random bytes from the operating system")]
pub struct EntropyError;

/// Returns random bytes from the system.
pub fn entropy() -> Result<[u8; 16], EntropyError> {
    generate(&SystemRandom::new()).map(Random::expose).map_err(|_| EntropyError)
}
