//! One leader that gets messages from its followers: the rules that keep replicas consistent.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quipu_base::config::min_isr::{MinIsr, TooFew};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::{Instant, Timestamp};

use super::node::{ROLL_PARAMS, log_id};
use crate::log::tail::TailSpace;
use crate::log::{AppendContext, Log};
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::isr::NotChanged;
use crate::replica::leader::{LeaderContext, Leadership, Leading, RecordRange};
use crate::replica::messages::{
    FetchResult, Follower, Incarnation, OnDisk, Position, ReplicaRefusal,
};

const LAG_MAX: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(1);

/// A log with records of these epochs, and its batches.
pub(super) struct FollowerLog {
    pub(super) log: Log,
    pub(super) batches: Vec<Batch>,
    pub(super) space: TailSpace,
}

impl FollowerLog {
    pub(super) fn of(epochs: &[i32]) -> FollowerLog {
        let mut kept = FollowerLog {
            log: Log::empty(log_id(0)),
            batches: Vec::new(),
            space: TailSpace::new(1 << 20),
        };
        epochs.iter().for_each(|epoch| kept.append(*epoch));
        kept.log.flushed_to(kept.log.end());
        kept
    }

    pub(super) fn append(&mut self, epoch: i32) {
        let mut batch =
            BatchBuilder::plain(Timestamp(0), &[(None, Some(Bytes::from_static(b"x")))]);
        let context =
            AppendContext { epoch: LeaderEpoch(epoch), shape: ROLL_PARAMS, at: Timestamp(0) };
        self.log.append(&mut batch, &context, &mut self.space);
        self.batches.push(batch);
    }

    pub(super) fn epochs(&self) -> Vec<i32> {
        let all = (self.log.start().0..self.log.end().0).map(Offset);
        all.map(|at| self.log.epochs().of(at).map_or(-1, |epoch| epoch.0)).collect()
    }
}

/// Broker 1 leads in epoch 5; brokers 2 to 4 follow.
pub(super) struct Leads {
    pub(super) now: Instant,
    pub(super) kept: FollowerLog,
    pub(super) leading: Leading,
    pub(super) alive: BTreeMap<BrokerId, Incarnation>,
    pub(super) min_isr: usize,
}

pub(super) fn run(id: i32) -> Incarnation {
    Incarnation(id as u64 * 10)
}

pub(super) fn on_disk(epoch: i32, flushed: i64, start: i64) -> OnDisk {
    let epoch = LeaderEpoch(epoch);
    let flushed = Offset(flushed);
    let start = Offset(start);
    OnDisk { log: log_id(0), epoch, flushed, start }
}

impl Leads {
    pub(super) fn new(epochs: &[i32], isr: &[i32]) -> Leads {
        let kept = FollowerLog::of(epochs);
        let now = Instant(1_000_000_000);
        let given = Leadership {
            me: BrokerId(1),
            epoch: LeaderEpoch(5),
            replicas: (1..=4).map(BrokerId).collect(),
            isr: isr.iter().copied().map(BrokerId).collect(),
            partition_epoch: 7,
        };
        let leading = Leading::new(now, &given, &kept.log);
        let alive = (1..=4).map(|id| (BrokerId(id), run(id))).collect();
        Leads { now, kept, leading, alive, min_isr: 1 }
    }

