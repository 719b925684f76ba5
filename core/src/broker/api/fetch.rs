//! Fetch: answer from memory and disk. If there are too few bytes, park the fetch until its
//! partitions advance.

use std::sync::Arc;

use crate::broker::Replica;
use crate::broker::api::fetch_sessions::{Room, SessionId, Told};
use crate::broker::api::fetch_topics::FetchTopics;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_fetches::{FetchId, Parked};
use crate::caller::Client;
use crate::ids::LogRange;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use crate::log::Slice;
use crate::record::check::CompressionType;
use crate::replica::Role;
use crate::wire::error::ErrorCode;
use crate::wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchPartition, FetchRequest, FetchResponse,
    FetchableTopicResponse, LeaderIdAndEpoch, PartitionData,
};
use crate::wire::records::Records;
use crate::wire::version_flags::VersionFlags;

/// The value of `isolation_level` for read_committed.
const READ_COMMITTED: i8 = 1;
/// The longest that a fetch may wait, whatever its `max_wait_ms`.
const MAX_WAIT_MS: i64 = 300_000;

/// A response as far as it is known, and whether it may wait for more records.
#[derive(Default)]
pub(super) struct Plan {
    response: FetchResponse,
    /// The number of bytes found. Records on disk count with the size that is reserved for them.
    bytes: usize,
    /// True if the client should get the response at once: for an error, a diverging log or a
    /// preferred read replica.
    urgent: bool,
    logs: Vec<LogId>,
}

/// One requested partition.
pub(super) struct Asked<'a> {
    topic: &'a str,
    topic_id: TopicId,
    pub(super) partition: &'a FetchPartition,
    /// What the client was told last, in a session whose responses contain only changes.
    told: Option<Told>,
}

impl DelayedRequests {
    fn reply_fetch(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        session: Option<SessionId>,
        plan: Plan,
    ) {
        let mut response = plan.response;
        response.session_id =
            session.map_or(0, |session| self.fetches.sessions.told(session, &response));
        step.reply(to, response.into());
    }

