//! Decrypts what a password protects: with PBES2, or with the ciphers of Java 8 and OpenSSL 1.1
//! (RFC 7292, appendix C).

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use pkcs8::PrivateKeyInfo;
use pkcs8::der::{Decode, Encode};
use pkcs8::pkcs5::EncryptionScheme;
use pkcs8::pkcs5::pbes2::Kdf;
use pkcs8::spki::AlgorithmIdentifierOwned;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams};
use pkcs12::{PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC, PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC};
use rustls_pki_types::PrivateKeyDer;

/// A password, and the most iterations that may be spent on it.
#[derive(Clone, Copy)]
pub(super) struct Password<'a> {
    pub(super) text: &'a str,
    pub(super) max_iterations: u32,
}

/// Decrypts a key in PKCS#8.
pub(super) fn decrypt_key(der: &[u8], password: Password<'_>) -> Option<PrivateKeyDer<'static>> {
    let encrypted = EncryptedPrivateKeyInfo::from_der(der).ok()?;
    let key =
        decrypt(&encrypted.encryption_algorithm, encrypted.encrypted_data.as_bytes(), password)?;

    // A wrong password gives valid padding now and then.
    PrivateKeyInfo::from_der(&key).ok()?;
    Some(PrivateKeyDer::Pkcs8(key.into()))
}

pub(super) fn decrypt(
    algorithm: &AlgorithmIdentifierOwned,
    bytes: &[u8],
    password: Password<'_>,
) -> Option<Vec<u8>> {
    match algorithm.oid {
        PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => {
            decrypt_older::<des::TdesEde3>(algorithm, 24, bytes, password)
        }
        PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => {
            decrypt_older::<rc2::Rc2>(algorithm, 5, bytes, password)
        }
        _ => decrypt_pbes2(&algorithm.to_der().ok()?, bytes, password),
    }
}

fn decrypt_pbes2(algorithm: &[u8], bytes: &[u8], password: Password<'_>) -> Option<Vec<u8>> {
    let scheme = EncryptionScheme::from_der(algorithm).ok()?;

    let iterations = match &scheme.pbes2()?.kdf {
        Kdf::Pbkdf2(params) => u64::from(params.iteration_count),
        // Each unit of scrypt's cost also takes 128 bytes of memory. Its cost must be a power of
        // two.
        Kdf::Scrypt(params) if params.cost_parameter.is_power_of_two() => {
            let blocks = u64::from(params.block_size) * u64::from(params.parallelization);
            params.cost_parameter.saturating_mul(blocks).saturating_mul(2)
        }
        _ => return None,
    };
    if !(1..=password.max_iterations.into()).contains(&iterations) {
        return None;
    }

    scheme.decrypt(password.text, bytes).ok()
}

fn decrypt_older<C: BlockCipher + BlockDecryptMut + KeyInit>(
    algorithm: &AlgorithmIdentifierOwned,
    key_bytes: usize,
    bytes: &[u8],
    password: Password<'_>,
) -> Option<Vec<u8>> {
    let Pkcs12PbeParams { salt, iterations } = algorithm.parameters.as_ref()?.decode_as().ok()?;
    if !(1..=password.max_iterations).contains(&iterations.try_into().ok()?) {
        return None;
    }

    let derive = |kind, length| {
        derive_key_utf8::<sha1::Sha1>(password.text, salt.as_bytes(), kind, iterations, length).ok()
    };
    let cipher = C::new_from_slice(&derive(Pkcs12KeyType::EncryptionKey, key_bytes)?).ok()?;
    let decryptor =
        cbc::Decryptor::inner_iv_slice_init(cipher, &derive(Pkcs12KeyType::Iv, C::block_size())?)
            .ok()?;

    decryptor.decrypt_padded_mut::<Pkcs7>(&mut bytes.to_vec()).ok().map(<[u8]>::to_vec)
}
