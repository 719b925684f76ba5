//! The client of an S3 bucket, from the settings and the variables of the AWS tools.

use std::time::Duration;

use hyper::Uri;
use object_store::RetryConfig;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use quipu_core::config::Settings;
use quipu_security::web_client::WebTls;

use super::Use;
use super::error::StoreError;
use super::http_client::HttpClient;

/// The settings that go before the variables.
const SETTINGS: [(&str, Key); 4] = [
    ("quipu.remote.s3.endpoint", Key::S3Endpoint),
    ("quipu.remote.s3.region", Key::Region),
    ("quipu.remote.s3.access.key.id", Key::AccessKeyId),
    ("quipu.remote.s3.secret.access.key", Key::SecretAccessKey),
];

pub(super) fn open(
    settings: &Settings,
    bucket: &str,
    usage: Use,
    timeout: Duration,
) -> Result<AmazonS3, StoreError> {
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
    if !(has(Key::AccessKeyId) && has(Key::SecretAccessKey) || has_web_identity || may_ask) {
        return Err(StoreError::NoCredentials);
    }

    let endpoint =
        [Key::S3Endpoint, Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
    let is_plain = endpoint.map(|endpoint| is_plain(&endpoint)).transpose()? == Some(true);
    let tls = (!is_plain).then(|| WebTls::new(settings.get("quipu.remote.s3.ca.file")));

    let max_retries = if usage == Use::Restore { 100 } else { 2 };
    let retry = RetryConfig { max_retries, retry_timeout: timeout, ..RetryConfig::default() };

    // Every upload is read back, so a hash of its payload would only cost time.
    let builder = builder.with_unsigned_payload(true).with_allow_http(true).with_retry(retry);
    Ok(builder.with_http_connector(HttpClient::new(tls.transpose()?)).build()?)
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
