//! Which replica a comparison of logs chooses, and when it waits.

use super::Condition::{Copied, Crashed, Damaged, Intact, Offline, Truncated};
use super::*;

/// The place in the metadata log at which all logs were last checkpointed.
const CHECKPOINT: MetadataPosition = (LeaderEpoch(1), Offset(50));

/// Returns a report about a log with these epochs and their start offsets.
fn log(condition: Condition, epochs: &[(i32, i64)], end: i64) -> LogReport {
    LogReport {
        log: LogId::METADATA,
        leader_epoch: LeaderEpoch(9),
        start: Offset(0),
        high: Offset(0),
        end: Offset(end),
        epochs: epochs.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))).collect(),
        condition,
        checkpoint: Some(CHECKPOINT),
    }
}

fn plain(condition: Condition, end: i64) -> LogReport {
    log(condition, &[(0, 0)], end)
}

fn ids(brokers: &[i32]) -> Vec<BrokerId> {
    brokers.iter().copied().map(BrokerId).collect()
}

fn leaderless(elr: &[i32]) -> PartitionState {
    PartitionState { elr: ids(elr), ..PartitionState::new(&ids(&[1, 2, 3]), |_| false) }
}

fn comparison<'a>(state: &'a PartitionState, reports: &'a [(i32, LogReport)]) -> Comparison<'a> {
    let reports = reports.iter().map(|(broker, report)| (BrokerId(*broker), report)).collect();
    Comparison { state, reports, unclean_epoch: None }
}

/// Returns the verdict for three replicas, of which the absent ones were in sync until the crash.
fn verdict(elr: &[i32], reports: &[(i32, LogReport)]) -> Verdict {
    comparison(&leaderless(elr), reports).verdict(|_, _| true)
}

fn elect(broker: i32) -> Verdict {
    Verdict::Elect(BrokerId(broker))
}

#[test]
fn intact_eligible_replica_leads_at_once() {
    assert_eq!(verdict(&[1, 2], &[(1, plain(Crashed, 9)), (2, plain(Intact, 5))]), elect(2));
    assert_eq!(verdict(&[1], &[(2, plain(Intact, 5))]), Verdict::Nobody);
}

#[test]
fn longest_log_leads_and_preferred_leader_wins_a_tie() {
    let reports = |first| [(1, first), (2, plain(Crashed, 100)), (3, plain(Crashed, 100))];

    assert_eq!(verdict(&[1, 2, 3], &reports(plain(Truncated, 10))), elect(2));
    assert_eq!(verdict(&[1, 2, 3], &reports(plain(Crashed, 99))), elect(2));
    assert_eq!(verdict(&[1, 2, 3], &reports(plain(Crashed, 100))), elect(1));
    assert_eq!(verdict(&[1, 2, 3], &reports(plain(Truncated, 101))), elect(1));
}

#[test]
fn copy_with_a_tail_that_was_truncated_since_loses_to_a_newer_log() {
    let copy = log(Copied, &[(0, 0), (1, 26)], 27);
    let newer = log(Crashed, &[(0, 0), (8, 26)], 77);
    let reports = |copy| [(1, plain(Intact, 20)), (2, copy), (3, newer.clone())];

    assert_eq!(verdict(&[2], &reports(copy.clone())), elect(3));
    assert_eq!(verdict(&[2], &reports(LogReport { high: Offset(27), ..copy })), elect(2));
}

#[test]
fn deposed_leader_wins_against_a_copy_only_with_committed_records() {
    let deposed = |high| LogReport { high: Offset(high), ..log(Intact, &[(0, 0), (1, 6)], 8) };
    let reports = |high| [(1, plain(Copied, 7)), (2, plain(Copied, 7)), (3, deposed(high))];

    assert_eq!(verdict(&[1, 2], &reports(6)), elect(1));
    assert_eq!(verdict(&[1, 2], &reports(7)), elect(3));
}

#[test]
fn copy_wins_against_an_eligible_original_only_by_continuing_it() {
    let copy = log(Copied, &[(0, 0), (1, 6)], 8);
    let reports = |end| [(1, copy.clone()), (2, plain(Crashed, end)), (3, plain(Intact, 0))];

    assert_eq!(verdict(&[1, 2], &reports(7)), elect(2));
    assert_eq!(verdict(&[1, 2], &reports(6)), elect(1));
}

