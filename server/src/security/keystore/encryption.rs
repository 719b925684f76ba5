//! Decrypts what a password protects: with PBES2, or with the ciphers of Java 8 and OpenSSL 1.1 (RFC 7292, appendix C).

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use pkcs8::PrivateKeyInfo;
use pkcs8::der::{Decode, Encode};
use pkcs8::pkcs5::EncryptionScheme;
use pkcs8::spki::AlgorithmIdentifierOwned;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams};
use pkcs12::{PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC, PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

/// The most iterations of the older ciphers, as in Java.
const MOST_ITERATIONS: i32 = 5_000_000;

/// Decrypts a key in PKCS#8.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Option<PrivateKeyDer<'static>> {
    let encrypted = EncryptedPrivateKeyInfo::from_der(der).ok()?;
    let key = decrypt(&encrypted.encryption_algorithm, encrypted.encrypted_data.as_bytes(), password)?;

    // A wrong password gives valid padding now and then.
    PrivateKeyInfo::from_der(&key).ok()?;
    Some(PrivateKeyDer::Pkcs8(key.into()))
}

pub(super) fn decrypt(algorithm: &AlgorithmIdentifierOwned, bytes: &[u8], password: &str) -> Option<Vec<u8>> {
    match algorithm.oid {
        PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => {
            decrypt_older::<des::TdesEde3>(algorithm, 24, bytes, password)
        }
        PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => decrypt_older::<rc2::Rc2>(algorithm, 5, bytes, password),
        _ => EncryptionScheme::from_der(&algorithm.to_der().ok()?).ok()?.decrypt(password, bytes).ok(),
    }
}

fn decrypt_older<C: BlockCipher + BlockDecryptMut + KeyInit>(
    algorithm: &AlgorithmIdentifierOwned,
    key_bytes: usize,
    bytes: &[u8],
    password: &str,
) -> Option<Vec<u8>> {
    let Pkcs12PbeParams { salt, iterations } = algorithm.parameters.as_ref()?.decode_as().ok()?;
    if iterations > MOST_ITERATIONS {
        return None;
    }

    let derive = |kind, length| {
        derive_key_utf8::<sha1::Sha1>(password, salt.as_bytes(), kind, iterations, length).ok()
    };
    let cipher = C::new_from_slice(&derive(Pkcs12KeyType::EncryptionKey, key_bytes)?).ok()?;
    let decryptor =
        cbc::Decryptor::inner_iv_slice_init(cipher, &derive(Pkcs12KeyType::Iv, C::block_size())?).ok()?;

    decryptor.decrypt_padded_mut::<Pkcs7>(&mut bytes.to_vec()).ok().map(<[u8]>::to_vec)
}
