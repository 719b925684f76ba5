//! Log compaction as the broker orders it: which log, up to where, and one step at a time.

use quipu_protocol::wire::ErrorCode;
use quipu_storage::compaction::progress::{CleanerError, Compaction, Progress, Summary};
use quipu_storage::ops::{CleanedSegment, SegmentSpan};

use super::*;

const BACKOFF: &[(&str, &str)] = &[("log.cleaner.backoff.ms", "1000")];
/// Every batch gets a segment of its own.
const COMPACT: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("internal.segment.bytes", "14")];

fn fill(rig: &mut Rig, topic: &str, batches: usize) {
    for _ in 0..batches {
        let to = rig.produce(topic, -1, batch(&["v"]));
        assert_eq!(rig.produced(to).error_code, ErrorCode::NONE);
    }
}

/// Takes the order to begin a compaction.
fn begun(rig: &mut Rig) -> Option<Compaction> {
    match rig.cleans.pop()? {
        CleanerOrder::Begin(order) => Some(*order),
        CleanerOrder::Continue => panic!("nothing was begun"),
    }
}

fn done(to: Offset) -> Input {
    Input::Cleaned { result: Ok(Progress::Done(Summary { to, ..Summary::default() })) }
}

/// Returns a compacted segment that replaces the first one.
fn first_segment() -> CleanedSegment {
    let first_timestamp = Timestamp(1);
    let max_timestamp = Timestamp(1);
    let span = SegmentSpan { base: Offset(0), bytes: 10, first_timestamp, max_timestamp };
    CleanedSegment {
        span,
        generation: 1,
        replaces: vec![(Offset(0), 2)],
        end: Offset(1),
        has_aborted: false,
    }
}

#[test]
fn dirtiest_log_is_compacted_first_and_then_the_next() {
    let mut rig = Rig::new(BACKOFF);
    rig.create("a", 1, COMPACT);
    rig.create("b", 1, COMPACT);
    rig.create("c", 1, &[("internal.segment.bytes", "14")]);
    for topic in ["a", "b", "c"] {
        fill(&mut rig, topic, 5);
    }
    rig.pass_ms(1000);
    let first = begun(&mut rig).expect("two logs are dirty");
    assert_eq!((first.from, first.below), (Offset(0), Offset(4)), "the active segment stays");
    rig.pass_ms(5000);
    assert!(rig.cleans.is_empty(), "one log at a time");
    rig.step(done(Offset(4)));
    rig.pass_ms(1);
    let second = begun(&mut rig).expect("the other one is dirty");
    let logs = [first.log, second.log];
    assert!(logs.contains(&rig.log("a", 0)) && logs.contains(&rig.log("b", 0)));
    rig.step(done(Offset(4)));
    rig.pass_ms(5000);
    assert!(begun(&mut rig).is_none(), "both are clean, and the third log has another policy");
    fill(&mut rig, "a", 5);
    rig.pass_ms(1000);
    assert_eq!(
        begun(&mut rig).map(|order| (order.from, order.below)),
        Some((Offset(4), Offset(9)))
    );
}

#[test]
fn new_segment_is_in_its_place_before_the_next_step() {
    let mut rig = Rig::new(BACKOFF);
    rig.create("a", 1, COMPACT);
    fill(&mut rig, "a", 5);
    rig.pass_ms(1000);
    let log = begun(&mut rig).expect("it is dirty").log;
    rig.step(Input::Cleaned { result: Ok(Progress::More { bytes: 100 }) });
    assert!(matches!(rig.cleans.pop(), Some(CleanerOrder::Continue)));
    let segment = first_segment();
    rig.prompt = false;
    rig.step(Input::Cleaned {
        result: Ok(Progress::Cleaned { bytes: 100, segment: segment.clone() }),
    });
    assert!(rig.cleans.is_empty(), "the disk is busy");
    let before = rig.broker.log(log).unwrap().segments().bytes();
    let done = rig.queued.pop().expect("an operation").0;
    let replaced = vec![(log, segment)];
    let free_bytes = 1 << 40;
    let total_bytes = 1 << 40;
    let stored = Stored {
        done,
        failed: Vec::new(),
        kept: true,
        more: false,
        set_aside: None,
        lacks_placements: false,
        truncated: Vec::new(),
        replaced,
        free_bytes,
        total_bytes,
    };
    rig.step(Input::Stored { lane: LaneId(0), result: Ok(stored) });
    assert_eq!(rig.broker.log(log).unwrap().segments().bytes(), before - before / 5 + 10);

    assert!(rig.cleans.is_empty(), "the old segment still takes its space");
    assert!(matches!(rig.queued.last(), Some((_, StoreOp::Checkpoint { .. }))));
    rig.complete(&[]);
    assert!(matches!(rig.cleans.pop(), Some(CleanerOrder::Continue)));
}

