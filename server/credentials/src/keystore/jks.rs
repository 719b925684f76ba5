//! Reads keystores in JKS, the default format up to Java 8.
//!
//! The crate `jks` needs a truststore's password, which Kafka does not, and allocates any length
//! that a damaged file names.

use bytes::Buf;
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::contents::{Contents, Passwords};
use super::error::KeystoreError;

/// The first bytes of a file.
pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const VERSION: u32 = 2;

const KEY_ENTRY: u32 = 1;
const TRUSTED_ENTRY: u32 = 2;

/// The text between the password and the contents in the file's digest.
const WHITENER: &[u8] = b"Mighty Aphrodite";

struct Entry<'a> {
    encrypted_key: Option<&'a [u8]>,
    chain: Vec<CertificateDer<'static>>,
}

pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, KeystoreError> {
    let mut rest = bytes;
    let entries = entries(&mut rest).ok_or(KeystoreError::DamagedJks)?;
    let body = &bytes[..bytes.len() - rest.len()];
    let stored_digest = rest.get(..SHA1_OUTPUT_LEN).ok_or(KeystoreError::DamagedJks)?;

    if passwords
        .store
        .is_some_and(|password| hash(password, &[WHITENER, body].concat()) != stored_digest)
    {
        return Err(KeystoreError::JksPassword { setting: passwords.setting.to_string() });
    }

    let mut contents = Contents::default();
    for entry in entries {
        if let Some((key, password)) = entry.encrypted_key.zip(passwords.key) {
            let key = decrypt(key, password).or_else(|| decrypt(key, passwords.store?));
            let key = key.ok_or(KeystoreError::JksKeyPassword)?;
            contents.keys.push(PrivateKeyDer::Pkcs8(key.into()));
        }

        contents.trusted.extend(entry.chain.first().cloned());
        contents.certificates.extend(entry.chain);
    }

    Ok(contents)
}

fn entries<'a>(rest: &mut &'a [u8]) -> Option<Vec<Entry<'a>>> {
    *rest = rest.strip_prefix(&MAGIC)?.strip_prefix(&VERSION.to_be_bytes())?;

    (0..rest.try_get_u32().ok()?).map(|_| entry(rest)).collect()
}

fn entry<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let kind = rest.try_get_u32().ok()?;
    let _alias = text(rest)?;
    let _created = rest.try_get_u64().ok()?;

    match kind {
        KEY_ENTRY => Some(Entry {
            encrypted_key: Some(array(rest)?),
            chain: (0..rest.try_get_u32().ok()?)
                .map(|_| certificate(rest))
                .collect::<Option<_>>()?,
        }),
        TRUSTED_ENTRY => Some(Entry { encrypted_key: None, chain: vec![certificate(rest)?] }),
        _ => None,
    }
}

fn certificate(rest: &mut &[u8]) -> Option<CertificateDer<'static>> {
    let _format = text(rest)?;
    Some(array(rest)?.to_vec().into())
}

fn text<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u16().ok()?;
    rest.split_off(..usize::from(length))
}

fn array<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u32().ok()?;
    rest.split_off(..length as usize)
}

/// Decrypts a key: a salt, the key XORed with repeated hashes of the salt, and a hash of the key
/// (Java: `KeyProtector`).
fn decrypt(der: &[u8], password: &str) -> Option<Vec<u8>> {
    let protected = Vec::<AnyRef>::from_der(der).ok()?.get(1)?.value();
    let (salt, rest) = protected.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (encrypted, check) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;

    let stream =
        std::iter::successors(Some(hash(password, salt)), |last| Some(hash(password, last)));
    let key: Vec<u8> =
        encrypted.iter().zip(stream.flatten()).map(|(byte, mask)| byte ^ mask).collect();

    (hash(password, &key) == check).then_some(key)
}

fn hash(password: &str, bytes: &[u8]) -> Vec<u8> {
    let mut input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    input.extend(bytes);

    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}
