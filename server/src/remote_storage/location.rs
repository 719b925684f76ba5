//! The URL of a remote storage.

use std::path::PathBuf;

use object_store::path::Path;

use super::error::StoreError;

/// Where the objects are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Location {
    /// `s3://bucket/prefix`.
    S3 { bucket: String, prefix: Path },
    /// `file:///path`. The prefix is the same path.
    Directory { root: PathBuf, prefix: Path },
}

impl Location {
    pub(super) fn parse(url: &str) -> Result<Location, StoreError> {
        let url = url.trim();
        let invalid = |why| StoreError::Url { why };
        let odd = |_| invalid("its path has an empty part, `..` or a control character");

        if let Some(path) = url.strip_prefix("file://") {
            if !path.starts_with('/') {
                return Err(invalid("a directory needs three slashes, as in file:///var/quipu"));
            }
            return Ok(Location::Directory {
                root: path.into(),
                prefix: Path::parse(path).map_err(odd)?,
            });
        }

        let Some(rest) = url.strip_prefix("s3://") else {
            return Err(invalid("an S3 server's own URL belongs in quipu.remote.s3.endpoint"));
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ".-_".contains(letter);

        if bucket.is_empty() || !bucket.chars().all(is_allowed) || prefix.contains('?') {
            return Err(invalid("a host, a port, keys and options have settings of their own"));
        }
        Ok(Location::S3 { bucket: bucket.into(), prefix: Path::parse(prefix).map_err(odd)? })
    }

    pub(super) fn prefix(&self) -> &Path {
        match self {
            Location::S3 { prefix, .. } | Location::Directory { prefix, .. } => prefix,
        }
    }
}
