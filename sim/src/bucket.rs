//! A simulated object store. It is slow, fails, has outages, garbles what it carries, and carries out
//! writes long after it has reported their failure.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, TopicId};
use quipu_storage::remote::keys::{Named, Owner};
use quipu_storage::remote::segment::SegmentName;
use quipu_storage::remote::shared::table_of;
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};
use serde::{Deserialize, Serialize};

use crate::rng::Rng;

/// A moment in microseconds of true time.
type Moment = u64;

/// The faults of a bucket. They end with the load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BucketFaults {
    /// The longest time that a request or its answer takes, in microseconds.
    pub delay_us: u64,
    /// How many of a thousand requests fail.
    pub errors_per_mille: u64,
    /// Within how many milliseconds half of the failed writes take effect all the same.
    pub late_ms: u64,
    /// How many of a thousand transfers of records are lost or garbled without an error.
    pub garbled_per_mille: u64,
    /// The times in which every request fails, in milliseconds of true time.
    pub outages: Vec<Range<u64>>,
}

/// A bucket. Its clones share the objects.
#[derive(Clone)]
pub struct SimBucket(Arc<Mutex<State>>);

struct State {
    objects: BTreeMap<String, Bytes>,
    /// The segments that each key has, or has had.
    segments: BTreeMap<String, Vec<(LogId, SegmentName)>>,
    /// The keys of existing objects whose deletion was asked for since the claims last looked.
    doomed: Vec<String>,
    /// The writes that have failed, and will take effect.
    late: Vec<(Moment, Write)>,
    /// The keys whose objects were deleted since the claims last asked.
    deleted: Vec<String>,
    faults: BucketFaults,
    now: Moment,
    rng: Rng,
}

enum Write {
    Put(String, Bytes),
    PutIfAbsent(String, Bytes),
    Delete(Vec<String>),
}

