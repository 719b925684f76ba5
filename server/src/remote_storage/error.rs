//! The errors of a remote storage, in words that say what to do.

use std::error::Error;
use std::io;
use std::path::PathBuf;

use object_store::client::HttpError;
use quipu_security::error::SecurityError;
use quipu_storage::remote::store::RemoteError;

/// The most characters of a server's answer in a message.
const MOST_CHARACTERS: usize = 300;

/// The settings that say where an S3 server is.
pub(super) const ENDPOINT: &str = "quipu.remote.s3.endpoint or AWS_ENDPOINT_URL";

/// What to do about the error codes of S3.
const REMEDIES: [(&str, &str); 7] = [
    ("NoSuchBucket", "create the bucket, or correct its name in the URL"),
    ("InvalidAccessKeyId", "correct quipu.remote.s3.access.key.id"),
    ("SignatureDoesNotMatch", "correct quipu.remote.s3.secret.access.key"),
    ("AccessDenied", "allow s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject"),
    ("AuthorizationHeaderMalformed", "correct quipu.remote.s3.region"),
    ("PermanentRedirect", "correct quipu.remote.s3.region"),
    ("RequestTimeTooSkewed", "correct the clock of this host"),
];

/// The reason why the settings name no usable store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// The URL is left out, because it may have a secret.
    #[error("the URL of the remote storage must be s3://bucket/prefix or file:///path: {why}")]
    Url { why: &'static str },
    #[error("quipu.remote.s3.endpoint must be http://HOST:PORT or https://HOST:PORT")]
    Endpoint,
    #[error(
        "the remote storage has no credentials: set quipu.remote.s3.access.key.id and \
         quipu.remote.s3.secret.access.key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         quipu.remote.s3.credentials.file, or \
         quipu.remote.s3.instance.credentials=true for the role of this instance"
    )]
    NoCredentials,
    #[error("set quipu.remote.s3.credentials.file or quipu.remote.s3.access.key.id, and not both")]
    TwoCredentials,
    #[error("quipu.remote.s3.credentials.file, {}, cannot be used: {why}", path.display())]
    CredentialsFile { path: PathBuf, why: String },
    #[error("the authorities for the S3 server cannot be loaded: {}", of_ca_file(.0))]
    Authorities(#[from] SecurityError),
    #[error("the settings of the remote storage are wrong: {0}")]
    Settings(#[from] object_store::Error),
    #[error("cannot start threads: {0}")]
    Threads(io::Error),
}

/// Returns the error of a request about an object.
pub(super) fn explain(key: &str, error: &object_store::Error) -> RemoteError {
    let text = error.to_string();
    let code = element(&text, "Code");

    // A missing bucket has the same status as a missing object.
    if matches!(error, object_store::Error::NotFound { .. }) && code != Some("NoSuchBucket") {
        return RemoteError::Missing(key.to_owned());
    }
    if code == Some("InvalidRange") || text.contains("Requested range was invalid") {
        return RemoteError::Damaged { key: key.to_owned(), why: "it is too short".into() };
    }
    if code == Some("InvalidObjectState") {
        return RemoteError::damaged(
            key,
            "it is in an archive class, and must be restored from there",
        );
    }

    let remedy = REMEDIES.iter().find(|(known, _)| code == Some(known));
    let said = match code {
        Some(code) => format!("{code}, {}", element(&text, "Message").unwrap_or_default()),
        None => innermost(error).to_string(),
    };
    let said: String = said.chars().filter(|it| !it.is_control()).take(MOST_CHARACTERS).collect();

    RemoteError::Unavailable(match remedy {
        Some((_, remedy)) => format!("the store answers {}; {remedy}", said.trim_end_matches('.')),
        None if code.is_none() && is_unreachable(error) => format!("{said}; check {ENDPOINT}"),
        None => said,
    })
}

/// Returns whether a put may have been refused for its lack of a checksum. Servers word that differently.
pub(super) fn asks_for_checksum(error: &object_store::Error) -> bool {
    let text = error.to_string().to_lowercase();

    text.contains("400 bad request")
        && ["checksum", "md5", "object lock"].iter().any(|it| text.contains(it))
}

/// Returns the text of an XML element.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

fn is_unreachable(error: &object_store::Error) -> bool {
    let first: &(dyn Error + 'static) = error;

    std::iter::successors(Some(first), |error| (*error).source()).any(|it| it.is::<HttpError>())
}

fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    std::iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error)
}

/// The file is loaded like a truststore, but the operator knows it by its own setting.
fn of_ca_file(error: &SecurityError) -> String {
    error.to_string().replace("ssl.truststore.location", "quipu.remote.s3.ca.file")
}
