//! The history of a run: what clients did and saw, as they recorded it. The history claims have no
//! other evidence.

mod losses;
pub mod restarts;
pub mod schemas;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::{Fetched, NewRecord, TopicPartition};
use quipu_protocol::record::Record;

pub use losses::FencedWrite;
pub use values::change;
use values::{number_of, print, record};

/// The topic that is compacted. All of its records have keys, and some delete theirs.
pub const COMPACTED: &str = "compacted";

/// A moment in microseconds of true time.
type Moment = u64;

/// The actions and observations of all clients in a run.
#[derive(Debug, Default)]
pub struct History {
    /// Every record that was handed to a client, indexed by the number in its value.
    pub sends: Vec<Sent>,
    /// For each record, a hash of the key, value and headers as they were handed over.
    pub prints: Vec<u64>,
    /// All records read.
    pub polls: Vec<Poll>,
    /// Transactions, in the order in which they were begun.
    pub transactions: Vec<Transaction>,
    /// Records that consumers with `read_committed` have read.
    pub committed_reads: Vec<CommittedRead>,
    /// Offset commits of groups.
    pub commits: Vec<Commit>,
    /// Committed offsets as brokers returned them.
    pub sightings: Vec<Sighting>,
    /// ListOffsets lookups.
    pub lookups: Vec<OffsetLookup>,
    /// DeleteRecords requests, in the order they were sent. Records below their offsets are no
    /// longer expected.
    pub trims: Vec<Trim>,
    /// Changes of the idle config of topics, in the order they were requested.
    pub alterations: Vec<Alteration>,
    /// Values of that config as brokers returned them.
    pub shown: Vec<Shown>,
    /// The answers of the schema registry.
    pub schemas: schemas::SchemaHistory,
    /// Impossible responses that administrators received.
    pub nonsense: Vec<String>,
    /// For each partition, the offset from which on its records may be lost, because they were on a
    /// damaged disk only.
    pub excused: BTreeMap<TopicPartition, i64>,
    /// Whether the plan has a bucket, which may have the records after those.
    pub has_bucket: bool,
    /// The partitions whose only excuse is a lost disk, with the time of the loss. Records that are
    /// sent later must stay.
    pub excused_until: BTreeMap<TopicPartition, Moment>,
    /// The records below those offsets whose commit or abort marker may be lost, each by partition
    /// and offset.
    pub unmarked: BTreeSet<(TopicPartition, i64)>,
    /// The transactional ids whose partition of the transaction state is impaired.
    pub lost_coordinators: BTreeSet<String>,
    /// Group memberships, in the order in which clients learned of them.
    pub members: Vec<Membership>,
    /// Requests that hostile clients made in the name of others and that brokers accepted.
    pub trespasses: Vec<String>,
    /// Records of a fenced producer epoch that brokers accepted.
    pub fenced_writes: Vec<FencedWrite>,
    /// The current or last life of each client.
    pub lives: BTreeMap<usize, u64>,
    /// The minimum time for which offsets of a group without members are kept, in microseconds of
    /// true time.
    pub offsets_kept_us: u64,
    /// The clients that closed a connection, each with the time. The network may still deliver
    /// requests sent on that connection.
    pub hangups: Vec<(usize, Moment)>,
    /// How long a client waits for a response before it closes the connection, in microseconds. Set
    /// where closed connections are not recorded in `hangups`.
    pub hangs_up_after_us: Option<u64>,
    /// Whether there are several brokers. If so, acks=1 guarantees nothing when a leader is lost.
    pub several: bool,
    /// The partitions in which a committed record was left without an intact replica, internal ones
    /// included. They may be unreadable. Their records may be lost only as far as `excused` says.
    pub impaired: BTreeSet<TopicPartition>,
    /// Whether committed metadata was lost, or the only broker may have lost some.
    pub lost_metadata: bool,
    /// Whether the clock of a minority of the brokers was wrong by days for a while.
    pub has_wrong_clock: bool,
    /// After a restore of all backups, the partitions that were not moved since the first backup. Each
    /// has the offset below which its newest backup has the committed records.
    pub backed_up: BTreeMap<TopicPartition, i64>,
    /// The restarts that operators have asked for, until the world takes them.
    pub restarts: Vec<restarts::Restart>,
    /// The broker that was removed permanently.
    pub retired: Option<i32>,
    /// The broker that an operator has decommissioned, once the last step has been requested.
    pub decommissioned: Option<i32>,
    /// The topics of the load that no operator has seen created yet.
    pub missing_topics: BTreeSet<String>,
    /// Topics from which retention deletes nothing, because the run is too short.
    pub keeps: BTreeSet<String>,
    /// Records that were read but never written that way.
    pub garbled: Vec<String>,
    /// The times at which deposed coordinators, not yet aware of it, returned committed offsets.
    pub deposed_told: Vec<Moment>,
    /// The times at which deposed leaders, not yet aware of it, returned offsets.
    pub deposed_listed: Vec<Moment>,
    /// The times at which a deposed or fenced broker, not yet aware of it, described the registry's topic.
    pub schemas_outdated: Vec<Moment>,
    /// How long partitions of the compacted topic keep deletions, in microseconds of true time; 0
    /// if no clock can tell. Partitions that may have lost records are left out.
    pub deletions_kept_us: BTreeMap<TopicPartition, Moment>,
    /// Whether a cleaner completed a segment while the final reader was reading.
    pub compacted_while_read: bool,
    /// When the cleaner of any replica first left out a record of the compacted topic, by partition
    /// and offset.
    pub cleaned_at: BTreeMap<(i32, i64), Moment>,
    /// Whether a disk misdirects writes.
    pub misdirects: bool,
    /// The contents of each partition as the final reader found them, from the first record on.
    pub logs: BTreeMap<TopicPartition, FinalLog>,
}

