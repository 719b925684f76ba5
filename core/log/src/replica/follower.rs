//! Following one partition: finds where this log diverges from the leader's, and decides what to
//! use of each answer.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;

use crate::log::Log;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::messages::{FetchResult, OnDisk, PartitionAnswer, Position, ReplicaRefusal};

/// One thing to do to the log of a follower. Steps must be done in order.
#[derive(Clone, Debug)]
pub enum FollowerStep {
    /// Append these batches, with the offsets and epochs that the leader has set.
    Take(Vec<Batch>),
    /// Truncate the log to this end offset.
    Cut(Offset),
    /// Delete the whole log and start an empty one at this offset, because the leader has no older
    /// records (Kafka: `truncateFullyAndStartAt`). Nothing in the new log counts before the restart
    /// is durable ([`Log::begun_at`]): after a crash, the disk may still have the old log.
    Restart(Offset),
    /// Raise the high watermark to this offset.
    Commit(Offset),
    /// Raise the log start offset to this offset.
    Start(Offset),
    /// The leader lacks records that are committed here. This is expected after an unclean
    /// election, and the replica then starts an empty log at `anew`. Otherwise a broker has lost
    /// data and an operator must decide. This log keeps its records until then.
    Lost {
        /// Where the logs diverge, or where the leader's log starts.
        to: Offset,
        /// The high watermark of this replica.
        high: Offset,
        /// Where the leader's log starts or, if the leader has not sent that, where this one does.
        /// It is not the offset where the logs diverge: a committed record cannot be removed alone,
        /// because the state of its producer depends on it. So the records that both logs have are
        /// fetched again, too.
        anew: Offset,
    },
    /// The leader does not serve this partition for now. It sends more once that changes.
    Wait(ReplicaRefusal),
}

/// The state of a follower of one partition.
#[derive(Clone, Debug)]
pub struct Following {
    leader: BrokerId,
    pub(super) epoch: LeaderEpoch,
    /// True once the leader has confirmed, in this epoch, that this log is a prefix of its own.
    pub(super) reconciled: bool,
    /// The end of this log when the last fetch was sent.
    asked: Option<OffsetAndEpoch>,
    /// The end of an older epoch of this log. The leader is asked about it before anything is
    /// truncated ([`Epochs::parting`]).
    ///
    /// [`Epochs::parting`]: crate::log::epochs::Epochs::parting
    pub(super) older: Option<OffsetAndEpoch>,
    /// The flushed offset and the durable log start that the leader was last sent.
    reported: (Offset, Offset),
}

impl Following {
    /// Follows a leader in its epoch. What was confirmed about the log in an earlier epoch no
    /// longer counts, even if the leader is the same (KAFKA-7164).
    pub fn new(leader: BrokerId, epoch: LeaderEpoch) -> Following {
        Following {
            leader,
            epoch,
            reconciled: false,
            asked: None,
            older: None,
            reported: Default::default(),
        }
    }

    /// Returns this replica's position, for the next fetch.
    pub fn ask(&mut self, log: &Log) -> Position {
        let log_end = OffsetAndEpoch::of(log);
        self.asked = Some(log_end);
        self.reported = (log.flushed(), log.kept_start());

        let log_end = self.older.unwrap_or(log_end);
        Position {
            epoch: self.epoch,
            tip: log_end,
            flushed: log.flushed().min(log_end.end),
            start: log.kept_start(),
        }
    }

    /// Returns how far the log is flushed, if the leader does not know yet. Returns `None` until
    /// the leader has confirmed that the logs agree.
    pub fn flushed(&mut self, log: &Log) -> Option<OnDisk> {
        let flushed = log.flushed();
        let start = log.kept_start();
        let has_advanced =
            self.reconciled && (flushed > self.reported.0 || start > self.reported.1);

        if has_advanced {
            self.reported = (flushed, start);
        }
        has_advanced.then_some(OnDisk { log: log.id(), epoch: self.epoch, flushed, start })
    }

