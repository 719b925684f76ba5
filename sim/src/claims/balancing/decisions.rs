//! R1 to R5: each move that the balancer starts or ends is one that it may make.
//!
//! - R1: a move keeps the replication factor, even if it is cancelled. The racks may change if the
//!   replica's broker leaves.
//! - R2: only healing or a drain moves an operator's partition. No move goes to a broker that is
//!   away, cordoned or excluded, and advice is not carried out.
//! - R3: healing waits for `quipu.balancer.heal.after.ms`.
//! - R4: a rolling restart moves nothing, as long as no topic is created.
//! - R5: a broker gets at most `quipu.balancer.moves.per.broker` copies at once. Stuck moves do not
//!   count.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::balancer::reasons::Reason;
use quipu_base::config::balancer::{BalancerConfig, BalancerMode};
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};

use super::{FEW_AT_ONCE, HEALS_LATE, KEEPS_REPLICAS, OPERATORS_FIRST, RESTARTS_MOVE_NOTHING};
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::committed_metadata::{CommittedMetadata, Key, key};
use crate::world::event_queue::Moment;

/// The claims that a record has given something to judge, with their verdicts.
pub(crate) type Verdicts = Vec<(Named, Verdict)>;

/// The committed metadata, and what the claims remember of its course.
pub(crate) struct Decisions {
    pub(crate) image: MetadataImage,
    pub(crate) config: BalancerConfig,
    /// When the replicas of a partition last changed.
    pub(crate) moved_at: Moment,
    /// The moment from which the plan has only orderly restarts of an even cluster.
    restarts_from: Option<Moment>,
    /// The number of batches that are in the image.
    batches: usize,
    /// When a broker with a damaged disk reported a batch as committed. Another broker may confirm
    /// that much later, and for many batches at once.
    alleged_at: BTreeMap<Key, Moment>,
    /// The last partition that has changed, as it was before.
    changed: Option<(LogId, PartitionState)>,
    /// The replication factors of the partitions that the balancer moves.
    factors: BTreeMap<LogId, usize>,
    absent_since: BTreeMap<BrokerId, Moment>,
    /// When each copy to a broker began. A move that replaces another one goes on with its copies.
    started_at: BTreeMap<(LogId, BrokerId), Moment>,
    /// When a broker first had an offline log directory.
    pub(crate) offline_dir_since: BTreeMap<BrokerId, Moment>,
}

/// A reassignment that the balancer has started.
struct Move<'a> {
    name: String,
    log: LogId,
    reason: Reason,
    before: &'a PartitionState,
    from: Vec<BrokerId>,
    to: Vec<BrokerId>,
}

impl Decisions {
    pub(crate) fn new(config: BalancerConfig, restarts_from: Option<Moment>) -> Decisions {
        Decisions {
            image: MetadataImage::default(),
            config,
            moved_at: 0,
            restarts_from,
            batches: 0,
            alleged_at: BTreeMap::new(),
            changed: None,
            factors: BTreeMap::new(),
            absent_since: BTreeMap::new(),
            started_at: BTreeMap::new(),
            offline_dir_since: BTreeMap::new(),
        }
    }

    /// Judges the records that were committed since the last call.
    pub(crate) fn follow(&mut self, now: Moment, metadata: &CommittedMetadata) -> Verdicts {
        let mut verdicts = Verdicts::new();

        for batch in metadata.alleged().rev() {
            if *self.alleged_at.entry(key(batch)).or_insert(now) < now {
                break;
            }
        }

        for batch in metadata.batches.iter().skip(self.batches) {
            let at = self.alleged_at.get(&key(batch)).copied().unwrap_or(now);
            let records = metadata.records(batch).iter().map(|(_, record)| record);

            verdicts.extend(self.committed(at, records));
        }

        self.batches = metadata.batches.len();
        verdicts
    }

