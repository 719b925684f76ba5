//! Tests of the order between lanes.

use super::*;
use crate::broker::interface::Effect;
use crate::broker::partitions::lane_order::Pause;
use crate::broker::step_context::Outbox;
use crate::ids::{BrokerId, TopicId};
use crate::storage::ops::Stored;
use crate::time::{Instant, Now, Timestamp};

const NOW: Now = Now { mono: Instant(0), wall: Timestamp(0) };
const TWO_AND_METADATA: LaneLayout =
    LaneLayout { dirs: 1, lanes_per_dir: 2, has_metadata_lane: true };
const METADATA_LANE: LaneId = LaneId(2);

/// Runs a test with new lanes.
fn with_lanes(layout: LaneLayout, test: impl FnOnce(&mut Lanes, &mut StepContext)) {
    let outbox = &mut Outbox::new(BrokerId(1), 0);

    test(&mut Lanes::new(layout), &mut StepContext::new(NOW, outbox, &mut Vec::new()));
}

/// Returns a log that has the lane with its number.
fn log(partition: i32) -> LogId {
    LogId { topic: TopicId([2; 16]), partition }
}

fn truncate(lanes: &mut Lanes, step: &mut StepContext, log: LogId) {
    lanes.append(step, StoreOp::Truncate { log, to: Offset(9) }, Offset(9), 0);
}

/// Completes all operations of a lane. Returns what has stopped waiting, and its result.
fn complete(
    lanes: &mut Lanes,
    step: &mut StepContext,
    lane: LaneId,
    kept: bool,
) -> Vec<(Completion, bool)> {
    let done = lanes.last;
    lanes.end_round(NOW.mono, lane, done, 1 << 20);
    lanes.take_kept_starts(lane, &Stored { done, kept, ..Stored::default() });

    let mut ended = Vec::new();
    while let Some(who) = lanes.get(lane).next_wait(done) {
        ended.extend(lanes.wait_ended(step, who, kept));
    }
    ended
}

/// Takes the lanes that were sent a checkpoint.
fn checkpointed(step: &mut StepContext) -> Vec<u32> {
    let lane_of = |effect| match effect {
        Effect::Store { lane, op: StoreOp::Checkpoint { .. }, .. } => Some(lane.0),
        _ => None,
    };

    step.effects().drain(..).filter_map(lane_of).collect()
}

/// Completes the lanes of the partitions. Returns whether the metadata's lane gets a checkpoint.
fn reaches_metadata(lanes: &mut Lanes, step: &mut StepContext, kept: bool) -> bool {
    complete(lanes, step, LaneId(0), true);
    complete(lanes, step, LaneId(1), kept);

    checkpointed(step).contains(&METADATA_LANE.0)
}

#[test]
fn completion_for_a_removed_log_does_not_count_for_its_successor() {
    with_lanes(LaneLayout::SINGLE, |lanes, step| {
        truncate(lanes, step, log(0));
        truncate(lanes, step, log(1));
        lanes.forget(log(0));

        let lane = lanes.get(FIRST_LANE);
        assert_eq!(lane.next_append(WriteSequence(2)).map(|append| append.log), Some(log(1)));
        assert!(lane.next_append(WriteSequence(2)).is_none());
    });
}

#[test]
fn checkpoint_after_the_clean_one_is_never_reported_as_completed() {
    with_lanes(LaneLayout::SINGLE, |lanes, step| {
        lanes.close(step, true);
        lanes.checkpoint(step, Completion::Moved);
        truncate(lanes, step, LogId::METADATA);

        assert_eq!(step.effects().len(), 2);
        assert!(matches!(complete(lanes, step, FIRST_LANE, true)[..], [(Completion::Stop, true)]));
    });
}

#[test]
fn checkpoint_waits_for_the_lanes_with_changes() {
    with_lanes(TWO_AND_METADATA, |lanes, step| {
        lanes.checkpoint(step, Completion::Moved);
        assert_eq!(checkpointed(step), [0, 1]);
        assert!(complete(lanes, step, LaneId(1), false).is_empty());
        assert!(matches!(complete(lanes, step, LaneId(0), true)[..], [(Completion::Moved, false)]));

        lanes.checkpoint(step, Completion::Moved);
        assert_eq!(checkpointed(step), [0, 1], "the second lane has found the disk full");
        complete(lanes, step, LaneId(1), true);

        lanes.checkpoint(step, Completion::Moved);
        assert_eq!(checkpointed(step), [0]);
    });
}

#[test]
fn checkpoint_covers_no_metadata_that_is_newer_than_its_records() {
    with_lanes(TWO_AND_METADATA, |lanes, step| {
        let mut check = |changes_meanwhile: bool, kept: bool| {
            truncate(lanes, step, log(1));
            lanes.checkpoint(step, Completion::Nothing);
            if changes_meanwhile {
                truncate(lanes, step, LogId::METADATA);
            }
            reaches_metadata(lanes, step, kept)
        };

        assert!(!check(true, true));
        assert!(!check(false, false), "the disk is full");
        assert!(check(false, true));
        assert!(!check(false, true), "nothing has changed");
    });
}

#[test]
fn checkpoint_covers_no_metadata_that_was_applied_after_it_began() {
    with_lanes(TWO_AND_METADATA, |lanes, step| {
        truncate(lanes, step, LogId::METADATA);
        lanes.metadata_appended();
        lanes.checkpoint(step, Completion::Nothing);
        assert!(!reaches_metadata(lanes, step, true), "it is not committed");
        assert!(!lanes.take_owed_checkpoint());

        lanes.checkpoint(step, Completion::Nothing);
        lanes.metadata_applied();
        assert!(!reaches_metadata(lanes, step, true), "records may have arrived in between");
        assert!(lanes.take_owed_checkpoint());

        lanes.checkpoint(step, Completion::Nothing);
        assert!(reaches_metadata(lanes, step, true));
        assert!(!lanes.take_owed_checkpoint());
    });
}

#[test]
fn paused_log_holds_back_its_operations_and_all_checkpoints() {
    with_lanes(TWO_AND_METADATA, |lanes, step| {
        let pause = Some(Pause::default());
        lanes.moving = Some(MovingLog { log: log(1), rewound_to: None, pause });

        truncate(lanes, step, log(1));
        lanes.checkpoint(step, Completion::Moved);
        truncate(lanes, step, log(0));
        assert!(matches!(step.effects()[..], [Effect::Store { lane: LaneId(0), .. }]));

        lanes.end_move(step);
        assert!(matches!(step.effects()[1], Effect::Store { op: StoreOp::Truncate { .. }, .. }));
        assert_eq!(checkpointed(step), [0, 1]);
    });
}