    pub(super) fn context(&self) -> LeaderContext<'_> {
        LeaderContext {
            lag_max: LAG_MAX,
            min_isr: MinIsr::new(self.min_isr),
            retry: RETRY,
            alive: &self.alive,
        }
    }

    pub(super) fn fetch(
        &mut self,
        from: i32,
        epoch: i32,
        tip: (i32, i64),
        flushed: i64,
    ) -> FetchResult<RecordRange> {
        let tip = OffsetAndEpoch { epoch: LeaderEpoch(tip.0), end: Offset(tip.1) };
        let at =
            Position { epoch: LeaderEpoch(epoch), tip, flushed: Offset(flushed), start: Offset(0) };
        self.leading.fetched(
            self.now,
            Follower { id: BrokerId(from), run: run(from) },
            &at,
            &self.kept.log,
        )
    }

    pub(super) fn high_watermark(&self) -> i64 {
        self.leading.high_watermark(self.now, &self.kept.log, &self.context()).0
    }

    pub(super) fn append(&mut self, count: usize) {
        for _ in 0..count {
            self.leading.appended(self.now, self.kept.log.end());
            self.kept.append(5);
        }
    }

    pub(super) fn flush(&mut self) {
        self.kept.log.flushed_to(self.kept.log.end());
    }

    pub(super) fn raise(&mut self) {
        let high = Offset(self.high_watermark());
        self.kept.log.raise_high(high);
    }

    pub(super) fn wait(&mut self, seconds: i64) {
        self.now = self.now.after_ms(seconds * 1_000);
    }

    pub(super) fn shrink(&mut self) -> Option<Vec<i32>> {
        let context = LeaderContext {
            lag_max: LAG_MAX,
            min_isr: MinIsr::new(self.min_isr),
            retry: RETRY,
            alive: &self.alive,
        };
        let proposal = self.leading.shrink(self.now, &self.kept.log, &context)?;
        Some(proposal.isr.iter().map(|(id, _)| id.0).collect())
    }

    pub(super) fn expand(&mut self) -> Option<Vec<i32>> {
        let context = LeaderContext {
            lag_max: LAG_MAX,
            min_isr: MinIsr::new(self.min_isr),
            retry: RETRY,
            alive: &self.alive,
        };
        let proposal = self.leading.expand(self.now, &self.kept.log, &context)?;
        Some(proposal.isr.iter().map(|(id, _)| id.0).collect())
    }

    pub(super) fn decided(&mut self, isr: &[i32], partition_epoch: i32) -> bool {
        let isr: Vec<BrokerId> = isr.iter().copied().map(BrokerId).collect();
        self.leading.decided(&isr, partition_epoch)
    }
}

#[test]
fn fetch_answer_depends_on_where_logs_diverge() {
    let mut one = Leads::new(&[1, 1, 3, 3, 3], &[1, 2]);
    let parts = |epoch: i32, end: i64| {
        FetchResult::Diverging(OffsetAndEpoch { epoch: LeaderEpoch(epoch), end: Offset(end) })
    };
    let from = Offset(4);
    let below = Offset(5);
    let records = FetchResult::Records {
        records: RecordRange { from, below },
        high: Offset(0),
        start: Offset(0),
    };
    assert_eq!(one.fetch(2, 5, (3, 4), 4), records);
    assert_eq!(one.fetch(2, 5, (3, 9), 9), parts(3, 5), "it has more of an epoch");
    assert_eq!(one.fetch(2, 5, (2, 4), 4), parts(1, 2), "an epoch that is not here (KIP-279)");
    assert_eq!(one.fetch(2, 5, (4, 7), 7), parts(3, 5));
    assert_eq!(one.fetch(2, 4, (3, 4), 4), FetchResult::Refused(ReplicaRefusal::Fenced));
    assert_eq!(one.fetch(2, 6, (3, 4), 4), FetchResult::Refused(ReplicaRefusal::UnknownEpoch));
    assert_eq!(one.fetch(9, 5, (3, 4), 4), FetchResult::Refused(ReplicaRefusal::NotReplica));
    one.kept.log.raise_high(Offset(4));
    one.kept.log.raise_start(Offset(3));
    assert_eq!(one.fetch(2, 5, (1, 2), 2), FetchResult::Restart(Offset(3)));
    assert_eq!(
        one.fetch(2, 5, (2, 3), 3),
        FetchResult::Restart(Offset(3)),
        "nobody can tell how it came there"
    );
    assert!(matches!(one.fetch(2, 5, (3, 3), 3), FetchResult::Records { .. }));
    assert_eq!(
        one.fetch(3, 5, (-1, 9), 9),
        FetchResult::Restart(Offset(3)),
        "an empty log beyond the end"
    );
}

#[test]
fn high_watermark_waits_for_all_in_sync_flushes() {
    let mut one = Leads::new(&[1, 1], &[1, 2, 3]);
    one.append(2);
    assert_eq!(one.high_watermark(), 0, "nobody has said anything in this epoch");
    one.fetch(2, 5, (5, 4), 4);
    assert_eq!(one.high_watermark(), 0, "the other has not");
    one.fetch(3, 5, (5, 4), 1);
    assert_eq!(one.high_watermark(), 1, "what is not on its disk does not count");
    let from = Follower { id: BrokerId(3), run: run(3) };
    assert!(one.leading.flushed(one.now, from, &on_disk(5, 9, 0), &one.kept.log));
    assert_eq!(one.high_watermark(), 2, "nor what is not on the leader's");
    one.flush();
    assert_eq!(one.high_watermark(), 4, "of what it has flushed only what it has fetched");
}

