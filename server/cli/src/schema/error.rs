//! The reasons why a command with schemas fails.

use std::io;
use std::path::PathBuf;

use quipu_client::TopicPartition;
use quipu_http::client::HttpError;
use quipu_http::url::{HttpUrl, UrlError};
use quipu_protocol::ids::Offset;
use quipu_registry_client::error::RegistryError;
use quipu_schemas::framing::SchemaId;
use quipu_security::error::SecurityError;

/// The reason why a command with schemas has failed.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message says what it is")]
pub enum SchemaError {
    #[error("{url}: {cause}{}", remedy(.cause))]
    Registry { url: HttpUrl, cause: RegistryError },
    #[error("name the schema registry of this cluster with --schema-registry URL")]
    NoRegistry,
    #[error("schema.registry.url: {0}")]
    Url(#[from] UrlError),
    #[error("TLS with the schema registry (schema.registry.ssl.*): {0}")]
    Tls(SecurityError),
    #[error("basic.auth.credentials.source={0} is not supported; write USER_INFO or SASL_INHERIT")]
    CredentialsSource(String),
    #[error("cannot read {}: {cause}", .path.display())]
    ReadFile { path: PathBuf, cause: io::Error },
    #[error("{} is not in UTF-8; save it so", .0.display())]
    NotUtf8(PathBuf),
    #[error("{} does not tell its language; name it with --type avro, json or protobuf", .0.display())]
    UnknownLanguage(PathBuf),
    #[error("'{0}' is not NAME=SUBJECT:VERSION")]
    InvalidReference(String),
    #[error("version {version} of {subject} has none before it; name two versions, or a --file")]
    NothingToCompare { subject: String, version: i32 },
    #[error(
        "other schemas have got these ids since the loss, so older records with them are decoded \
         wrongly. Their schemas are saved under the new ids above"
    )]
    Taken,
    #[error("{partition}, offset {offset}: the {part} is not decoded with schema {id}: {why}")]
    Undecoded {
        partition: TopicPartition,
        offset: Offset,
        part: &'static str,
        id: SchemaId,
        why: String,
    },
}

fn remedy(cause: &RegistryError) -> &'static str {
    match cause {
        RegistryError::Http(HttpError::Connect(_)) => "; --schema-registry names another",
        _ if cause.status() == Some(401) => {
            "; --command-config takes basic.auth.user.info=USER:PASSWORD, or \
             basic.auth.credentials.source=SASL_INHERIT for the login of the cluster"
        }
        _ if cause.is_unknown_subject() => " `quipu schema list` shows all subjects",
        _ if cause.status() == Some(422) && cause.to_string().ends_with("' not found") => {
            "; register it first, and name it with --reference NAME=SUBJECT:VERSION"
        }
        _ => "",
    }
}
