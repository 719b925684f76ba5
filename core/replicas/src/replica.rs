//! The state of one replica, of a partition or of the metadata log. Closing the replica drops it.

use std::collections::BTreeSet;
use std::fmt;

use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_log::replica::log_copy::LogCopy;
use quipu_log::replica::messages::Incarnation;
use quipu_log::replica::offset_queue::Waiters;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::log_comparison;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::wire::ErrorCode;
use quipu_step::log_line::{LogLine, Subject};

use crate::cleanup::compaction_state::CompactionFailure;
use crate::condition::Condition;
use crate::damage::truncation_reports::StartTruncation;
use crate::fetch::fetch_id::FetchId;
use crate::produce::forgotten_producers::ForgottenInLog;
use crate::waiting::delayed_answers::AnswerPart;

/// The epoch of a partition in which this broker has not taken a role yet.
pub(crate) const NO_ROLE: LeaderEpoch = LeaderEpoch(-1);

/// A replica on this broker (Kafka: `Partition`).
#[derive(Debug)]
pub struct Replica {
    /// Its log.
    pub log: Log,
    /// The topic's name.
    pub topic: String,
    /// The newest leader epoch in which this broker has taken up its role; -1 before the first.
    pub epoch: LeaderEpoch,
    /// This broker's role.
    pub role: Role,
    /// Whether the log is damaged.
    pub condition: Condition,
    /// Set while the log is copied anew, because it was outdated or damaged.
    pub(crate) copy: Option<LogCopy>,

    /// The leader's high watermark and log start, as this follower has last received them. They
    /// apply here only up to the flushed offset.
    pub(crate) heard: (Offset, Offset),
    /// The end of the committed metadata when the last record was appended. A broker that has
    /// registered since has restarted, and its disk may have lost that record.
    pub(crate) appended_at: Offset,
    /// The end of the last batch that this run has acknowledged with acks=1.
    pub(crate) acknowledged_alone: Offset,
    /// Whether an operator may have put the log here, and nothing was appended since.
    pub(crate) is_unrecorded: bool,

    /// The requests that wait for the high watermark.
    pub(crate) waiters: Waiters<AnswerPart>,
    /// The requests that wait for a flush on this broker alone (acks=1).
    pub(crate) local: Waiters<AnswerPart>,
    /// The requests that wait for the low watermark, which is when DeleteRecords is complete.
    pub(crate) deleting: Waiters<AnswerPart>,
    /// The fetches that are parked at this partition.
    pub(crate) parked: BTreeSet<FetchId>,

    /// What the last crash may have done to the log, while it may be elected without being in sync.
    pub(crate) after_crash: Option<log_comparison::Condition>,
    /// The high watermark that an earlier run stored, while the log lacks records below it and may be elected.
    pub(crate) stored_high_watermark: Option<Offset>,
    /// Whether the partition has no leader, so that an election needs a report about this log.
    pub(crate) is_leaderless: bool,
    /// The brokers with an unassigned log for which this one was read in this epoch, or is being read.
    pub(crate) read_for: Vec<(BrokerId, Incarnation)>,
    pub(crate) truncated: StartTruncation,
    pub(crate) forgotten: ForgottenInLog,
    pub(crate) compaction: CompactionFailure,
}

/// The name of the partition in messages, such as `orders-3`.
impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.log.id().partition)
    }
}

impl Replica {
    /// Creates a replica with no role yet.
    pub(crate) fn new(log: Log, topic: String) -> Replica {
        Replica {
            log,
            topic,
            epoch: NO_ROLE,
            role: Role::Idle,
            condition: Condition::Intact,
            copy: None,
            heard: (Offset(0), Offset(0)),
            appended_at: Offset(0),
            acknowledged_alone: Offset(0),
            is_unrecorded: false,
            waiters: Waiters::default(),
            local: Waiters::default(),
            deleting: Waiters::default(),
            parked: BTreeSet::new(),
            after_crash: None,
            stored_high_watermark: None,
            is_leaderless: false,
            read_for: Vec::new(),
            truncated: StartTruncation::default(),
            forgotten: ForgottenInLog::default(),
            compaction: CompactionFailure::default(),
        }
    }

