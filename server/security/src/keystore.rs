//! Loads the keystore and the truststore of Kafka's `ssl.*` settings.

use quipu_credentials::keystore::contents::{Contents, MAX_ITERATIONS, Passwords};
use quipu_credentials::keystore::{self, pem};

use crate::error::{FileError, SecurityError};
use crate::settings::SecuritySettings;

pub(crate) const KEYSTORE: &str = "ssl.keystore.location";
pub(crate) const TRUSTSTORE: &str = "ssl.truststore.location";

/// The types of stores that keep keys in hardware, or in a certified module.
const OF_PROVIDERS: [&str; 2] = ["PKCS11", "BCFKS"];

/// The size of the largest file. Revocation lists of large authorities have tens of megabytes.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Returns the contents of the keystore, if the settings have one.
pub(crate) fn keystore(settings: &SecuritySettings) -> Result<Option<Contents>, SecurityError> {
    let setting = "ssl.keystore.password";
    let store = settings.get(setting);
    let key = settings.get("ssl.key.password").unwrap_or_default();
    let inline = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];

    load(
        settings,
        KEYSTORE,
        &inline,
        Passwords { setting, store, key: Some(key), max_iterations: MAX_ITERATIONS },
    )
}

/// Returns the contents of the truststore, if the settings have one.
pub(crate) fn truststore(settings: &SecuritySettings) -> Result<Option<Contents>, SecurityError> {
    let setting = "ssl.truststore.password";
    let passwords = Passwords {
        setting,
        store: settings.get(setting),
        key: None,
        max_iterations: MAX_ITERATIONS,
    };

    load(settings, TRUSTSTORE, &["ssl.truststore.certificates"], passwords)
}

fn load(
    settings: &SecuritySettings,
    file: &str,
    inline: &[&str],
    passwords: Passwords<'_>,
) -> Result<Option<Contents>, SecurityError> {
    let kind = file.replace(".location", ".type");
    if let Some(kind_value) = settings.get(&kind)
        && OF_PROVIDERS.iter().any(|refused| refused.eq_ignore_ascii_case(kind_value))
    {
        return Err(SecurityError::StoreType { setting: kind, value: kind_value.to_string() });
    }

    let text: String = inline.iter().filter_map(|name| settings.get(name)).collect();

    match settings.get(file) {
        None if text.is_empty() => Ok(None),
        None => pem::read(&text, passwords)
            .map(Some)
            .map_err(|cause| SecurityError::InlineStore { setting: inline[0].to_string(), cause }),
        Some(_) if !text.is_empty() => Err(SecurityError::FileAndInline {
            file: file.to_string(),
            inline: inline[0].to_string(),
        }),
        // The other errors quote the path.
        Some(path) if path.contains("-----BEGIN") => {
            Err(SecurityError::PemAsPath { file: file.to_string(), inline: inline[0].to_string() })
        }
        Some(path) => {
            let bytes = read_file(path).map_err(|cause| SecurityError::File {
                setting: file.into(),
                path: path.into(),
                cause,
            })?;

            keystore::read(&bytes, passwords).map(Some).map_err(|cause| SecurityError::Store {
                setting: file.into(),
                path: path.into(),
                cause,
            })
        }
    }
}

/// Reads a file with keys or certificates. A pipe or a device could block, or never end.
pub(crate) fn read_file(path: &str) -> Result<Vec<u8>, FileError> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err(FileError::NotRegular);
    }

    Ok(std::fs::read(path)?)
}
