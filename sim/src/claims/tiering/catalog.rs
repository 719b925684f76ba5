//! T1 and T2: the remote logs in the newest committed metadata, checked against the bucket and the
//! committed batches at each change.
//!
//! An object in the metadata must have the committed batches. No disk may delete records without
//! such an object, and no object may be deleted while it is in use.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::TopicPartition;
use quipu_metadata::cluster::image::Topic;
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::remote_log::{Purpose, RemoteLog};
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire;
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_storage::ops::StoreOp;
use quipu_storage::remote::orders::RemoteWork;
use quipu_storage::remote::segment::SegmentId;

use super::committed::CommittedBatches;
use super::copied_topics::CopiedTopics;
use super::delete_delay::DeleteDelay;
use super::last_copies::LastCopies;
use super::{DELAYS_DELETIONS, DELETED_WHEN_DUE, IN_SOME_TIER, KEEPS_LAST_COPIES, is_tiered};
use crate::batch::{self, Written};
use crate::bucket::SimBucket;
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::claims::state::retention_and_delete_records::{self, Keep};
use crate::log_model::{BrokerModel, LogModel};
use crate::scene::Scene;

/// The model of the remote storage.
pub(crate) struct Catalog {
    pub(crate) bucket: SimBucket,
    /// The remote logs in the newest metadata.
    pub(crate) newest: RemoteCatalog,
    /// The end of the metadata in which they last changed.
    pub(crate) changed_at: Offset,
    pub(crate) committed: BTreeMap<LogId, CommittedBatches>,
    /// The partitions that may have lost committed records. Beyond their objects, the committed batches
    /// are those of the newest leader.
    pub(crate) impaired: BTreeSet<LogId>,
    /// Set once committed metadata may be lost. Objects may then leave gaps until a leader repairs them.
    pub(crate) has_lost_metadata: bool,
    /// Set if brokers may then disagree for ever, so that no metadata is the newest.
    pub(crate) is_torn: bool,
    last_copies: LastCopies,
    /// Set if the clocks are good enough for claim T9.
    pub(crate) delay: Option<DeleteDelay>,
    /// Set if the clocks and the disks are good enough for the claims T15 and T16.
    pub(crate) undo: Option<CopiedTopics>,
    /// The objects that a fault has removed.
    pub(crate) lost: BTreeSet<String>,
    /// The objects that brokers have checked, or are checking.
    verified: BTreeSet<String>,
    /// The highest local start of each partition, and the highest while it was not tiered.
    local_starts: BTreeMap<LogId, Offset>,
    untiered_starts: BTreeMap<LogId, Offset>,
    /// The end of the objects at the last trim. A follower trims by its leader's metadata.
    trimmed_ends: BTreeMap<LogId, Offset>,
    /// The new start offsets of tiered partitions, until the caller takes them.
    pub(crate) removed: Vec<(TopicPartition, i64)>,
    /// Those of the partitions whose tiering an operator has switched off.
    pub(crate) given_up: Vec<(TopicPartition, i64)>,
    /// The claims that have applied, until the caller takes them.
    pub(crate) verdicts: Vec<(Named, Verdict)>,
    /// The most objects that the bucket has had since the clients have ended.
    pub(crate) most_objects: usize,
    position: Offset,
    /// The highest epoch in which each partition was led.
    epochs: BTreeMap<LogId, LeaderEpoch>,
    /// The highest start of each remote log, also in metadata that is lost.
    starts: BTreeMap<LogId, Offset>,
    /// The keys whose deletion was ordered since the metadata last went back.
    doomed: BTreeSet<String>,
    checked: BTreeSet<(LogId, SegmentId)>,
    /// The highest offsets of DeleteRecords requests.
    asked: BTreeMap<(String, i32), i64>,
    /// The latest time that the clock of any broker has shown.
    latest_ms: i64,
}

impl Catalog {
    pub(crate) fn new(bucket: SimBucket) -> Catalog {
        Catalog {
            bucket,
            newest: RemoteCatalog::default(),
            changed_at: Offset(0),
            committed: BTreeMap::new(),
            impaired: BTreeSet::new(),
            has_lost_metadata: false,
            is_torn: false,
            last_copies: LastCopies::default(),
            delay: None,
            undo: None,
            lost: BTreeSet::new(),
            verified: BTreeSet::new(),
            local_starts: BTreeMap::new(),
            untiered_starts: BTreeMap::new(),
            trimmed_ends: BTreeMap::new(),
            removed: Vec::new(),
            given_up: Vec::new(),
            verdicts: Vec::new(),
            most_objects: 0,
            position: Offset(0),
            epochs: BTreeMap::new(),
            starts: BTreeMap::new(),
            doomed: BTreeSet::new(),
            checked: BTreeSet::new(),
            asked: BTreeMap::new(),
            latest_ms: 0,
        }
    }

