//! The public keys for OAUTHBEARER (RFC 7517), from a file or a URL. A thread keeps them current;
//! no login waits for it.

use std::io;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant};

use base64ct::{Base64UrlUnpadded, Encoding};
use hyper::header::USER_AGENT;
use hyper::{Request, Uri};
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header};
use quipu_http::client::{HttpError, fetch};
use quipu_protocol::quoted::quoted;
use serde_json::{Map, Value};

use crate::error::SecurityError;
use crate::settings::SecuritySettings;
use crate::{jwt_signatures, web_client};

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const MAX_BYTES: usize = 1 << 20;
/// The time limit of a request, and the least time between two that failures or unknown keys cause.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often a file is read.
const INTERVAL: Duration = Duration::from_secs(1);
const COORDINATE_BYTES: [(&str, usize); 2] = [("P-256", 32), ("P-384", 48)];

/// The current keys.
#[derive(Debug)]
pub(crate) struct KeySet(Arc<Mutex<Keys>>);

#[derive(Debug, Default)]
struct Keys {
    all: Vec<Jwk>,
    /// Whether a token has named an unknown key, or the last attempt has failed.
    is_outdated: bool,
}

enum Source {
    File(String),
    Url(Uri, SecuritySettings),
}

impl KeySet {
    /// Loads the keys. A provider that does not answer does not stop the start.
    pub(crate) fn start(settings: &SecuritySettings) -> Result<KeySet, SecurityError> {
        let url = settings.get(URL).ok_or(SecurityError::MissingJwksUrl)?;
        let is_web = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https"));
        let (source, period) = match (
            url.strip_prefix("file://").or(url.strip_prefix("file:")),
            url.parse().ok().filter(is_web),
        ) {
            (Some(path), _) => (Source::File(path.into()), INTERVAL),
            (None, Some(uri)) => {
                let period_ms =
                    settings.number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
                (Source::Url(uri, settings.clone()), Duration::from_millis(period_ms.into()))
            }
            (None, None) => {
                return Err(SecurityError::InvalidJwksUrl);
            }
        };

        let mut unreadable = Vec::new();
        if let Source::File(path) = &source {
            source.load(&mut unreadable).map_err(|why| SecurityError::JwksFile {
                path: path.to_string(),
                cause: why.into(),
            })?;
        }

        let keys = Arc::default();
        let (tried, first_attempt) = mpsc::channel();
        let used = Arc::downgrade(&keys);
        let thread = std::thread::Builder::new().name("quipu-jwks".into());
        thread
            .spawn(move || source.watch(&used, period, &tried, unreadable))
            .map_err(|cause| SecurityError::Threads { cause })?;

        match first_attempt.recv_timeout(2 * PATIENCE) {
            Ok(()) | Err(RecvTimeoutError::Timeout) => Ok(KeySet(keys)),
            Err(RecvTimeoutError::Disconnected) => Err(SecurityError::JwksThread(mpsc::RecvError)),
        }
    }

    /// Returns the keys with this id or, for a token without one, the first few.
    pub(crate) fn find(&self, header: &Header) -> Vec<DecodingKey> {
        let fits = |key: &&Jwk| {
            let key = &key.common;

            (header.kid.is_none() || key.key_id == header.kid)
                && key
                    .public_key_use
                    .as_ref()
                    .is_none_or(|purpose| *purpose == PublicKeyUse::Signature)
                && key
                    .key_algorithm
                    .is_none_or(|algorithm| algorithm.to_string().parse().ok() == Some(header.alg))
        };

        let mut keys = self.0.lock().expect("no panic under this lock");
        let fitting =
            keys.all.iter().filter(fits).filter_map(|key| DecodingKey::from_jwk(key).ok());
        let found: Vec<DecodingKey> = fitting.take(4).collect();

        keys.is_outdated |= found.is_empty();
        found
    }
}

impl Source {
    fn watch(
        &self,
        used: &Weak<Mutex<Keys>>,
        period: Duration,
        tried: &mpsc::Sender<()>,
        mut unreadable: Vec<String>,
    ) {
        let mut last = None::<Instant>;
        let mut failures = 0_u64;
        while let Some(shared) = used.upgrade() {
            let keys = || shared.lock().expect("no panic under this lock");
            let pause = if keys().is_outdated { PATIENCE.min(period) } else { period };
            if last.is_none_or(|last| last.elapsed() >= pause) {
                match self.load(&mut unreadable) {
                    Ok(all) => (*keys(), failures) = (Keys { all, is_outdated: false }, 0),
                    Err(why) => {
                        (keys().is_outdated, failures) = (true, failures + 1);
                        if failures.is_power_of_two() {
                            tracing::warn!(
                                target: "quipu::security::jwks",
                                failures,
                                error = %why,
                                "{URL} cannot be read, so only the keys from before are accepted: \
                                 {why}"
                            );
                        }
                    }
                }

                last = Some(Instant::now());
                // Only the start waits for this.
                let _ = tried.send(());
            }

            std::thread::sleep(INTERVAL);
        }
    }

    /// Loads the keys. `unreadable` holds the names of those that the last load has warned about.
    fn load(&self, unreadable: &mut Vec<String>) -> Result<Vec<Jwk>, JwksError> {
        let bytes = match self {
            Source::File(path) => std::fs::read(path)?,
            Source::Url(uri, settings) => download(uri, settings)?,
        };

        let document: Value = serde_json::from_str(&quipu_text::decode(&bytes)?)?;
        let keys = document["keys"].as_array().ok_or(JwksError::MissingKeys)?;

        Ok(signing_keys(keys, unreadable))
    }
}

