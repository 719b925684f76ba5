//! The errors in the properties of a client.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use std::io;
use std::path::PathBuf;

use quipu_client::AddressError;

/// The reason why the properties of a client cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClientFileError {
    #[error("bootstrap.servers: {cause}")]
    InvalidServer { cause: AddressError },
    #[error("{property}={path}: {cause}")]
    ReadPem { property: &'static str, path: PathBuf, cause: io::Error },
}
