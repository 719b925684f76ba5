//! The client of an S3 bucket, from the settings and the variables of the AWS tools. It is built anew
//! when its keys change, and when the bucket asks for checksums.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use hyper::Uri;
use object_store::aws::{
    AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, Checksum,
};
use object_store::{RetryConfig, StaticCredentialProvider};
use quipu_base::config::Settings;
use quipu_base::config::remote::AccessKeys;
use quipu_security::web_client;

use super::error::StoreError;
use super::http_client::HttpClient;
use super::{Use, credentials_file};

/// How often the file with the keys is read.
const READ_EVERY: Duration = Duration::from_secs(1);

/// The settings that go before the variables.
const SETTINGS: [(&str, Key); 4] = [
    ("quipu.remote.s3.endpoint", Key::S3Endpoint),
    ("quipu.remote.s3.region", Key::Region),
    ("quipu.remote.s3.access.key.id", Key::AccessKeyId),
    ("quipu.remote.s3.secret.access.key", Key::SecretAccessKey),
];

/// The client of a bucket.
pub(super) struct S3Client {
    builder: AmazonS3Builder,
    /// The keys in the settings at the start.
    first_keys: Option<AccessKeys>,
    file: Option<PathBuf>,
    state: Mutex<State>,
}

struct State {
    client: Arc<AmazonS3>,
    /// The keys that an operator has set since the start.
    altered: Option<Arc<AwsCredential>>,
    /// The last ones that the file has had.
    of_file: Option<Arc<AwsCredential>>,
    read_at: Instant,
    sends_checksums: bool,
}

impl S3Client {
    pub(super) fn open(
        settings: &Settings,
        bucket: &str,
        usage: Use,
        timeout: Duration,
    ) -> Result<S3Client, StoreError> {
        let first_keys = AccessKeys::of(settings);
        let file =
            settings.get("quipu.remote.s3.credentials.file").map(|it| PathBuf::from(it.trim()));
        if first_keys.is_some() && file.is_some() {
            return Err(StoreError::TwoCredentials);
        }

        let of_file = file.as_deref().map(credentials_file::read).transpose()?.map(Arc::new);
        let builder = configure(settings, bucket, usage, timeout, of_file.is_some())?;
        let client = build(&builder, of_file.as_deref(), false)?;
        let state = State {
            client,
            altered: None,
            of_file,
            read_at: Instant::now(),
            sends_checksums: false,
        };

        Ok(S3Client { builder, first_keys, file, state: Mutex::new(state) })
    }

    /// Returns the client with the newest keys. A file that is being replaced keeps its last ones.
    pub(super) fn current(&self) -> Arc<AmazonS3> {
        let is_due = |state: &mut State| {
            let is_due = state.read_at.elapsed() >= READ_EVERY;
            state.read_at = if is_due { Instant::now() } else { state.read_at };
            is_due
        };
        let file = self.file.as_deref().filter(|_| is_due(&mut self.state()));
        let read = file.and_then(|path| credentials_file::read(path).ok()).map(Arc::new);

        let mut state = self.state();
        if read.is_some() && read != state.of_file {
            state.of_file = read;
            self.rebuild(&mut state);
        }
        Arc::clone(&state.client)
    }

    pub(super) fn set_keys(&self, keys: Option<AccessKeys>) {
        let credential = |keys: AccessKeys| AwsCredential {
            key_id: keys.id,
            secret_key: keys.secret,
            token: None,
        };
        let altered = keys
            .filter(|keys| Some(keys) != self.first_keys.as_ref())
            .map(credential)
            .map(Arc::new);

        let mut state = self.state();
        if altered != state.altered {
            state.altered = altered;
            self.rebuild(&mut state);
        }
    }

    /// Sends a checksum with every object from now on, as a bucket with Object Lock demands.
    pub(super) fn send_checksums(&self) {
        let mut state = self.state();

        if !std::mem::replace(&mut state.sends_checksums, true) {
            self.rebuild(&mut state);
        }
    }

    fn rebuild(&self, state: &mut State) {
        let keys = state.altered.as_deref().or(state.of_file.as_deref());

        // The settings were good enough at the start.
        if let Ok(client) = build(&self.builder, keys, state.sends_checksums) {
            state.client = client;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }
}

impl std::fmt::Debug for S3Client {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("S3Client").finish_non_exhaustive()
    }
}

fn build(
    builder: &AmazonS3Builder,
    keys: Option<&AwsCredential>,
    sends_checksums: bool,
) -> object_store::Result<Arc<AmazonS3>> {
    let mut builder = builder.clone();

    if let Some(AwsCredential { key_id, secret_key, token }) = keys {
        let keys = AwsCredential {
            key_id: key_id.clone(),
            secret_key: secret_key.clone(),
            token: token.clone(),
        };
        builder = builder.with_credentials(Arc::new(StaticCredentialProvider::new(keys)));
    }
    if sends_checksums {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    builder.build().map(Arc::new)
}

fn configure(
    settings: &Settings,
    bucket: &str,
    usage: Use,
    timeout: Duration,
    has_file: bool,
) -> Result<AmazonS3Builder, StoreError> {
    let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
    for (name, key) in SETTINGS {
        if let Some(value) = settings.get(name) {
            builder = builder.with_config(key, value.trim());
        }
    }
    let has = |key| builder.get_config_value(&key).is_some();

    // Without any of these, the crate would ask the metadata service of the instance.
    let may_ask = settings.get("quipu.remote.s3.instance.credentials");
    let may_ask = may_ask.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    let has_web_identity = has(Key::WebIdentityTokenFile) && has(Key::RoleArn);
    if !(has(Key::AccessKeyId) && has(Key::SecretAccessKey)
        || has_file
        || has_web_identity
        || may_ask)
    {
        return Err(StoreError::NoCredentials);
    }

    let endpoint =
        [Key::S3Endpoint, Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
    let is_plain = endpoint.map(|endpoint| is_plain(&endpoint)).transpose()? == Some(true);
    let tls = (!is_plain).then(|| web_client::trusting(settings.get("quipu.remote.s3.ca.file")));

    let max_retries = if usage == Use::Restore { 100 } else { 2 };
    let retry = RetryConfig { max_retries, retry_timeout: timeout, ..RetryConfig::default() };

    // Every upload is read back, so a hash of its payload would only cost time.
    let builder = builder.with_unsigned_payload(true).with_allow_http(true).with_retry(retry);

    // Not every store has DeleteObjects, and a DELETE costs nothing.
    Ok(builder
        .with_disable_bulk_delete(true)
        .with_http_connector(HttpClient::new(tls.transpose()?)))
}

/// Returns whether an endpoint has no TLS.
fn is_plain(endpoint: &str) -> Result<bool, StoreError> {
    let uri: Uri = endpoint.parse().map_err(|_| StoreError::Endpoint)?;
    let has_host =
        uri.authority().is_some_and(|it| !it.host().is_empty() && !it.as_str().contains('@'));

    match uri.scheme_str().filter(|_| has_host) {
        Some("http") => Ok(true),
        Some("https") => Ok(false),
        _ => Err(StoreError::Endpoint),
    }
}