    /// Returns the latest time that the clock of any broker has shown.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp(self.latest_ms)
    }

    /// Returns the highest start offset that a partition has had in either tier.
    pub(crate) fn start_of(&self, log: LogId) -> i64 {
        self.starts.get(&log).max(self.local_starts.get(&log)).map_or(0, |start| start.0)
    }

    pub(crate) fn asking(&mut self, input: &Input) {
        if let Input::Request { request: Request::Api(wire::Request::DeleteRecords(it)), .. } =
            input
        {
            retention_and_delete_records::note_request(&mut self.asked, it);
        }
    }

    /// Notes an effect that `model` includes. `is_intact` says whether the broker's log can be trusted,
    /// and `is_claimed` whether the partition still has all committed records.
    pub(crate) fn told(
        &mut self,
        scene: &Scene<'_>,
        model: &BrokerModel,
        effect: &Effect,
        is_intact: impl Fn(LogId) -> bool,
        is_claimed: impl Fn(LogId) -> bool,
    ) {
        let (logs, high) = match effect {
            Effect::Note(Note::Committed { log, high }) => (vec![*log], high.0),
            Effect::Store { op: StoreOp::Append { log, .. }, .. } => (vec![*log], 0),
            Effect::Remote { order, .. } => match &order.work {
                RemoteWork::Upload(upload) => (vec![upload.log], 0),
                RemoteWork::UploadShared { uploads, .. } => {
                    (uploads.iter().map(|it| it.log).collect(), 0)
                }
                RemoteWork::Check(checks) => {
                    return self.verified.extend(checks.iter().map(|it| it.object.key()));
                }
                _ => return,
            },
            Effect::Store { op: StoreOp::Replace { log, with }, .. } => {
                let committed = self.committed.entry(*log).or_default();
                return committed.compacted = committed.compacted.max(with.end.0);
            }
            Effect::Store { op: StoreOp::Trim { log, start }, .. } => {
                return self.check_trim(scene, *log, *start);
            }
            _ => return,
        };

        for log in logs {
            if self.newest.log(log).is_some() && !is_claimed(log) {
                self.impaired.insert(log);
            }
            if let Some(known) = model.logs.get(&log)
                && log != LogId::METADATA
            {
                self.note_committed(scene, log, known, high.max(known.committed), is_intact(log));
            }
        }
    }

    /// Returns the objects in use whose records all disks still have, and that no broker takes for
    /// intact without reading them: they were neither checked, nor uploaded after this time.
    pub(crate) fn spare_objects(&self, uploaded_before: Timestamp) -> Vec<String> {
        let mut spare: BTreeMap<String, bool> = BTreeMap::new();

        for (log, remote) in self.newest.logs() {
            let local_start = self.local_starts.get(log).copied().unwrap_or_default();

            for segment in remote.segments.after(remote.start) {
                let Some(key) = self.newest.object(*log, segment).map(|it| it.key()) else {
                    continue;
                };
                let is_spare = segment.id.base >= local_start
                    && segment.uploaded_at < uploaded_before
                    && !self.verified.contains(&key);

                *spare.entry(key).or_insert(true) &= is_spare;
            }
        }
        spare.into_iter().filter_map(|(key, is_spare)| is_spare.then_some(key)).collect()
    }

    /// Checks the deletions that the sweep of a broker has asked for. No loss excuses that of an
    /// object which the broker's own metadata names.
    pub(crate) fn check_deletions(&mut self, own: &RemoteCatalog) {
        let keys = self.bucket.take_doomed();
        let verdict = self.last_copies.check_deletion(&self.bucket, own, &keys);
        self.verdicts.extend(verdict.map(|it| (KEEPS_LAST_COPIES, it)));

        for key in keys {
            self.verdicts.extend(is_unused(&self.bucket, own, &key).map(|it| (IN_SOME_TIER, it)));

            let delay = self.delay.as_ref().filter(|_| !self.has_lost_metadata);
            self.verdicts.extend(
                delay.and_then(|it| it.check(&self.bucket, &key)).map(|it| (DELAYS_DELETIONS, it)),
            );
            self.doomed.insert(key);
        }
    }

    /// Checks the deletions in the bucket, and the metadata of a broker if it is the newest so far.
    pub(crate) fn stepped(&mut self, scene: &Scene<'_>, is_claimed: impl Fn(LogId) -> bool) {
        self.latest_ms = self.latest_ms.max(scene.now.wall.0);
        self.delay.iter_mut().for_each(|delay| delay.now = Timestamp(self.latest_ms));
        let deleted = self.bucket.take_deleted();

        // A single broker may start with older metadata, while deletions are still on their way.
        if self.has_lost_metadata && !self.is_torn && !scene.broker.is_ready() {
            self.position = Offset(0);
            self.doomed.clear();
        }

        let is_newer = scene.broker.is_ready() && scene.broker.metadata_position() > self.position;
        if !is_newer && deleted.is_empty() {
            return;
        }

        let logs = self.newest.logs().keys().chain(scene.broker.image().remote().logs().keys());
        self.impaired.extend(logs.filter(|log| !is_claimed(**log)));

        let others = self.verdicts.len();
        for key in deleted.iter().filter(|key| self.doomed.contains(*key)) {
            self.verdicts
                .extend(is_unused(&self.bucket, &self.newest, key).map(|it| (IN_SOME_TIER, it)));
        }
        if is_newer {
            self.position = scene.broker.metadata_position();
            self.follow(scene);
        }
        if self.is_torn {
            self.verdicts.truncate(others);
        }
    }

    fn note_committed(
        &mut self,
        scene: &Scene<'_>,
        log: LogId,
        known: &LogModel,
        high: i64,
        is_intact: bool,
    ) {
        let image = scene.broker.image();
        let committed = self.committed.entry(log).or_default();
        let Some(state) = image.partition(log).filter(|_| scene.broker.leads(log)) else {
            return committed.extend(known, 0);
        };

        let epoch = self.epochs.entry(log).or_default();
        *epoch = state.leader_epoch.max(*epoch);
        let is_newest = state.leader_epoch == *epoch || self.has_lost_metadata;

        let is_impaired = self.impaired.contains(&log) || self.has_lost_metadata;
        if is_impaired && is_newest {
            committed.forget_lost(known, image.remote().log(log).map_or(0, |remote| remote.end.0));
        }

        let is_trusted = if is_impaired { is_newest } else { is_intact };
        committed.extend(known, if is_trusted { high } else { 0 });
    }

    fn follow(&mut self, scene: &Scene<'_>) {
        let image = scene.broker.image();
        if *image.remote() == self.newest {
            return;
        }
        let before = std::mem::replace(&mut self.newest, image.remote().clone());
        self.undo.iter_mut().for_each(|undo| undo.note(image, scene.now.wall));
        if before.logs() == self.newest.logs() {
            return;
        }

        self.changed_at = self.position;
        self.last_copies.note(&self.newest);
        self.delay.iter_mut().for_each(|delay| delay.note(&before, &self.newest, scene.now.wall));

        // Without the tier, a partition starts where its local log does.
        for log in before
            .logs()
            .keys()
            .filter(|log| before.tier(**log).is_some() && self.newest.tier(**log).is_none())
        {
            let topic = image.topic_by_id(log.topic).zip(self.local_starts.get(log));
            let removed = topic.map(|(topic, start)| {
                (TopicPartition::new(topic.name.as_str(), log.partition), start.0)
            });

            self.given_up.extend(removed.clone());
            self.removed.extend(removed);
            self.untiered_starts.extend(self.local_starts.get(log).map(|start| (*log, *start)));
        }

        for (log, remote) in image.remote().logs() {
            let earlier = before.log(*log);
            let Some(topic) = image.topic_by_id(log.topic).filter(|_| earlier != Some(remote))
            else {
                continue;
            };

            let named = |why| format!("{}-{}: {why}", topic.name, log.partition);
            let verdict = self.check_objects(*log, remote).map_err(named);
            self.verdicts.extend((!remote.segments.is_empty()).then_some((IN_SOME_TIER, verdict)));

            let highest = self.starts.entry(*log).or_default();
            let from = std::mem::replace(highest, remote.start.max(*highest));
            if remote.purpose == Purpose::Tier && remote.start > from {
                let partition = TopicPartition::new(topic.name.as_str(), log.partition);
                self.removed.push((partition, remote.start.0));

                // The objects of a tier that the metadata has forgotten are kept, but not served.
                let from = if self.has_lost_metadata { from.max(remote.began) } else { from };

                // Uploads go past damage, and its records are gone once the log is salvaged.
                let first = earlier.and_then(|it| it.segments.after(it.start).next());
                let gap = first.filter(|_| self.impaired.contains(log));
                let from = gap.map_or(from, |first| from.max(first.id.base));
                let from = from
                    .max(self.untiered_starts.get(log).copied().unwrap_or_default())
                    .min(remote.start);
                let verdict = self.check_start(topic, *log, from.0, remote.start.0);
                self.verdicts.push((DELETED_WHEN_DUE, verdict.map_err(named)));
            }
        }
    }

    /// The objects must follow each other, and the new ones must have the committed batches.
    fn check_objects(&mut self, log: LogId, remote: &RemoteLog) -> Verdict {
        let committed = self.committed.entry(log).or_default();
        let mut next = remote.start;

        // Uploads go past the damage of the last replica.
        let may_have_gaps = self.has_lost_metadata || self.impaired.contains(&log);

        for segment in remote.segments.after(remote.start) {
            if segment.id.base > next && !may_have_gaps {
                return Err(format!(
                    "no object has the offsets from {next} to {}",
                    segment.id.base
                ));
            }
            next = segment.end;

            if self.checked.insert((log, segment.id)) {
                let key = self.newest.object(log, segment).expect("it has an owner").key();
                let object = self.bucket.object(&key).ok_or(format!("{key} is missing"))?;
                let position = segment.position.unwrap_or(0) as usize;
                let bytes = object
                    .get(position..position + segment.bytes as usize)
                    .filter(|it| batch::are_sound(it));

                let found = batch::read_all(bytes.ok_or(format!("{key} is damaged"))?);

                // A repair leaves out the records that lost metadata has deleted.
                let deleted = self.starts.get(&log).filter(|_| found.is_empty());
                let from = segment.id.base.max(deleted.copied().unwrap_or_default());
                let verdict = committed.are(&found, from.0, segment.end.0);
                verdict.map_err(|why| format!("{key}: {why}"))?;
            }
        }

        match next < remote.end && !may_have_gaps {
            true => Err(format!("the objects end at {next}, and not at {}", remote.end)),
            false => Ok(()),
        }
    }

    fn check_start(&self, topic: &Topic, log: LogId, from: i64, start: i64) -> Verdict {
        let asked = self.asked.get(&(topic.name.clone(), log.partition)).copied().unwrap_or(0);
        let Some(committed) =
            self.committed.get(&log).filter(|it| start > asked && !it.is_incomplete)
        else {
            return Ok(());
        };

        let mut batches = committed.from(from.max(asked)).to_vec();
        if let Some(last) = batches.last().copied() {
            let size = committed.most_uncommitted_bytes;
            batches.push(Written { base: last.next, next: i64::MAX, size, ..last });
        }
        retention_and_delete_records::removed(Keep::of(topic), self.latest_ms, &batches, start)
    }

    fn check_trim(&mut self, scene: &Scene<'_>, log: LogId, start: Offset) {
        let image = scene.broker.image();
        let raise = |starts: &mut BTreeMap<LogId, Offset>| {
            starts.entry(log).and_modify(|highest| *highest = start.max(*highest)).or_insert(start);
        };

        raise(&mut self.local_starts);
        let Some(topic) = image.topic_by_id(log.topic).filter(|topic| is_tiered(topic)) else {
            return raise(&mut self.untiered_starts);
        };

        let ends = [image.remote(), &self.newest].map(|it| it.tier(log).map(|tier| tier.end));
        let end = ends
            .into_iter()
            .flatten()
            .chain(self.untiered_starts.get(&log).copied())
            .chain(self.trimmed_ends.get(&log).copied().filter(|_| self.is_torn))
            .max()
            .unwrap_or_default();
        self.trimmed_ends.insert(log, end);

        if start > end {
            let story = format!(
                "broker {} deletes {}-{} up to {start}, but the objects end at {end}",
                scene.server + 1,
                topic.name,
                log.partition
            );
            self.verdicts.push((IN_SOME_TIER, Err(story)));
        }
    }
}

/// Checks that the metadata does not name a deleted object. Returns `None` if it has no records.
fn is_unused(bucket: &SimBucket, catalog: &RemoteCatalog, key: &str) -> Option<Verdict> {
    let segments = Some(bucket.segments_in(key)).filter(|all| !all.is_empty())?;
    let is_named =
        |(log, name): &(LogId, _)| catalog.log(*log).is_some_and(|it| it.segments.contains(*name));

    Some(match segments.iter().any(is_named) {
        true => Err(format!("{key} is in use, and is deleted")),
        false => Ok(()),
    })
}