    /// Judges the records of one batch, and applies them.
    pub(super) fn committed<'a>(
        &mut self,
        now: Moment,
        records: impl Iterator<Item = &'a MetadataRecord>,
    ) -> Verdicts {
        let mut verdicts = Verdicts::new();
        for record in records {
            self.judge(now, record, &mut verdicts);
            self.image.apply(record);
            self.note_absence(now, record);
        }

        self.check_ended_moves(&mut verdicts);
        verdicts
    }

    fn judge(&mut self, now: Moment, record: &MetadataRecord, verdicts: &mut Verdicts) {
        let is_restarting = self.restarts_from.is_some_and(|from| now >= from);

        match record {
            MetadataRecord::PartitionChanged { topic, partition, change } => {
                let log = LogId { topic: *topic, partition: *partition };
                self.changed = self.image.partition(log).map(|state| (log, state.clone()));

                if change.replicas.is_some() {
                    self.moved_at = now;
                    let story =
                        || format!("{} gets the replicas {:?}", self.name(log), change.replicas);
                    verdicts.extend(is_restarting.then(|| (RESTARTS_MOVE_NOTHING, Err(story()))));
                }
            }
            // A new topic, such as that of the first group, may need moves to get even.
            MetadataRecord::TopicCreated { .. } if is_restarting => self.restarts_from = None,
            MetadataRecord::BrokerStopping { .. } if is_restarting => {
                verdicts.push((RESTARTS_MOVE_NOTHING, Ok(())));
            }
            MetadataRecord::Balancer(BalancerRecord::Pinned(logs)) => {
                self.factors.retain(|log, _| !logs.contains(log));
            }
            MetadataRecord::Balancer(BalancerRecord::MoveStarted(log, reason)) => {
                self.move_started(now, *log, *reason, verdicts);
            }
            _ => {}
        }
    }

    fn move_started(&mut self, now: Moment, log: LogId, reason: Reason, verdicts: &mut Verdicts) {
        let before = self.changed.as_ref().filter(|(changed, _)| *changed == log);
        let Some(((_, before), after)) = before.zip(self.image.partition(log)) else {
            let story = format!("a move of {} starts, and no change precedes it", self.name(log));
            return verdicts.push((KEEPS_REPLICAS, Err(story)));
        };

        let from = before.target_replicas();
        let to = after.target_replicas();
        let name = format!("{} moves from {from:?} to {to:?} for {reason:?}", self.name(log));
        let started = Move { name, log, reason, before, from, to };

        verdicts.push((KEEPS_REPLICAS, self.check_replicas(&started)));
        verdicts.push((OPERATORS_FIRST, self.check_permission(&started)));
        verdicts.push((FEW_AT_ONCE, self.check_copies(now, &started)));
        if reason == Reason::Heal {
            verdicts.push((HEALS_LATE, self.check_absence(now, &started)));
        }

        let factor = started.from.len();
        let copies: Vec<_> = started.targets().map(|target| ((log, target), now)).collect();

        self.factors.insert(log, factor);
        self.started_at.extend(copies);
    }

    /// A broker that leaves may be the last of its rack, so only other moves must keep the racks.
    fn check_replicas(&self, started: &Move<'_>) -> Verdict {
        let Move { name, reason, from, to, .. } = started;

        match () {
            () if from.len() != to.len() => Err(format!("{name}: that is another factor")),
            () if !reason.is_evacuation() && racks(&self.image, to) < racks(&self.image, from) => {
                Err(format!("{name}: it loses a rack"))
            }
            () => Ok(()),
        }
    }

    fn check_permission(&self, started: &Move<'_>) -> Verdict {
        let Move { name, log, reason, before, .. } = started;
        let state = self.image.balancer();
        let may_act = state.mode(&self.config) == BalancerMode::On || state.is_applying();

        if let Some(target) = started.targets().find(|id| !is_open(&self.image, *id)) {
            return Err(format!("{name}, and broker {target} is away, cordoned or excluded"));
        }
        match () {
            () if before.is_reassigning() && !self.factors.contains_key(log) => {
                Err(format!("{name} during an operator's reassignment"))
            }
            () if *reason == Reason::Drain => Ok(()),
            () if state.pinned().contains(log) && *reason != Reason::Heal => {
                Err(format!("{name}, and is an operator's"))
            }
            () if !may_act => Err(format!("{name}, and the balancer may only advise")),
            () => Ok(()),
        }
    }

    /// A move that has no leader, or is old enough to have stalled, need not count.
    fn check_copies(&self, now: Moment, started: &Move<'_>) -> Verdict {
        let may_stall_after = self.config.interval_ms as Moment * 900;

        // A move that has stalled on one target stays so when it gets another one.
        let is_recent = |log: &LogId| {
            let mut targets = self.image.partition(*log).into_iter().flat_map(|it| &it.adding);
            targets.all(|target| {
                self.started_at.get(&(*log, *target)).is_some_and(|at| now < *at + may_stall_after)
            })
        };

        for target in started.targets() {
            let others = self.factors.keys().filter(|log| **log != started.log && is_recent(log));

            let is_copying = |state: &&PartitionState| {
                state.leader.is_some()
                    && state.adding.contains(&target)
                    && !state.isr.contains(&target)
            };
            let copies =
                others.filter_map(|log| self.image.partition(*log)).filter(is_copying).count();

            if copies >= self.config.moves_per_broker {
                return Err(format!(
                    "{}, while broker {target} copies {copies} others",
                    started.name
                ));
            }
        }
        Ok(())
    }

    /// The controller's clock may be a twentieth too fast. An unregistered broker is gone for good.
    fn check_absence(&self, now: Moment, started: &Move<'_>) -> Verdict {
        let least = self.config.heal_after_ms as Moment * 940;

        let is_awaited = |id: &&BrokerId| self.image.brokers().contains_key(id);

        for source in started.from.iter().filter(|id| !started.to.contains(id)).filter(is_awaited) {
            let is_out = !started.before.isr.contains(source);
            let disk_since = self.offline_dir_since.get(source).filter(|_| is_out);
            let since = self.absent_since.get(source).into_iter().chain(disk_since).min();

            let gone_for = since.map_or(0, |since| now.saturating_sub(*since));
            if gone_for < least {
                let gone_ms = gone_for / 1_000;
                return Err(format!(
                    "{}, and broker {source} is gone for {gone_ms} ms",
                    started.name
                ));
            }
        }
        Ok(())
    }

    /// A move may be completed or called off. Either leaves as many replicas as there were.
    fn check_ended_moves(&mut self, verdicts: &mut Verdicts) {
        for (log, factor) in std::mem::take(&mut self.factors) {
            match self.image.partition(log) {
                Some(state) if state.is_reassigning() => drop(self.factors.insert(log, factor)),
                Some(state) if state.replicas.len() != factor => {
                    let story =
                        format!("{} had {factor} replicas, and is {state:?}", self.name(log));
                    verdicts.push((KEEPS_REPLICAS, Err(story)));
                }
                _ => {}
            }
        }
    }

    fn note_absence(&mut self, now: Moment, record: &MetadataRecord) {
        let (MetadataRecord::BrokerRegistered { broker, .. }
        | MetadataRecord::BrokerFenced { broker, .. }
        | MetadataRecord::BrokerUnfenced { broker, .. }
        | MetadataRecord::BrokerStopping { broker, .. }) = record
        else {
            return;
        };

        if self.image.is_active(*broker) {
            self.absent_since.remove(broker);
        } else {
            self.absent_since.entry(*broker).or_insert(now);
        }
    }

    fn name(&self, log: LogId) -> String {
        let topic = self.image.topic_by_id(log.topic).map_or("?", |topic| topic.name.as_str());
        format!("{topic}-{}", log.partition)
    }
}

impl Move<'_> {
    fn targets(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

/// Returns whether a broker may get replicas, by the metadata.
pub(super) fn is_open(image: &MetadataImage, broker: BrokerId) -> bool {
    image.is_active(broker)
        && !image.is_cordoned(broker)
        && image.balancer().exclusion(broker).is_none()
}

pub(super) fn rack_of(image: &MetadataImage, broker: BrokerId) -> Option<&str> {
    image.brokers().get(&broker)?.rack.as_deref()
}

/// Returns the number of racks that these brokers are in.
pub(super) fn racks(image: &MetadataImage, brokers: &[BrokerId]) -> usize {
    brokers.iter().map(|id| rack_of(image, *id)).collect::<BTreeSet<_>>().len()
}
