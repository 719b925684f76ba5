//! Finds the intact record batches in a file that may be damaged anywhere.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use quipu_protocol::record::batch::{Batch, HEADER_BYTES};

/// The number of bytes that are searched for a header at once.
const WINDOW_BYTES: u64 = 1 << 20;
/// The largest batch that is read into memory. A greater length is damage.
pub(super) const MAX_BATCH_BYTES: usize = 1 << 30;

/// Calls `visit` with each intact batch, and with whether damaged bytes precede it. Returns the
/// number of damaged bytes.
pub(super) fn read(
    path: &Path,
    mut visit: impl FnMut(&Batch, bool) -> io::Result<()>,
) -> io::Result<u64> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let read_at = |at: u64, count: u64| -> io::Result<Bytes> {
        let mut bytes = vec![0; count.min(length - at) as usize];
        file.read_exact_at(&mut bytes, at)?;
        Ok(bytes.into())
    };

    let mut window = Bytes::new();
    let mut at = 0;
    let mut intact_bytes = 0;
    let mut is_after_damage = false;

    while at + HEADER_BYTES as u64 <= length {
        if window.len() < HEADER_BYTES {
            window = read_at(at, WINDOW_BYTES)?;
        }

        let most = MAX_BATCH_BYTES.min((length - at) as usize);
        let batch = match Batch::peek(&window) {
            Ok((_, size)) if size <= window.len() => intact(window.slice(..size)),
            Ok((_, size)) if size <= most => intact(read_at(at, size as u64)?),
            _ => None,
        };
        if let Some(batch) = &batch {
            visit(batch, is_after_damage)?;
            intact_bytes += batch.size() as u64;
        }

        let passed = batch.as_ref().map_or(1, Batch::size);
        is_after_damage = batch.is_none();
        window = window.slice(passed.min(window.len())..);
        at += passed as u64;
    }
    Ok(length - intact_bytes)
}

fn intact(mut bytes: Bytes) -> Option<Batch> {
    Batch::take(&mut bytes).ok().filter(|batch| batch.check_crc().is_ok())
}
