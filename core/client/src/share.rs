//! A member of a share group (KIP-932). It names one request at a time, which its user sends as a
//! call.
//!
//! It asks the leaders in turn. It thus never holds more records than its user has asked for, which
//! would use up their deliveries.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::describe_share_group_offsets::{
    AnsweredTopic, DescribeShareGroupOffsetsRequest, RequestedGroup,
};
use quipu_protocol::wire::messages::fetch;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, PartitionData,
    ShareFetchRequest, ShareFetchResponse,
};
use quipu_protocol::wire::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::cluster::metadata_of;
use crate::consumer::fetched::open;
use crate::interface::{CallError, Failure, Fetched, Target, TopicPartition};

/// How long a round over all leaders waits for records, and the pause after a failure.
const WAIT_MS: i32 = 300;

/// What has become of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    /// There is none at its offset.
    Gap = 0,
    /// It is processed.
    Accept = 1,
    /// It should be delivered again.
    Release = 2,
    /// It cannot be processed.
    Reject = 3,
    /// It takes longer.
    Renew = 4,
}

/// A record that the member holds.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// Its partition.
    pub partition: TopicPartition,
    /// The record.
    pub fetched: Fetched,
    from: (BrokerId, LogId),
}

#[derive(Debug, Default)]
struct Session {
    epoch: i32,
    partitions: BTreeSet<LogId>,
    unsent: BTreeMap<LogId, BTreeMap<i64, Acknowledgement>>,
}

/// The member.
#[derive(Debug, Default)]
pub struct ShareConsumer {
    beat: ShareGroupHeartbeatRequest,
    beats_at: Instant,
    pauses_until: Instant,
    assigned: BTreeSet<LogId>,
    /// `None` while they must be asked for.
    leaders: Option<BTreeMap<LogId, (BrokerId, TopicPartition)>>,
    sessions: BTreeMap<BrokerId, Session>,
    /// The leader that was asked last, and whether the request acknowledges, while it is not
    /// answered.
    asked: (Option<BrokerId>, Option<bool>),
    /// The fetches in a row that brought nothing.
    idle: usize,
    /// Whether an acknowledgement may have been lost, since the user last reset this.
    pub has_lost_acknowledgements: bool,
    /// Why a leader could not read a partition, since the user last took this. It is tried again.
    pub unreadable: Option<Failure>,
}

impl ShareConsumer {
    /// Returns a member that joins with an id that no other has.
    pub fn new(group_id: String, member_id: String, topics: Vec<String>) -> ShareConsumer {
        let beat = ShareGroupHeartbeatRequest {
            group_id,
            member_id,
            subscribed_topic_names: Some(topics),
            ..Default::default()
        };
        ShareConsumer { beat, ..ShareConsumer::default() }
    }

    /// Returns the next request, which acquires at most `room` records. `None` means to ask again a
    /// little later.
    pub fn next_request(&mut self, now: Instant, room: i32) -> Option<(Target, Request)> {
        if now < self.pauses_until {
            return None;
        } else if self.beats_at <= now {
            return Some((Target::Group(self.beat.group_id.clone()), self.beat.clone().into()));
        }
        let Some(leaders) = &self.leaders else {
            return Some((Target::Any, metadata_of(self.beat.subscribed_topic_names.as_deref())));
        };

        let led = self.assigned.iter().filter_map(|log| Some((leaders.get(log)?.0, *log)));
        let owed = self
            .sessions
            .iter()
            .filter(|(_, session)| !session.unsent.is_empty())
            .map(|(id, _)| *id);

        let all: BTreeSet<BrokerId> = led.clone().map(|(id, _)| id).chain(owed).collect();
        let next = *all.iter().find(|id| Some(**id) > self.asked.0).or(all.first())?;
        let mut request =
            self.fetch(next, led.filter(|(id, _)| *id == next).map(|(_, log)| log).collect());

        if !request.is_renew_ack {
            // A leader without records must not hold up those that have some.
            request.max_wait_ms =
                if self.idle + 1 < all.len() { 1 } else { WAIT_MS / all.len() as i32 };
            request.max_records = room;
            request.batch_size = room;
            request.min_bytes = 1;
            request.max_bytes = 1 << 20;
        }

        Some((Target::Broker(next), request.into()))
    }