/// The contents of a partition at the end of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinalLog {
    /// The log start offset.
    pub start: i64,
    /// The offset, value number and timestamp of each record.
    pub records: Vec<(i64, u64, i64)>,
    /// How long it took to read them, in microseconds.
    pub took_us: Moment,
    /// The reason why the partition could not be read to its end, if it could not.
    pub unreadable: Option<String>,
}

/// A record that was handed to a client.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The client, and its life.
    pub by: (usize, u64),
    /// The partition it was sent to.
    pub partition: TopicPartition,
    /// Whether the producer is idempotent.
    pub idempotent: bool,
    /// The acks setting: 0, 1 or -1.
    pub acks: i8,
    /// The maximum number of batches that the producer had in flight.
    pub in_flight: usize,
    /// Whether the producer sends a batch again if its outcome is unknown.
    pub repeats: bool,
    /// Its timestamp.
    pub timestamp: i64,
    /// When it was handed over.
    pub at: Moment,
    /// When its outcome was known.
    pub done_at: Moment,
    /// Its outcome.
    pub fate: Fate,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Not known yet. Requests of a process that has died stay in this state.
    Open,
    /// Done. For a record, with its offset if the broker returned it.
    Done(Option<i64>),
    /// Not done.
    Failed,
    /// Unknown for good.
    Unknown,
}

/// Records that one fetch returned.
#[derive(Clone, Debug)]
pub struct Poll {
    /// The client, and its life.
    pub by: (usize, u64),
    /// The group it reads for, if any.
    pub group: Option<String>,
    /// A counter that grows whenever the reader chooses a new position: by an assignment, a seek or
    /// a reset.
    pub run: u64,
    /// The partition.
    pub partition: TopicPartition,
    /// When the records arrived.
    pub at: Moment,
    /// The offset and value number of each record.
    pub records: Vec<(i64, u64)>,
    /// The next offset to read.
    pub next: i64,
    /// The high watermark in the response, or -1 if the leader did not know it.
    pub end: i64,
}

/// A transaction that writes records and commits the offset of the input from which they were made.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The transactional id.
    pub id: String,
    /// The numbers of its records.
    pub records: Vec<u64>,
    /// The committed offset before and after the transaction.
    pub inputs: (i64, i64),
    /// When its commit was first requested.
    pub commits_at: Option<Moment>,
    /// Done if it is committed, failed if it is not and will never be.
    pub fate: Fate,
}

