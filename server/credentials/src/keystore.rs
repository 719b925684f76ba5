//! Reads keystores and truststores. The contents of a file decide its format.

pub mod contents;
mod encryption;
pub mod error;
mod jks;
pub mod pem;
mod pkcs12;

use self::error::KeystoreError;
use crate::subject::Subject;
use contents::{Contents, Passwords};

/// The first bytes of a keystore in the format JCEKS.
const JCEKS: [u8; 4] = [0xce; 4];

/// Reads a store in PEM, PKCS#12 or JKS. No error quotes a password or the contents.
pub fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, KeystoreError> {
    match quipu_text::decode(bytes) {
        Ok(text) if text.trim().is_empty() => Err(KeystoreError::Empty),
        Ok(text) => pem::read(&text, passwords),
        Err(_) if bytes.starts_with(&jks::MAGIC) => jks::read(bytes, passwords),
        Err(_) if bytes.starts_with(&JCEKS) => Err(KeystoreError::Jceks),
        // Comments between the blocks may be in another encoding, as the names of authorities often
        // are.
        Err(_) if pem::has_block(bytes) => pem::read(&String::from_utf8_lossy(bytes), passwords),
        Err(_) if Subject::of(bytes).is_ok() => Err(KeystoreError::DerCertificate),
        Err(_) => pkcs12::read(bytes, passwords),
    }
}

#[test]
fn error_names_the_format_of_a_file() {
    let passwords = Passwords { setting: "a.password", store: None, key: None, max_iterations: 1 };

    for (text, why) in [
        ("\n", "it is empty"),
        ("-----BEGIN PKCS7-----\nAAAA\n-----END PKCS7-----", "openssl pkcs7"),
        (
            "-----BEGIN TRUSTED CERTIFICATE-----\nAAAA\n-----END TRUSTED CERTIFICATE-----",
            "openssl x509",
        ),
        (
            "-----BEGIN A-----\nAAAA\n-----END A-----\n#-----BEGIN A-----\n#AAAA\n#-----END A-----",
            "line 4",
        ),
    ] {
        assert!(
            read(text.as_bytes(), passwords).err().unwrap().to_string().contains(why),
            "{text}"
        );
    }
}

#[test]
fn pem_may_be_utf_16() {
    let passwords = Passwords { setting: "a.password", store: None, key: None, max_iterations: 1 };
    let text = "\u{feff}-----BEGIN CERTIFICATE-----\r\nAQID\r\n-----END CERTIFICATE-----\r\n";
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();

    assert_eq!(read(&bytes, passwords).unwrap().certificates, [vec![1, 2, 3].into()]);
}
