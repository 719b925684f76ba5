//! Reads keys and certificates in PEM.

use base64ct::{Base64, Encoding};
use regex_lite::Regex;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::contents::{Contents, Passwords};
use super::encryption::decrypt_key;

const CONVERT: &str = "convert it: openssl pkcs8 -topk8 -v2 aes256";

pub(super) fn read(text: &str, passwords: Passwords<'_>) -> Result<Contents, String> {
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(format!("its key is encrypted in OpenSSL's traditional format; {CONVERT}"));
    }

    let mut contents = Contents::default();
    for (label, der) in blocks(text)? {
        match (label.as_str(), passwords.key) {
            ("CERTIFICATE", _) => contents.certificates.push(der.into()),
            ("ENCRYPTED PRIVATE KEY", Some(password)) => contents.keys.push(decrypt(&der, password)?),
            (key, Some(_)) if key.ends_with("PRIVATE KEY") => contents.keys.push(der.try_into()?),
            _ => {}
        }
    }

    Ok(Contents { trusted: contents.certificates.clone(), ..contents })
}

/// Returns the label and the bytes of each block. In a properties file, a block has lost its line breaks.
pub(crate) fn blocks(text: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
    let block = Regex::new(r"-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END").expect("the pattern is valid");
    let decoded = block.captures_iter(text).filter_map(|found| {
        let base64: String = found[2].split_whitespace().collect();
        let der = Base64::decode_vec(&base64).ok().filter(|der| !der.is_empty())?;
        Some((found[1].to_string(), der))
    });

    let all: Vec<_> = decoded.collect();
    if all.len() != text.matches("-----BEGIN").count().max(1) {
        return Err("it is not valid PEM, or is cut short".into());
    }
    Ok(all)
}

fn decrypt(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, String> {
    decrypt_key(der, password)
        .ok_or(format!("the key cannot be read with ssl.key.password. If that is right, {CONVERT}"))
}

#[test]
fn empty_block_is_refused() {
    assert!(blocks("-----BEGIN X509 CRL-----\n-----END X509 CRL-----").is_err());
}
