//! Loads the keystore and the truststore of Kafka's `ssl.*` settings. The contents of a file decide its format.

pub(super) mod contents;
mod encryption;
mod jks;
pub(super) mod pem;
mod pkcs12;

use super::settings::SecuritySettings;
use contents::{Contents, Passwords};

pub(super) const KEYSTORE: &str = "ssl.keystore.location";
pub(super) const TRUSTSTORE: &str = "ssl.truststore.location";

/// The first bytes of a keystore in the format JCEKS.
const JCEKS: [u8; 4] = [0xce; 4];
const CONVERT: &str = "keytool -importkeystore -srckeystore OLD -destkeystore NEW -deststoretype PKCS12";

/// Returns the contents of the keystore, if the settings have one.
pub(super) fn keystore(settings: &SecuritySettings) -> Result<Option<Contents>, String> {
    let setting = "ssl.keystore.password";
    let store = settings.get(setting);
    let key = settings.get("ssl.key.password").unwrap_or_default();
    let inline = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];

    load(settings, KEYSTORE, &inline, Passwords { setting, store, key: Some(key) })
}

/// Returns the contents of the truststore, if the settings have one.
pub(super) fn truststore(settings: &SecuritySettings) -> Result<Option<Contents>, String> {
    let setting = "ssl.truststore.password";
    let passwords = Passwords { setting, store: settings.get(setting), key: None };

    load(settings, TRUSTSTORE, &["ssl.truststore.certificates"], passwords)
}

fn load(
    settings: &SecuritySettings,
    file: &str,
    inline: &[&str],
    passwords: Passwords<'_>,
) -> Result<Option<Contents>, String> {
    let text: String = inline.iter().filter_map(|name| settings.get(name)).collect();

    match settings.get(file) {
        None if text.is_empty() => Ok(None),
        None => pem::read(&text, passwords).map(Some).map_err(|why| format!("{}: {why}", inline[0])),
        Some(_) if !text.is_empty() => Err(format!("set either {file} or {}", inline[0])),
        Some(path) => read_file(path, passwords).map(Some).map_err(|why| format!("{file}={path}: {why}")),
    }
}

fn read_file(path: &str, passwords: Passwords<'_>) -> Result<Contents, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;

    match str::from_utf8(&bytes) {
        Ok(text) => pem::read(text, passwords),
        Err(_) if bytes.starts_with(&jks::MAGIC) => jks::read(&bytes, passwords),
        Err(_) if bytes.starts_with(&JCEKS) => Err(format!("JCEKS is not supported; convert it: {CONVERT}")),
        Err(_) => pkcs12::read(&bytes, passwords),
    }
}
