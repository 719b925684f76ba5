//! Startup and shutdown: replay the metadata log, take leadership, load the coordinators; stop with
//! a clean checkpoint.

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::coordinators::loads::{Load, Purpose};
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::{Effect, Note};
use crate::broker::logs::Logs;
use crate::broker::metadata::metadata_log::records_of;
use crate::broker::partitions::roles::NO_ROLE;
use crate::broker::step_context::StepContext;
use crate::broker::{Broker, Replica};
use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;
use crate::cluster::topic_names;
use crate::ids::{LeaderEpoch, LoadId, LogId, Offset};
use crate::log::Log;
use crate::quorum::Quorum;
use crate::record::iter::Record;
use crate::record::{Batch, RecordError, Records};
use crate::replica::divergence::OffsetAndEpoch;
use crate::storage::error::ReadError;
use crate::storage::ops::{EpochStart, RecoveredLog, StoreOp};

/// The most bytes that a batch of the broker's own logs may decompress to. The broker does not
/// compress them, but a tool may have written compressed ones.
pub(super) const REPLAY_BYTES: usize = 64 << 20;

/// The phase of the broker's life.
#[derive(Debug)]
pub(super) enum Phase {
    /// The storage has reported which logs are on disk.
    Found { logs: Vec<RecoveredLog> },
    /// The metadata log is being replayed. The other logs wait for it.
    Replaying { logs: BTreeMap<LogId, RecoveredLog> },
    /// The metadata log is replayed. The broker waits for the election, and for its start to be
    /// committed.
    Starting { logs: BTreeMap<LogId, RecoveredLog> },
    /// The broker answers clients.
    Ready,
    /// The broker waits for the last checkpoint.
    Stopping,
    /// The log directory has failed, or the metadata cannot be read.
    Dead(String),
}

/// Why a log cannot be replayed.
#[derive(Debug)]
enum Unfit {
    /// The log contains a record that no release can read.
    Unreadable(String),
    /// The log contains a record that only a later release can read.
    Newer(String),
}

impl From<String> for Unfit {
    fn from(why: String) -> Unfit {
        Unfit::Unreadable(why)
    }
}

impl Cluster {
    fn restore_snapshot(&mut self, found: &RecoveredLog) -> Result<(), String> {
        let from = found.snapshot.as_ref().map(|(at, ..)| *at);
        if found.start > from.unwrap_or_default() {
            let kept = from.map_or("there is no snapshot".into(), |at| {
                format!("its newest snapshot ends at {at}")
            });
            return Err(format!(
                "the metadata log begins at offset {}, but {kept}: the metadata in between is \
                 missing. Restore the directory of __cluster_metadata. No topic was changed",
                found.start
            ));
        }
        if let Some((at, epoch, bytes)) = &found.snapshot {
            self.controller.restore(
                MetadataImage::decode(bytes).map_err(|why| why.to_string())?,
                (*at, *epoch),
            );
            if !self.is_alone() {
                self.snapshots.found(OffsetAndEpoch { epoch: *epoch, end: *at }, bytes.clone());
            }
        }
        Ok(())
    }
}

impl Logs {
    fn keep(&mut self, partition: Replica) {
        self.partitions.insert(partition.log.id(), partition);
    }
}

