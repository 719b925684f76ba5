//! S27: in a share group, one member holds a record at a time; a fetch does not get a record that
//! was finished before it arrived; the start offset passes no record that is unfinished; and
//! `read_committed` gets only committed records.
//!
//! Locks end with their session and with their leader. That the start offset reaches the end is
//! part of L.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Caller;
use quipu_base::topic_names::{CLUSTER_METADATA, GROUP_OFFSETS, SHARE_STATE, TRANSACTION_STATE};
use quipu_core::broker::Broker;
use quipu_protocol::ids::{ConnId, LogId};
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsResponse;
use quipu_protocol::wire::messages::share_fetch::{PartitionData, ShareFetchRequest};
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::history::COMPACTED;
use crate::log_model::BrokerModel;
use crate::scene::Scene;
use crate::workload::share_worker::{DELIVERY_LIMIT, GROUP};
use crate::workload::transactional_processor::COMPACTED_LEDGER;

const RELEASE: i8 = 2;
const RENEW: i8 = 4;

/// The claim.
#[derive(Default)]
pub struct ShareDeliveries {
    /// Counts the inputs of all brokers.
    inputs: u64,
    asked: BTreeMap<(usize, Caller), Asked>,
    /// The members that have used each connection of each broker.
    users: BTreeMap<(usize, ConnId), BTreeSet<String>>,
    /// The input with which each member's session at each broker may have ended last.
    closed: BTreeMap<(usize, String), u64>,
    queues: BTreeMap<LogId, Queue>,
    /// Whether each marker commits, by its log, offset and leader epoch.
    markers: BTreeMap<(LogId, i64, i32), bool>,
    /// The partitions that may have lost committed records.
    lost: BTreeSet<LogId>,
    /// True once the group's state may be lost, or an operator has asked to change it.
    is_excused: bool,
}

struct Asked {
    input: u64,
    member: String,
    reads_committed: bool,
    /// The records that it accepts or rejects.
    finishes: Vec<(LogId, i64)>,
}

#[derive(Default)]
struct Queue {
    delivered: BTreeMap<i64, Record>,
    /// The highest start offset that was described.
    start: i64,
    /// The records below this offset are checked, or were deleted on some broker.
    checked: i64,
}

#[derive(Default)]
struct Record {
    lock: Option<Lock>,
    /// Whether a member has asked to finish it, or it has reached the delivery limit.
    may_be_finished: bool,
    /// The input at which a member was told that it is finished.
    finished: Option<u64>,
}

#[derive(Clone, Debug)]
struct Lock {
    /// The broker and the member.
    by: (usize, String),
    state_epoch: Option<i32>,
    input: u64,
    /// By that broker's clock, in microseconds.
    until: u64,
}

