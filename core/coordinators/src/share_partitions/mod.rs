//! What a leader keeps for share groups: sessions, records in flight, and requests that wait.

pub(crate) mod acquire;
pub(crate) mod admin_offsets;
pub(crate) mod auto_offset_reset;
pub(crate) mod dead_letter_reminders;
pub(crate) mod dead_letter_topic;
pub(crate) mod dead_letter_writes;
pub(crate) mod offset_requests;
pub(crate) mod partitions;
pub(crate) mod reads;
pub(crate) mod requests;
pub(crate) mod responses;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::ids::{LeaderEpoch, LoadId, LogId, LookupId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::AbortedTransaction;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::share_fetch::{LeaderIdAndEpoch, PartitionData};

use crate::coordinator::timers::Alarms;
use crate::share::coordinator::SharePartitionId;
use crate::share::in_flight::InFlight;
use crate::share::sessions::{SessionId, Sessions};
use crate::share_partitions::offset_requests::OffsetRequest;

/// A partition and a share group.
pub(crate) type Key = (LogId, Arc<str>);

/// The state of all share groups in the partitions that this broker leads.
#[derive(Default)]
pub struct Shares {
    last: u64,
    pub(crate) sessions: Sessions,
    pub(crate) partitions: BTreeMap<Key, SharePartition>,
    /// The requests of members that are not answered yet, by number.
    pub(crate) requests: BTreeMap<u64, ShareRequest>,
    /// The fetches that found no room for a session, until their wait is over.
    pub(crate) refusals: BTreeMap<u64, (ReplyTo, Response)>,
    /// The requests of operators.
    pub(crate) offset_requests: BTreeMap<u64, OffsetRequest>,
    /// The reads from disk that are under way, each with the piece that it fills.
    pub(crate) reads: BTreeMap<LoadId, (Key, Piece)>,
    /// What the last ones have returned, oldest first.
    pub(crate) pieces: VecDeque<(Key, Piece)>,
    /// The searches for a start offset by time, each with the offset to take if no record is that
    /// new.
    pub(crate) lookups: BTreeMap<LookupId, (Key, Offset)>,
    /// The share partitions to look at before the step ends.
    pub(crate) touched: BTreeSet<Key>,
    pub(crate) alarms: Alarms<Alarm>,
    pub(crate) dead_letters: DeadLetterWrites,
}

/// The batches of dead letters that the partitions led here have under way.
#[derive(Debug, Default)]
pub(crate) struct DeadLetterWrites {
    /// The share partitions that wait for their turn, oldest first.
    pub queue: VecDeque<Key>,
    /// The batch that the shell builds. One at a time bounds the memory for decompression.
    pub building: Option<u64>,
    /// The batches that are built or sent, by number.
    pub writes: BTreeMap<u64, DeadLetterWrite>,
    /// The letters that were written since the start.
    pub written: u64,
    /// The tries that have failed since the start.
    pub failures: u64,
}

/// One batch of dead letters.
#[derive(Debug)]
pub(crate) struct DeadLetterWrite {
    pub key: Key,
    /// The partition of the dead-letter topic.
    pub target: LogId,
    /// The offsets of the records that it has letters for, once it is built.
    pub offsets: Vec<Range<i64>>,
}

/// What a share partition does about its dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Archiver {
    Idle,
    /// It waits in [`DeadLetterWrites::queue`].
    Queued,
    /// The batch with this number is under way.
    Writing(u64),
    /// A try has failed, and the next one is due then.
    Paused(Instant),
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alarm {
    /// A lock, a pause or the idle time of a share partition ends.
    Partition(Key),
    /// A member's request has waited long enough.
    Request(u64),
    /// An operator's request continues.
    Offsets(u64),
    /// The share coordinator reminds leaders of the dead letters in a shard.
    Reminders(i32),
    /// It goes on with that, after this group and partition.
    MoreReminders(i32, SharePartitionId),
    /// A fetch that found no room for its session is refused.
    Refusal(u64),
}

/// One share group in one partition.
#[derive(Debug)]
pub(crate) struct SharePartition {
    pub leader_epoch: LeaderEpoch,
    /// `None` until the stored state is claimed.
    pub records: Option<InFlight>,
    pub state_epoch: i32,
    /// The version of `records` that the share coordinator has confirmed.
    pub stored: u64,
    /// The number of the question that it has not answered yet, and the version in it.
    pub asked: Option<(u64, u64)>,
    /// Failures in a row, and when to try again.
    pub pause: (u32, Instant),
    pub used: Instant,
    /// The requests that wait for records, oldest first.
    pub hungry: BTreeSet<u64>,
    /// The requests that wait until a version is stored.
    pub unstored: BTreeMap<u64, u64>,
    pub archiver: Archiver,
    /// The tries in a row that have failed to write dead letters.
    pub archiver_failures: u32,
}

/// Consecutive batches of a log.
#[derive(Debug, Default)]
pub(crate) struct Piece {
    /// No record lies between this offset and the first batch.
    pub from: i64,
    pub batches: Vec<Batch>,
    /// `Some` if they were read for `read_committed`.
    pub aborted: Option<Vec<AbortedTransaction>>,
}

/// A ShareFetch or a ShareAcknowledge that is not answered yet.
#[derive(Debug)]
pub(crate) struct ShareRequest {
    pub to: ReplyTo,
    pub from: Arc<Client>,
    pub group: Arc<str>,
    pub session: SessionId,
    pub api: ShareApi,
    /// Set while it waits for records.
    pub wants: Option<Wants>,
    /// The number of records after which a range of acquired records ends with its batch.
    pub batch_size: i64,
    /// The partitions that it fetches from.
    pub logs: Vec<LogId>,
    /// The response so far.
    pub parts: BTreeMap<LogId, PartitionData>,
    /// The base offsets of the batches in the response.
    pub base_offsets: BTreeMap<LogId, Vec<i64>>,
    /// The partitions whose state must be stored first, each with whether that is for
    /// acknowledgements.
    pub unstored: BTreeMap<LogId, bool>,
}

/// The API of a member's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShareApi {
    Fetch,
    Acknowledge,
}

