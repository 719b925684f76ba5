//! The fate of unassigned logs: examples, and a search of all small cases.

use super::*;
use crate::cluster::tests::ids;

const EPOCH: i32 = 7;

/// Returns a partition on brokers 1 and 2, which broker 1 leads in epoch 3.
fn settled() -> PartitionState {
    let new = PartitionState::new(&ids(&[1, 2]), |_| true);

    PartitionState { leader_epoch: LeaderEpoch(3), partition_epoch: EPOCH, ..new }
}

fn confirmation(start: i64, common_end: Option<i64>) -> Confirmation {
    Confirmation {
        log: LogId::METADATA,
        partition_epoch: EPOCH,
        start: Offset(start),
        common_end: common_end.map(Offset),
    }
}

/// Describes a log with offsets 2 to 5, of which 2 and 3 are committed. Both replicas confirm the same.
fn evidence(state: &PartitionState, both: Confirmation) -> Evidence<'_> {
    Evidence {
        state,
        offsets: Offset(2)..Offset(6),
        high: Offset(4),
        last_epoch: Some(LeaderEpoch(2)),
        doubt: None,
        may_be_left_behind: false,
        confirmations: ids(&[1, 2]).into_iter().map(|broker| (broker, both)).collect(),
    }
}

fn remove(diverges_at: i64) -> Fate {
    Fate::Remove { diverges_at: Offset(diverges_at) }
}

#[test]
fn log_goes_unless_the_leader_lacks_committed_records() {
    let state = settled();
    let fates = [6, 4, 3].map(|end| fate(&evidence(&state, confirmation(0, Some(end)))));

    assert_eq!(fates, [remove(6), remove(4), Fate::SetAside(Doubt::LeaderLacksRecords)]);
}

#[test]
fn records_below_the_leaders_start_are_deleted_only_if_it_has_had_them() {
    let state = settled();
    let expired = evidence(&state, confirmation(9, None));
    assert_eq!(fate(&expired), remove(6));

    let left_behind = Evidence { may_be_left_behind: true, ..expired };
    assert_eq!(fate(&left_behind), Fate::SetAside(Doubt::LeaderLacksRecords));
}

#[test]
fn log_from_the_current_epoch_is_newer_than_the_metadata() {
    let state = settled();
    let whole = evidence(&state, confirmation(0, Some(6)));
    let newer = Evidence { last_epoch: Some(state.leader_epoch), ..whole };

    assert_eq!(fate(&newer), Fate::SetAside(Doubt::NewerThanMetadata));
}

#[test]
fn empty_log_needs_no_confirmation() {
    let state = settled();
    let mut empty = Evidence { last_epoch: None, ..evidence(&state, confirmation(0, None)) };
    empty.confirmations.clear();

    assert_eq!(fate(&empty), remove(6));
}

/// Returns every state of the two replicas, each with whether it is the settled one.
fn all_states() -> Vec<(PartitionState, bool)> {
    let mut states = Vec::new();

    for isr in [&[][..], &[1], &[2], &[1, 2]] {
        for adding in [&[][..], &[2]] {
            let leader = ids(isr).first().copied();
            let state = PartitionState { isr: ids(isr), adding: ids(adding), leader, ..settled() };
            states.push((state, isr.len() == 2 && adding.is_empty()));
        }
    }
    states
}

/// Returns every answer of a replica, from this partition epoch and from the ones around it.
fn all_answers() -> Vec<Option<Confirmation>> {
    let mut answers = vec![None];

    for start in [0, 3, 5, 9] {
        for common_end in [None, Some(3), Some(4), Some(6)] {
            let of_epoch = |partition_epoch| {
                Some(Confirmation { partition_epoch, ..confirmation(start, common_end) })
            };
            answers.extend((EPOCH - 1..=EPOCH + 1).map(of_epoch));
        }
    }
    answers
}

#[test]
fn exhaustively_a_log_goes_only_once_all_replicas_confirm_its_committed_records() {
    let answers = all_answers();
    let pairs = answers.iter().flat_map(|one| answers.iter().map(move |other| [*one, *other]));

    for pair in pairs {
        for (state, is_settled) in &all_states() {
            for may_be_left_behind in [false, true] {
                let given =
                    ids(&[1, 2]).into_iter().zip(pair).filter_map(|(id, it)| Some((id, it?)));
                let case = Evidence {
                    may_be_left_behind,
                    confirmations: given.collect(),
                    ..evidence(state, confirmation(0, None))
                };

                let is_current =
                    |it: &Option<Confirmation>| it.is_some_and(|it| it.partition_epoch == EPOCH);
                let is_decided = *is_settled && pair.iter().all(is_current);
                let has_committed = pair[0].is_some_and(|leader| match leader.common_end {
                    Some(end) if may_be_left_behind => end == case.offsets.end,
                    Some(end) => end >= case.high,
                    None => leader.start >= case.high && !may_be_left_behind,
                });

                let found = fate(&case);
                assert_eq!(found != Fate::Wait, is_decided, "{case:?}");
                assert_eq!(
                    matches!(found, Fate::Remove { .. }),
                    is_decided && has_committed,
                    "{case:?}"
                );
            }
        }
    }
}
