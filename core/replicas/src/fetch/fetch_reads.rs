//! Reads for consumers: the response that a fetch would get now, from memory and disk.
//!
//! The size of records on disk is known only by segment, so they reserve their room. Each such
//! partition first gets a small share. The room that is left then raises shares to the client's
//! limit, and the partitions take turns in that.

use bytes::Bytes;
use quipu_log::log::{Log, Slice};
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, LogRange, Offset, TopicId};
use quipu_protocol::mix::mix;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchPartition, FetchRequest, FetchResponse,
    FetchableTopicResponse, PartitionData,
};
use quipu_protocol::wire::records::Records;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::authorization::fetch_topics::FetchTopics;

use crate::Replicas;
use crate::fetch::fetch_sessions::{LastSent, SessionId};
use crate::fetch::preferred_read_replica;
use crate::replica::Replica;

/// The value of `isolation_level` for read_committed.
pub(crate) const READ_COMMITTED: i8 = 1;

/// A response as far as it is known, and whether it may wait for more records.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) response: FetchResponse,
    /// The number of bytes found. Records on disk count with the size that is reserved for them.
    bytes: usize,
    /// The bytes that count towards `min_bytes`, which may be more than fit into the response.
    available: usize,
    /// The partitions on disk whose share is less than the client allows and the log may have.
    narrowed: Vec<Narrowed>,
    /// True if the client should get the response at once: for an error, a diverging log or a
    /// preferred read replica.
    urgent: bool,
    pub(crate) logs: Vec<LogId>,
}

/// A partition of a response that could use more room.
struct Narrowed {
    /// The indexes of its topic and of itself in the response.
    topic: usize,
    partition: usize,
    lacking_bytes: usize,
}

/// One requested partition.
pub(crate) struct RequestedPartition<'a> {
    topic: &'a str,
    topic_id: TopicId,
    pub(crate) partition: &'a FetchPartition,
    /// What the client was told last, in a session whose responses contain only changes.
    last_sent: Option<LastSent>,
}

/// What a client wants to read, and what it supports.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    committed: bool,
    min_bytes: usize,
    /// The client's rack. `None` for a client that reads from leaders only.
    rack: Option<&'a str>,
}

impl Reader<'_> {
    pub(crate) fn of(request: &FetchRequest, version_flags: VersionFlags) -> Reader<'_> {
        Reader {
            committed: request.isolation_level == READ_COMMITTED,
            min_bytes: request.min_bytes.max(0) as usize,
            rack: version_flags.fetch_followers.then_some(request.rack_id.as_str()),
        }
    }
}

/// The room that a response has left for one partition.
struct Room {
    bytes: usize,
    /// True while the response has no records. Its first batch may exceed the limits (KIP-74).
    at_least_one: bool,
}

/// The result of reading one partition.
struct Read {
    /// The high watermark and the last stable offset, if this broker knows them.
    marks: Option<(Offset, Offset)>,
    start: Offset,
    slice: Slice,
    size: Size,
    /// The aborted transactions among records that are held in memory.
    aborted: Vec<AbortedTransaction>,
    diverging: Option<(LeaderEpoch, Offset)>,
    /// The replica to read from instead.
    preferred: Option<BrokerId>,
}

/// The size of a partition's records in a response, in bytes.
#[derive(Clone, Copy, Default)]
struct Size {
    /// The room that they take.
    taken: usize,
    /// The room that they could use besides.
    lacking: usize,
    /// What counts towards `min_bytes`.
    available: usize,
}

impl Read {
    pub(crate) fn of(
        partition: &Replica,
        start: Offset,
        slice: Slice,
        diverging: Option<(LeaderEpoch, Offset)>,
    ) -> Read {
        let log = &partition.log;
        // A consumer would take a high watermark that is too low for the end of the log.
        let marks = partition.knows_end().then(|| (log.high_watermark(), log.last_stable_offset()));
        let size = Size::default();

        Read { marks, start, slice, size, aborted: Vec::new(), diverging, preferred: None }
    }
}

impl Plan {
    /// Returns an empty plan with memory for the partitions that a request names.
    fn with_room_for(request: &FetchRequest) -> Plan {
        let partitions = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let responses = Vec::with_capacity(request.topics.len());

        Plan {
            response: FetchResponse { responses, ..Default::default() },
            logs: Vec::with_capacity(partitions),
            ..Plan::default()
        }
    }