#[test]
fn damaged_leader_epoch_wins_no_election() {
    let damaged = log(Truncated, &[(0, 0), (4, 9)], 10);

    assert_eq!(
        verdict(&[1, 2], &[(1, damaged), (2, plain(Crashed, 100)), (3, plain(Intact, 0))]),
        elect(2)
    );
}

#[test]
fn lone_crashed_replica_waits_for_the_others() {
    assert_eq!(
        verdict(&[1, 2], &[(1, plain(Crashed, 5))]),
        Verdict::Doubtful(BrokerId(1), ids(&[2, 3]))
    );
}

#[test]
fn replicas_that_left_before_the_checkpoint_are_not_awaited() {
    let state = leaderless(&[1]);
    let reports = [(1, plain(Truncated, 5))];

    assert_eq!(
        comparison(&state, &reports).verdict(|_, since| since != Some(CHECKPOINT)),
        elect(1)
    );
}

#[test]
fn checkpoint_of_a_longer_offline_log_dismisses_no_replica() {
    let state = leaderless(&[1, 2]);
    let verdict_with_offline_end = |end| {
        let early = LogReport { checkpoint: None, ..plain(Truncated, 5) };
        let reports = [(1, early), (2, plain(Offline, end))];

        comparison(&state, &reports).verdict(|_, since| since != Some(CHECKPOINT))
    };

    assert_eq!(verdict_with_offline_end(5), elect(1));
    assert_eq!(verdict_with_offline_end(7), Verdict::Doubtful(BrokerId(1), ids(&[3])));
}

#[test]
fn damaged_tail_beyond_the_only_whole_log_waits_for_the_absent_replica() {
    let whole_to =
        |end| verdict(&[1, 2, 3], &[(1, plain(Damaged(Offset(9)), 5)), (2, plain(Crashed, end))]);

    assert_eq!(whole_to(5), Verdict::Doubtful(BrokerId(2), ids(&[3])));
    assert_eq!(whole_to(8), Verdict::Doubtful(BrokerId(2), ids(&[3])));
    assert_eq!(whole_to(9), Verdict::Likely(BrokerId(2), ids(&[3])));
}

#[test]
fn two_whole_logs_outweigh_a_damaged_tail() {
    let four = ids(&[1, 2, 3, 4]);
    let state = PartitionState { elr: four.clone(), ..PartitionState::new(&four, |_| false) };
    let reports =
        [(1, plain(Damaged(Offset(9)), 5)), (2, plain(Crashed, 7)), (3, plain(Crashed, 7))];

    assert_eq!(
        comparison(&state, &reports).verdict(|_, _| true),
        Verdict::Likely(BrokerId(2), ids(&[4]))
    );
}

#[test]
fn two_logs_suffice_unless_both_are_truncated() {
    let two = |second| verdict(&[1, 2, 3], &[(1, plain(Truncated, 5)), (2, plain(second, 7))]);

    assert_eq!(two(Crashed), Verdict::Likely(BrokerId(2), ids(&[3])));
    assert_eq!(two(Truncated), Verdict::Doubtful(BrokerId(2), ids(&[3])));
}

#[test]
fn out_of_sync_replica_confirms_nothing() {
    let with = |end| verdict(&[1], &[(1, plain(Crashed, 5)), (2, plain(Intact, end))]);

    assert_eq!(with(4), Verdict::Doubtful(BrokerId(1), ids(&[3])));
    assert_eq!(with(5), Verdict::Doubtful(BrokerId(1), ids(&[3])));
    assert_eq!(with(6), Verdict::Doubtful(BrokerId(2), ids(&[3])));
}

#[test]
fn high_watermark_of_one_log_shows_the_loss_in_another() {
    let with = |high| {
        let shortened = LogReport { high: Offset(high), ..plain(Truncated, 5) };
        verdict(&[1, 2, 3], &[(1, plain(Crashed, 7)), (2, shortened)])
    };

    assert_eq!(with(7), Verdict::Likely(BrokerId(1), ids(&[3])));
    assert_eq!(with(8), Verdict::Doubtful(BrokerId(1), ids(&[3])));
}

#[test]
fn high_watermark_of_an_offline_log_shows_the_loss_too() {
    let state = PartitionState { replicas: ids(&[1, 2, 3, 4]), ..leaderless(&[1, 2, 3, 4]) };
    let offline = LogReport { high: Offset(8), ..plain(Offline, 5) };
    let reports = [(1, plain(Crashed, 7)), (2, plain(Crashed, 7)), (3, offline)];

    assert_eq!(
        comparison(&state, &reports).verdict(|_, _| true),
        Verdict::Doubtful(BrokerId(1), ids(&[4]))
    );
}

