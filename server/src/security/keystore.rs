//! Loads the keystore and the truststore of Kafka's `ssl.*` settings.

use quipu_credentials::keystore::contents::{Contents, MAX_ITERATIONS, Passwords};
use quipu_credentials::keystore::{self, pem};

use super::settings::SecuritySettings;

pub(super) const KEYSTORE: &str = "ssl.keystore.location";
pub(super) const TRUSTSTORE: &str = "ssl.truststore.location";

/// The types of stores that keep keys in hardware, or in a certified module.
const OF_PROVIDERS: [&str; 2] = ["PKCS11", "BCFKS"];

/// The size of the largest file. Revocation lists of large authorities have tens of megabytes.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Returns the contents of the keystore, if the settings have one.
pub(super) fn keystore(settings: &SecuritySettings) -> Result<Option<Contents>, String> {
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
pub(super) fn truststore(settings: &SecuritySettings) -> Result<Option<Contents>, String> {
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
) -> Result<Option<Contents>, String> {
    let kind = file.replace(".location", ".type");
    if let Some(kind_value) = settings.get(&kind)
        && OF_PROVIDERS.iter().any(|refused| refused.eq_ignore_ascii_case(kind_value))
    {
        return Err(format!(
            "{kind}={kind_value} needs Java's code, which cannot run here: use PEM, PKCS12 or JKS"
        ));
    }

    let text: String = inline.iter().filter_map(|name| settings.get(name)).collect();

    match settings.get(file) {
        None if text.is_empty() => Ok(None),
        None => {
            pem::read(&text, passwords).map(Some).map_err(|why| format!("{}: {why}", inline[0]))
        }
        Some(_) if !text.is_empty() => {
            Err(format!("set either {file} or {}; give the other one an empty value", inline[0]))
        }
        // The other errors quote the path.
        Some(path) if path.contains("-----BEGIN") => {
            Err(format!("{file} must name a file; PEM text belongs in {}", inline[0]))
        }
        Some(path) => {
            let contents = read_file(path).and_then(|bytes| keystore::read(&bytes, passwords));
            contents.map(Some).map_err(|why| format!("{file}={path}: {why}"))
        }
    }
}

/// Reads a file with keys or certificates. A pipe or a device could block, or never end.
pub(super) fn read_file(path: &str) -> Result<Vec<u8>, String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err("it must be a regular file of at most 256 MiB".into());
    }

    std::fs::read(path).map_err(|error| error.to_string())
}
