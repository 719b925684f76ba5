//! Fuzzes the objects and manifests in a bucket. After any damage, a restore writes only records that
//! the cluster had, or fails with an error. No decoder panics, even if the checksums are right.
//!
//! Each record goes to its own partition, unless a key has a copy of another object that has also lost
//! all its indexes and its table. Such bytes name no partition and look like a damaged original, so the
//! report must name that key.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::record::batch::crc32c;
use quipu_protocol::time::Timestamp;
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::report::RestoreReport;
use quipu_remote::restore::target::Target;
use quipu_remote::restore::{Restore, RestoreOptions};
use quipu_sim::bucket::SimBucket;
use quipu_sim::scenarios::sample_bucket;
use quipu_storage::ops::StoreOp;
use quipu_storage::remote::damaged::Remains;
use quipu_storage::remote::ends::EndNote;
use quipu_storage::remote::keys::{Named, Owner};
use quipu_storage::remote::manifest::Manifest;
use quipu_storage::remote::object::{RemoteObject, download};
use quipu_storage::remote::store::ObjectStore;
use quipu_storage::remote::{owner, shared};

/// The maximum number of changes.
const CHANGES: usize = 8;
/// The first bytes of a frame, and the size of its header.
const MAGIC: &[u8] = b"QPFR";
const HEADER_BYTES: usize = 20;

thread_local! {
    static ORIGINAL: Original = Original::new();
}

/// A bucket without damage.
struct Original {
    bucket: SimBucket,
    owner: Owner,
    records: Records,
}

/// The bodies of the data batches that a restore writes.
#[derive(Default)]
struct Records(BTreeMap<(LogId, Offset), Bytes>);

/// A change of an object.
struct Change {
    key: String,
    /// Whether it has got the bytes of another object.
    is_copy: bool,
}

/// Runs one input. Its first byte says whether checksums are repaired. Then come changes of five bytes or
/// more: the object, the kind of change, the position (two bytes), the number of bytes that follow, and
/// these bytes.
pub fn run(data: &[u8]) {
    let [mode, changes @ ..] = data else { return };

    ORIGINAL.with(|original| {
        let bucket = original.bucket.copy();
        let changed = change(&bucket, changes);

        if mode % 2 == 0 {
            original.check_restore(&bucket, &changed);
        } else {
            changed.iter().for_each(|it| decode(&bucket, original.owner, &it.key));
        }
    });
}

impl Original {
    fn new() -> Original {
        let bucket = sample_bucket();
        let owner = owner::current(&bucket).expect("it is intact").expect("it is in use");
        let (records, _) = restore(&bucket).expect("it is intact");

        assert!(!records.0.is_empty(), "the bucket has records");
        Original { bucket, owner, records }
    }

    fn check_restore(&self, damaged: &SimBucket, changes: &[Change]) {
        let (records, report) = restore(damaged).unwrap_or_default();
        let is_nameless = |key: &str| damaged.object(key).is_some_and(|it| !has_intact_frame(&it));
        let names_a_nameless_copy =
            changes.iter().any(|it| it.is_copy && is_nameless(&it.key) && names(&report, &it.key));

        for (place, body) in records.0 {
            if names_a_nameless_copy {
                assert!(self.records.0.values().any(|it| *it == body), "the batch at {place:?}");
            } else {
                assert_eq!(Some(&body), self.records.0.get(&place), "the batch at {place:?}");
            }
        }
    }
}

impl Target for Records {
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError> {
        for op in ops {
            let StoreOp::Append { log, batches, .. } = op else { continue };

            for batch in batches.iter().filter(|it| !it.header().is_control()) {
                let place = (log, batch.header().base_offset);
                self.0.extend((!batch.body().is_empty()).then(|| (place, batch.body())));
            }
        }
        Ok(())
    }
}

fn restore(bucket: &SimBucket) -> Result<(Records, RestoreReport), RestoreError> {
    let options = RestoreOptions { broker: BrokerId(1), ..RestoreOptions::default() };
    let mut records = Records::default();

    let report = Restore::plan(bucket, options)?.write(&mut records, &mut |_| {})?;
    Ok((records, report))
}

