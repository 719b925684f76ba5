//! Tests of the order between lanes.

use quipu_protocol::ids::{BrokerId, LaneId, LogId, Offset, TopicId, WriteSequence};
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_step::interface::Effect;
use quipu_step::step_context::{Outbox, StepContext};
use quipu_storage::lanes::{FIRST_LANE, LaneLayout};
use quipu_storage::ops::{StoreOp, Stored};

use crate::lanes::Lanes;
use crate::order::{Coverage, MovingLog};

const NOW: Now = Now { mono: Instant(0), wall: Timestamp(0) };
const TWO_AND_METADATA: LaneLayout =
    LaneLayout { dirs: 1, lanes_per_dir: 2, has_metadata_lane: true };
const METADATA_LANE: LaneId = LaneId(2);

#[derive(Clone, Copy, Debug)]
enum Caller {
    Moved,
    Stop,
}

/// The effects of all steps of a test.
struct Steps {
    outbox: Outbox,
    effects: Vec<Effect>,
}

impl Steps {
    fn next(&mut self) -> StepContext<'_> {
        StepContext::new(NOW, &mut self.outbox, &mut self.effects)
    }
}

/// Runs a test with new lanes.
fn with_lanes(layout: LaneLayout, test: impl FnOnce(&mut Lanes<Caller>, &mut Steps)) {
    test(
        &mut Lanes::new(layout),
        &mut Steps { outbox: Outbox::new(BrokerId(1), 0), effects: Vec::new() },
    );
}

/// Returns a log that has the lane with its number.
fn log(partition: i32) -> LogId {
    LogId { topic: TopicId([2; 16]), partition }
}

fn truncate(lanes: &mut Lanes<Caller>, steps: &mut Steps, log: LogId) {
    lanes.append(&mut steps.next(), StoreOp::Truncate { log, to: Offset(9) }, Offset(9), 0);
}

/// Completes all operations of a lane. Returns what has stopped waiting, and its result.
fn complete(
    lanes: &mut Lanes<Caller>,
    steps: &mut Steps,
    lane: LaneId,
    kept: bool,
) -> Vec<(Caller, bool)> {
    let done = lanes.last;
    lanes.end_round(NOW.mono, lane, done, 1 << 20);
    lanes.take_kept_starts(lane, &Stored { done, kept, ..Stored::default() });

    let mut ended = Vec::new();
    while let Some(who) = lanes.get(lane).next_wait(done) {
        ended.extend(lanes.wait_ended(&mut steps.next(), who, kept));
    }
    ended
}

/// Takes the lanes that were sent a checkpoint.
fn checkpointed(steps: &mut Steps) -> Vec<u32> {
    let lane_of = |effect| match effect {
        Effect::Store { lane, op: StoreOp::Checkpoint { .. }, .. } => Some(lane.0),
        _ => None,
    };

    steps.effects.drain(..).filter_map(lane_of).collect()
}

/// Completes the lanes of the partitions. Returns whether the metadata's lane gets a checkpoint.
fn reaches_metadata(lanes: &mut Lanes<Caller>, steps: &mut Steps, kept: bool) -> bool {
    complete(lanes, steps, LaneId(0), true);
    complete(lanes, steps, LaneId(1), kept);

    checkpointed(steps).contains(&METADATA_LANE.0)
}

#[test]
fn completion_for_a_removed_log_does_not_count_for_its_successor() {
    with_lanes(LaneLayout::SINGLE, |lanes, steps| {
        truncate(lanes, steps, log(0));
        truncate(lanes, steps, log(1));
        lanes.forget(log(0));

        let lane = lanes.get(FIRST_LANE);
        assert_eq!(lane.next_append(WriteSequence(2)).map(|append| append.log), Some(log(1)));
        assert!(lane.next_append(WriteSequence(2)).is_none());
    });
}

#[test]
fn checkpoint_after_the_clean_one_is_never_reported_as_completed() {
    with_lanes(LaneLayout::SINGLE, |lanes, steps| {
        lanes.close(&mut steps.next(), true, Caller::Stop);
        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        truncate(lanes, steps, LogId::METADATA);

        assert_eq!(steps.effects.len(), 2);
        assert!(matches!(complete(lanes, steps, FIRST_LANE, true)[..], [(Caller::Stop, true)]));
    });
}

#[test]
fn checkpoint_waits_for_the_lanes_with_changes() {
    with_lanes(TWO_AND_METADATA, |lanes, steps| {
        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        assert_eq!(checkpointed(steps), [0, 1]);
        assert!(complete(lanes, steps, LaneId(1), false).is_empty());
        assert!(matches!(complete(lanes, steps, LaneId(0), true)[..], [(Caller::Moved, false)]));

        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        assert_eq!(checkpointed(steps), [0, 1], "the second lane has found the disk full");
        complete(lanes, steps, LaneId(1), true);

        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        assert_eq!(checkpointed(steps), [0]);
    });
}

#[test]
fn checkpoint_covers_no_metadata_that_is_newer_than_its_records() {
    with_lanes(TWO_AND_METADATA, |lanes, steps| {
        let mut check = |changes_meanwhile: bool, kept: bool| {
            truncate(lanes, steps, log(1));
            lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
            if changes_meanwhile {
                truncate(lanes, steps, LogId::METADATA);
            }
            reaches_metadata(lanes, steps, kept)
        };

        assert!(!check(true, true));
        assert!(!check(false, false), "the disk is full");
        assert!(check(false, true));
        assert!(!check(false, true), "nothing has changed");
    });
}

#[test]
fn checkpoint_covers_no_metadata_that_was_applied_after_it_began() {
    with_lanes(TWO_AND_METADATA, |lanes, steps| {
        truncate(lanes, steps, LogId::METADATA);
        lanes.metadata_appended();
        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        assert!(!reaches_metadata(lanes, steps, true), "it is not committed");
        assert!(!lanes.take_owed_checkpoint());

        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        lanes.metadata_applied();
        assert!(!reaches_metadata(lanes, steps, true), "records may have arrived in between");
        assert!(lanes.take_owed_checkpoint());

        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        assert!(reaches_metadata(lanes, steps, true));
        assert!(!lanes.take_owed_checkpoint());
    });
}

#[test]
fn paused_log_holds_back_its_operations_and_all_checkpoints() {
    with_lanes(TWO_AND_METADATA, |lanes, steps| {
        lanes.moving.insert(MovingLog::new(log(1))).pause();

        truncate(lanes, steps, log(1));
        lanes.checkpoint(&mut steps.next(), Coverage::Changed, Caller::Moved);
        truncate(lanes, steps, log(0));
        assert!(matches!(steps.effects[..], [Effect::Store { lane: LaneId(0), .. }]));

        lanes.end_move(&mut steps.next());
        assert!(matches!(steps.effects[1], Effect::Store { op: StoreOp::Truncate { .. }, .. }));
        assert_eq!(checkpointed(steps), [0, 1]);
    });
}