impl Broker {
    /// Handles the first wake: opens the metadata log, or creates it.
    pub(super) fn begin(&mut self, step: &mut StepContext) {
        let Phase::Found { logs } = &mut self.logs.phase else { return };
        let mut logs: BTreeMap<LogId, RecoveredLog> =
            std::mem::take(logs).into_iter().map(|l| (l.log, l)).collect();
        let metadata = logs.remove(&LogId::METADATA);
        let is_empty = logs.is_empty();
        self.logs.phase = Phase::Replaying { logs };

        let found = match metadata {
            Some(found) => found,
            None if is_empty => return self.make_metadata_log(step),
            None => {
                let why = "the data directory has logs of topics, but no metadata log. Restore \
                           the directory of __cluster_metadata, or start with an empty data \
                           directory";
                return self.metadata_unusable(step, why.into());
            }
        };
        if let Some(damage) = &found.damage {
            return self.metadata_unusable(step, format!("the metadata log is damaged: {damage}"));
        }
        if let Err(why) = self.cluster.restore_snapshot(&found) {
            return self.metadata_unusable(step, why);
        }

        self.logs.truncations.found_at_start(step, &found, self.cluster.is_alone());
        let last = found
            .epochs
            .last()
            .map(|e| e.epoch)
            .max(found.snapshot.as_ref().map(|(_, epoch, _)| *epoch));
        let epoch = last.unwrap_or_default();
        let log = Log::recovered(&found);
        self.logs.keep(Replica::new(log, topic_names::CLUSTER_METADATA.into(), epoch, None));
        self.begin_behind_snapshot(step, &found);
        let from = self.cluster.controller.position().0.max(found.start);
        let upto = self.logs.partitions[&LogId::METADATA].log.end();
        if from < upto {
            self.coordinators.loads.begin(step, &self.cluster.bounds, LogId::METADATA, from..upto)
        } else {
            self.replayed(step)
        }
    }

    /// Restarts the metadata log at the end offset of its snapshot if the log ends before that.
    /// Otherwise the next start would skip whatever is decided in between. On a standalone broker,
    /// this only happens if the disk has lost records that it reported as durable. In a cluster,
    /// the broker may have stopped just before it restarted its log at the leader's snapshot. Then
    /// the log may also extend beyond the snapshot, with another history.
    fn begin_behind_snapshot(&mut self, step: &mut StepContext, found: &RecoveredLog) {
        let Some((at, epoch, _)) = &found.snapshot else { return };
        let alone = self.cluster.is_alone();
        if *at <= found.end && (alone || goes_on_from(found, *at, *epoch)) {
            return;
        }
        let end = found.end;
        step.warn(if alone {
            format!(
                "the metadata log ends at offset {end}, but its snapshot holds everything below \
                 offset {at}: the disk has lost the end of the log after reporting it as written. \
                 The log restarts at offset {at}, the end of the snapshot. Changes after the \
                 snapshot may be lost. Check the disk of this log directory"
            )
        } else {
            format!(
                "the metadata log, which ends at offset {end}, does not continue its snapshot, \
                 which ends at offset {at}: this broker stopped while it switched to the leader's \
                 snapshot, or its disk has lost the end of the log. The log restarts at offset \
                 {at}, and the broker fetches the rest from the leader"
            )
        });
        let Logs { partitions, tails, .. } = &mut self.logs;
        let log = &mut partitions.get_mut(&LogId::METADATA).expect("kept just now").log;
        log.restart(*at, Some(*epoch), tails);
        let cuts = log.truncations();
        let op = StoreOp::Restart { log: LogId::METADATA, at: *at, epoch: Some(*epoch) };
        self.logs.lanes.append(step, op, *at, cuts);
    }

    pub(super) fn make_metadata_log(&mut self, step: &mut StepContext) {
        let name = topic_names::CLUSTER_METADATA.to_string();
        self.logs.lanes.store(
            step,
            StoreOp::Create {
                log: LogId::METADATA,
                name: name.clone(),
                index_interval_bytes: 4096,
                known_at: (Offset(0), LeaderEpoch(0)),
            },
        );
        self.logs.keep(Replica::new(Log::empty(LogId::METADATA), name, LeaderEpoch(0), None));
        self.replayed(step);
    }

    /// Adds a partition, and takes this broker's role in it.
    pub(crate) fn open(&mut self, step: &mut StepContext, partition: Replica) {
        let log = partition.log.id();
        self.logs.keep(partition);
        if let Some(state) = self.cluster.image().partition(log).cloned() {
            self.take_role(step, log, &state);
        }
    }

