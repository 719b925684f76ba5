//! A manifest: the metadata of the cluster at one moment, which names every segment in use.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{FRAME_BYTES, seal_in_place, unseal};
use crate::remote::draft::{BLOCK_BYTES, put_verified};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

const VERSION: u32 = 1;
/// The last bytes of a manifest that has a lifetime. The 8 bytes before them are its milliseconds.
/// 1.0.0 ignores what follows the snapshot.
const LIFETIME_MARK: &[u8] = b"LIFETIME";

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
    /// The milliseconds within which a running owner stores the next one. 1.0.0 has promised none.
    pub lifetime_ms: Option<i64>,
}

impl ManifestHead {
    /// Returns the object: a frame with the head in postcard, the snapshot, and the lifetime.
    /// `add_snapshot` appends the snapshot, so that it is in memory only once.
    pub fn seal(
        &self,
        lifetime_ms: Option<i64>,
        add_snapshot: impl FnOnce(Vec<u8>) -> Vec<u8>,
    ) -> Bytes {
        let start = postcard::to_extend(self, vec![0; FRAME_BYTES]);
        let mut frame = add_snapshot(start.expect("plain values always encode"));
        if let Some(ms) = lifetime_ms {
            let trailer = [&ms.to_be_bytes(), LIFETIME_MARK].concat();

            frame.reserve_exact(trailer.len());
            frame.extend(trailer);
        }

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

        let (snapshot, lifetime_ms) =
            match snapshot.strip_suffix(LIFETIME_MARK).and_then(<[u8]>::split_last_chunk) {
                Some((snapshot, ms)) => (snapshot, Some(i64::from_be_bytes(*ms))),
                None => (snapshot, None),
            };

        Ok(Manifest { head, snapshot: contents.slice_ref(snapshot), lifetime_ms })
    }

    /// Stores the object of a manifest, and reads it back.
    ///
    /// # Errors
    /// The store has failed, or returns other bytes than it got.
    pub fn put(store: &dyn ObjectStore, key: &str, object: &Bytes) -> RemoteResult<()> {
        let pieces = object.chunks(BLOCK_BYTES).map(|piece| object.slice_ref(piece));

        put_verified(store, key, &pieces.collect::<Vec<_>>())
    }
}

#[test]
fn lifetime_follows_the_snapshot() {
    let head = ManifestHead { written_at: Timestamp(1), interval_ms: 2 };

    for (lifetime_ms, contents) in
        [(None, &b"\x02\x04image"[..]), (Some(258), b"\x02\x04image\0\0\0\0\0\0\x01\x02LIFETIME")]
    {
        let object = head.seal(lifetime_ms, |start| [&start[..], b"image"].concat());
        let expected = Manifest { head, snapshot: "image".into(), lifetime_ms };

        assert_eq!(&object[FRAME_BYTES..], contents);
        assert_eq!(Manifest::decode("key", &object), Ok(expected));
    }
}
