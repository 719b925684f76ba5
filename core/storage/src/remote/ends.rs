//! The note on the end of a deleted log. No manifest names the records that are uploaded after the
//! deletion of their topic, so this note does.

use quipu_protocol::ids::Offset;
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{seal, unseal};
use crate::remote::segment::RemoteSegment;
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

const VERSION: u32 = 1;

/// What one replica had beyond the last manifest with its topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndNote {
    /// The start of the local log.
    pub start: Offset,
    /// The segments with its records, in order.
    pub segments: Vec<RemoteSegment>,
}

impl EndNote {
    /// Stores the note, and reads it back. Another replica may store one of the same records meanwhile.
    ///
    /// # Errors
    /// The store has failed, or has damaged the note.
    pub fn put(&self, store: &dyn ObjectStore, key: &str) -> RemoteResult<()> {
        let contents = postcard::to_extend(self, Vec::new()).expect("plain values always encode");

        store.put(key, &[seal(VERSION, &contents)])?;
        EndNote::get(store, key).map(drop)
    }

    /// Reads a note.
    ///
    /// # Errors
    /// It is missing or damaged, or the store has failed.
    pub fn get(store: &dyn ObjectStore, key: &str) -> RemoteResult<EndNote> {
        let object = store.get(key, None)?;
        let contents = unseal(VERSION, &object).map_err(|why| RemoteError::damaged(key, why))?;

        postcard::from_bytes(&contents).map_err(|why| RemoteError::damaged(key, why))
    }
}