    /// Handles the result of a read.
    pub(super) fn loaded(
        &mut self,
        step: &mut StepContext,
        load: LoadId,
        result: Result<Vec<Batch>, ReadError>,
    ) {
        let Some(Load { log, purpose, began }) = self.coordinators.loads.take(load) else { return };
        self.disk_responded(step, began);
        match &result {
            Err(ReadError::Damaged(why)) => {
                self.logs.log_damaged(&mut self.cluster, step, log, why)
            }
            Err(ReadError::Io(error))
                if matches!(purpose, Purpose::Serve(_) | Purpose::Follower(..)) =>
            {
                self.logs.read_failed(&self.cluster, step, log, &error.message);
            }
            _ => {}
        }

        let upto = match purpose {
            Purpose::Replay(upto) => upto,
            Purpose::Serve(serving) => {
                return self.metadata_read(
                    step,
                    serving,
                    result.map_err(|error| error.to_string()),
                );
            }
            Purpose::OldRecords(of, from) => return self.old_records_read(step, of, from, result),
            Purpose::Follower(answer, from) => {
                return self.follower_read(step, (answer, log), from, result);
            }
        };
        let batches = match result {
            Ok(batches) if batches.is_empty() => {
                return self.load_failed(
                    step,
                    log,
                    format!("nothing could be read below offset {upto}"),
                );
            }
            Ok(batches) => batches,
            Err(error @ ReadError::Damaged(_)) => {
                return self.replay_failed(step, log, error.to_string());
            }
            Err(error) => return self.load_failed(step, log, error.to_string()),
        };
        let next = batches.last().map_or(upto, |b| b.header().next_offset());
        let replayed = batches.iter().try_for_each(|batch| self.replay(log, batch));
        match replayed {
            Err(Unfit::Newer(why)) => self.refuse(step, why),
            Err(Unfit::Unreadable(why)) => self.replay_failed(step, log, why),
            Ok(()) if next < upto => {
                self.coordinators.loads.begin(step, &self.cluster.bounds, log, next..upto)
            }
            Ok(()) if log == LogId::METADATA => self.replayed(step),
            Ok(()) => self.shard_loaded(step, log),
        }
    }

    fn replay(&mut self, log: LogId, batch: &Batch) -> Result<(), Unfit> {
        if log == LogId::METADATA && !self.cluster.is_alone() {
            // Only the quorum's leader can tell how much of the log is committed.
            let records = records_of(batch)?;
            records
                .iter()
                .try_for_each(|record| self.cluster.check_feature_level(record))
                .map_err(Unfit::Newer)?;
            self.cluster.check_epoch(batch, &records)?;
            let header = batch.header();
            self.cluster.controller.decided(records, header.next_offset(), header.leader_epoch);
            return Ok(());
        }
        for entry in Records::read_all(batch, REPLAY_BYTES).map_err(|e| unreadable(batch, &e))? {
            if log != LogId::METADATA {
                self.replay_shard_record(log, batch, entry);
            } else if !batch.header().is_control() {
                let record = record_in(&entry)?;
                self.cluster.check_feature_level(&record).map_err(Unfit::Newer)?;
                self.cluster.controller.replay(
                    &record,
                    entry.offset + 1,
                    batch.header().leader_epoch,
                );
            }
        }
        Ok(())
    }

    /// Handles records that a later attempt could not read either.
    fn replay_failed(&mut self, step: &mut StepContext, log: LogId, why: String) {
        if log == LogId::METADATA && matches!(self.logs.phase, Phase::Replaying { .. }) {
            self.metadata_unusable(step, format!("the metadata log cannot be read: {why}"));
        } else {
            self.load_failed(step, log, why);
        }
    }

    fn load_failed(&mut self, step: &mut StepContext, log: LogId, why: String) {
        if log == LogId::METADATA {
            self.die(step, format!("the metadata log cannot be read: {why}"));
        } else {
            self.shard_unreadable(step, log, why);
        }
    }