/// A record that a consumer with `read_committed` has read.
#[derive(Clone, Copy, Debug)]
pub struct CommittedRead {
    /// The client.
    pub by: usize,
    /// The number of the record.
    pub number: u64,
    /// When it arrived.
    pub at: Moment,
}

/// An offset commit for one partition.
#[derive(Clone, Debug)]
pub struct Commit {
    /// The group.
    pub group: String,
    /// The client, and its life.
    pub by: (usize, u64),
    /// The partition.
    pub partition: TopicPartition,
    /// The offset.
    pub offset: i64,
    /// When it was requested.
    pub at: Moment,
    /// When its outcome was known.
    pub done_at: Moment,
    /// Its outcome.
    pub fate: Fate,
}

/// The membership that a client received when it joined a group.
#[derive(Clone, Debug)]
pub struct Membership {
    /// The group.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The generation.
    pub generation: i32,
    /// Whether the group had committed offsets by then. Such a group is not forgotten when its last
    /// member leaves.
    pub lasts: bool,
}

/// A DeleteRecords request for one partition.
#[derive(Clone, Debug)]
pub struct Trim {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset below which all records are to be deleted.
    pub offset: i64,
    /// When it was requested.
    pub at: Moment,
    /// When its outcome was known.
    pub done_at: Moment,
    /// Its outcome. If it is done, with the log start offset in the response.
    pub fate: Fate,
    /// Whether a client requested it, or an operator has switched tiering off. Otherwise the
    /// deletion was observed at a broker.
    pub is_asked: bool,
}

/// A change of the idle config of a topic.
#[derive(Clone, Debug)]
pub struct Alteration {
    /// The topic.
    pub topic: String,
    /// The new value, which is never used twice; `None` removes the topic's value.
    pub value: Option<String>,
    /// When it was requested.
    pub at: Moment,
    /// When its outcome was known.
    pub done_at: Moment,
    /// Its outcome.
    pub fate: Fate,
}

/// The idle config of a topic as a broker returned it.
#[derive(Clone, Debug)]
pub struct Shown {
    /// The topic.
    pub topic: String,
    /// The broker that returned it; `None` for any broker, at the end of a run when all agree.
    pub by: Option<i32>,
    /// The topic's own value, if it had one.
    pub value: Option<String>,
    /// When it was requested.
    pub asked_at: Moment,
    /// When it was returned.
    pub at: Moment,
}

/// A committed offset as a broker returned it.
#[derive(Clone, Debug)]
pub struct Sighting {
    /// The group.
    pub group: String,
    /// The partition.
    pub partition: TopicPartition,
    /// The offset, or -1 if there is none.
    pub offset: i64,
    /// When it was requested, or earlier.
    pub asked_at: Moment,
    /// When it was returned.
    pub at: Moment,
}

/// A ListOffsets lookup.
#[derive(Clone, Debug)]
pub struct OffsetLookup {
    /// The partition.
    pub partition: TopicPartition,
    /// The requested offset: -1 for the latest, -2 for the earliest, -3 for the record with the
    /// highest timestamp, else a timestamp.
    pub what: i64,
    /// The response: offset and timestamp.
    pub found: (i64, i64),
    /// When it was requested.
    pub asked_at: Moment,
    /// When it was returned.
    pub at: Moment,
}

impl History {
    /// Records that a record is handed to a client, and returns the record with its number.
    pub fn send(&mut self, sent: Sent) -> (u64, NewRecord) {
        let number = self.sends.len() as u64;
        let record = record(number, &sent);
        self.prints.push(print(record.key.as_ref(), record.value.as_ref(), &record.headers));
        self.sends.push(sent);
        (number, record)
    }

    /// Returns a record that was handed over before.
    pub fn record(&self, number: u64) -> NewRecord {
        record(number, &self.sends[number as usize])
    }

    /// Returns whether records were ever deleted from the start of a partition.
    pub fn is_trimmed(&self, partition: &TopicPartition) -> bool {
        self.trims.iter().any(|trim| trim.partition == *partition)
    }

    /// Records the outcome of a record.
    pub fn sent(&mut self, number: u64, at: Moment, fate: Fate) {
        let sent = &mut self.sends[number as usize];
        (sent.fate, sent.done_at) = (fate, at);
    }

