//! The public keys for OAUTHBEARER (RFC 7517), from a file or a URL. A thread keeps them current; no login waits for it.

use std::error::Error;
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header};
use quipu_net::security::Socket;
use serde_json::Value;

use super::settings::SecuritySettings;
use super::tls;

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const MOST_BYTES: usize = 1 << 20;
/// The time limit of a request, and the least time between two that failures or unknown keys cause.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often a file is read.
const INTERVAL: Duration = Duration::from_secs(1);

/// The current keys.
#[derive(Debug)]
pub(super) struct KeySet(Arc<Mutex<Keys>>);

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
    pub(super) fn start(settings: &SecuritySettings) -> Result<KeySet, String> {
        let url = settings.get(URL).ok_or(format!("OAUTHBEARER accepts only signed tokens: set {URL}"))?;
        let is_web = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https"));
        let (source, period) = match (
            url.strip_prefix("file://").or(url.strip_prefix("file:")),
            url.parse().ok().filter(is_web),
        ) {
            (Some(path), _) => (Source::File(path.into()), INTERVAL),
            (None, Some(uri)) => {
                let period_ms = settings.number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
                (Source::Url(uri, settings.clone()), Duration::from_millis(period_ms.into()))
            }
            (None, None) => return Err(format!("{URL} must begin with https://, http:// or file:")),
        };
        if let Source::File(path) = &source {
            source.load().map_err(|why| format!("{URL}: {path}: {why}"))?;
        }
        let (keys, (tried, first_attempt)) = (Arc::default(), mpsc::channel());
        let used = Arc::downgrade(&keys);
        let thread = std::thread::Builder::new().name("quipu-jwks".into());
        thread
            .spawn(move || source.watch(&used, period, &tried))
            .map_err(|e| format!("cannot start threads: {e}"))?;
        first_attempt.recv().map(|()| KeySet(keys)).map_err(|e| e.to_string())
    }

    /// Returns the keys with this id or, for a token without one, the first few.
    pub(super) fn find(&self, header: &Header) -> Vec<DecodingKey> {
        let fits = |key: &&Jwk| {
            let key = &key.common;

            (header.kid.is_none() || key.key_id == header.kid)
                && key.public_key_use.as_ref().is_none_or(|purpose| *purpose == PublicKeyUse::Signature)
                && key
                    .key_algorithm
                    .is_none_or(|algorithm| algorithm.to_string().parse().ok() == Some(header.alg))
        };

        let mut keys = self.0.lock().expect("no panic under this lock");
        let fitting = keys.all.iter().filter(fits).filter_map(|key| DecodingKey::from_jwk(key).ok());
        let found: Vec<DecodingKey> = fitting.take(4).collect();

        keys.is_outdated |= found.is_empty();
        found
    }
}

impl Source {
    fn watch(&self, used: &Weak<Mutex<Keys>>, period: Duration, tried: &mpsc::Sender<()>) {
        let (mut last, mut failures) = (None::<Instant>, 0_u64);
        while let Some(shared) = used.upgrade() {
            let keys = || shared.lock().expect("no panic under this lock");
            let pause = if keys().is_outdated { PATIENCE.min(period) } else { period };
            if last.is_none_or(|last| last.elapsed() >= pause) {
                match self.load() {
                    Ok(all) => (*keys(), failures) = (Keys { all, is_outdated: false }, 0),
                    Err(why) => {
                        (keys().is_outdated, failures) = (true, failures + 1);
                        if failures.is_power_of_two() {
                            tracing::warn!(
                                "{URL} cannot be read, so only the keys from before are accepted: {why}"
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

    fn load(&self) -> Result<Vec<Jwk>, Box<dyn Error + Send + Sync>> {
        let bytes = match self {
            Source::File(path) => std::fs::read(path)?.into(),
            Source::Url(uri, settings) => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                let body =
                    runtime.block_on(async { tokio::time::timeout(PATIENCE, get(uri, settings)).await });
                // Dropping it would wait for a name lookup that hangs.
                runtime.shutdown_background();
                body??
            }
        };
        let document: Value = serde_json::from_slice(&bytes)?;
        let keys = document["keys"].as_array().ok_or("it has no list \"keys\"")?;

        // A key of an unknown kind must not hide the others (RFC 7517, section 5).
        Ok(keys.iter().filter_map(|key| serde_json::from_value(without_padding(key.clone())).ok()).collect())
    }
}

/// Removes the padding that some providers write behind the numbers of a key.
fn without_padding(mut key: Value) -> Value {
    for name in ["n", "e", "x", "y"] {
        if let Some(Value::String(number)) = key.get_mut(name) {
            number.truncate(number.trim_end_matches('=').len());
        }
    }
    key
}

async fn get(uri: &Uri, settings: &SecuritySettings) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
    let (authority, is_tls) = (uri.authority().ok_or("it has no host")?, uri.scheme_str() == Some("https"));
    let (host, port) =
        (authority.host().trim_matches(['[', ']']), uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 }));
    let mut socket: Box<dyn Socket> = Box::new(tokio::net::TcpStream::connect((host, port)).await?);
    if is_tls {
        socket = tls::connect(tls::web_client(settings)?.into(), host, socket).await?.0;
    }
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    let request = Request::get(uri.path_and_query().map_or("/", |path| path.as_str()));
    let request = request
        .header("host", authority.as_str())
        .header("user-agent", "quipu")
        .body(Empty::<Bytes>::new())?;
    let response = sender.send_request(request).await?;
    if !response.status().is_success() {
        return Err(format!("the answer is {}", response.status()).into());
    }
    Ok(Limited::new(response.into_body(), MOST_BYTES).collect().await?.to_bytes())
}
