//! Reads keys and certificates in PEM.

use std::sync::LazyLock;

use base64ct::{Base64, Encoding};
use regex::Regex;

use super::contents::{Contents, Passwords};
use super::encryption::{Password, decrypt_key};
use super::error::KeystoreError;

/// The labels of certificates that Java does not read either, and the commands that convert them.
const OTHER_FORMATS: [(&str, &str); 2] =
    [("PKCS7", "openssl pkcs7 -print_certs"), ("TRUSTED CERTIFICATE", "openssl x509")];

static BLOCK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END").expect("the pattern is valid")
});

/// Reads the keys and certificates of a text.
pub fn read(text: &str, passwords: Passwords<'_>) -> Result<Contents, KeystoreError> {
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(KeystoreError::TraditionalEncryption);
    }

    let blocks = blocks(text)?;
    let has = |wanted: &str| blocks.iter().any(|(label, _)| label == wanted);
    if let Some((label, convert)) =
        OTHER_FORMATS.iter().find(|(label, _)| has(label) && !has("CERTIFICATE"))
    {
        return Err(KeystoreError::UnsupportedBlock { label, convert });
    }

    let mut contents = Contents::default();
    for (label, der) in blocks {
        match (label.as_str(), passwords.key) {
            ("CERTIFICATE", _) => contents.certificates.push(der.into()),
            ("ENCRYPTED PRIVATE KEY", Some(text)) => {
                let password = Password { text, max_iterations: passwords.max_iterations };
                let key = decrypt_key(&der, password).ok_or(KeystoreError::PemKeyPassword)?;
                contents.keys.push(key);
            }
            (key, Some(_)) if key.ends_with("PRIVATE KEY") => {
                let key = der.try_into().map_err(|reason| KeystoreError::InvalidKey { reason })?;
                contents.keys.push(key);
            }
            _ => {}
        }
    }

    Ok(Contents { trusted: contents.certificates.clone(), ..contents })
}

/// Returns the label and the bytes of each block. In a properties file, a block has lost its line
/// breaks.
pub fn blocks(text: &str) -> Result<Vec<(String, Vec<u8>)>, KeystoreError> {
    let block = |at: usize| {
        let found = BLOCK.captures(&text[at..])?;
        let base64: String = found[2].split_whitespace().collect();
        let der = Base64::decode_vec(&base64).ok().filter(|der| !der.is_empty())?;

        Some((found[1].to_string(), der))
    };

    let mut all = Vec::new();
    for (at, _) in text.match_indices("-----BEGIN") {
        let line = || 1 + text[..at].matches('\n').count();
        all.push(block(at).ok_or_else(|| KeystoreError::InvalidBlock { line: line() })?);
    }

    if all.is_empty() { Err(KeystoreError::NoBlock) } else { Ok(all) }
}

/// Returns whether a line begins a block.
pub(super) fn has_block(bytes: &[u8]) -> bool {
    bytes.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"-----BEGIN "))
}

#[test]
fn empty_block_is_refused() {
    assert!(blocks("-----BEGIN X509 CRL-----\n-----END X509 CRL-----").is_err());
}
