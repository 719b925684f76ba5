//! A restore: the data directory of a new single broker, from the objects of a cluster alone.
//!
//! It reads a manifest, adds the objects that came after it, decides where each log ends so that no
//! transaction is there in part, and writes the logs and then the metadata. It reaches the store and the
//! disk only through their traits.

mod adoption;
mod choice;
mod cuts;
pub mod error;
pub mod journal;
mod log_copy;
mod log_writer;
mod lost_markers;
mod namesakes;
mod options;
mod overlap;
pub mod report;
mod source;
pub mod take_over;
pub mod target;
pub mod undelete;
mod until;

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::TopicConfig;
use quipu_base::config::remote::compaction_lag_ms;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_metadata::cluster::image::{MetadataImage, Topic};
use quipu_metadata::cluster::remote::remote_log::{Purpose, RemoteLog};
use quipu_metadata::quorum::ElectionState;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_storage::ops::{RecoveredLog, StoreOp};
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::owner;
use quipu_storage::remote::segment::AFTER_DELETION;
use quipu_storage::remote::store::{ObjectStore, RemoteError};

use crate::inventory::manifests::ReadManifest;
use crate::restore::adoption::{Adopted, Adoption};
use crate::restore::choice::Choice;
use crate::restore::cuts::Cut;
use crate::restore::error::RestoreError;
use crate::restore::journal::{Entry, Journal, Notes, Plan};
use crate::restore::log_copy::{BYTES_AT_ONCE, Ends, LogCopy, NO_OBJECT};
use crate::restore::log_writer::LogWriter;
use crate::restore::report::{LostRange, RestoreReport, RestoredPartition};
use crate::restore::source::Source;
use crate::restore::target::{FIRST_POSITION, Target};

pub use crate::restore::options::RestoreOptions;

/// A restore that knows what it will write.
pub struct Restore<'a> {
    options: RestoreOptions,
    source: Source<'a>,
    cuts: BTreeMap<LogId, Cut>,
    /// The logs of deleted topics that should have all records up to the deletion, and whether they do.
    reach_deletion: BTreeMap<LogId, bool>,
    report: RestoreReport,
    /// What an interrupted restore has left, if this one continues it.
    begun: Option<Begun>,
}

#[derive(Default)]
struct Begun {
    notes: Notes,
    logs: BTreeMap<LogId, RecoveredLog>,
}

impl<'a> Restore<'a> {
    /// Reads the manifest, the listing and the indexes of the newest objects. It only reads the store.
    /// If the options take it over, a [`take_over`] must have fenced the old cluster, which may
    /// otherwise delete the objects of any manifest.
    ///
    /// # Errors
    /// The prefix has nothing that fits the options, or the store has failed.
    pub fn plan(
        store: &'a dyn ObjectStore,
        options: RestoreOptions,
    ) -> Result<Restore<'a>, RestoreError> {
        let (owner, token) = owner::current_with_token(store)?.ok_or(RestoreError::NoCluster)?;
        if options.takes_over && token != Some(options.token) {
            return Err(RestoreError::NotTakenOver);
        }

        let mut choice = choice::choose(store, owner, &options)?;
        let adopted = Adoption::run(store, owner, &choice, &options)?;
        if !choice.exists && adopted.unnamed_topics.is_empty() {
            return Err(choice.damaged.pop().map_or(RestoreError::NoManifest, Into::into));
        }
        options.check_topics(&adopted.image)?;

        let newest = choice.later.last().unwrap_or(&choice.manifest).head.written_at;
        let wanted = options.until.unwrap_or(newest).min(newest);

        let mut report = first_report(&choice);
        let reach_deletion = reach_deletion(&choice, &adopted, &options);
        let only = only_deleted(&choice, &adopted.image, &options);
        let ReadManifest { id, head, image: named } = choice.manifest;
        let mut source = Source {
            store,
            owner,
            config: adopted.image.restored_config(),
            manifest: ReadManifest { id, head, image: adopted.image },
            lacks: adopted.lacks,
            is_newest: choice.is_newest,
            later: None,
            bytes_at_once: BYTES_AT_ONCE,
        };
        let cuts;
        (cuts, report.partial_transactions) =
            cuts::decide(&mut source, named.remote(), options.until, only.as_ref())?;

        let is_restored = |log: &LogId| {
            let topic = source.manifest.image.topic_by_id(log.topic);
            topic.is_some_and(|topic| options.wants(&topic.name))
        };
        let restored = cuts.iter().filter(|(log, _)| is_restored(log));
        let whole_until = restored.filter_map(|(_, cut)| cut.left_out_since).fold(wanted, Ord::min);
        report.lower_restore_point(whole_until, wanted);
        report.is_late &= only.is_none() || reach_deletion.is_empty();