    /// Returns whether a batch of another log may be at this offset. Kafka's format does not say
    /// which log a batch belongs to. If a disk writes a batch to the wrong place, above the
    /// recovery point, it is taken for a batch of that log if its offset fits.
    fn is_misplaced(&self, partition: &TopicPartition, offset: i64) -> bool {
        self.misdirects && self.excused.get(partition).is_some_and(|from| offset >= *from)
    }

    /// Returns the number of a record that was read, if the record is unchanged.
    pub fn recognise(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        fetched: &Fetched,
    ) -> Option<u64> {
        let number = number_of(fetched.record.value.as_ref(), &fetched.record.headers);
        let sent = number.and_then(|n| self.sends.get(n as usize).map(|sent| (n, sent)));
        let right = sent.is_some_and(|(n, sent)| {
            let Record { key, value, headers, timestamp, .. } = &fetched.record;
            let time = fetched.append_time || timestamp.0 == sent.timestamp;
            let print = print(key.as_ref(), value.as_ref(), headers);
            sent.partition == *partition && self.prints[n as usize] == print && time
        });
        if !right && self.is_misplaced(partition, offset) {
            return None;
        }
        if !right {
            self.garbled.push(format!(
                "{partition} offset {offset}: {:?} is not what anybody wrote there (value number \
                 {number:?})",
                fetched.record
            ));
            return None;
        }
        number
    }

    /// Returns whether a commit may arrive once more, however late. That is so if its client closed
    /// a connection in the meantime, to retry on another or to give up.
    pub fn echoes(&self, commit: &Commit) -> bool {
        let meanwhile = commit.at..=commit.done_at;
        let waited = commit.done_at.saturating_sub(commit.at);
        self.hangups.iter().any(|(user, at)| *user == commit.by.0 && meanwhile.contains(at))
            || self.hangs_up_after_us.is_some_and(|after| waited >= after)
    }

    /// Records that a client was told its member id and generation in a group.
    pub fn joined(&mut self, group: &str, member: String, generation: i32) {
        let lasts =
            self.commits.iter().any(|c| c.group == group && matches!(c.fate, Fate::Done(_)));
        self.members.push(Membership { group: group.to_string(), member, generation, lasts });
    }

    /// Returns the members of a group in generations before its newest one, each with the
    /// generation.
    pub fn old_members(&self, group: &str) -> Vec<(String, i32)> {
        // A group whose offsets expire may be forgotten and start again with its first generation.
        if self.offsets_kept_us < 86_400_000_000 {
            return Vec::new();
        }
        let all = || self.members.iter().filter(|m| m.group == group);
        // The same is true for a group without offsets whose last member has left. A member id is
        // given out once: a member of a later generation was in no earlier one.
        let is_old = |m: &Membership| {
            let counts = |other: &Membership| other.member == m.member || m.lasts && other.lasts;
            all().any(|other| counts(other) && other.generation > m.generation)
        };
        all().filter(|m| is_old(m)).map(|m| (m.member.clone(), m.generation)).collect()
    }

    /// Records that the process of a client is gone. The outcome of its open requests stays
    /// unknown.
    pub fn ended(&mut self, user: usize, at: Moment) {
        for sent in self.sends.iter_mut().rev().filter(|s| s.by.0 == user && s.fate == Fate::Open) {
            sent.done_at = at;
        }
    }

    /// Returns the number of operations and observations of all clients.
    pub fn operations(&self) -> usize {
        let History {
            sends,
            polls,
            committed_reads,
            commits,
            sightings,
            lookups,
            trims,
            alterations,
            shown,
            ..
        } = self;
        alterations.len()
            + shown.len()
            + sends.len()
            + polls.len()
            + committed_reads.len()
            + commits.len()
            + sightings.len()
            + lookups.len()
            + trims.len()
    }

    /// Returns whether a record, once acknowledged, must be kept for good.
    pub fn promises(&self, sent: &Sent) -> bool {
        match sent.acks {
            0 => false,
            1 => !self.several,
            _ => true,
        }
    }

    /// Returns the number of acknowledged records.
    pub fn acknowledged(&self) -> usize {
        self.sends.iter().filter(|s| matches!(s.fate, Fate::Done(_)) && s.acks != 0).count()
    }
}