    pub(crate) fn is_enough(&self, request: &FetchRequest) -> bool {
        self.urgent || self.available >= request.min_bytes.max(0) as usize
    }

    /// Adds a partition to the response.
    fn add(&mut self, topic: &str, topic_id: TopicId, data: PartitionData) {
        let all = &mut self.response.responses;
        match all.last_mut().filter(|last| last.topic_id == topic_id && last.topic == topic) {
            Some(last) => last.partitions.push(data),
            None => {
                let topic = topic.to_string();
                all.push(FetchableTopicResponse { topic, topic_id, partitions: vec![data] });
            }
        }
    }

    /// Notes that the partition that was added last could use more room.
    fn note_narrowed(&mut self, lacking_bytes: usize) {
        let topic = self.response.responses.len() - 1;
        let partition = self.response.responses[topic].partitions.len() - 1;

        self.narrowed.push(Narrowed { topic, partition, lacking_bytes });
    }

    /// Gives the room that is left to the partitions that could use it. `turn` chooses the first.
    fn widen(&mut self, most: usize, turn: u64) {
        let first = turn.checked_rem(self.narrowed.len() as u64).unwrap_or(0);
        self.narrowed.rotate_left(first as usize);

        for narrowed in self.narrowed.drain(..) {
            let data = &mut self.response.responses[narrowed.topic].partitions[narrowed.partition];
            let more = narrowed.lacking_bytes.min(most.saturating_sub(self.bytes));

            if let Some(Records::OnDisk(range)) = &mut data.records {
                range.max_bytes += more;
                self.bytes += more;
            }
        }
    }

    fn take(
        &mut self,
        log: LogId,
        reader: Reader<'_>,
        read: Result<Read, ErrorCode>,
    ) -> PartitionData {
        let partition_index = log.partition;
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

        self.bytes += read.size.taken;
        self.available = self.available.saturating_add(read.size.available);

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

/// Returns the partitions of a fetch: those that it names, or those of its session.
pub(crate) fn asked<'a>(
    replicas: &'a Replicas,
    request: &'a FetchRequest,
    session: Option<SessionId>,
) -> Box<dyn Iterator<Item = RequestedPartition<'a>> + 'a> {
    if let Some(session) = session.and_then(|id| replicas.fetches.sessions.get(id)) {
        return Box::new(session.in_turn().map(|(place, known)| RequestedPartition {
            topic: &place.topic,
            topic_id: place.topic_id,
            partition: &known.asked,
            last_sent: Some(known.last_sent),
        }));
    }

    Box::new(request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| RequestedPartition {
            topic: &topic.topic,
            topic_id: topic.topic_id,
            partition,
            last_sent: None,
        })
    }))
}

/// Plans the response that a fetch would get now. Changes nothing.
pub(crate) fn plan(
    metadata: &Metadata,
    replicas: &Replicas,
    topics: &FetchTopics<'_>,
    request: &FetchRequest,
    session: Option<SessionId>,
) -> Plan {
    let version_flags = topics.version_flags;
    let most = request.max_bytes.min(metadata.config().fetch_max_bytes).max(0) as usize;
    let mut plan = Plan::with_room_for(request);
    let reader = Reader::of(request, version_flags);
    let mut topic = None;
    let mut offsets = 0_u64;

    for asked in asked(replicas, request, session) {
        let named = (asked.topic, asked.topic_id);
        let (id, unknown) = match topic {
            Some((of, found)) if of == named => found,
            _ => topic.insert((named, topics.find(asked.topic, asked.topic_id))).1,
        };
        let log = LogId { topic: id, partition: asked.partition.partition };
        let read = match unknown {
            Some(code) => Err(code),
            None => {
                let room =
                    Room { bytes: most.saturating_sub(plan.bytes), at_least_one: plan.bytes == 0 };
                read(metadata, replicas, asked.partition, log, reader, room)
            }
        };

        let lacking = read.as_ref().map_or(0, |read| read.size.lacking);
        let data = plan.take(log, reader, read);
        if asked.last_sent.is_none_or(|last_sent| last_sent.is_changed(&data)) {
            plan.add(asked.topic, asked.topic_id, data);
        }
        if lacking > 0 {
            plan.note_narrowed(lacking);
        }
        offsets = offsets.wrapping_add_signed(asked.partition.fetch_offset);
    }

    // The offsets change with each fetch that has brought records.
    plan.widen(most, mix(offsets));
    plan
}

