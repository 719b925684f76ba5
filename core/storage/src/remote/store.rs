//! The interface of an object store. The server implements it with S3 or a directory, the simulator
//! with a faulty bucket.
//!
//! A call may block, and ends within a time limit. A write that has failed may still take effect, at
//! any later time.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The reason why work in the remote storage has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RemoteError {
    /// The store is slow or down, or denies access.
    #[error("{0}")]
    Unavailable(String),
    /// No object has this key.
    #[error("the object {0} is missing")]
    Missing(String),
    /// An object differs from what was written.
    #[error("the object {key} is damaged: {why}")]
    Damaged {
        /// Its key.
        key: String,
        /// What is wrong.
        why: String,
    },
    /// The prefix does not belong to this cluster. The message says why, and what to do.
    #[error("{0}")]
    NotOwner(String),
    /// The records for an upload cannot be read from the local log.
    #[error("the local log cannot be read: {0}")]
    Local(String),
}

impl RemoteError {
    /// Returns the error for a damaged object.
    pub fn damaged(key: &str, why: impl ToString) -> RemoteError {
        RemoteError::Damaged { key: key.to_owned(), why: why.to_string() }
    }

    /// Returns whether the store works, and one object is missing or damaged.
    pub fn is_of_object(&self) -> bool {
        matches!(self, RemoteError::Missing(_) | RemoteError::Damaged { .. })
    }
}

/// The result of work in the remote storage.
pub type RemoteResult<T> = Result<T, RemoteError>;

/// An object, and the bytes of it to read; `None` for all.
pub type ObjectRange = (String, Option<Range<u64>>);

/// The objects under one prefix. Keys are relative to it, and use `/` as separator.
pub trait ObjectStore {
    /// Stores the parts as one object, whole or not at all.
    fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()>;
    /// Stores an object unless the key has one. Returns false if it has.
    fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool>;
    /// Reads an object or a part of it. It returns fewer bytes only at the end of the object.
    fn get(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes>;
    /// Returns the first `most` keys in a directory and below it that follow `after`, in order.
    /// The empty directory is the root.
    fn list(&self, directory: &str, after: Option<&str>, most: usize) -> RemoteResult<Vec<String>>;
    /// Deletes objects. A missing one is no error.
    fn delete(&self, keys: &[String]) -> RemoteResult<()>;

    /// Reads consecutive pieces of an object with one request. Returns one for each size, which is
    /// shorter only at the end of the object.
    fn get_pieces(&self, key: &str, position: u64, sizes: &[usize]) -> RemoteResult<Vec<Bytes>> {
        let end = position + sizes.iter().sum::<usize>() as u64;
        let mut rest = self.get(key, Some(position..end))?;

        Ok(sizes.iter().map(|size| rest.split_to(rest.len().min(*size))).collect())
    }

    /// Reads several objects, at the same time if the store can. The results are in the same order.
    fn get_all(&self, wanted: &[ObjectRange]) -> Vec<RemoteResult<Bytes>> {
        wanted.iter().map(|(key, range)| self.get(key, range.clone())).collect()
    }
}