    /// Returns what to do after an awaited answer
    /// ([`crate::replica::replica_fetcher::ReplicaFetcher::take`]). An answer for another epoch, or
    /// about another end of this log, is ignored: a stale "diverging" must not truncate anything.
    pub fn answered(
        &mut self,
        answer: PartitionAnswer<Vec<Batch>>,
        log: &Log,
    ) -> Vec<FollowerStep> {
        match answer.about {
            Some(about) if about != self.older.unwrap_or(OffsetAndEpoch::of(log)) => {
                return Vec::new();
            }
            // The answer may continue the previous one, before any fetch has named this end.
            Some(about) if self.older.is_none() => self.asked = Some(about),
            Some(_) | None => {}
        }

        let older = self.older.take();
        if answer.epoch != self.epoch || self.asked.take() != Some(OffsetAndEpoch::of(log)) {
            return Vec::new();
        }
        match answer.news {
            // The leader was asked about an older epoch. Its answer does not confirm the records
            // after that epoch.
            FetchResult::Records { .. } if older.is_some() => Vec::new(),
            FetchResult::Records { records, high, start } => self.take(records, high, start, log),
            FetchResult::Diverging(agreed) => self.cut(agreed, log).into_iter().collect(),
            // Nothing beyond that offset is committed here: the logs diverged before it.
            FetchResult::Restart(start) if start >= log.high_watermark() => {
                vec![FollowerStep::Restart(start)]
            }
            FetchResult::Restart(start) => {
                vec![FollowerStep::Lost { to: start, high: log.high_watermark(), anew: start }]
            }
            FetchResult::Refused(why) => vec![FollowerStep::Wait(why)],
        }
    }

    fn take(
        &mut self,
        records: Vec<Batch>,
        high: Offset,
        start: Offset,
        log: &Log,
    ) -> Vec<FollowerStep> {
        self.reconciled = true;
        let mut steps = Vec::new();
        let within = begins_within(&records, log);
        let mut log_end = within.map_or(OffsetAndEpoch::of(log), |end| OffsetAndEpoch {
            end,
            ..OffsetAndEpoch::of(log)
        });
        let good = records.into_iter().take_while(|batch| {
            let header = batch.header();
            let follows = header.follows(log_end.end, log_end.epoch)
                && header.leader_epoch <= self.epoch
                && header.count >= 0;
            log_end = if follows {
                OffsetAndEpoch { epoch: header.leader_epoch, end: header.next_offset() }
            } else {
                log_end
            };

            follows
        });

        let good: Vec<Batch> = good.collect();
        let within = within.filter(|_| !good.is_empty());
        steps.extend(within.map(FollowerStep::Restart));

        if !good.is_empty() {
            steps.push(FollowerStep::Take(good));
        }

        // The leader's high watermark applies here only up to where this log agrees with the
        // leader's.
        let high = high.min(log_end.end).max(log.high_watermark());

        if high > within.unwrap_or(log.high_watermark()) {
            steps.push(FollowerStep::Commit(high));
        }

        if start.min(high) > within.unwrap_or(log.start()) {
            steps.push(FollowerStep::Start(start.min(high)));
        }
        steps
    }

    /// Returns the leader that it follows.
    pub fn leader(&self) -> BrokerId {
        self.leader
    }

    /// Returns whether the leader has confirmed that this log is a prefix of its own.
    pub fn is_reconciled(&self) -> bool {
        self.reconciled
    }

    /// Returns the epoch in which it follows.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }
}

/// Returns the base offset of these records if the log is empty and starts in the middle of their
/// first batch. This happens when the leader's log starts there after records were deleted, since a
/// batch is never split (Kafka: `Partition.appendRecordsToFollowerOrFutureReplica`).
fn begins_within(records: &[Batch], log: &Log) -> Option<Offset> {
    let first = records.first()?.header();
    let is_within = first.base_offset < log.end() && log.end() < first.next_offset();
    (log.start() == log.end() && is_within).then_some(first.base_offset)
}