    /// Returns the next request of a member that leaves. `None` once it has.
    pub fn next_farewell(&mut self) -> Option<(Target, Request)> {
        if let Some(leader) = self.sessions.keys().next().copied() {
            let request = ShareFetchRequest {
                share_session_epoch: -1,
                forgotten_topics_data: Vec::new(),
                ..self.fetch(leader, BTreeSet::new())
            };
            self.sessions.remove(&leader);
            return Some((Target::Broker(leader), request.into()));
        }

        let was_member = std::mem::replace(&mut self.beat.member_epoch, -1) > 0;
        was_member.then(|| (Target::Group(self.beat.group_id.clone()), self.beat.clone().into()))
    }

    fn fetch(&mut self, leader: BrokerId, wanted: BTreeSet<LogId>) -> ShareFetchRequest {
        let session = self.sessions.entry(leader).or_default();
        let mut unsent = std::mem::take(&mut session.unsent);
        self.asked = (Some(leader), Some(!unsent.is_empty()));

        let is_renew_ack = unsent.values().flatten().any(|(_, how)| *how == Acknowledgement::Renew);
        let known: BTreeSet<LogId> =
            session.partitions.iter().chain(unsent.keys()).copied().collect();
        unsent.extend(wanted.difference(&known).map(|log| (*log, BTreeMap::new())));

        let forgotten = known
            .difference(&wanted)
            .map(|log| ForgottenTopic { topic_id: log.topic, partitions: vec![log.partition] });
        let named = Vec::from_iter(unsent);
        let forgotten_topics_data = forgotten.collect();
        let topics = named.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| FetchTopic {
            topic_id: same[0].0.topic,
            partitions: same.iter().map(|(log, each)| batched(*log, each)).collect(),
        });

        session.partitions = wanted;
        ShareFetchRequest {
            group_id: Some(self.beat.group_id.clone()),
            member_id: Some(self.beat.member_id.clone()),
            share_session_epoch: session.epoch,
            share_acquire_mode: 1,
            max_bytes: 0,
            is_renew_ack,
            topics: topics.collect(),
            forgotten_topics_data,
            ..Default::default()
        }
    }

    /// Notes what has become of a record. Its leader is told with the next request.
    pub fn acknowledge(&mut self, delivery: &Delivery, how: Acknowledgement) {
        let (leader, log) = delivery.from;
        self.note(leader, log, delivery.fetched.record.offset.0, how);
    }

    fn note(&mut self, leader: BrokerId, log: LogId, offset: i64, how: Acknowledgement) {
        match self.sessions.get_mut(&leader) {
            Some(session) => session.unsent.entry(log).or_default().extend([(offset, how)]),
            None => self.has_lost_acknowledgements = true,
        }
    }

    /// Handles the result of the last request, and returns the records in it.
    ///
    /// # Errors
    /// Fails if trying again will not help.
    pub fn answered(
        &mut self,
        now: Instant,
        result: Result<Response, CallError>,
    ) -> Result<Vec<Delivery>, Failure> {
        let asked = self.asked.0.zip(self.asked.1.take());
        match (result, asked) {
            (Ok(Response::ShareGroupHeartbeat(r)), _) if r.error_code.is_none() => {
                self.joined(now, r)
            }
            (Ok(Response::Metadata(r)), _) => self.leaders = Some(leaders(&r)),
            (Ok(Response::ShareFetch(r)), Some((leader, _))) if r.error_code.is_none() => {
                return self.fetched(leader, r);
            }
            (failed, _) => {
                self.leaders = None;
                self.pauses_until = now.after_ms(WAIT_MS.into());
                if let Some((leader, acknowledges)) = asked {
                    self.sessions.remove(&leader);
                    self.has_lost_acknowledgements |= acknowledges;
                }
                self.handle_failure(failed)?;
            }
        }

        Ok(Vec::new())
    }

    fn handle_failure(&mut self, failed: Result<Response, CallError>) -> Result<(), Failure> {
        let (code, why) = match failed {
            Ok(Response::ShareGroupHeartbeat(r)) => (r.error_code, r.error_message),
            Ok(Response::ShareFetch(r)) => (r.error_code, r.error_message),
            Err(CallError::Unsupported(why)) => return Err(Failure::local(why)),
            Err(CallError::Failed(Failure { code, text, .. })) => (code, Some(text)),
            Ok(_) | Err(CallError::Unknown(_)) => return Ok(()),
        };

        match code {
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => {
                self.beat.member_epoch = 0
            }
            _ if code.is_none() || code.retriable() => {}
            _ => {
                return Err(Failure::new(
                    code,
                    format!("{code}: {}", why.as_deref().unwrap_or(code.message())),
                ));
            }
        }

        Ok(())
    }

    fn joined(&mut self, now: Instant, r: ShareGroupHeartbeatResponse) {
        self.beat.member_epoch = r.member_epoch;
        self.beats_at = now.after_ms(r.heartbeat_interval_ms.into());
        if let Some(all) = r.assignment {
            let each = all.topic_partitions.iter().flat_map(|t| {
                t.partitions.iter().map(|&partition| LogId { topic: t.topic_id, partition })
            });
            self.assigned = each.collect();
        }

        self.leaders.take_if(|known| !self.assigned.iter().all(|log| known.contains_key(log)));
    }

    fn fetched(
        &mut self,
        leader: BrokerId,
        r: ShareFetchResponse,
    ) -> Result<Vec<Delivery>, Failure> {
        self.sessions
            .entry(leader)
            .and_modify(|session| session.epoch = session.epoch.checked_add(1).unwrap_or(1));

        let mut all = Vec::new();
        let mut has_moved = false;
        for topic in r.responses {
            for part in topic.partitions {
                self.has_lost_acknowledgements |= part.acknowledge_error_code.is_err();
                has_moved |= part.error_code.is_err();
                all.extend(self.unpack(
                    (leader, LogId { topic: topic.topic_id, partition: part.partition_index }),
                    part,
                )?);
            }
        }

        self.leaders.take_if(|_| has_moved);
        self.idle = if all.is_empty() { self.idle + 1 } else { 0 };
        Ok(all)
    }

    fn unpack(
        &mut self,
        from: (BrokerId, LogId),
        part: PartitionData,
    ) -> Result<Vec<Delivery>, Failure> {
        let Some((_, partition)) =
            self.leaders.as_ref().and_then(|known| known.get(&from.1)).cloned()
        else {
            return Ok(Vec::new());
        };
        if part.error_code.is_err() && !part.error_code.retriable() {
            return Err(Failure::broker(part.error_code, partition));
        }
        if matches!(part.error_code, ErrorCode::KAFKA_STORAGE_ERROR | ErrorCode::CORRUPT_MESSAGE) {
            self.unreadable = Some(Failure::broker(part.error_code, &partition));
        }

        let opened = open(
            Offset(0),
            fetch::PartitionData { records: Some(part.records), ..Default::default() },
            false,
        );
        let (records, next) =
            opened.map_err(|why| Failure::local(format!("{partition}: {why}")))?;
        let mut acquired: BTreeSet<i64> = part
            .acquired_records
            .iter()
            .flat_map(|a| a.first_offset..=a.last_offset.min(next.0))
            .collect();
        let held = records.into_iter().filter(|fetched| acquired.remove(&fetched.record.offset.0));
        let held =
            held.map(|fetched| Delivery { partition: partition.clone(), fetched, from }).collect();

        let (leader, log) = from;
        for offset in acquired {
            self.note(leader, log, offset, Acknowledgement::Gap);
        }
        Ok(held)
    }
}