#[test]
fn diverging_or_outdated_fetch_is_no_progress() {
    let mut one = Leads::new(&[1, 1, 1], &[1, 2]);
    one.fetch(2, 5, (2, 3), 3);
    assert_eq!(one.high_watermark(), 0, "KAFKA-13141");
    one.fetch(2, 5, (1, 3), 1);
    let log = &one.kept.log;
    let now = one.now;
    let leading = &mut one.leading;
    assert!(!leading.flushed(
        now,
        Follower { id: BrokerId(2), run: run(2) },
        &on_disk(4, 3, 0),
        log
    ));
    assert!(!leading.flushed(
        now,
        Follower { id: BrokerId(2), run: run(7) },
        &on_disk(5, 3, 0),
        log
    ));
    assert_eq!(one.high_watermark(), 1);
}

#[test]
fn replica_joins_isr_after_flushing_to_high_watermark() {
    let mut one = Leads::new(&[1, 1, 1], &[1]);
    one.fetch(2, 5, (1, 3), 2);
    assert_eq!(one.expand(), None, "the epoch begins at 3");
    one.fetch(2, 5, (1, 3), 3);
    one.alive.insert(BrokerId(2), run(8));
    assert_eq!(one.expand(), None, "another run of it is registered (KIP-903)");
    one.alive.insert(BrokerId(2), run(2));
    one.append(1);
    one.flush();
    one.kept.log.raise_high(Offset(4));
    assert_eq!(one.expand(), None, "the high watermark is at 4");
    one.fetch(2, 5, (5, 4), 4);
    assert_eq!(one.expand(), Some(vec![1, 2]));
    assert_eq!(one.expand(), None, "one proposal at a time");
}

#[test]
fn returning_replica_needs_all_records_before_epoch_start() {
    let mut one = Leads::new(&[1, 1, 1], &[1, 2]);
    one.fetch(2, 5, (1, 3), 2);
    one.decided(&[1], 8);
    assert_eq!(one.expand(), None, "it keeps up, but its disk lacks what is older than this epoch");
    one.fetch(2, 5, (1, 3), 3);
    assert_eq!(one.expand(), Some(vec![1, 2]));
}

#[test]
fn high_watermark_waits_for_maximal_isr() {
    let mut one = Leads::new(&[1, 1, 1], &[1]);
    one.fetch(2, 5, (1, 3), 3);
    one.raise();
    assert_eq!(one.expand(), Some(vec![1, 2]));
    one.append(2);
    one.flush();
    one.alive.remove(&BrokerId(2));
    assert_eq!(one.high_watermark(), 3, "it may be in sync already");
    one.leading.refused(one.now, 7, NotChanged::Ineligible, RETRY);
    assert_eq!(one.high_watermark(), 3, "a copy of the proposal may still be under way");
    assert_eq!(one.shrink(), None, "the refusal has only just come");
    one.wait(1);
    assert_eq!(one.shrink(), Some(vec![1]), "it is not alive any more, and this rules it out");
    assert_eq!(one.high_watermark(), 3);
    assert!(one.decided(&[1], 8));
    assert_eq!(one.high_watermark(), 5);
    assert!(!one.decided(&[1, 2, 3], 8) && !one.decided(&[1, 2, 3], 7), "no news");
    assert_eq!(one.high_watermark(), 5);
}