        report.unreadable_later = adopted.unreadable;
        report.unnamed_topics = adopted.unnamed_topics;
        report.unnamed_topics.retain(|name| options.wants(name));
        Ok(Restore { options, source, cuts, reach_deletion, report, begun: None })
    }

    /// Goes on with an interrupted restore, whose directory has these logs.
    ///
    /// # Errors
    /// The journal is of another store, or the store has failed.
    pub fn resume(
        store: &'a dyn ObjectStore,
        journal: Journal,
        found: Vec<RecoveredLog>,
    ) -> Result<Restore<'a>, RestoreError> {
        let Plan {
            options,
            owner,
            id,
            head,
            image,
            is_newest,
            lacks,
            cuts,
            reach_deletion,
            report,
        } = journal.plan;
        let current = owner::current(store)?.ok_or(RestoreError::NoCluster)?;
        if current.id != owner.id || options.takes_over && current != owner {
            return Err(RestoreError::OtherStore);
        }
        if let Some(damage) = found.iter().find_map(|found| found.damage.clone()) {
            return Err(RestoreError::Disk(damage));
        }

        let image =
            MetadataImage::decode(&image).map_err(|why| RestoreError::Disk(why.to_string()))?;
        let config = image.restored_config();
        let manifest = ReadManifest { id, head, image };
        let source = Source {
            store,
            owner,
            manifest,
            config,
            lacks,
            is_newest,
            later: None,
            bytes_at_once: BYTES_AT_ONCE,
        };

        let logs = found.into_iter().map(|found| (found.log, found)).collect();
        let begun = Some(Begun { notes: journal.notes, logs });
        Ok(Restore { options, source, cuts, reach_deletion, report, begun })
    }

    /// Returns about how many bytes will be downloaded.
    pub fn bytes(&self) -> u64 {
        let image = &self.source.manifest.image;
        let of_log = |(log, cut): (&LogId, &Cut)| {
            let topic = image.topic_by_id(log.topic)?;
            let remote = image.remote().log(*log).filter(|_| self.options.wants(&topic.name))?;
            let written = self.begun.as_ref().and_then(|begun| begun.logs.get(log));
            let from = self.local_start(remote, cut).max(written.map_or(Offset(0), |it| it.end));

            let below = |offset| remote.segments.bytes_below(offset);
            Some(below(cut.end).saturating_sub(below(from)))
        };

        self.cuts.iter().filter_map(of_log).sum()
    }

    /// Downloads the records and writes the data directory. `progress` gets the bytes of each
    /// object. The caller must keep a broker from starting on a directory that is not finished.
    ///
    /// # Errors
    /// The store or the disk has failed. Missing and damaged objects are in the report instead.
    pub fn write(
        mut self,
        target: &mut dyn Target,
        progress: &mut dyn FnMut(u64),
    ) -> Result<RestoreReport, RestoreError> {
        let is_resumed = self.begun.is_some();
        if !is_resumed {
            journal::note(target, &Entry::Plan(self.to_plan().into()))?;
        }

        let mut begun = self.begun.take().unwrap_or_default();
        let old = self.source.manifest.image.clone();
        let mut topics: Vec<&Topic> = old.restored_topics().collect();
        topics.retain(|topic| self.options.wants(&topic.name));

        let mut common_ends = Vec::new();
        for topic in &topics {
            for partition in 0..topic.partitions.len() as i32 {
                let log = LogId { topic: topic.id, partition };
                common_ends.push((log, self.write_log(topic, log, &mut begun, target, progress)?));
            }
        }

        let RestoreOptions { broker, now, takes_over, .. } = self.options;
        let mut image = old.restored(&topics, broker, self.source.manifest.head.interval_ms, now);
        self.report.pauses_cleanup = self.must_pause_cleanup();
        if self.report.pauses_cleanup {
            image.pause_cleanup();
        }

        if takes_over {
            let ReadManifest { id, image: old, .. } = &self.source.manifest;
            let kept = |(log, end)| Some((log, old.remote().log(log)?.restored_to(end)));
            let kept = common_ends.into_iter().filter_map(kept).collect();

            // Records that are left out need the manifest that names them, so it is left out too.
            let is_cut = self.report.partitions.iter().any(|it| it.left_out > 0);
            let last_common = ManifestId { number: id.number + -i64::from(is_cut), ..*id };

            image.take_over(old, self.source.owner, last_common, kept);
        }

        target.run(metadata_ops(&image, begun.logs.contains_key(&LogId::METADATA)))?;
        target.run(Vec::from_iter(is_resumed.then_some(StoreOp::ForgetCrash)))?;
        target.run(vec![StoreOp::Checkpoint { clean: true }])?;
        Ok(self.report)
    }

    /// Returns a restore that writes the same from its beginning.
    fn repeated(&self) -> Restore<'a> {
        Restore {
            options: self.options.clone(),
            source: self.source.clone(),
            cuts: self.cuts.clone(),
            reach_deletion: self.reach_deletion.clone(),
            report: self.report.clone(),
            begun: None,
        }
    }

    fn to_plan(&self) -> Plan {
        let Source { owner, manifest, lacks, is_newest, .. } = &self.source;

        Plan {
            options: self.options.clone(),
            owner: *owner,
            id: manifest.id,
            head: manifest.head,
            image: manifest.image.encode(),
            is_newest: *is_newest,
            lacks: lacks.clone(),
            cuts: self.cuts.clone(),
            reach_deletion: self.reach_deletion.clone(),
            report: self.report.clone(),
        }
    }

    /// Returns the offset up to which the old objects say the same as the restored log.
    fn write_log(
        &mut self,
        topic: &Topic,
        log: LogId,
        begun: &mut Begun,
        target: &mut dyn Target,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Offset, RestoreError> {
        let config = TopicConfig::resolve(&self.source.config, &topic.configs);
        let is_cut = self.cuts.get(&log).is_some_and(|cut| cut.left_out_since.is_some());
        let reaches_deletion = self.reach_deletion.get(&log).map(|is_whole| *is_whole && !is_cut);
        let lacks_copies = self.report.interval_ms == 0 && reaches_deletion != Some(true);
        let mut restored = RestoredPartition {
            topic: topic.name.clone(),
            partition: log.partition,
            is_uncopied: config.tiering.is_copy_disabled || lacks_copies,
            reaches_deletion,
            ..RestoredPartition::default()
        };

        let Some((remote, cut)) = self.source.log(log).cloned().zip(self.cuts.get(&log).copied())
        else {
            self.report.partitions.push(restored);
            return Ok(Offset(0));
        };

        let from = self.local_start(&remote, &cut);
        let writer = LogWriter::new(&topic.name, &config, log, from..cut.end, begun.logs.get(&log));
        let lost = begun.notes.lost.remove(&log).unwrap_or_default();
        let mut copy = LogCopy::new(&topic.name, writer, target, lost, self.options.now);

        copy.download(&mut self.source, progress)?;
        let (ending, lost) = copy.finish(self, begun.notes.endings.remove(&log))?;
        self.report.aborted_transactions += ending.aborted.len();
        self.report.lowered_offsets += ending.lowered_offsets;

        let start = if from > remote.start { remote.start } else { ending.start };
        restored.offsets = Some(start.min(cut.end)..cut.end);
        restored.left_out = (remote.end - cut.end).unsigned_abs();
        restored.lacked_transactions = cut.lacked_transactions;
        restored.lost = self.lost_below(log, from).into_iter().chain(lost).collect();
        restored.is_compacted_later = config.compacts && self.is_uploaded_later(&remote, &cut);
        restored.is_expired = self.is_expired(&config, &remote, &cut);
        self.report.partitions.push(restored);

        Ok(ending.aborted.into_iter().fold(cut.end.min(listed_end(&remote)), Offset::min))
    }

    /// Returns whether a start might delete the records for which an earlier state is restored: they are
    /// expired, or the configs may not be those of that time.
    fn must_pause_cleanup(&self) -> bool {
        let RestoreReport { written_at, changed_until, partitions, .. } = &self.report;

        self.goes_back() && partitions.iter().any(|it| it.is_expired)
            || changed_until.is_some()
            || self.options.until.is_some_and(|until| until < *written_at)
    }

    fn goes_back(&self) -> bool {
        !self.source.is_newest || self.options.until.is_some()
    }

    /// Any restore may have some records that are about to expire. An earlier state is restored for them.
    fn is_expired(&self, config: &TopicConfig, remote: &RemoteLog, cut: &Cut) -> bool {
        let mut restored =
            remote.segments.after(remote.start).take_while(|it| it.id.base < cut.end);
        let decisive = if self.goes_back() { restored.next() } else { restored.last() };
        let age_ms = decisive.map(|segment| self.options.now.0.saturating_sub(segment.newest().0));

        config.deletes && config.retention_ms.is_some() && age_ms > config.retention_ms
    }

    /// Returns what the store lacks of the records that a take-over leaves there.
    fn lost_below(&self, log: LogId, below: Offset) -> Vec<LostRange> {
        let Some(remote) = self.source.log(log) else { return Vec::new() };
        let lacks = self.source.lacks.get(&log).into_iter().flatten();
        let lacks = lacks.filter_map(|lack| lack.remaining(remote));

        let lost = lacks.filter(|lack| lack.offsets.end <= below).map(|lack| {
            let segment =
                lack.segment.and_then(|_| remote.segments.after(lack.offsets.start).next());
            let why = match segment {
                Some(segment) => RemoteError::Missing(self.source.object(log, segment).key()),
                None => RemoteError::Unavailable(NO_OBJECT.into()),
            };
            LostRange { offsets: lack.offsets, why }
        });
        lost.collect()
    }

    /// Returns whether records after the chosen time may have replaced earlier ones in the objects.
    fn is_uploaded_later(&self, remote: &RemoteLog, cut: &Cut) -> bool {
        let Some(until) = self.options.until.filter(|_| cut.end < remote.end) else { return false };
        let compacted_from = until.0.saturating_add(compaction_lag_ms(self.report.interval_ms));
        let mut needed = remote.segments.after(remote.start).take_while(|it| it.id.base < cut.end);

        needed.any(|segment| segment.uploaded_at.0 > compacted_from)
    }

    /// Returns the first offset to download. A take-over leaves the old records of a tiered partition
    /// where they are.
    fn local_start(&self, remote: &RemoteLog, cut: &Cut) -> Offset {
        match remote.purpose {
            Purpose::Tier if self.options.takes_over => {
                remote.restored_to(cut.settled_below.min(listed_end(remote))).end.max(remote.start)
            }
            Purpose::Tier | Purpose::Copy => remote.start,
        }
    }
}