/// Returns the request for all offsets of a share group.
pub fn offsets_of(group: &str) -> DescribeShareGroupOffsetsRequest {
    DescribeShareGroupOffsetsRequest {
        groups: vec![RequestedGroup { group_id: group.into(), topics: None }],
    }
}

/// Returns whether these offsets say that a group has finished all records of a topic.
pub fn has_finished(offsets: &[AnsweredTopic], topic: &str) -> bool {
    offsets
        .iter()
        .any(|own| own.topic_name == topic && own.partitions.iter().all(|part| part.lag == 0))
}

fn leaders(r: &MetadataResponse) -> BTreeMap<LogId, (BrokerId, TopicPartition)> {
    let mut all = BTreeMap::new();
    for topic in &r.topics {
        for part in topic.partitions.iter().filter(|part| part.leader_id >= 0) {
            let named = TopicPartition::new(
                topic.name.as_deref().unwrap_or_default(),
                part.partition_index,
            );
            all.insert(
                LogId { topic: topic.topic_id, partition: part.partition_index },
                (BrokerId(part.leader_id), named),
            );
        }
    }

    all
}

fn batched(log: LogId, each: &BTreeMap<i64, Acknowledgement>) -> FetchPartition {
    let each = Vec::from_iter(each);
    let batches = each.chunk_by(|a, b| a.0 + 1 == *b.0).map(|run| AcknowledgementBatch {
        first_offset: *run[0].0,
        last_offset: *run[run.len() - 1].0,
        acknowledge_types: run.iter().map(|(_, how)| **how as i8).collect(),
    });
    FetchPartition { partition_index: log.partition, acknowledgement_batches: batches.collect() }
}