    /// Begins the election once the metadata log is replayed.
    fn replayed(&mut self, step: &mut StepContext) {
        let logs = match std::mem::replace(&mut self.logs.phase, Phase::Stopping) {
            Phase::Replaying { logs } => logs,
            // The broker was asked to stop before the replay had ended.
            Phase::Stopping => return,
            Phase::Dead(why) => {
                self.logs.phase = Phase::Dead(why);
                return;
            }
            other => panic!("the metadata log was replayed while {other:?}"),
        };
        self.logs.phase = Phase::Starting { logs };
        self.cluster.metadata_found = self.logs.partitions[&LogId::METADATA].log.end();

        // Other nodes may refuse the static keystore, and only they can tell how much of the log is
        // committed.
        step.out.push(Effect::ListenerStores(
            self.cluster.store_configs(self.cluster.controller.draft()),
        ));
        self.take_seat(step);
    }

    /// Opens all partitions that the metadata assigns to this broker, and answers the requests that
    /// waited for the start.
    pub(super) fn started(&mut self, step: &mut StepContext) {
        let Phase::Starting { logs } = std::mem::replace(&mut self.logs.phase, Phase::Ready) else {
            return;
        };
        self.reconfigure(step);
        self.brokers_changed(step);
        StateTopic::ALL.into_iter().for_each(|topic| self.count_shards(topic));
        self.open_partitions(step, logs);
        self.cluster.quorum.iter_mut().for_each(Quorum::trust_log);
        self.logs.begin_upkeep(&self.cluster, step);
        step.out.push(Effect::Note(Note::Ready));
        self.logs.watch_space(&self.cluster, step);
        while let Some(held) = self.waiting.held.pop_front() {
            self.request(step, held);
        }
    }

    fn open_partitions(&mut self, step: &mut StepContext, mut logs: BTreeMap<LogId, RecoveredLog>) {
        let image = self.cluster.image();
        let mut wanted = Vec::with_capacity(image.partition_count());
        for topic in image.topics() {
            for (index, state) in topic.partitions.iter().enumerate() {
                if state.replicas.contains(&self.cluster.me) {
                    let log = LogId { topic: topic.id, partition: index as i32 };
                    wanted.push((log, topic.name.clone(), state.leader_epoch));
                }
            }
        }
        for (log, name, epoch) in wanted {
            let high = self.logs.marks.get(&log).copied().unwrap_or_default();
            let found = logs.remove(&log);
            let is_truncated = match &found {
                Some(found) => self.logs.truncations.found(step, &name, found, high),
                None => self.logs.truncations.missing(step, &name, log, high),
            };
            let tail = found.as_ref().and_then(|found| found.truncated.as_ref());
            self.logs.reports.recovered(
                log,
                is_truncated,
                self.logs.truncations.synced_to(log, tail),
            );

            match found {
                Some(found) => self.open_found(step, found, name, epoch),
                None => self.make_log(step, log, name),
            }
        }
        for (stray, found) in logs {
            self.logs.remove_stray_log(&self.cluster, step, stray, found.known_at);
        }
    }

    fn open_found(
        &mut self,
        step: &mut StepContext,
        found: RecoveredLog,
        name: String,
        epoch: LeaderEpoch,
    ) {
        let id = found.log;
        let damage = found.damage.clone().or_else(|| from_the_future(&found, epoch));
        if damage.is_some() {
            self.logs.damaged.note(id, NO_ROLE);
        }

        let mut log = Log::recovered(&found);
        if let Some(mark) = self.logs.marks.remove(&id) {
            // What was committed stays committed: no leader may have it truncated. Without synced
            // durability the disk may have lost some of it.
            if log.raise_high(mark.min(log.end())) {
                self.logs.moved.insert(id);
            }
            self.logs.marks.extend((mark > log.end()).then_some((id, mark)));
        }
        let appended_at = self.cluster.metadata_found;
        self.open(step, Replica { appended_at, ..Replica::new(log, name, NO_ROLE, damage) });
        self.logs.report_damage_at_start(&self.cluster, step, id);
    }