#[test]
fn offline_log_confirms_one_that_has_all_its_records() {
    let beside = |high, end| {
        let offline = LogReport { high: Offset(high), ..plain(Offline, end) };
        verdict(&[1, 2, 3], &[(1, offline), (2, plain(Crashed, 7))])
    };

    assert_eq!(beside(7, 5), Verdict::Likely(BrokerId(2), ids(&[3])));
    assert_eq!(beside(8, 5), Verdict::Doubtful(BrokerId(2), ids(&[3])));
    assert_eq!(beside(0, 8), Verdict::Doubtful(BrokerId(2), ids(&[3])));
}

#[test]
fn salvaged_log_waits_for_longer_offline_ones_unless_one_is_whole() {
    let salvaged = |end| plain(Damaged(Offset(9)), end);
    let with = |second, third| verdict(&[1, 2, 3], &[(1, salvaged(2)), (2, second), (3, third)]);

    assert_eq!(with(salvaged(4), plain(Offline, 9)), Verdict::Doubtful(BrokerId(2), ids(&[3])));
    assert_eq!(with(salvaged(4), salvaged(6)), elect(3));
    assert_eq!(with(plain(Crashed, 8), plain(Offline, 9)), elect(2));
}

#[test]
fn empty_log_is_confirmed_only_by_an_eligible_replica() {
    let empty = |elr| verdict(elr, &[(1, log(Crashed, &[], 0)), (2, log(Crashed, &[], 0))]);

    assert_eq!(empty(&[1, 3]), Verdict::Doubtful(BrokerId(1), ids(&[3])));
    assert_eq!(empty(&[1, 2, 3]), Verdict::Likely(BrokerId(1), ids(&[3])));
}

#[test]
fn out_of_sync_replica_leads_only_if_it_continues_the_log() {
    let with = |other| {
        verdict(&[1], &[(1, log(Truncated, &[(1, 0)], 6)), (2, other), (3, plain(Intact, 0))])
    };

    assert_eq!(with(log(Intact, &[(1, 0), (2, 6)], 8)), elect(2));
    // The record at offset 5 may have been committed in epoch 3 (figure 8 of the Raft paper).
    assert_eq!(with(log(Intact, &[(1, 0), (2, 5)], 8)), elect(1));
    assert_eq!(with(LogReport { high: Offset(7), ..log(Intact, &[(2, 7)], 8) }), elect(2));
}

#[test]
fn uncommitted_tail_does_not_revive_deleted_records() {
    let trimmed = LogReport { start: Offset(3), ..plain(Crashed, 6) };

    assert_eq!(
        verdict(&[1], &[(1, trimmed), (2, plain(Intact, 8)), (3, plain(Intact, 0))]),
        elect(1)
    );
}

#[test]
fn history_from_before_an_unclean_election_does_not_return() {
    let state = leaderless(&[1]);
    let reports = [(1, plain(Crashed, 6)), (2, plain(Intact, 8)), (3, plain(Intact, 0))];
    let after_election =
        Comparison { unclean_epoch: Some(LeaderEpoch(2)), ..comparison(&state, &reports) };

    assert_eq!(after_election.verdict(|_, _| true), elect(1));
}

#[test]
fn offline_log_is_replaced_only_by_one_that_contains_it() {
    let with = |end| {
        verdict(&[1], &[(1, plain(Offline, 6)), (2, plain(Intact, end)), (3, plain(Intact, 0))])
    };

    assert_eq!(with(6), elect(2));
    assert_eq!(with(5), Verdict::Nobody);
}

#[test]
fn unclean_election_chooses_the_newest_log() {
    let state = leaderless(&[1]);
    let reports = [(2, plain(Intact, 9)), (3, log(Intact, &[(0, 0), (1, 4)], 5))];

    assert_eq!(comparison(&state, &reports).least_loss(), Some(BrokerId(3)));
}

#[test]
fn equal_copies_lead_although_nothing_followed_an_unclean_election() {
    let state = leaderless(&[]);
    let with = |third| {
        let reports = [(1, plain(Copied, 6)), (2, plain(Copied, 6)), (3, third)];
        Comparison { unclean_epoch: Some(LeaderEpoch(2)), ..comparison(&state, &reports) }
            .verdict_after_recovery()
    };

    assert_eq!(with(plain(Copied, 6)), elect(1));
    assert_eq!(with(plain(Copied, 8)), Verdict::Nobody);
}
