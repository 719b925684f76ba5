//! The errors in the properties of a client.

use std::io;
use std::path::PathBuf;

use quipu_client::AddressError;

/// The reason why the properties of a client cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientFileError {
    #[error("bootstrap.servers: {cause}")]
    InvalidServer { cause: AddressError },
    #[error("{property}={path}: {cause}")]
    ReadPem { property: &'static str, path: PathBuf, cause: io::Error },
}
