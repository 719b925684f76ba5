//! Random bytes for cryptography.

use crate::error::SecurityError;

/// Returns bytes from the system's generator, for keys, salts and nonces.
pub fn random() -> Result<[u8; 24], SecurityError> {
    let bytes = ring::rand::generate(&ring::rand::SystemRandom::new());
    bytes.map(ring::rand::Random::expose).map_err(|_| SecurityError::Random)
}