    /// Returns a line of the log that is about this replica.
    pub fn line(&self, text: String) -> LogLine {
        let subject = Subject::partition(&self.topic, self.log.id().partition);

        Subject { epoch: Some(self.epoch), ..subject }.line(text)
    }

    /// Returns whether the replica serves nothing.
    #[inline]
    pub fn is_offline(&self) -> bool {
        self.condition.why_offline().is_some()
    }

    /// Returns the log that a start would find: while the log is copied anew, the old one.
    pub(crate) fn own_log(&self) -> &Log {
        self.copy.as_ref().and_then(LogCopy::outdated).unwrap_or(&self.log)
    }

    /// Returns the leader epoch of the last record in that log, if there is one.
    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        let log = self.own_log();

        log.epochs().last().filter(|_| log.start() < log.end()).map(|last| last.epoch)
    }

    /// Returns whether the current leader is known to have all records of that log.
    pub(crate) fn is_compared(&self) -> bool {
        let is_copying = self.copy.as_ref().and_then(LogCopy::outdated).is_some();

        match &self.role {
            Role::Leads(_) => true,
            Role::Follows(following) => following.is_reconciled() && !is_copying,
            Role::Idle => false,
        }
    }

    /// Returns whether the leader may lack committed records of that log: it was elected without
    /// them, or they were put here and not compared yet.
    pub(crate) fn may_be_left_behind(&self, image: &MetadataImage) -> bool {
        let log = self.log.id();
        let since = image.complete_since(log).max(image.safeguards().doubted_leader(log));
        let compared_in = self.is_compared().then_some(self.epoch);
        let is_unseen = self.is_unrecorded && compared_in.is_none();

        self.last_epoch().is_some()
            && (is_unseen || self.last_epoch().max(compared_in) < Some(since))
    }

    /// Checks the leader epoch that a client knows. With another epoch, the client must look up the
    /// leader again (KIP-320).
    pub(crate) fn check_epoch(&self, known: i32) -> Result<(), ErrorCode> {
        match known {
            -1 => Ok(()),
            older if older < self.epoch.0 => Err(ErrorCode::FENCED_LEADER_EPOCH),
            newer if newer > self.epoch.0 => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ => Ok(()),
        }
    }

    /// Removes and returns all requests that wait for the high watermark, the low watermark or a
    /// flush.
    pub(crate) fn take_waiting(&mut self) -> Vec<AnswerPart> {
        self.waiters.drain().chain(self.local.drain()).chain(self.deleting.drain()).collect()
    }

    /// Returns whether the high watermark has reached the start of the leader's epoch. Before that,
    /// it may be below offsets that were acknowledged as committed.
    pub fn knows_end(&self) -> bool {
        match &self.role {
            Role::Leads(leading) => self.log.high_watermark() >= leading.epoch_start(),
            Role::Follows(_) | Role::Idle => true,
        }
    }

    /// Raises a follower's high watermark to the leader's, at most to the flushed offset. Returns
    /// whether it moved, and the offset to which the log start may be raised now, if that is
    /// higher.
    pub(crate) fn follow_marks(&mut self) -> (bool, Option<Offset>) {
        let moved = self
            .log
            .raise_high(self.heard.0.min(self.log.flushed()).max(self.log.high_watermark()));
        let start = self.heard.1.min(self.log.high_watermark());
        (moved, Some(start).filter(|start| *start > self.log.start()))
    }
}

/// The metadata log on this broker.
pub(crate) struct MetadataReplica {
    pub(crate) log: Log,
    /// The high watermark of the quorum. It applies here only up to the flushed offset.
    pub(crate) quorum_high_watermark: Offset,
    /// The log end offset when this run began, or the offset to which the log was truncated since.
    pub(crate) end_at_start: Offset,
    /// The bytes that were appended since the last snapshot.
    pub(crate) bytes_since_snapshot: u64,
    /// Whether the log has changed since the quorum last looked at it.
    pub(crate) has_changed: bool,
}
