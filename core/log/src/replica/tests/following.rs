//! One follower that gets answers from its leader: what it appends, what it ignores, and where it
//! truncates its log.

use bytes::Bytes;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::mix::mix;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::{Instant, Timestamp};

use super::node::log_id;
use super::rules::{FollowerLog, on_disk, run};
use crate::log::Log;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::follower::{FollowerStep, Following};
use crate::replica::leader::{Leadership, Leading};
use crate::replica::messages::{FetchResult, Follower, PartitionAnswer};

fn answer<R>(epoch: i32, news: FetchResult<R>) -> PartitionAnswer<R> {
    PartitionAnswer::new(LeaderEpoch(epoch), news)
}

#[test]
fn follower_ignores_answers_for_another_epoch_or_changed_log() {
    let mut kept = FollowerLog::of(&[1, 1, 2, 2]);
    let parts = || FetchResult::Diverging(OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(2) });
    let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
    assert!(following.answered(answer(5, parts()), &kept.log).is_empty(), "nothing was asked");
    following.ask(&kept.log);
    assert!(following.answered(answer(4, parts()), &kept.log).is_empty());
    following.ask(&kept.log);
    kept.append(2);
    assert!(following.answered(answer(5, parts()), &kept.log).is_empty());
    following.ask(&kept.log);
    let steps = following.answered(answer(5, parts()), &kept.log);
    assert!(matches!(steps[..], [FollowerStep::Cut(Offset(2))]), "{steps:?}");
    assert!(following.answered(answer(5, parts()), &kept.log).is_empty(), "it comes twice");
}

#[test]
fn follower_reports_flushed_offset_after_logs_agree() {
    let mut kept = FollowerLog::of(&[1, 1]);
    let more = FollowerLog::of(&[1, 1, 5, 5, 6]).batches.split_off(2);
    let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
    following.ask(&kept.log);
    assert_eq!(following.flushed(&kept.log), None);
    let records = FetchResult::Records { records: more, high: Offset(9), start: Offset(3) };
    let steps = following.answered(answer(5, records), &kept.log);
    let [
        FollowerStep::Take(batches),
        FollowerStep::Commit(Offset(4)),
        FollowerStep::Start(Offset(3)),
    ] = &steps[..]
    else {
        panic!("{steps:?}")
    };
    assert_eq!(batches.len(), 2, "nobody leads in epoch 6 yet");
    kept.append(5);
    assert_eq!(following.flushed(&kept.log), None);
    kept.log.flushed_to(Offset(3));
    assert_eq!(following.flushed(&kept.log), Some(on_disk(5, 3, 0)));
    assert_eq!(following.flushed(&kept.log), None);
    kept.log.raise_high(Offset(3));
    kept.log.raise_start(Offset(2));
    assert_eq!(following.flushed(&kept.log), None, "its disk would come back with the old start");
    kept.log.start_kept(Offset(2));
    assert_eq!(following.flushed(&kept.log), Some(on_disk(5, 3, 2)));
    assert_eq!(following.flushed(&kept.log), None);
}

#[test]
fn log_is_never_truncated_below_high_watermark() {
    let mut kept = FollowerLog::of(&[1, 1, 2]);
    kept.log.raise_high(Offset(3));
    let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
    let diverging =
        FetchResult::Diverging(OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(2) });
    for (news, begins) in [(diverging, 0), (FetchResult::Restart(Offset(1)), 1)] {
        following.ask(&kept.log);
        let steps = following.answered(answer(5, news), &kept.log);
        let [FollowerStep::Lost { high: Offset(3), anew, .. }] = steps[..] else {
            panic!("{steps:?}")
        };
        assert_eq!(anew, Offset(begins), "what both have is not lacked afterwards");
    }
    following.ask(&kept.log);
    let steps = following.answered(answer(5, FetchResult::Restart(Offset(8))), &kept.log);
    assert!(matches!(steps[..], [FollowerStep::Restart(Offset(8))]), "{steps:?}");
}

#[test]
fn empty_log_inside_a_batch_starts_at_its_base_offset() {
    let record = (None, Some(Bytes::from_static(b"x")));
    let mut batch = BatchBuilder::plain(Timestamp(0), &[record.clone(), record.clone(), record]);
    batch.stamp(Offset(5), LeaderEpoch(5));
    for (begins, whole) in [(7, true), (4, false), (8, false)] {
        let log = Log::begun_at(log_id(0), Offset(begins));
        let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
        following.ask(&log);
        let news = FetchResult::Records {
            records: vec![batch.clone()],
            high: Offset(8),
            start: Offset(7),
        };
        match &following.answered(answer(5, news), &log)[..] {
            [
                FollowerStep::Restart(Offset(5)),
                FollowerStep::Take(_),
                FollowerStep::Commit(Offset(8)),
                FollowerStep::Start(Offset(7)),
            ] => {
                assert!(whole, "from {begins} on");
            }
            // Compaction on the leader may have removed the batches in between.
            [
                FollowerStep::Take(_),
                FollowerStep::Commit(Offset(8)),
                FollowerStep::Start(Offset(7)),
            ] => {
                assert_eq!(begins, 4)
            }
            steps => assert!(!whole && steps.is_empty(), "from {begins} on: {steps:?}"),
        }
    }
}