impl Ends for Restore<'_> {
    fn of(&self, log: LogId) -> Option<Offset> {
        self.source.manifest.image.topic_by_id(log.topic)?;
        Some(self.cuts.get(&log).map_or(Offset(0), |cut| cut.end))
    }

    fn of_named(&self, topic: &str, partition: i32) -> Option<Offset> {
        self.of(LogId { topic: self.source.manifest.image.topic(topic)?.id, partition })
    }
}

/// Returns the offset from which a log has segments that no catalog may name.
fn listed_end(remote: &RemoteLog) -> Offset {
    let first = remote.segments.after(remote.start).find(|it| it.id.seen == AFTER_DELETION);

    first.map_or(remote.end, |first| first.id.base)
}

/// Returns the logs that are asked for as they were at the deletion of their topic, each with whether
/// the store has their ends.
fn reach_deletion(
    choice: &Choice,
    adopted: &Adopted,
    options: &RestoreOptions,
) -> BTreeMap<LogId, bool> {
    let is_by_name = options.until.is_none() && options.manifest.is_none();
    let mut logs = BTreeMap::new();

    for (id, is_last) in &choice.deleted_topics {
        let Some(topic) = adopted.image.topic_by_id(*id) else { continue };

        if *is_last || is_by_name && options.topics.contains(&topic.name) {
            let all =
                (0..topic.partitions.len() as i32).map(|partition| LogId { topic: *id, partition });
            logs.extend(all.map(|log| (log, adopted.whole_ends.contains(&log))));
        }
    }
    logs
}

