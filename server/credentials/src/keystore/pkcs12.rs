//! Reads keystores in PKCS#12, as `keytool` and `openssl pkcs12` write them.
//!
//! The file's MAC is not checked: whoever can change the file can also change the password beside
//! it. The crate `p12-keystore` would link a second version of all the cryptography.

use cms::content_info::ContentInfo;
use cms::encrypted_data::EncryptedData;
use pkcs8::der::Decode;
use pkcs8::der::asn1::{AnyRef, ObjectIdentifier, OctetString};
use pkcs12::cert_type::CertBag;
use pkcs12::pfx::Pfx;
use pkcs12::safe_bag::{SafeBag, SafeContents};
use pkcs12::{PKCS_12_CERT_BAG_OID, PKCS_12_KEY_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::contents::{Contents, Passwords};
use super::encryption::{Password, decrypt, decrypt_key};
use super::error::KeystoreError;

/// The attribute of a trusted entry, and that of the certificate of a key.
const TRUSTED: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113894.746875.1.1");
const LOCAL_KEY_ID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.21");

pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, KeystoreError> {
    let text = passwords.store.unwrap_or_default();
    let store_password = Password { text, max_iterations: passwords.max_iterations };
    let setting = || passwords.setting.to_owned();

    let mut bags = Vec::new();
    for part in parts(bytes).ok_or(KeystoreError::UnknownFormat)? {
        bags.extend(
            bags_of(&part, store_password)
                .ok_or_else(|| KeystoreError::Pkcs12Password { setting: setting() })?,
        );
    }

    // `openssl pkcs12 -nokeys` does not mark the certificates of a truststore.
    let trusts_all = bags.iter().all(|bag| bag.bag_id == PKCS_12_CERT_BAG_OID && !is_trusted(bag));

    let mut contents = Contents::default();
    for bag in &bags {
        let value =
            AnyRef::from_der(&bag.bag_value).map_err(|_| KeystoreError::UnknownFormat)?.value();

        match (bag.bag_id, passwords.key) {
            (PKCS_12_CERT_BAG_OID, _) => {
                let der = CertBag::from_der(value)
                    .map_err(|_| KeystoreError::UnknownFormat)?
                    .cert_value
                    .into_bytes();
                if trusts_all || is_trusted(bag) {
                    contents.trusted.push(CertificateDer::from(der.clone()));
                }
                contents.certificates.push(der.into());
            }
            (PKCS_12_PKCS8_KEY_BAG_OID, Some(text)) => {
                let password = Password { text, ..store_password };
                let key =
                    decrypt_key(value, store_password).or_else(|| decrypt_key(value, password));
                contents.keys.push(
                    key.ok_or_else(|| KeystoreError::Pkcs12KeyPassword { setting: setting() })?,
                );
            }
            (PKCS_12_KEY_BAG_OID, Some(_)) => {
                contents.keys.push(PrivateKeyDer::Pkcs8(value.to_vec().into()))
            }
            _ => {}
        }
    }

    Ok(contents)
}

fn parts(bytes: &[u8]) -> Option<Vec<ContentInfo>> {
    let encoded: OctetString = Pfx::from_der(bytes).ok()?.auth_safe.content.decode_as().ok()?;

    Vec::from_der(encoded.as_bytes()).ok()
}

fn bags_of(part: &ContentInfo, password: Password<'_>) -> Option<SafeContents> {
    if let Ok(plain) = part.content.decode_as::<OctetString>() {
        return SafeContents::from_der(plain.as_bytes()).ok();
    }

    let encrypted = part.content.decode_as::<EncryptedData>().ok()?.enc_content_info;
    let plain =
        decrypt(&encrypted.content_enc_alg, encrypted.encrypted_content?.as_bytes(), password)?;
    SafeContents::from_der(&plain).ok()
}

fn is_trusted(bag: &SafeBag) -> bool {
    let mut attributes = bag.bag_attributes.iter().flat_map(|all| all.iter());

    attributes.any(|attribute| [TRUSTED, LOCAL_KEY_ID].contains(&attribute.oid))
}