/// What a fetch still has room for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wants {
    pub records: i64,
    pub bytes: usize,
    /// Whether `records` also holds within a batch (`share.acquire.mode=record_limit`).
    pub is_strict: bool,
    /// Whether it has some records.
    pub has_some: bool,
}

impl SharePartition {
    pub(crate) fn new(leader_epoch: LeaderEpoch, used: Instant) -> SharePartition {
        let (hungry, unstored, pause) = Default::default();
        SharePartition {
            leader_epoch,
            records: None,
            state_epoch: -1,
            stored: 0,
            asked: None,
            pause,
            used,
            hungry,
            unstored,
            archiver: Archiver::Idle,
            archiver_failures: 0,
        }
    }

    /// Pauses after a failure: for 10 ms at first, and for 640 ms at most.
    pub(crate) fn failed(&mut self, now: Instant) {
        self.pause = ((self.pause.0 + 1).min(6), now.after_ms(10 << self.pause.0));
    }
}

impl ShareRequest {
    /// Returns the result of a partition, and adds it to the response.
    pub(crate) fn part(&mut self, log: LogId) -> &mut PartitionData {
        let current_leader = LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };
        self.parts.entry(log).or_insert_with(|| PartitionData {
            partition_index: log.partition,
            current_leader,
            ..Default::default()
        })
    }
}

/// After so many failures in a row, dead letters count as blocked, and the log says so. A failover
/// or a new topic causes fewer.
pub(crate) const FIRST_LOGGED: u32 = 5;

impl Shares {
    /// Returns the groups and logs whose dead letters keep failing to be written.
    pub fn blocked_dead_letters(&self) -> impl Iterator<Item = (&str, LogId)> {
        let blocked = self.partitions.iter().filter(|(_, it)| it.archiver_failures >= FIRST_LOGGED);

        blocked.map(|((log, group), _)| (&**group, *log))
    }

    /// Returns a number that is higher than all earlier ones.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Returns the dead letters written since the start, and the tries that have failed.
    pub fn dead_letter_counts(&self) -> (u64, u64) {
        (self.dead_letters.written, self.dead_letters.failures)
    }

    /// Notes that a log has new records, or that this broker no longer leads it.
    pub(crate) fn log_changed(&mut self, log: LogId) {
        if !self.partitions.is_empty() {
            let keys = self.partitions.range((log, Arc::default())..).map(|(key, _)| key);
            self.touched.extend(keys.take_while(|key| key.0 == log).cloned());
        }
    }

    /// Returns the records in flight, to change them.
    pub(crate) fn records(&mut self, key: &Key) -> Option<&mut InFlight> {
        let records = self.partitions.get_mut(key)?.records.as_mut()?;
        self.touched.insert(key.clone());
        Some(records)
    }

    /// Lets a request wait until the current state of a share partition is stored.
    pub(crate) fn await_storage(&mut self, number: u64, key: &Key, change: Change) {
        let Some(version) = self.records(key).map(|records| records.version) else { return };
        if let Some((partition, request)) =
            self.partitions.get_mut(key).zip(self.requests.get_mut(&number))
        {
            partition.unstored.insert(number, version);
            *request.unstored.entry(key.0).or_default() |= change == Change::Acknowledged;
        }
    }
}

/// What a request has done to the records of a share partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Acquired,
    Acknowledged,
}
