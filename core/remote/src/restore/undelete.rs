//! The committed records of a deleted topic, for a client that writes them into a running cluster.
//!
//! The logs are read twice. The first reading checks every object before anything is written, and finds
//! the aborted transactions, so that the second one needs no memory for open ones.

use std::collections::BTreeMap;

use quipu_metadata::cluster::image::Configs;
use quipu_protocol::ids::{LogId, Offset, ProducerId, TopicId};
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::{Batch, Record, Records};
use quipu_storage::ops::StoreOp;
use quipu_storage::remote::owner;
use quipu_storage::remote::store::ObjectStore;

use crate::restore::error::RestoreError;
use crate::restore::report::RestoreReport;
use crate::restore::target::Target;
use crate::restore::{Restore, RestoreOptions, choice};

/// The most bytes to which one batch may unpack.
const UNPACKED_BYTES: usize = 1 << 30;
/// The bytes after which no further segment joins a download. The command may run beside a broker.
const BYTES_AT_ONCE: u64 = 8 << 20;

/// A topic as it was at its deletion.
pub struct DeletedTopic<'a> {
    restore: Restore<'a>,
    /// Its id.
    pub id: TopicId,
    /// The number of its partitions.
    pub partitions: usize,
    /// The number of replicas of each.
    pub replication_factor: usize,
    /// Its own configs.
    pub configs: Configs,
}

/// A deleted topic whose objects were checked.
pub struct CheckedTopic<'a> {
    restore: Restore<'a>,
    transactions: Transactions,
    /// What it has, and what it lacks.
    pub report: RestoreReport,
}

/// The transactions in the logs.
#[derive(Default)]
struct Transactions {
    /// The first offset of each open one.
    open: BTreeMap<(LogId, ProducerId), Offset>,
    /// The first offset of each aborted one, by the offset of its marker.
    aborted: BTreeMap<(LogId, ProducerId, Offset), Offset>,
}

/// A target that hands the batches of all logs to a function.
struct Batches<F>(F);

/// Returns the id of the topic that has this name in the newest manifest.
///
/// # Errors
/// No cluster has used the store, or the store has failed.
pub fn newest_id(store: &dyn ObjectStore, name: &str) -> Result<Option<TopicId>, RestoreError> {
    let owner = owner::current(store)?.ok_or(RestoreError::NoCluster)?;
    let Some(newest) = choice::newest(store, owner)? else { return Ok(None) };

    Ok(newest.image.topic(name).map(|topic| topic.id))
}

impl<'a> DeletedTopic<'a> {
    /// Finds the deleted topic of this name. Of the options, only the topic's id and the time count.
    ///
    /// # Errors
    /// The store has no such topic or several, or has failed.
    pub fn find(
        store: &'a dyn ObjectStore,
        name: &str,
        options: &RestoreOptions,
    ) -> Result<DeletedTopic<'a>, RestoreError> {
        let options = RestoreOptions {
            before_deleting: Some(name.to_owned()),
            topics: [name.to_owned()].into(),
            topic_id: options.topic_id,
            now: options.now,
            ..RestoreOptions::default()
        };
        let mut restore = Restore::plan(store, options)?;
        restore.source.bytes_at_once = BYTES_AT_ONCE;

        let image = &restore.source.manifest.image;
        let topic = image.topic(name).expect("the plan has checked the name");

        Ok(DeletedTopic {
            id: topic.id,
            partitions: topic.partitions.len(),
            replication_factor: image.factor_of(topic),
            configs: topic.restored_configs(),
            restore,
        })
    }

    /// Returns whether the ends of all its logs have reached the store.
    pub fn has_all_ends(&self) -> bool {
        self.restore.reach_deletion.range(LogId::all_of(self.id)).all(|(_, is_whole)| *is_whole)
    }

    /// Returns about how many bytes each reading downloads.
    pub fn bytes(&self) -> u64 {
        self.restore.bytes()
    }

    /// Reads and checks all objects. `progress` gets the bytes of each.
    ///
    /// # Errors
    /// The store has failed. Missing and damaged objects are in the report instead.
    pub fn check(&self, progress: &mut dyn FnMut(u64)) -> Result<CheckedTopic<'a>, RestoreError> {
        let mut transactions = Transactions::default();
        let note = |log, batch: &Batch| {
            transactions.note(log, batch);
            Ok(())
        };
        let report = self.restore.repeated().write(&mut Batches(note), progress)?;

        Ok(CheckedTopic { restore: self.restore.repeated(), transactions, report })
    }
}

impl CheckedTopic<'_> {
    /// Hands the committed records of each partition to `take`, in order, until that returns false.
    /// Returns the report of this reading.
    ///
    /// # Errors
    /// The store has failed, a batch cannot be unpacked, or `take` has ended the reading.
    pub fn read(
        self,
        progress: &mut dyn FnMut(u64),
        mut take: impl FnMut(i32, Vec<Record>) -> bool,
    ) -> Result<RestoreReport, RestoreError> {
        let CheckedTopic { restore, transactions, report } = self;
        let start_of = |partition| {
            let offsets = report.partitions.get(usize::try_from(partition).ok()?)?.offsets.as_ref();
            offsets.map(|offsets| offsets.start)
        };

        let pass = |log: LogId, batch: &Batch| {
            if !transactions.is_committed(log, batch) {
                return Ok(());
            }

            let mut records = Records::read_all(batch, UNPACKED_BYTES).map_err(|why| {
                let at = batch.header().base_offset;
                RestoreError::Records(format!("partition {}, offset {at}: {why}", log.partition))
            })?;
            records.retain(|record| Some(record.offset) >= start_of(log.partition));

            match take(log.partition, records) {
                true => Ok(()),
                false => Err(RestoreError::Records("they are no longer taken".into())),
            }
        };
        restore.write(&mut Batches(pass), progress)
    }
}

impl Transactions {
    /// Notes the next batch of a log. A restore ends every log with the markers of its open transactions.
    fn note(&mut self, log: LogId, batch: &Batch) {
        let header = batch.header();
        let producer = header.producer_id;

        if let Some(marker) = Marker::read(batch) {
            let first =
                self.open.remove(&(log, producer)).filter(|_| marker.outcome == Outcome::Abort);
            self.aborted.extend(first.map(|first| ((log, producer, header.base_offset), first)));
        } else if header.is_transactional() {
            self.open.entry((log, producer)).or_insert(header.base_offset);
        }
    }

    /// Returns whether a batch has records for consumers with `read_committed`.
    fn is_committed(&self, log: LogId, batch: &Batch) -> bool {
        let header = batch.header();
        let key = |offset| (log, header.producer_id, offset);
        let next_abort = self.aborted.range(key(header.base_offset)..=key(Offset(i64::MAX))).next();
        let is_aborted = next_abort.is_some_and(|(_, first)| *first <= header.base_offset);

        !(header.is_control() || header.is_transactional() && is_aborted)
    }
}

impl<F: FnMut(LogId, &Batch) -> Result<(), RestoreError>> Target for Batches<F> {
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError> {
        for op in ops {
            if let StoreOp::Append { log, batches, .. } = op {
                batches.iter().try_for_each(|batch| self.0(log, batch))?;
            }
        }
        Ok(())
    }
}