/// Returns the keys for signatures. Warns about each that cannot be read, unless it is already in
/// `unreadable`: a file is read every second.
fn signing_keys(keys: &[Value], unreadable: &mut Vec<String>) -> Vec<Jwk> {
    let reported = std::mem::take(unreadable);
    let mut usable = Vec::new();

    // A key of an unknown kind must not hide the others (RFC 7517, section 5).
    for (number, key) in (1..).zip(keys) {
        match signing_key(key).filter(|key| DecodingKey::from_jwk(key).is_ok()) {
            Some(key) => usable.push(key),
            None if is_for_signatures(key) => {
                let id = key["kid"].as_str();
                unreadable.push(id.map_or(format!("number {number}"), quoted));
            }
            None => {}
        }
    }

    for key in unreadable.iter().filter(|key| !reported.contains(key)) {
        tracing::warn!(target: "quipu::security::jwks", key, "the key {key} of {URL} cannot be read, so its tokens are refused");
    }
    usable
}

fn is_for_signatures(key: &Value) -> bool {
    let operations = key["key_ops"].as_array();
    key["use"] != "enc" && operations.is_none_or(|all| all.contains(&"verify".into()))
}

/// Reads a key, unless it is not for signatures. Providers write the numbers, and the fields that
/// are not needed, in many ways.
fn signing_key(key: &Value) -> Option<Jwk> {
    if !is_for_signatures(key) {
        return None;
    }

    let mut needed = Map::new();
    for name in ["kty", "kid", "use", "alg", "crv"] {
        needed.extend(key.get(name).map(|value| (name.into(), value.clone())));
    }

    for name in ["n", "e", "x", "y"] {
        let Some(text) = key[name].as_str() else { continue };
        let text = text.trim_end_matches('=').replace('+', "-").replace('/', "_");
        let mut number = Base64UrlUnpadded::decode_vec(&text).ok()?;

        // Java writes a coordinate with a zero more, or without its leading zeros.
        if let Some((_, length)) = COORDINATE_BYTES.iter().find(|(curve, _)| key["crv"] == *curve) {
            let digits = jwt_signatures::without_leading_zeros(&number);
            number = [&vec![0; length.checked_sub(digits.len())?], digits].concat();
        }
        needed.insert(name.into(), Base64UrlUnpadded::encode_string(&number).into());
    }

    serde_json::from_value(needed.into()).ok()
}

fn download(uri: &Uri, settings: &SecuritySettings) -> Result<Vec<u8>, JwksError> {
    let is_https = uri.scheme_str() == Some("https");
    let tls = is_https.then(|| web_client::to_provider(settings)).transpose()?;
    let request = Request::get(uri).header(USER_AGENT, "quipu").body(String::new());
    let request = request.map_err(HttpError::exchange)?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let response = runtime.block_on(fetch(request, tls.as_deref(), MAX_BYTES, PATIENCE))?;
    if !response.status().is_success() {
        return Err(JwksError::Status(response.status()));
    }
    Ok(response.into_body().into())
}

/// The reason why the keys cannot be loaded.
#[derive(Debug, thiserror::Error)]
enum JwksError {
    #[error("it has no list \"keys\"")]
    MissingKeys,
    #[error("the answer is {0}")]
    Status(hyper::StatusCode),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Settings(#[from] SecurityError),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

#[test]
fn keys_are_read_as_providers_write_them() {
    let encode = |bytes: &[u8]| Base64UrlUnpadded::encode_string(bytes);
    let long = encode(&[&[0], &[9; 32][..]].concat());
    let mut key = serde_json::json!({
        "kty": "EC",
        "crv": "P-256",
        "x": encode(&[7; 31]),
        "y": long,
        "x5c": "a",
    });

    let read = DecodingKey::from_jwk(&signing_key(&key).unwrap()).unwrap();
    assert_eq!(read.try_get_as_bytes().unwrap(), [&[4, 0][..], &[7; 31], &[9; 32]].concat());

    key["key_ops"] = serde_json::json!(["encrypt"]);
    assert!(signing_key(&key).is_none());
}

#[test]
fn unreadable_key_is_reported_once() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.json");
    let keys = serde_json::json!({"keys": [
    {"kty": "RSA", "kid": "good", "n": "AQAB", "e": "AQAB"},
    {"kty": "RSA", "kid": "damaged", "n": "not base64!", "e": "AQAB"},
    {"kty": "RSA", "kid": "encrypting", "use": "enc"},
    {"kty": "EC"},
    ]});
    std::fs::write(&file, keys.to_string()).unwrap();

    let log = directory.path().join("log");
    let logger = tracing_subscriber::fmt().with_writer(std::fs::File::create(&log).unwrap());
    let source = Source::File(file.display().to_string());
    let mut unreadable = Vec::new();
    tracing::subscriber::with_default(logger.finish(), || {
        for _ in 0..2 {
            assert_eq!(source.load(&mut unreadable).unwrap().len(), 1);
        }
    });

    let log = std::fs::read_to_string(log).unwrap();
    let lines: Vec<&str> = log.lines().collect();
    assert_eq!(lines.len(), 2, "{log}");
    assert!(lines[0].contains("WARN") && lines[0].contains("damaged"), "{log}");
    assert!(lines[1].contains("number 4"), "{log}");
}