/// Returns the topics that are asked for, if all of them are deleted ones. They reach further than the
/// copies of the other topics.
fn only_deleted(
    choice: &Choice,
    image: &MetadataImage,
    options: &RestoreOptions,
) -> Option<BTreeSet<TopicId>> {
    let ids: BTreeSet<TopicId> =
        options.topics.iter().filter_map(|name| Some(image.topic(name)?.id)).collect();

    (!ids.is_empty() && ids.iter().all(|id| choice.deleted_topics.contains_key(id))).then_some(ids)
}

/// Returns what the report says of the manifest.
fn first_report(choice: &Choice) -> RestoreReport {
    let ReadManifest { head, image, .. } = &choice.manifest;
    let last = choice.later.last().unwrap_or(&choice.manifest);
    let next = choice.later.first();

    RestoreReport {
        cluster_id: image.cluster_id().map(str::to_owned),
        written_at: head.written_at,
        interval_ms: head.interval_ms,
        restore_point: last.image.restore_point(last.head),
        protections: image.former_protections(),
        changed_until: next
            .filter(|it| it.image.differs_in_rules(image))
            .map(|it| it.head.written_at),
        defaults: image.has_settings().then(|| image.defaults_in_effect()),
        brokers: image.former_size(),
        damaged_manifests: choice.damaged.clone(),
        ..RestoreReport::default()
    }
}

/// Returns the operations that store the metadata. An interrupted restore may have made its log.
fn metadata_ops(image: &MetadataImage, has_log: bool) -> Vec<StoreOp> {
    let log = LogId::METADATA;
    let (at, epoch) = FIRST_POSITION;
    let election = ElectionState { epoch, ..ElectionState::default() };

    let mut ops = vec![StoreOp::Election { state: election.encode().into() }];
    ops.extend((!has_log).then(|| target::create(log, CLUSTER_METADATA, 4096)));
    ops.push(StoreOp::Snapshot { log, at, epoch, bytes: image.encode().into() });
    ops.push(StoreOp::Restart { log, at, epoch: Some(epoch) });
    ops
}