    /// Returns the partitions of a fetch: those that it names, or those of its session.
    pub(super) fn asked<'a>(
        &'a self,
        request: &'a FetchRequest,
        session: Option<SessionId>,
    ) -> Box<dyn Iterator<Item = Asked<'a>> + 'a> {
        if let Some(session) = session.and_then(|id| self.fetches.sessions.get(id)) {
            return Box::new(session.in_turn().map(|(place, known)| Asked {
                topic: &place.topic,
                topic_id: place.topic_id,
                partition: &known.asked,
                told: Some(known.told),
            }));
        }
        Box::new(request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| Asked {
                topic: &topic.topic,
                topic_id: topic.topic_id,
                partition,
                told: None,
            })
        }))
    }

    /// Handles a fetch request.
    pub(crate) fn fetch(
        &mut self,
        cluster: &Cluster,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        (from, version_flags): (&Arc<Client>, VersionFlags),
        mut request: FetchRequest,
    ) {
        if let Some(waiting) = self.fetches.sessions.waiting(to.conn, request.session_id) {
            // The client no longer waits for the parked fetch of this session. The new request
            // follows after it.
            self.answer_fetch_now(cluster, logs, step, waiting);
        }
        let room = Room {
            slots: cluster.config.fetch_session_slots,
            partitions: cluster.bounds.session_partitions,
        };
        let by_id = version_flags.fetch_topic_ids;
        let session = refuse(&request).map_or(Ok(()), Err).and_then(|()| {
            self.fetches.sessions.take_up(step.now.mono, to.conn, (&mut request, by_id), room)
        });
        self.refuse_evicted_fetch(logs, step);

        let session = match session {
            Ok(session) => session,
            Err(error_code) => {
                return step.reply(to, FetchResponse { error_code, ..Default::default() }.into());
            }
        };
        let plan = self.plan(
            &FetchTopics::of(cluster, step, from, version_flags),
            logs,
            &request,
            session,
        );
        let wait_ms = i64::from(request.max_wait_ms).min(MAX_WAIT_MS);
        if plan.is_enough(&request) || wait_ms <= 0 || plan.logs.is_empty() {
            return self.reply_fetch(step, to, session, plan);
        }
        let asker = (to, Arc::clone(from));
        let deadline = step.now.mono.after_ms(wait_ms);
        let id = self.fetches.park(
            asker,
            (request, session, version_flags),
            plan.logs.clone(),
            deadline,
        );
        if let Some(session) = session {
            self.fetches.sessions.parks(session, Some(id));
        }
        for log in plan.logs {
            let partition =
                logs.partitions.get_mut(&log).expect("a fetch parks at partitions that are here");
            partition.parked.insert(id);
        }
    }

    /// Answers a parked fetch that has lost its session, so that its client names all partitions
    /// again. No record would wake it.
    fn refuse_evicted_fetch(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let Some(to) = self.fetches.sessions.take_evicted().and_then(|id| self.unpark(logs, id))
        else {
            return;
        };

        let error_code = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
        step.reply(to, FetchResponse { error_code, ..Default::default() }.into());
    }

    /// Answers a fetch with the records that are available, because it has timed out or its
    /// partition is no longer served.
    pub(crate) fn answer_fetch_now(
        &mut self,
        cluster: &Cluster,
        logs: &mut Logs,
        step: &mut StepContext,
        id: FetchId,
    ) {
        let Some(parked) = self.fetches.get(id) else { return };
        let topics = FetchTopics::of(cluster, step, &parked.from, parked.version_flags);
        let plan = self.plan(&topics, logs, &parked.request, parked.session);
        self.answer_fetch(logs, step, id, plan);
    }

    pub(super) fn answer_fetch(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        id: FetchId,
        plan: Plan,
    ) {
        let session = self.fetches.get(id).and_then(|parked| parked.session);
        if let Some(to) = self.unpark(logs, id) {
            self.reply_fetch(step, to, session, plan);
        }
    }

    /// Removes a parked fetch from its partitions.
    pub(crate) fn unpark(&mut self, logs: &mut Logs, id: FetchId) -> Option<Caller> {
        let Parked { to, logs: parked_at, session, .. } = self.fetches.take(id)?;
        if let Some(session) = session {
            self.fetches.sessions.parks(session, None);
        }
        for log in parked_at {
            if let Some(partition) = logs.partitions.get_mut(&log) {
                partition.parked.remove(&id);
            }
        }
        Some(to)
    }

    /// Plans the response that a fetch would get now. Changes nothing.
    pub(super) fn plan(
        &self,
        topics: &FetchTopics<'_>,
        logs: &Logs,
        request: &FetchRequest,
        session: Option<SessionId>,
    ) -> Plan {
        let FetchTopics { cluster, version_flags, .. } = *topics;
        let most = request.max_bytes.min(cluster.config.fetch_max_bytes).max(0) as usize;
        let mut plan = Plan::default();
        let reader = Reader::of(request, version_flags);
        let mut topic = None;
        for asked in self.asked(request, session) {
            let named = (asked.topic, asked.topic_id);
            let (id, unknown) = match topic {
                Some((of, found)) if of == named => found,
                _ => topic.insert((named, topics.find(named))).1,
            };
            let log = LogId { topic: id, partition: asked.partition.partition };
            let read = match unknown {
                Some(code) => Err(code),
                None => {
                    let room = (most.saturating_sub(plan.bytes), plan.bytes == 0);
                    logs.read(cluster, asked.partition, log, reader, room)
                }
            };
            let data = plan.take(log.partition, (log, reader), read);
            if asked.told.is_none_or(|told| told.is_news(&data)) {
                plan.say(named, data);
            }
        }
        plan
    }
}

impl Logs {
    /// Returns the most bytes that a partition adds to a response. An urgent answer counts as
    /// enough for any fetch.
    pub(super) fn available_bytes(
        &self,
        cluster: &Cluster,
        asked: &FetchPartition,
        log: LogId,
        reader: Reader<'_>,
    ) -> u64 {
        let mut plan = Plan::default();
        plan.take(
            log.partition,
            (log, reader),
            self.read(cluster, asked, log, reader, (usize::MAX, true)),
        );

        if plan.urgent { u64::from(u32::MAX) } else { plan.bytes as u64 }
    }

