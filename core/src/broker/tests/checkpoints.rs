//! Checkpoints of many logs run in steps, with appends in between.

use quipu_protocol::ids::LaneId;
use quipu_step::interface::Input;
use quipu_storage::ops::{StoreOp, Stored};

use super::{Rig, batch};

/// Returns how many logs the disk is asked to tidy, and whether the recovery point advances after
/// that.
fn told(rig: &Rig) -> (usize, bool) {
    let tidied = rig
        .queued
        .iter()
        .map(|(_, op)| if let StoreOp::Tidy { logs } = op { logs.len() } else { 0 });
    let moves = rig.queued.iter().any(|(_, op)| matches!(op, StoreOp::Checkpoint { .. }));
    (tidied.sum(), moves)
}

#[test]
fn checkpoint_of_many_logs_lets_appends_through() {
    let mut rig = Rig::new(&[("log.flush.offset.checkpoint.interval.ms", "1000")]);
    rig.create("t", 100, &[]);
    for partition in 0..100 {
        rig.produce_in("t", partition, -1, Ok(batch(&["x"])));
    }
    rig.prompt = false;
    rig.pass_ms(1_000);
    let mut tidied = 0;
    let mut steps = 0;
    loop {
        let (logs, moves) = told(&rig);
        assert!(logs <= 16, "{logs} logs in one round");
        (tidied, steps) = (tidied + logs, steps + 1);
        let one = rig.produce("t", -1, batch(&["y"]));
        rig.complete(&[]);
        assert_eq!(rig.produced(one).error_code.0, 0);
        if moves {
            break;
        }
    }
    assert!(tidied >= 100 && steps >= 7, "{tidied} logs in {steps} rounds");
    assert_eq!(told(&rig), (0, false), "and then there is nothing more to do");
}

#[test]
fn idle_log_is_checkpointed_once_more() {
    let mut rig = Rig::new(&[("log.flush.offset.checkpoint.interval.ms", "1000")]);
    rig.create("t", 1, &[]);
    rig.produce("t", -1, batch(&["x"]));
    let mut rounds = Vec::new();
    for _ in 0..4 {
        rig.prompt = false;
        rig.pass_ms(1_000);
        rounds.push(told(&rig).0);
        rig.prompt = true;
        rig.complete(&[]);
    }
    assert!(rounds[0] >= 1 && rounds[1] == rounds[0], "{rounds:?}");
    assert_eq!(rounds[2..], [0, 0]);
}

#[test]
fn busy_log_gets_a_producer_snapshot_only_when_the_interval_ends() {
    let mut rig = Rig::new(&[("log.flush.offset.checkpoint.interval.ms", "1000")]);
    let has_snapshot =
        |rig: &Rig| rig.queued.iter().any(|(_, op)| matches!(op, StoreOp::Producers { .. }));
    rig.create("t", 1, &[]);
    rig.change_bounds(|bounds| bounds.checkpoint_bytes = 8_000);
    rig.prompt = false;

    rig.produce("t", -1, batch(&[&"x".repeat(10_000)]));
    assert_eq!((told(&rig).1, has_snapshot(&rig)), (true, false));
    rig.complete(&[]);

    rig.produce("t", -1, batch(&["y"]));
    rig.pass_ms(1_000);
    assert!(has_snapshot(&rig));
}

#[test]
fn checkpoints_continue_while_there_is_space_to_free() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.prompt = false;
    rig.produce("t", -1, batch(&["x"]));
    for more in [true, true, false] {
        let (done, _) = rig.queued.pop().expect("something is under way");
        rig.queued.clear();
        let stored = Stored {
            done,
            failed: Vec::new(),
            kept: true,
            more,
            set_aside: None,
            lacks_placements: false,
            truncated: Vec::new(),
            replaced: Vec::new(),
            free_bytes: 1 << 40,
            total_bytes: 1 << 40,
        };
        rig.step(Input::Stored { lane: LaneId(0), result: Ok(stored) });
    }
    assert!(rig.queued.is_empty(), "{:?}", rig.queued);
}

#[test]
fn clean_checkpoint_is_the_last_write() {
    let mut rig = Rig::new(&[("log.flush.offset.checkpoint.interval.ms", "1000")]);
    rig.create("t", 100, &[]);
    for partition in 0..100 {
        rig.produce_in("t", partition, -1, Ok(batch(&["x"])));
    }
    rig.prompt = false;
    rig.pass_ms(1_000);
    assert_eq!(told(&rig), (16, false), "the checkpoint has begun, and has more to do");
    rig.step(Input::Stop);
    let mut last = None;
    while let Some((_, op)) = rig.queued.last() {
        last = Some(format!("{op:?}"));
        rig.complete(&[]);
    }
    assert_eq!(last, Some(format!("{:?}", StoreOp::Checkpoint { clean: true })));
}