/// Returns the most bytes that a partition adds to a response. An urgent answer counts as
/// enough for any fetch.
pub(crate) fn available_bytes(
    metadata: &Metadata,
    replicas: &Replicas,
    asked: &FetchPartition,
    log: LogId,
    reader: Reader<'_>,
) -> u64 {
    let mut plan = Plan::default();
    let room = Room { bytes: usize::MAX, at_least_one: true };
    plan.take(log, reader, read(metadata, replicas, asked, log, reader, room));

    if plan.urgent { u64::from(u32::MAX) } else { plan.available as u64 }
}

fn read(
    metadata: &Metadata,
    replicas: &Replicas,
    asked: &FetchPartition,
    log: LogId,
    reader: Reader<'_>,
    room: Room,
) -> Result<Read, ErrorCode> {
    let found = match reader.rack {
        Some(_) => replicas.readable(metadata, log),
        None => replicas.usable(metadata, log),
    };
    let partition = found.map_err(|(code, _)| code)?;
    partition.check_epoch(asked.current_leader_epoch)?;
    let from = Offset(asked.fetch_offset);
    let start = metadata.image().remote().log_start(&partition.log);
    if let Some(diverging) = diverges(partition, asked.last_fetched_epoch, from) {
        return Ok(Read::of(partition, start, Slice::Empty, Some(diverging)));
    }

    // Without a controller, followers send consumers back to their leader.
    let rack = reader.rack.filter(|_| replicas.lost_contact.is_none());
    if let Some(nearer) = preferred_read_replica::nearer_replica(metadata, partition, rack, from) {
        return Ok(Read {
            preferred: Some(nearer),
            ..Read::of(partition, start, Slice::Empty, None)
        });
    }

    // A log that was just restarted is committed up to its start offset, but nothing of it is
    // on disk yet.
    let end = partition.log.high_watermark().min(partition.log.flushed());

    let below = if reader.committed { partition.log.last_stable_offset().min(end) } else { end };

    // A stale replica serves the records that it has, and then sends the consumer to look for more.
    if from >= below && replicas.may_be_stale(metadata, partition) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    // An offset between the high watermark and the log end offset is valid: its records are not
    // committed yet.
    if from < start || from > partition.log.end() {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }

    let max_bytes = room.bytes.min(asked.partition_max_bytes.max(0) as usize);
    let range = LogRange { log, from, below, max_bytes, at_least_one: room.at_least_one };
    let (slice, size) = if room.bytes == 0 && !room.at_least_one {
        // Waiting cannot add anything to a full response.
        (Slice::Empty, Size { available: reader.min_bytes, ..Size::default() })
    } else {
        records(&partition.log, range, reader, metadata.bounds().fetch_from_disk_bytes)
    };

    let aborted = match slice {
        Slice::Held(_) if reader.committed => {
            partition.log.aborted(from, below).into_iter().map(Into::into).collect()
        }
        _ => Vec::new(),
    };
    Ok(Read { aborted, size, ..Read::of(partition, start, slice, None) })
}

/// Returns the records of a range and their size. Those on disk get at most `share` bytes for now.
fn records(log: &Log, range: LogRange, reader: Reader<'_>, share: usize) -> (Slice, Size) {
    let slice = log.read(range);
    let held = match &slice {
        Slice::Empty => 0,
        Slice::Held(chunks) => chunks.iter().map(Bytes::len).sum(),
        Slice::OnDisk(_) => {
            let enough = range.max_bytes.max(reader.min_bytes);
            let available = log.most_bytes_from(range.from, enough).max(1);
            let wanted = available.min(range.max_bytes).max(1);
            let taken = wanted.min(share);

            // The read may go on into the tail: compaction may have left no record before it.
            let range = LogRange { max_bytes: range.max_bytes.min(share), ..range };
            return (Slice::OnDisk(range), Size { taken, lacking: wanted - taken, available });
        }
    };

    // A consumer that does not get all that there is must not wait for more.
    let is_behind = (1..reader.min_bytes).contains(&held) && log.held_exceeds(&range);
    let available = if is_behind { reader.min_bytes } else { held };

    (slice, Size { taken: held, lacking: 0, available })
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
        ..Default::default()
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