/// Returns whether a report names an object as the cause of a loss.
fn names(report: &RestoreReport, key: &str) -> bool {
    let mut lost = report.partitions.iter().flat_map(|partition| &partition.lost);

    lost.any(|it| it.why.to_string().contains(key))
}

/// Makes the changes of an input, and returns them.
fn change(bucket: &SimBucket, mut data: &[u8]) -> Vec<Change> {
    let keys = bucket.keys();
    let mut changed = Vec::new();

    while let [which, how, high, low, count, rest @ ..] = data
        && changed.len() < CHANGES
    {
        let new;
        (new, data) = rest.split_at(rest.len().min(usize::from(*count)));

        let key = &keys[usize::from(*which) % keys.len()];
        let mut bytes = bucket.object(key).unwrap_or_default().to_vec();
        let at = usize::from(u16::from_be_bytes([*high, *low])) % (bytes.len() + 1);
        let end = (at + new.len()).min(bytes.len());

        match how % 6 {
            0 => bytes.truncate(at),
            1 => bytes = bucket.object(&keys[at % keys.len()]).unwrap_or_default().to_vec(),
            2 => drop(bytes.splice(at..at, new.iter().copied())),
            _ => drop(bytes.splice(at..end, new.iter().copied())),
        }

        match how % 6 {
            5 => bucket.remove(key),
            _ => bucket.put(key, &[bytes.into()]).expect("the bucket has no faults"),
        }
        changed.push(Change { key: key.clone(), is_copy: how % 6 == 1 });
    }
    changed
}

/// Repairs the checksums of an object's frames, and decodes all that it has.
fn decode(bucket: &SimBucket, owner: Owner, key: &str) {
    let Some(bytes) = bucket.object(key).map(|bytes| resealed(&bytes)) else { return };
    bucket.put(key, std::slice::from_ref(&bytes)).expect("the bucket has no faults");

    match owner.parse(key) {
        Some(Named::Manifest(_)) => {
            let _ = Manifest::decode(key, &bytes).map(|it| MetadataImage::decode(&it.snapshot));
        }
        Some(Named::Segment(log, name) | Named::EndSegment(log, name)) => {
            let _ = RemoteObject::examine(bucket, owner, log, name, Timestamp(0));
        }
        Some(Named::Shared(id)) => {
            let entries = shared::table_of(id, &bytes).into_iter().flatten();
            let objects =
                entries.map(|it| RemoteObject { owner, log: it.log, segment: it.segment });
            let objects: Vec<RemoteObject> = objects.collect();

            for (object, bytes) in objects.iter().zip(download(bucket, &objects)) {
                let _ =
                    bytes.map(|bytes| (object.check_whole(&bytes), Remains::of(object, &bytes)));
            }
        }
        Some(Named::EndNote(..)) => drop(EndNote::get(bucket, key)),
        None => drop(owner::current(bucket)),
    }
}

fn has_intact_frame(object: &[u8]) -> bool {
    let is_intact = |rest: &[u8]| {
        let mut frame = rest.to_vec();

        reseal(&mut frame);
        frame == rest
    };

    frame_starts(object).any(|start| is_intact(&object[start..]))
}

/// Gives each frame the right checksum.
fn resealed(object: &[u8]) -> Bytes {
    let mut bytes = object.to_vec();

    frame_starts(object).for_each(|start| reseal(&mut bytes[start..]));
    bytes.into()
}

/// Returns where frames begin, from the last one to the first.
fn frame_starts(object: &[u8]) -> impl Iterator<Item = usize> {
    let positions = 0..object.len().saturating_sub(HEADER_BYTES);

    positions.rev().filter(|start| object[*start..].starts_with(MAGIC))
}

/// Gives the frame at the start of these bytes the right checksum. One that reaches beyond them ends with
/// them.
fn reseal(rest: &mut [u8]) {
    let length = u64::from_be_bytes(rest[8..16].try_into().expect("eight bytes"));
    let length = length.min((rest.len() - HEADER_BYTES) as u64);
    let frame = &mut rest[..HEADER_BYTES + length as usize];

    frame[8..16].copy_from_slice(&length.to_be_bytes());
    frame[16..20].fill(0);
    let crc = crc32c(frame);
    frame[16..20].copy_from_slice(&crc.to_be_bytes());
}