impl SimBucket {
    /// Creates an empty bucket.
    pub fn new(seed: u64, faults: BucketFaults) -> SimBucket {
        SimBucket(Arc::new(Mutex::new(State {
            objects: BTreeMap::new(),
            segments: BTreeMap::new(),
            doomed: Vec::new(),
            late: Vec::new(),
            deleted: Vec::new(),
            faults,
            now: 0,
            rng: Rng::new(seed ^ 0x6275_636b_6574),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic under this lock has ended the run")
    }

    /// Returns the bucket at a moment: the late writes up to then have taken effect.
    pub fn at(&self, now: Moment) -> &SimBucket {
        let mut state = self.state();
        state.now = now;

        let due: Vec<(Moment, Write)> = state.late.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, write) in due {
            state.apply(write);
        }
        self
    }

    /// Draws the time of a request or of an answer, in microseconds.
    pub fn delay(&self) -> u64 {
        let state = &mut *self.state();
        1 + state.rng.below(state.faults.delay_us)
    }

    /// Ends all faults. Late writes still take effect.
    pub fn heal(&self) {
        self.state().faults = BucketFaults::default();
    }

    /// Returns a bucket without faults that has the same objects.
    pub fn copy(&self) -> SimBucket {
        let copy = SimBucket::new(0, BucketFaults::default());
        copy.state().objects.clone_from(&self.state().objects);
        copy.state().segments.clone_from(&self.state().segments);
        copy
    }

    /// Returns an object, whatever the faults are.
    pub fn object(&self, key: &str) -> Option<Bytes> {
        self.state().objects.get(key).cloned()
    }

    /// Deletes an object, whatever the faults are.
    pub fn remove(&self, key: &str) {
        self.state().objects.remove(key);
    }

    /// Flips a bit of an object.
    pub fn damage(&self, key: &str, draw: u64) {
        let state = &mut *self.state();
        state.rng = Rng::new(draw);

        let bytes = state.flip_a_bit(&state.objects[key].clone());
        state.objects.insert(key.to_owned(), bytes);
    }

    /// Returns the segments that a key has, or has had.
    pub fn segments_in(&self, key: &str) -> Vec<(LogId, SegmentName)> {
        self.state().segments.get(key).cloned().unwrap_or_default()
    }

    /// Returns the segments of a partition in all objects, each with its key, by their first offsets.
    pub fn segments_of(&self, owner: Owner, log: LogId) -> Vec<(SegmentName, String)> {
        let state = self.state();
        let directory = owner.directory();
        let keys = state.list(&directory, None);
        let all = keys
            .flat_map(|key| state.segments.get(key).into_iter().flatten().map(move |it| (it, key)));

        let mut own: Vec<_> = all
            .filter(|((of, _), _)| *of == log)
            .map(|((_, name), key)| (*name, key.clone()))
            .collect();
        own.sort();
        own
    }

    /// Returns the keys whose deletion was asked for since the last call.
    pub fn take_doomed(&self) -> Vec<String> {
        std::mem::take(&mut self.state().doomed)
    }

    /// Returns all keys, in order.
    pub fn keys(&self) -> Vec<String> {
        self.state().objects.keys().cloned().collect()
    }

    /// Returns the keys in a directory, in order, whatever the faults are.
    pub fn keys_in(&self, directory: &str) -> Vec<String> {
        self.state().list(directory, None).cloned().collect()
    }

    /// Returns whether a failed write has yet to take effect.
    pub fn has_late_writes(&self) -> bool {
        !self.state().late.is_empty()
    }

    /// Returns the keys whose objects were deleted since the last call.
    pub fn take_deleted(&self) -> Vec<String> {
        std::mem::take(&mut self.state().deleted)
    }
}

impl State {
    fn admit(&mut self) -> RemoteResult<()> {
        if self.faults.outages.iter().any(|outage| outage.contains(&(self.now / 1_000))) {
            return Err(RemoteError::Unavailable("the bucket is down".into()));
        }
        if self.rng.below(1_000) < self.faults.errors_per_mille {
            return Err(RemoteError::Unavailable("the request has timed out".into()));
        }
        Ok(())
    }

    /// Returns whether the write has changed anything.
    fn write(&mut self, write: Write) -> RemoteResult<bool> {
        let Err(error) = self.admit() else { return Ok(self.apply(write)) };

        if self.rng.percent(50) {
            let at = self.now + self.rng.below(self.faults.late_ms * 1_000);
            self.late.push((at, write));
        }
        Err(error)
    }

    fn apply(&mut self, write: Write) -> bool {
        match write {
            Write::PutIfAbsent(key, _) if self.objects.contains_key(&key) => return false,
            Write::Put(key, bytes) | Write::PutIfAbsent(key, bytes) => {
                self.segments.insert(key.clone(), segments_in(&key, &bytes).unwrap_or_default());
                self.objects.insert(key, bytes);
            }
            Write::Delete(mut keys) => {
                keys.retain(|key| self.objects.remove(key).is_some());
                self.deleted.extend(keys);
            }
        }
        true
    }

    fn list(&self, directory: &str, after: Option<&str>) -> impl Iterator<Item = &String> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let from = Bound::Excluded(after.unwrap_or(&prefix));
        let keys = self.objects.range::<str, _>((from, Bound::Unbounded)).map(|(key, _)| key);

        keys.take_while(move |key| key.starts_with(&prefix))
    }

    fn garbles(&mut self, key: &str) -> bool {
        key.contains("/segments/") && self.rng.below(1_000) < self.faults.garbled_per_mille
    }

    fn flip_a_bit(&mut self, bytes: &[u8]) -> Bytes {
        let mut bytes = bytes.to_vec();
        let bit = self.rng.below(8 * bytes.len() as u64) as usize;

        if let Some(byte) = bytes.get_mut(bit / 8) {
            *byte ^= 1 << (bit % 8);
        }
        bytes.into()
    }
}

fn segments_in(key: &str, object: &Bytes) -> Option<Vec<(LogId, SegmentName)>> {
    let owner = Owner { id: TopicId::parse(key.split('/').next()?)?, generation: 0 };

    match owner.parse(key)? {
        Named::Segment(log, name) => Some(vec![(log, name)]),
        Named::Shared(id) => {
            Some(table_of(id, object)?.iter().map(|it| (it.log, it.segment.name())).collect())
        }
        Named::Manifest(_) | Named::EndSegment(..) | Named::EndNote(..) => None,
    }
}

impl ObjectStore for SimBucket {
    fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()> {
        let mut state = self.state();
        let mut bytes = Bytes::from(parts.concat());

        if state.garbles(key) {
            if state.rng.percent(50) {
                return Ok(());
            }
            bytes = state.flip_a_bit(&bytes);
        }
        state.write(Write::Put(key.to_owned(), bytes)).map(drop)
    }

    fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool> {
        self.state().write(Write::PutIfAbsent(key.to_owned(), bytes))
    }

    fn get(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
        let mut state = self.state();
        state.admit()?;

        let object = state.objects.get(key).ok_or_else(|| RemoteError::Missing(key.to_owned()))?;
        let within = |position: u64| (position as usize).min(object.len());
        let bytes = match range {
            Some(range) => object.slice(within(range.start)..within(range.end)),
            None => object.clone(),
        };

        Ok(if state.garbles(key) { state.flip_a_bit(&bytes) } else { bytes })
    }

    fn list(&self, directory: &str, after: Option<&str>, most: usize) -> RemoteResult<Vec<String>> {
        let mut state = self.state();
        state.admit()?;

        Ok(state.list(directory, after).take(most).cloned().collect())
    }

    fn delete(&self, keys: &[String]) -> RemoteResult<()> {
        let state = &mut *self.state();

        state.doomed.extend(keys.iter().filter(|key| state.objects.contains_key(*key)).cloned());
        state.write(Write::Delete(keys.to_vec())).map(drop)
    }
}

#[test]
fn some_failed_puts_take_effect_later() {
    let outages = std::iter::once(0..1).collect();
    let bucket = SimBucket::new(1, BucketFaults { late_ms: 100, outages, ..Default::default() });

    for number in 0..40 {
        assert!(bucket.put(&format!("a/{number}"), &[Bytes::new()]).is_err());
    }
    assert!(bucket.keys().is_empty() && bucket.has_late_writes());

    let landed = bucket.at(100_000).list("a", None, 100).expect("the outage is over");
    assert!((10..30).contains(&landed.len()), "{landed:?}");
    assert_eq!(bucket.list("a", Some(&landed[0]), 2), Ok(landed[1..3].to_vec()));
}