    fn read(
        &self,
        cluster: &Cluster,
        asked: &FetchPartition,
        log: LogId,
        reader: Reader<'_>,
        room: (usize, bool),
    ) -> Result<Read, ErrorCode> {
        let partition = self.found(cluster, log, reader)?;
        check_epoch(partition, asked.current_leader_epoch)?;
        let from = Offset(asked.fetch_offset);
        if let Some(diverging) = diverges(partition, asked.last_fetched_epoch, from) {
            return Ok(Read::of(partition, Slice::Empty, Some(diverging)));
        }
        if let Some(nearer) = cluster.nearer_replica(partition, reader.rack, from) {
            return Ok(Read { preferred: Some(nearer), ..Read::of(partition, Slice::Empty, None) });
        }
        // A log that was just restarted is committed up to its start offset, but nothing of it is
        // on disk yet.
        let start = partition.log.start();
        let end = partition.log.high_watermark().min(partition.log.flushed());
        // An offset between the high watermark and the log end offset is valid: its records are not
        // committed yet.
        if from < start || from > partition.log.end() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let below =
            if reader.committed { partition.log.last_stable_offset().min(end) } else { end };
        let (left, nothing_yet) = room;
        let max_bytes = left.min(asked.partition_max_bytes.max(0) as usize);
        let slice = if left == 0 && !nothing_yet {
            Slice::Empty
        } else {
            match partition.log.read(LogRange {
                log,
                from,
                below,
                max_bytes,
                at_least_one: nothing_yet,
            }) {
                Slice::OnDisk(range) => {
                    let max_bytes = max_bytes.min(cluster.bounds.fetch_from_disk_bytes);
                    Slice::OnDisk(LogRange { max_bytes, ..range })
                }
                held => held,
            }
        };
        let aborted =
            if reader.committed { aborted(partition, &slice, from, below) } else { Vec::new() };
        Ok(Read { aborted, ..Read::of(partition, slice, None) })
    }

    /// Returns the partition, if this broker may serve it to this reader.
    fn found(
        &self,
        cluster: &Cluster,
        log: LogId,
        reader: Reader<'_>,
    ) -> Result<&Replica, ErrorCode> {
        let found = if reader.rack.is_some() {
            self.readable(cluster, log)
        } else {
            self.usable(cluster, log)
        };
        let compression = cluster.topic_config(log.topic).compression;
        match found.map_err(|(code, _)| code)? {
            _ if matches!(compression, CompressionType::Zstd { .. }) && !reader.knows_zstd => {
                Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE)
            }
            partition => Ok(partition),
        }
    }
}

/// What a client wants to read, and what it supports.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    committed: bool,
    knows_zstd: bool,
    /// The client's rack. `None` for a client that reads from leaders only.
    rack: Option<&'a str>,
}

impl Reader<'_> {
    pub(super) fn of(request: &FetchRequest, version_flags: VersionFlags) -> Reader<'_> {
        Reader {
            committed: request.isolation_level == READ_COMMITTED,
            knows_zstd: version_flags.fetch_zstd,
            rack: version_flags.fetch_followers.then_some(request.rack_id.as_str()),
        }
    }
}

/// The result of reading one partition.
struct Read {
    /// The high watermark and the last stable offset, if this broker knows them.
    marks: Option<(Offset, Offset)>,
    start: Offset,
    slice: Slice,
    /// The aborted transactions among records that are held in memory.
    aborted: Vec<AbortedTransaction>,
    diverging: Option<(LeaderEpoch, Offset)>,
    /// The replica to read from instead.
    preferred: Option<BrokerId>,
}

impl Read {
    fn of(partition: &Replica, slice: Slice, diverging: Option<(LeaderEpoch, Offset)>) -> Read {
        let log = &partition.log;
        // A consumer would take a high watermark that is too low for the end of the log.
        let marks = partition.knows_end().then(|| (log.high_watermark(), log.last_stable_offset()));
        Read { marks, start: log.start(), slice, aborted: Vec::new(), diverging, preferred: None }
    }
}