/// Lets a follower find where its log diverges from a leader's. Returns the epochs of the records
/// that it keeps, and how many times it has truncated.
fn reconcile(leader: &[i32], follower: &[i32]) -> (Vec<i32>, usize) {
    let given = Leadership {
        me: BrokerId(1),
        epoch: LeaderEpoch(50),
        replicas: vec![BrokerId(1), BrokerId(2)],
        isr: vec![BrokerId(1)],
        partition_epoch: 0,
    };
    let theirs = FollowerLog::of(leader);
    let mut ours = FollowerLog::of(follower);
    let mut leading = Leading::new(Instant(0), &given, &theirs.log);
    let mut following = Following::new(BrokerId(1), LeaderEpoch(50));
    for cuts in 0..20 {
        let at = following.ask(&ours.log);
        let news = leading.fetched(
            Instant(0),
            Follower { id: BrokerId(2), run: run(2) },
            &at,
            &theirs.log,
        );
        let parts = matches!(news, FetchResult::Diverging(_));
        match following.answered(answer(50, news.map(|_| Vec::new())), &ours.log)[..] {
            [] if parts => {}
            [] => return (ours.epochs(), cuts),
            [FollowerStep::Cut(to)] => ours.log.truncate(to, &mut ours.space),
            ref other => panic!("{other:?}"),
        }
    }
    panic!("{leader:?} and {follower:?} do not come together")
}

#[test]
fn log_is_truncated_at_the_end_of_an_epoch_that_it_has() {
    let kept = FollowerLog::of(&[1, 1, 1, 1, 4]);
    let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
    following.ask(&kept.log);
    // The leader's epoch 2 ends at offset 3, which may be inside a batch of this log. No record
    // there is the same.
    let tip = |epoch, end| OffsetAndEpoch { epoch: LeaderEpoch(epoch), end: Offset(end) };
    assert!(following.answered(answer(5, FetchResult::Diverging(tip(2, 3))), &kept.log).is_empty());
    assert_eq!(following.ask(&kept.log).tip, tip(1, 4), "it asks about what it has");
    let steps = following.answered(answer(5, FetchResult::Diverging(tip(1, 2))), &kept.log);
    assert!(matches!(steps[..], [FollowerStep::Cut(Offset(2))]), "{steps:?}");
    assert_eq!(following.ask(&kept.log).tip, OffsetAndEpoch::of(&kept.log));
}

#[test]
fn logs_are_truncated_exactly_where_they_diverge() {
    assert_eq!(
        reconcile(&[1, 1, 1, 3], &[1, 1, 1, 1, 1]),
        (vec![1, 1, 1], 1),
        "KIP-101: it wrote on, alone"
    );
    assert_eq!(
        reconcile(&[1, 1, 3, 3, 3], &[1, 1, 2, 2]),
        (vec![1, 1], 1),
        "KIP-279: two fast elections"
    );
    assert_eq!(reconcile(&[1, 3, 3, 3, 5], &[1, 2, 2, 4, 4]), (vec![1], 2), "epochs by turns");
    assert_eq!(reconcile(&[1, 1], &[1]), (vec![1], 0));
    assert_eq!(reconcile(&[], &[1, 2]), (vec![], 1));
}

#[test]
fn random_logs_are_truncated_where_they_diverge() {
    for seed in 0..2_000 {
        let mut draws = 0;
        let mut draw = |below: u64| {
            draws += 1;
            mix(seed * 1_000 + draws) % below
        };
        let mut shared: Vec<i32> = (0..draw(8)).map(|_| draw(6) as i32).collect();
        shared.sort_unstable();
        let last = shared.last().copied().unwrap_or(0);
        // The records that only one log has are from epochs in which the other log has no records.
        let mut alone = |odd: i32| {
            let mut epochs: Vec<i32> =
                (0..draw(7)).map(|_| last + 1 + odd + 2 * draw(5) as i32).collect();
            epochs.sort_unstable();
            [shared.clone(), epochs].concat()
        };
        let one = alone(0);
        let other = alone(1);
        assert_eq!(reconcile(&one, &other).0, shared, "{one:?} and {other:?}");
    }
}
