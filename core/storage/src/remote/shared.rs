//! The format of a shared object: a table, and then the small segments of many partitions, each as
//! it would be in an object of its own.

use bytes::Bytes;
use quipu_protocol::ids::LogId;

use crate::files::checksummed_file::{FRAME_BYTES, length, seal, unseal};
use crate::remote::draft::{Draft, Uploaded, put_verified};
use crate::remote::keys::Owner;
use crate::remote::object::slice;
use crate::remote::segment::{Part, RemoteSegment, SharedId};
use crate::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};

const VERSION: u32 = 1;
/// The most segments in one object.
pub const MOST_PARTS: usize = 4_096;
/// The bytes that are read for a table of unknown size, and the most that one may have.
const USUAL_TABLE_BYTES: u64 = 64 << 10;
const MOST_TABLE_BYTES: usize = 1 << 20;

/// A segment in the table of a shared object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its partition.
    pub log: LogId,
    /// Its description.
    pub segment: RemoteSegment,
    /// Its place.
    pub part: Part,
}

/// Stores segments of one attempt as one object. Returns their descriptions in the same order.
///
/// # Errors
/// The store has failed, or returns other bytes than it got.
pub fn put(
    store: &dyn ObjectStore,
    owner: Owner,
    class: u8,
    drafts: Vec<Draft>,
) -> RemoteResult<Vec<Uploaded>> {
    let Some(id) = drafts.first().map(|first| first.index.of.1.shared()) else {
        return Ok(Vec::new());
    };
    let mut segments = Vec::new();
    let mut all = Vec::new();
    let mut pieces = Vec::new();

    for draft in drafts {
        let log = draft.index.of.0;
        let (uploaded, own) = draft.finish();
        assert_eq!(uploaded.segment.id.shared(), id, "the segments of an object have one attempt");

        segments.push((log, uploaded.segment));
        all.push(uploaded);
        pieces.extend(own);
    }

    let table = postcard::to_stdvec(&(class, &segments)).expect("plain values always encode");
    let table = seal(VERSION, &table);
    let entries = place(table.len(), class, segments).expect("an object is smaller than 4 GiB");

    pieces.insert(0, table);
    put_verified(store, &owner.shared_key(id), &pieces)?;

    let placed = |(uploaded, entry): (Uploaded, Entry)| Uploaded {
        segment: entry.segment,
        part: Some(entry.part),
        ..uploaded
    };
    Ok(all.into_iter().zip(entries).map(placed).collect())
}

/// Downloads the tables of some objects together.
pub fn read_tables(
    store: &dyn ObjectStore,
    owner: Owner,
    ids: &[SharedId],
) -> Vec<RemoteResult<Vec<Entry>>> {
    let request = |id: &SharedId| (owner.shared_key(*id), Some(0..USUAL_TABLE_BYTES));
    let wanted: Vec<ObjectRange> = ids.iter().map(request).collect();

    let read = |(id, start): (&SharedId, RemoteResult<_>)| {
        let key = owner.shared_key(*id);
        let table = complete(store, &key, start?)?;

        decode(*id, &table).map_err(|why| RemoteError::damaged(&key, format!("its table: {why}")))
    };
    ids.iter().zip(store.get_all(&wanted)).map(read).collect()
}

/// Returns whether the table of an object is damaged in the store, and not only on its way.
///
/// # Errors
/// The object is missing, or the store has failed.
pub fn has_damaged_table(
    store: &dyn ObjectStore,
    owner: Owner,
    id: SharedId,
) -> RemoteResult<bool> {
    let key = owner.shared_key(id);
    let read = || complete(store, &key, store.get(&key, Some(0..USUAL_TABLE_BYTES))?);

    let table = read()?;
    Ok(decode(id, &table).is_err() && read()? == table)
}

/// Returns the segments in the bytes of a whole object, unless its table is damaged.
pub fn table_of(id: SharedId, object: &Bytes) -> Option<Vec<Entry>> {
    decode(id, &slice(object, 0..(FRAME_BYTES + length(object)?) as u64)).ok()
}

/// Returns the object that a table belongs to, unless the table is damaged.
pub(super) fn id_in_table(table: &Bytes) -> Option<SharedId> {
    let (_, segments) = contents(table).ok()?;

    segments.first().map(|(_, segment)| segment.id.shared())
}

/// Returns the table that an object begins with.
fn complete(store: &dyn ObjectStore, key: &str, start: Bytes) -> RemoteResult<Bytes> {
    let size = FRAME_BYTES + length(&start).unwrap_or(0).min(MOST_TABLE_BYTES);

    match size > start.len() {
        true => store.get(key, Some(0..size as u64)),
        false => Ok(slice(&start, 0..size as u64)),
    }
}

/// Returns the class and the segments of a table.
fn contents(table: &Bytes) -> Result<(u8, Vec<(LogId, RemoteSegment)>), String> {
    let contents = unseal(VERSION, table).map_err(|why| why.to_string())?;

    postcard::from_bytes(&contents).map_err(|why| why.to_string())
}

fn decode(id: SharedId, table: &Bytes) -> Result<Vec<Entry>, String> {
    let (class, segments) = contents(table)?;
    let is_own = |entry: &Entry| entry.segment.id.shared() == id;

    let entries = place(table.len(), class, segments).filter(|all| all.iter().all(is_own));
    entries.ok_or_else(|| "it belongs to another object".to_owned())
}

/// Gives each segment its position. Returns `None` if they are too large.
fn place(
    table_bytes: usize,
    class: u8,
    segments: Vec<(LogId, RemoteSegment)>,
) -> Option<Vec<Entry>> {
    let parts = segments.len() as u32;
    let mut next = table_bytes as u64;
    let mut entries = Vec::new();

    for (log, segment) in segments {
        let position = u32::try_from(next).ok()?;
        next += segment.size();

        let segment = RemoteSegment { position: Some(position), ..segment };
        entries.push(Entry { log, segment, part: Part { position, parts, class } });
    }
    Some(entries)
}