impl Plan {
    pub(super) fn is_enough(&self, request: &FetchRequest) -> bool {
        self.urgent || self.bytes >= request.min_bytes.max(0) as usize
    }

    /// Adds a partition to the response.
    fn say(&mut self, (topic, topic_id): (&str, TopicId), data: PartitionData) {
        let all = &mut self.response.responses;
        match all.last_mut().filter(|last| last.topic_id == topic_id && last.topic == topic) {
            Some(last) => last.partitions.push(data),
            None => {
                let topic = topic.to_string();
                all.push(FetchableTopicResponse { topic, topic_id, partitions: vec![data] });
            }
        }
    }

    fn take(
        &mut self,
        partition_index: i32,
        (log, reader): (LogId, Reader<'_>),
        read: Result<Read, ErrorCode>,
    ) -> PartitionData {
        let read = match read {
            Ok(read) => read,
            Err(error_code) => {
                self.urgent = true;
                return failed(partition_index, error_code);
            }
        };
        self.logs.push(log);
        self.urgent |= read.diverging.is_some() || read.preferred.is_some();
        let records = match read.slice {
            Slice::Empty => Records::default(),
            Slice::Held(chunks) => Records::Held(chunks),
            Slice::OnDisk(range) => Records::OnDisk(range),
        };
        self.bytes += match &records {
            Records::OnDisk(range) => range.max_bytes.max(1),
            held => held.held_bytes(),
        };
        let (high, stable) = read.marks.map_or((-1, -1), |(high, stable)| (high.0, stable.0));
        let (epoch, end) = read.diverging.map_or((-1, -1), |(epoch, end)| (epoch.0, end.0));
        PartitionData {
            partition_index,
            high_watermark: high,
            last_stable_offset: stable,
            log_start_offset: read.start.0,
            // For records on disk, the list is added when they are read.
            aborted_transactions: reader.committed.then_some(read.aborted),
            records: Some(records),
            diverging_epoch: EpochEndOffset { epoch, end_offset: end },
            preferred_read_replica: read.preferred.map_or(-1, |id| id.0),
            ..Default::default()
        }
    }
}

/// Returns the aborted transactions among records that are held in memory.
fn aborted(
    partition: &Replica,
    slice: &Slice,
    from: Offset,
    below: Offset,
) -> Vec<AbortedTransaction> {
    match slice {
        Slice::Held(_) => partition.log.aborted(from, below).into_iter().map(Into::into).collect(),
        Slice::Empty | Slice::OnDisk(_) => Vec::new(),
    }
}

fn failed(partition_index: i32, error_code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index,
        error_code,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        aborted_transactions: Some(Vec::new()),
        records: Some(Records::default()),
        current_leader: LeaderIdAndEpoch::default(),
        ..Default::default()
    }
}

/// Returns an error if the request is refused as a whole.
fn refuse(request: &FetchRequest) -> Option<ErrorCode> {
    let replica = request.replica_id.max(request.replica_state.replica_id);
    // A client that claims to be a follower could advance the high watermark (CVE-2018-1288);
    // brokers have their own port.
    (replica >= 0).then_some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
}

/// Checks the leader epoch that a client knows. With another epoch, the client must look up the
/// leader again (KIP-320).
pub(crate) fn check_epoch(partition: &Replica, known: i32) -> Result<(), ErrorCode> {
    match known {
        -1 => Ok(()),
        older if older < partition.epoch.0 => Err(ErrorCode::FENCED_LEADER_EPOCH),
        newer if newer > partition.epoch.0 => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}

/// Returns where this log diverges from that of a reader that has fetched up to `from` in epoch
/// `last`, if it does (KIP-595).
fn diverges(partition: &Replica, last: i32, from: Offset) -> Option<(LeaderEpoch, Offset)> {
    // A follower may be behind the reader: an earlier end of its log does not mean that the logs
    // diverge.
    if last < 0 || !matches!(partition.role, Role::Leads(_)) {
        return None;
    }
    let log = &partition.log;
    let (epoch, end) = log.epochs().end_of(LeaderEpoch(last), partition.epoch, log.end())?;
    (epoch < LeaderEpoch(last) || end < from).then_some((epoch, end))
}
