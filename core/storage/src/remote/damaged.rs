//! The intact batches of a damaged segment.

use std::ops::Range;

use bytes::{Buf, Bytes};
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::record::Batch;

use crate::files::checksummed_file::{FRAME_BYTES, length};
use crate::remote::object::{ObjectIndex, RemoteObject, slice};
use crate::remote::segment::RemoteSegment;
use crate::remote::shared;
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// The most wrong checksums after which a search gives up.
const MOST_MISSES: usize = 256;

/// What a user must know of batches that were found without an index.
const UNPROVEN: &str =
    "its intact records are kept, but nothing proves that they are this partition's";

/// What can be read of a segment.
#[derive(Debug, Default)]
pub struct Remains {
    /// Its index, if that is intact.
    pub index: Option<ObjectIndex>,
    /// The intact batches, in order. Where no checksum covers a leader epoch, it is -1.
    pub batches: Vec<Batch>,
    /// The offsets that may have had other batches, in order.
    pub lost: Vec<Range<Offset>>,
}

impl Remains {
    /// Reads the bytes of a segment, as far as they are intact.
    pub fn of(object: &RemoteObject, bytes: &Bytes) -> Remains {
        let segment = object.segment;
        let Ok(index) = object.check_index(&slice(bytes, segment.index_range())) else {
            return Remains::without_index(segment, bytes);
        };

        let mut remains = Remains::default();
        let mut from = segment.id.base;
        for entry in &index.blocks {
            let bytes = slice(bytes, entry.range());

            match object.check_block(entry, bytes.clone()) {
                Ok(block) => remains.batches.extend(block.batches),
                Err(_) => remains.search(bytes, from..entry.end),
            }
            from = entry.end;
        }

        Remains { index: Some(index), ..remains }
    }

    /// Batches that have all offsets of a segment, but not its size, are those of another one.
    fn without_index(segment: RemoteSegment, bytes: &Bytes) -> Remains {
        let offsets = segment.id.base..segment.end;
        let mut remains = Remains::default();
        remains.search(slice(bytes, 0..segment.bytes.into()), offsets.clone());

        let size: usize = remains.batches.iter().map(Batch::size).sum();
        if remains.lost.is_empty() && size != segment.bytes as usize {
            remains.batches.clear();
            remains.lost.push(offsets);
        }
        remains
    }

    /// Adds to the cause of a loss that no index vouches for the other batches, if that is so.
    pub fn explain(&self, cause: RemoteError) -> RemoteError {
        match cause {
            RemoteError::Damaged { key, why }
                if self.index.is_none() && !self.batches.is_empty() =>
            {
                RemoteError::Damaged { key, why: format!("{why}; {UNPROVEN}") }
            }
            other => other,
        }
    }

    /// Adds the batches with right checksums. Those do not cover offsets, so a batch must also begin
    /// where the one before it ends, or end where the next one begins.
    fn search(&mut self, bytes: Bytes, offsets: Range<Offset>) {
        let found = with_right_checksums(bytes);
        let bases = found.iter().skip(1).map(|batch| batch.header().base_offset);
        let mut next = offsets.start;

        for (batch, following) in found.iter().zip(bases.chain([offsets.end])) {
            let base = batch.header().base_offset;
            if !(next..offsets.end).contains(&base) || batch.header().last_offset_delta < 0 {
                continue;
            }

            let count = i64::from(batch.header().last_offset_delta) + 1;
            if count > offsets.end - base || base != next && base + count != following {
                continue;
            }

            let mut batch = batch.clone();
            batch.stamp(base, LeaderEpoch(-1));
            self.batches.push(batch);
            self.lost.extend((next < base).then_some(next..base));
            next = base + count;
        }
        self.lost.extend((next < offsets.end).then_some(next..offsets.end));
    }
}

/// Returns whether the key of a segment has the bytes of another object, or a part of them. Its batches
/// would be intact, and might have the right offsets. They name no partition, so the last intact index or
/// table decides.
///
/// # Errors
/// The store has failed.
pub fn is_foreign(store: &dyn ObjectStore, object: &RemoteObject) -> RemoteResult<bool> {
    let whole = match store.get(&object.key(), None) {
        Err(error) if error.is_of_object() => return Ok(false),
        whole => whole?,
    };
    let names_another_at = |start: usize| {
        let end = length(&whole[start..])?.checked_add(start + FRAME_BYTES)?;
        names_another(object, &slice(&whole, start as u64..end as u64))
    };

    Ok((0..whole.len()).rev().find_map(names_another_at).unwrap_or(false))
}

/// Returns whether a frame belongs to another object, or `None` if it is no intact index or table.
fn names_another(object: &RemoteObject, frame: &Bytes) -> Option<bool> {
    // Both have the same kind of frame, and either may pass for the other with ids that mean nothing.
    let table = shared::id_in_table(frame);
    let index = ObjectIndex::decode(frame).ok().map(|index| index.of);

    let is_own = match object.segment.shared() {
        Some(id) => table == Some(id) || index.is_some_and(|(_, segment)| segment.shared() == id),
        None => index == Some((object.log, object.segment.id)),
    };
    (table.is_some() || index.is_some()).then_some(!is_own)
}

fn with_right_checksums(mut rest: Bytes) -> Vec<Batch> {
    let is_intact = |bytes: &Bytes| {
        Batch::take(&mut bytes.clone()).is_ok_and(|batch| batch.check_crc().is_ok())
    };
    let mut batches = Vec::new();
    let mut misses = 0;

    while !rest.is_empty() && misses < MOST_MISSES {
        let mut after = rest.clone();

        match Batch::take(&mut after) {
            Ok(batch) if batch.check_crc().is_ok() => {
                batches.push(batch);
                rest = after;
            }
            // Its length is right, so its records are not searched for what looks like a batch.
            Ok(_) if after.is_empty() || is_intact(&after) => {
                misses += 1;
                rest = after;
            }
            Ok(_) => {
                misses += 1;
                rest.advance(1);
            }
            Err(_) => rest.advance(1),
        }
    }
    batches
}
