//! A manifest: the metadata of the cluster at one moment, which names every segment in use.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{FRAME_BYTES, seal_in_place, unseal};
use crate::remote::store::{RemoteError, RemoteResult};

const VERSION: u32 = 1;

/// The circumstances of a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestHead {
    /// When the snapshot was made.
    pub written_at: Timestamp,
    /// `quipu.remote.upload.interval.ms`, or 0 without it.
    pub interval_ms: i64,
}

/// The contents of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// Its circumstances.
    pub head: ManifestHead,
    /// A snapshot of the metadata.
    pub snapshot: Bytes,
}

impl ManifestHead {
    /// Returns the object: a frame with the head in postcard, and then the snapshot. `add_snapshot`
    /// appends that, so that it is in memory only once.
    pub fn seal(&self, add_snapshot: impl FnOnce(Vec<u8>) -> Vec<u8>) -> Bytes {
        let start = postcard::to_extend(self, vec![0; FRAME_BYTES]);
        let mut frame = add_snapshot(start.expect("plain values always encode"));

        seal_in_place(VERSION, &mut frame);
        frame.into()
    }
}

impl Manifest {
    /// Reads the object with this key.
    ///
    /// # Errors
    /// It is damaged, or has another version.
    pub fn decode(key: &str, object: &Bytes) -> RemoteResult<Manifest> {
        let contents = unseal(VERSION, object).map_err(|why| RemoteError::damaged(key, why))?;
        let (head, snapshot) =
            postcard::take_from_bytes(&contents).map_err(|why| RemoteError::damaged(key, why))?;

        Ok(Manifest { head, snapshot: contents.slice_ref(snapshot) })
    }
}
