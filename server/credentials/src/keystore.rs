//! Reads keystores and truststores. The contents of a file decide its format.

pub mod contents;
mod encryption;
mod jks;
pub mod pem;
mod pkcs12;

use contents::{Contents, Passwords};

/// The first bytes of a keystore in the format JCEKS.
const JCEKS: [u8; 4] = [0xce; 4];
const CONVERT: &str = "keytool -importkeystore -srckeystore OLD -destkeystore NEW -deststoretype PKCS12";

/// Reads a store in PEM, PKCS#12 or JKS. No error quotes a password or the contents.
pub fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, String> {
    match str::from_utf8(bytes) {
        Ok(text) => pem::read(text, passwords),
        Err(_) if bytes.starts_with(&jks::MAGIC) => jks::read(bytes, passwords),
        Err(_) if bytes.starts_with(&JCEKS) => Err(format!("JCEKS is not supported; convert it: {CONVERT}")),
        // Comments between the blocks may be in another encoding, as the names of authorities often are.
        Err(_) if pem::has_block(bytes) => pem::read(&String::from_utf8_lossy(bytes), passwords),
        Err(_) => pkcs12::read(bytes, passwords),
    }
}
