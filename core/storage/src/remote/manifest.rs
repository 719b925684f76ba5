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
    /// `quipu.remote.upload.interval.ms`.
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

impl Manifest {
    /// Returns the object: a frame with the head in postcard, and then the snapshot.
    pub fn encode(&self) -> Bytes {
        let frame = postcard::to_extend(&self.head, vec![0; FRAME_BYTES]);
        let mut frame = frame.expect("plain values always encode");
        frame.reserve_exact(self.snapshot.len());
        frame.extend_from_slice(&self.snapshot);

        seal_in_place(VERSION, &mut frame);
        frame.into()
    }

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