#[test]
fn compaction_begins_again_after_a_segment_was_discarded() {
    let mut rig = Rig::new(BACKOFF);
    rig.create("a", 1, COMPACT);
    fill(&mut rig, "a", 5);
    rig.pass_ms(1000);
    assert!(begun(&mut rig).is_some());

    // The disk of the rig replaces nothing, as if retention had removed one of the old segments.
    rig.step(Input::Cleaned {
        result: Ok(Progress::Cleaned { bytes: 100, segment: first_segment() }),
    });
    assert!(rig.cleans.is_empty(), "later tombstones would count as applied");

    rig.pass_ms(1);
    assert_eq!(begun(&mut rig).map(|order| order.from), Some(Offset(0)));
}

#[test]
fn cleaner_rests_to_stay_below_its_limit() {
    let mut rig = Rig::new(&[BACKOFF[0], ("log.cleaner.io.max.bytes.per.second", "1000")]);
    rig.create("a", 1, COMPACT);
    fill(&mut rig, "a", 5);
    rig.pass_ms(1000);
    assert!(begun(&mut rig).is_some());
    rig.step(Input::Cleaned { result: Ok(Progress::More { bytes: 2000 }) });
    rig.pass_ms(1999);
    assert!(rig.cleans.is_empty());
    rig.pass_ms(1);
    assert!(matches!(rig.cleans.pop(), Some(CleanerOrder::Continue)));
}

#[test]
fn log_that_cannot_be_compacted_does_not_hold_up_the_others() {
    let mut rig = Rig::new(BACKOFF);
    ["a", "b"].into_iter().for_each(|topic| rig.create(topic, 1, COMPACT));
    ["a", "b"].into_iter().for_each(|topic| fill(&mut rig, topic, 5));
    rig.pass_ms(1000);
    let first = begun(&mut rig).expect("two logs are dirty").log;
    rig.step(Input::Cleaned { result: Err(CleanerError::Failed("00.log is damaged".into())) });
    assert!(
        rig.notes
            .iter()
            .any(|note| matches!(note, Note::Warn(why) if why.contains("00.log is damaged")))
    );
    rig.pass_ms(1);
    assert!(begun(&mut rig).is_some_and(|order| order.log != first));
    rig.step(done(Offset(4)));
    rig.pass_ms(60_000);
    assert!(begun(&mut rig).is_some_and(|order| order.log == first), "it is tried again later");
}

#[test]
fn failed_compaction_is_retried_soon_and_then_less_often() {
    let mut rig = Rig::new(BACKOFF);
    rig.create("a", 1, COMPACT);
    fill(&mut rig, "a", 5);

    let mut seconds_until_attempt = || {
        let seconds = (1..100).find(|_| {
            rig.pass_ms(1_000);
            begun(&mut rig).is_some()
        });
        rig.step(Input::Cleaned { result: Err(CleanerError::Failed("no space".into())) });
        seconds.expect("it is tried again")
    };
    let waits = Vec::from_iter((0..8).map(|_| seconds_until_attempt()));

    assert!(waits[1] <= 2 && waits[4] >= 8 && waits[7] <= 21, "{waits:?}");
}

#[test]
fn disk_that_fails_in_a_compaction_stops_the_broker() {
    let mut rig = Rig::new(BACKOFF);
    rig.create("a", 1, COMPACT);
    fill(&mut rig, "a", 5);
    rig.pass_ms(1000);
    assert!(begun(&mut rig).is_some());
    rig.step(Input::Cleaned { result: Err(CleanerError::Dead("sync: Input/output error".into())) });
    assert!(rig.broker.status().dead.is_some());
}