#[test]
fn unanswered_isr_proposal_is_resent_unchanged() {
    let mut one = Leads::new(&[1], &[1, 2]);
    one.wait(31);
    assert_eq!(one.shrink(), Some(vec![1]));
    let again = |one: &mut Leads| {
        let context = LeaderContext {
            lag_max: LAG_MAX,
            min_isr: MinIsr::new(1),
            retry: RETRY,
            alive: &one.alive,
        };
        one.leading.resend(one.now, &context).map(|p| (p.partition_epoch, p.isr.len()))
    };
    assert_eq!(again(&mut one), None);
    one.wait(1);
    assert_eq!(again(&mut one), Some((7, 1)));
    assert!(one.leading.propose_again(), "another controller is asked at once");
    assert_eq!((again(&mut one), again(&mut one)), (Some((7, 1)), None));
    one.leading.refused(one.now, 6, NotChanged::Stale, RETRY);
    assert!(one.leading.in_flight().is_some(), "an answer to an earlier one");
    one.leading.refused(one.now, 7, NotChanged::Unavailable, RETRY);
    assert_eq!(one.shrink(), None, "it rests");
    one.wait(1);
    assert_eq!(one.shrink(), Some(vec![1]));
}

#[test]
fn lagging_replica_leaves_isr_and_silent_complete_one_stays() {
    let mut one = Leads::new(&[1], &[1, 2, 3]);
    one.fetch(2, 5, (1, 1), 1);
    one.wait(20);
    assert_eq!(one.shrink(), None, "3 was in sync when the epoch began");
    one.wait(11);
    assert_eq!(
        one.shrink(),
        Some(vec![1, 2]),
        "3 has said nothing; 2 has all that there is (KAFKA-7152)"
    );
    one.decided(&[1, 2], 8);
    one.append(1);
    one.wait(29);
    assert_eq!(one.shrink(), None, "it lags since something was appended");
    one.wait(2);
    assert_eq!(one.shrink(), Some(vec![1]));
}

#[test]
fn partition_needs_no_timer_while_isr_is_stable() {
    let mut leads = Leads::new(&[1, 1], &[1, 2]);
    let rests = |leads: &Leads| leads.leading.rests(&leads.kept.log, &leads.context());
    assert!(!rests(&leads), "broker 2 has not said what it has");
    leads.fetch(2, 5, (1, 2), 2);
    assert!(rests(&leads), "brokers 3 and 4 have not asked, which would be news");
    leads.append(1);
    assert!(!rests(&leads), "broker 2 lags from now on");
    leads.fetch(2, 5, (5, 3), 2);
    assert!(!rests(&leads), "its disk does");
    leads.fetch(2, 5, (5, 3), 3);
    assert!(rests(&leads));
    leads.fetch(3, 5, (5, 3), 3);
    assert!(!rests(&leads), "broker 3 may come in");
    leads.alive.remove(&BrokerId(3));
    assert!(rests(&leads), "it is gone");
}

#[test]
fn replica_with_stalled_flushes_leaves_isr() {
    let mut one = Leads::new(&[1], &[1, 2, 3]);
    for _ in 0..16 {
        let before = one.kept.log.end().0;
        one.append(1);
        one.flush();
        // The flushed offset of broker 2 is one batch late, that of broker 3 does not move.
        one.fetch(2, 5, (5, before + 1), before);
        one.fetch(3, 5, (5, before + 1), 1);
        one.wait(2);
        one.raise();
    }
    assert_eq!(one.kept.log.high_watermark(), Offset(1), "everybody waits for 3");
    assert_eq!(one.shrink(), Some(vec![1, 2]));
    one.decided(&[1, 2], 8);
    assert!(one.high_watermark() > 14);
    assert_eq!(one.expand(), None, "and it is not let in again because it fetches");
}

#[test]
fn nothing_commits_below_min_isr() {
    let mut one = Leads::new(&[1], &[1, 2]);
    one.min_isr = 9;
    assert_eq!(one.high_watermark(), 0);
    one.min_isr = 2;
    assert_eq!(one.leading.check_isr(MinIsr::new(2)), Ok(()));
    one.append(1);
    one.flush();
    one.fetch(2, 5, (5, 2), 2);
    one.raise();
    one.decided(&[1], 8);
    assert_eq!(one.leading.check_isr(MinIsr::new(2)), Err(TooFew { in_sync: 1, needed: 2 }));
    assert_eq!(
        one.leading.check_isr(MinIsr::new(9)),
        Err(TooFew { in_sync: 1, needed: 4 }),
        "no more than there are replicas"
    );
    one.append(1);
    one.flush();
    assert_eq!(one.high_watermark(), 2, "what it has alone is not committed (KIP-966)");
}