    /// Shuts down in order: what was appended becomes durable, then the clean checkpoint is
    /// written.
    pub(super) fn stop(&mut self, step: &mut StepContext) {
        if matches!(self.logs.phase, Phase::Dead(_)) {
            return step.out.push(Effect::Stopped);
        }
        if !self.hands_over(step) {
            self.stop_at_once(step);
        }
    }

    /// Stops without waiting for other brokers.
    pub(super) fn stop_at_once(&mut self, step: &mut StepContext) {
        self.cluster.leave();
        if !self.cluster.is_alone() {
            self.drive_quorum(step, |quorum, now, _, out| quorum.resign(now, out));
            self.cluster.quorum = None;
            self.cluster.active = None;
        }
        if self.logs.is_ready() {
            if self.cluster.is_alone() {
                self.logs.keep_snapshot(&self.cluster, step);
            }
            self.logs.snapshot_producers(step);
            self.logs.keep_high_watermarks(&self.cluster, step);
        } else {
            // A broker that does not lead yet need not start to lead any more.
            self.cluster.quorum = None;
        }
        self.logs.phase = Phase::Stopping;
        // The cluster must learn that records were lost before a clean checkpoint hides it.
        let clean =
            !self.cluster.lost_tail || self.cluster.is_alone() || self.cluster.is_registered();
        self.logs.lanes.close(step, clean);
    }

    /// Ends all service because the log directory cannot be used.
    pub(super) fn die(&mut self, step: &mut StepContext, why: String) {
        self.end_service(step, Note::DiskDead(why.clone()), why);
    }

    /// Ends all service after a fatal error: nothing is acknowledged from here on. If the broker
    /// was stopping, it has stopped.
    pub(super) fn end_service(&mut self, step: &mut StepContext, note: Note, why: String) {
        let stopping =
            matches!(self.logs.phase, Phase::Stopping) || self.cluster.member.is_leaving();
        self.cluster.leave();
        (self.cluster.quorum, self.cluster.active) = (None, None);
        step.out.push(Effect::Note(note));
        self.logs.phase = Phase::Dead(why);
        self.waiting.refuse_held(step);
        if stopping {
            step.out.push(Effect::Stopped);
        }
    }
}

/// Returns whether a log that reaches its snapshot has the same history as the snapshot: the last
/// record in the snapshot must have the same epoch in both. A log that begins at the end of the
/// snapshot was created from it.
fn goes_on_from(found: &RecoveredLog, at: Offset, epoch: LeaderEpoch) -> bool {
    let holds_last = |start: &EpochStart| start.start < at;
    found.start >= at
        || found.epochs.iter().rev().find(|e| holds_last(e)).map(|e| e.epoch) == Some(epoch)
}

/// Returns an error if the log has a leader epoch that its leader has not reached. No checksum
/// covers the leader epoch of a batch, so damage to it is only detected here.
fn from_the_future(found: &RecoveredLog, epoch: LeaderEpoch) -> Option<String> {
    let newest = found.epochs.last().filter(|newest| newest.epoch > epoch)?;
    let start = newest.start;
    let newest = newest.epoch;
    Some(format!(
        "the batch at offset {start} has leader epoch {newest}, but its leader is in epoch {epoch}"
    ))
}

/// Decodes the record in a record of the metadata log.
pub(super) fn record_in(record: &Record) -> Result<MetadataRecord, String> {
    let value = record.value.as_deref().unwrap_or_default();
    MetadataRecord::decode(value).map_err(|why| format!("{why}, at offset {}", record.offset))
}

pub(super) fn unreadable(batch: &Batch, why: &RecordError) -> String {
    format!("the batch at offset {} is damaged: {why}", batch.header().base_offset)
}