impl ShareDeliveries {
    fn ask(&mut self, (server, to): (usize, Caller), broker: &Broker, r: &ShareFetchRequest) {
        let (member, mut finishes) = (r.member_id.clone().unwrap_or_default(), Vec::new());
        self.users.entry((server, to.conn)).or_default().insert(member.clone());
        self.closed
            .extend((r.share_session_epoch < 0).then(|| ((server, member.clone()), self.inputs)));
        for (topic, part) in
            r.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (t.topic_id, p)))
        {
            let log = LogId { topic, partition: part.partition_index };
            let each = part.acknowledgement_batches.iter().flat_map(|b| {
                (b.first_offset..=b.last_offset).zip(b.acknowledge_types.iter().cycle())
            });
            for (offset, how) in each.filter(|(_, how)| **how != RENEW) {
                let Some(record) = self.queues.entry(log).or_default().delivered.get_mut(&offset)
                else {
                    continue;
                };
                record.lock.take_if(|lock| lock.by.1 == member);
                record.may_be_finished |= *how != RELEASE;
                finishes.extend((*how != RELEASE).then_some((log, offset)));
            }
        }
        let level = broker
            .image()
            .group_configs()
            .get(GROUP)
            .and_then(|own| own.get("share.isolation.level"));
        let reads_committed = level.is_some_and(|level| level == "read_committed");
        self.asked
            .insert((server, to), Asked { input: self.inputs, member, reads_committed, finishes });
    }

    fn answer(
        &mut self,
        asked: &Asked,
        (log, part): (LogId, &PartitionData),
        lock: &Lock,
        now: u64,
    ) -> Verdict {
        let delivered = &mut self.queues.entry(log).or_default().delivered;
        for (_, offset) in asked
            .finishes
            .iter()
            .filter(|(of, _)| *of == log && part.acknowledge_error_code.is_none())
        {
            delivered.entry(*offset).or_default().finished.get_or_insert(self.inputs);
        }
        for acquired in &part.acquired_records {
            for offset in acquired.first_offset..=acquired.last_offset {
                let record = delivered.entry(offset).or_default();
                record.may_be_finished |= acquired.delivery_count >= DELIVERY_LIMIT;
                let lasts = |old: &Lock| {
                    (old.by.0, old.state_epoch) == (lock.by.0, lock.state_epoch)
                        && now < old.until
                        && self.closed.get(&old.by) < Some(&old.input)
                };
                if record.finished.is_some_and(|at| at < asked.input) {
                    return Err(format!(
                        "{log:?}: {} gets offset {offset}, which was accepted or rejected",
                        asked.member
                    ));
                } else if let Some(old) = record.lock.replace(lock.clone()).filter(lasts) {
                    return Err(format!(
                        "{log:?}: {} gets offset {offset} at {now}, in spite of {old:?}",
                        asked.member
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the batches of a log from an offset on, each with whether it has committed records.
    fn batches<'a>(
        &'a self,
        model: &'a BrokerModel,
        log: LogId,
        from: i64,
    ) -> impl Iterator<Item = (&'a Written, bool)> {
        let all = model.logs.get(&log).map_or(&[][..], |log| &log.batches);
        let first = all.partition_point(|batch| batch.next <= from);
        // Compaction may have left a batch without records, and removed its marker.
        (first..all.len()).filter(|at| all[*at].count > 0).map(move |at| {
            let marker = || {
                all[at..].iter().find(|later| later.is_marker && later.producer == all[at].producer)
            };
            let commits = |marker: &Written| {
                self.markers.get(&(log, marker.base, marker.epoch)) == Some(&true)
            };
            (
                &all[at],
                !all[at].is_marker && (!all[at].is_transactional || marker().is_some_and(commits)),
            )
        })
    }

    fn are_committed(&self, model: &BrokerModel, log: LogId, part: &PartitionData) -> Verdict {
        let mut all = part.acquired_records.iter().flat_map(|a| {
            self.batches(model, log, a.first_offset).take_while(|(b, _)| b.base <= a.last_offset)
        });
        all.find(|(_, is_committed)| !is_committed)
            .map_or(Ok(()), |(batch, _)| Err(format!("{log:?}: read_committed gets {batch:?}")))
    }

    /// Notes start offsets. In a compacted topic, the leader may have lacked records that other
    /// replicas still have.
    fn described(&mut self, r: &DescribeShareGroupOffsetsResponse) {
        for topic in r
            .groups
            .iter()
            .filter(|g| g.group_id == GROUP)
            .flat_map(|g| &g.topics)
            .filter(|t| ![COMPACTED, COMPACTED_LEDGER].contains(&t.topic_name.as_str()))
        {
            for part in &topic.partitions {
                let queue = self
                    .queues
                    .entry(LogId { topic: topic.topic_id, partition: part.partition_index })
                    .or_default();
                queue.start = queue.start.max(part.start_offset);
            }
        }
    }

    /// Checks the records between the first delivery and the start offset.
    fn none_is_skipped(&self, model: &BrokerModel, log: LogId, below: i64) -> Verdict {
        let Queue { delivered, checked, start } = &self.queues[&log];
        let from = *delivered.keys().next().unwrap_or(&below).max(checked);
        let batches = self
            .batches(model, log, from)
            .take_while(|(batch, _)| batch.base < below)
            .filter(|(_, counts)| *counts);
        let mut offsets =
            batches.flat_map(|(batch, _)| batch.base.max(from)..batch.next.min(below));
        let open = offsets
            .find(|offset| !delivered.get(offset).is_some_and(|record| record.may_be_finished));
        open.map_or(Ok(()), |offset| {
            Err(format!(
                "{log:?}: the group starts at {start}, but no member has finished offset {offset}"
            ))
        })
    }
}

impl Claim for ShareDeliveries {
    fn id(&self) -> &'static str {
        "S27"
    }

    fn says(&self) -> &'static str {
        "a share group delivers a record to one member at a time, until it is finished and no \
         longer"
    }

    fn impaired(&mut self, topic: &str) {
        self.is_excused |=
            [CLUSTER_METADATA, GROUP_OFFSETS, SHARE_STATE, TRANSACTION_STATE].contains(&topic);
    }

    fn let_go(&mut self, _: LogId) {
        self.is_excused = true;
    }

    fn lost(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        self.inputs += 1;
        match input {
            Input::Request { to, request: Request::Api(request), .. } if !self.is_excused => {
                match request {
                    wire::Request::ShareFetch(r) if r.group_id.as_deref() == Some(GROUP) => {
                        self.ask((server, *to), broker, r)
                    }
                    wire::Request::AlterShareGroupOffsets(r) => {
                        self.is_excused = r.group_id == GROUP
                    }
                    wire::Request::DeleteGroups(r) => self.is_excused = r.groups_names == [GROUP],
                    _ => {}
                }
            }
            Input::Gone { conn } => {
                let members = self.users.remove(&(server, *conn)).unwrap_or_default();
                self.closed
                    .extend(members.into_iter().map(|member| ((server, member), self.inputs)));
            }
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, model: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            _ if self.is_excused => {}
            Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } => {
                let markers = batches
                    .iter()
                    .filter_map(|batch| Some((batch.header(), Marker::read(batch)?.outcome)));
                self.markers.extend(markers.map(|(at, outcome)| {
                    ((*log, at.base_offset.0, at.leader_epoch.0), outcome == Outcome::Commit)
                }));
            }
            Effect::Reply { to, response: Response::ShareFetch(r) } => {
                let Some(asked) = self.asked.remove(&(scene.server, *to)) else { return Ok(()) };
                let (now, input) = (scene.now.mono.0, self.inputs);
                for (topic, part) in
                    r.responses.iter().flat_map(|t| t.partitions.iter().map(|p| (t.topic_id, p)))
                {
                    let (log, by) = (
                        LogId { topic, partition: part.partition_index },
                        (scene.server, asked.member.clone()),
                    );
                    let (state_epoch, until) = (
                        scene.broker.share_epoch(GROUP, log),
                        now + r.acquisition_lock_timeout_ms as u64 * 1_000,
                    );
                    if self.lost.contains(&log) {
                        continue;
                    }

                    self.answer(&asked, (log, part), &Lock { by, state_epoch, input, until }, now)?;
                    self.are_committed(model, log, part)
                        .or_else(|why| if asked.reads_committed { Err(why) } else { Ok(()) })?;
                }
            }
            Effect::Reply { response: Response::DescribeShareGroupOffsets(r), .. } => {
                self.described(r)
            }
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let mut due = Vec::new();
        for (id, queue) in
            self.queues.iter_mut().filter(|(id, _)| !self.is_excused && !self.lost.contains(id))
        {
            let Some(log) = scene.broker.log(*id) else { continue };
            // Retention in the bucket may be ahead of the disk.
            let start = log.start().max(scene.broker.image().remote().log_start(log));
            queue.checked = queue.checked.max(start.0);
            due.extend(
                Some((*id, queue.start.min(log.high_watermark().0)))
                    .filter(|(_, below)| queue.checked < *below),
            );
        }
        for (log, below) in due {
            self.none_is_skipped(model, log, below)?;
            self.queues.entry(log).or_default().checked = below;
        }
        Ok(())
    }
}

#[test]
fn held_and_finished_records_break_the_claim() {
    use quipu_protocol::wire::messages::share_fetch::AcquiredRecords;
    let (mut claim, log) = (ShareDeliveries { inputs: 5, ..Default::default() }, LogId::METADATA);
    let mut is_fine = |input, now, finishes: Vec<_>| {
        let acquired_records = vec![AcquiredRecords::default(); 1 - finishes.len()];
        let lock = Lock { by: (0, "a".into()), state_epoch: Some(1), input, until: now + 10 };
        let asked = Asked { input, member: "a".into(), reads_committed: false, finishes };
        claim
            .answer(
                &asked,
                (log, &PartitionData { acquired_records, ..Default::default() }),
                &lock,
                now,
            )
            .is_ok()
    };
    assert_eq!([0, 10, 19].map(|now| is_fine(1, now, Vec::new())), [true, true, false]);
    assert!(is_fine(2, 20, vec![(log, 0)]));
    assert!(is_fine(4, 40, Vec::new()), "this fetch had arrived before");
    assert!(!is_fine(6, 60, Vec::new()));
}
