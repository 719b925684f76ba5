//! Logs that begin anew, and records that have left the tail.

use quipu_protocol::ids::{ProducerId, TopicId};
use quipu_protocol::record::BatchBuilder;

use super::*;

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

#[test]
fn a_log_that_begins_anew_has_nothing_of_before_and_follows_on_from_there() {
    for (at, epoch) in [(9, Some(LeaderEpoch(4))), (1, None), (0, None)] {
        let mut log = Log::empty(LOG);
        let mut space = TailSpace::new(1 << 20);
        let shape = RollParams { bytes: 1, age_ms: i64::MAX };
        let context = AppendContext { epoch: LeaderEpoch(2), shape, at: Timestamp(1) };
        for sequence in 0..3 {
            let mut builder = BatchBuilder::new().producer(ProducerId(9), 0, sequence);
            builder.push(Timestamp(1), None, Some(b"v"));
            log.append(&mut builder.build(), &context, &mut space);
        }
        log.flushed_to(Offset(3));
        log.raise_high(Offset(2));
        let cuts = log.truncations();
        log.restart(Offset(at), epoch, &mut space);
        let marks =
            [log.start(), log.last_stable_offset(), log.high_watermark(), log.end(), log.flushed()];
        assert_eq!(marks, [at, at, at, at, 0].map(Offset));
        assert_eq!((log.truncations(), space.used(), log.producers().len()), (cuts + 1, 0, 0));
        assert_eq!(
            log.epochs().last().map(|last| (last.epoch, last.start)),
            epoch.map(|e| (e, Offset(at)))
        );
        assert_eq!(log.segments(), &Segments::begun_at(Offset(at)));
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), None, Some(b"w"));
        let mut batch = builder.build();
        batch.stamp(Offset(at), LeaderEpoch(5));
        let appended = log.follow(&batch, shape, Timestamp(1), &mut space).expect("it follows");
        assert_eq!((appended.base, appended.roll), (Offset(at), false));
        assert!(
            matches!(log.read_for_replica(Offset(at), 1), ForReplica::Held(held) if held.len() == 1)
        );
    }
}

#[test]
fn tail_of_log_with_gap_returns_next_batch_and_is_dropped_by_truncation_into_gap() {
    let mut log = Log::empty(LOG);
    let mut space = TailSpace::new(1 << 20);
    let shape = RollParams { bytes: u64::MAX, age_ms: i64::MAX };
    for base in [0, 1, 7] {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), None, Some(b"v"));
        let mut batch = builder.build();
        batch.stamp(Offset(base), LeaderEpoch(2));
        log.follow(&batch, shape, Timestamp(1), &mut space).expect("it follows");
    }
    for (from, base) in [(1, 1), (2, 7), (6, 7), (7, 7)] {
        let ForReplica::Held(held) = log.read_for_replica(Offset(from), 1) else {
            panic!("it is in the tail")
        };
        assert_eq!(held.first().map(|batch| batch.header().base_offset), Some(Offset(base)));
    }
    log.flushed_to(Offset(8));
    log.truncate(Offset(5), &mut space);
    let range =
        LogRange { log: LOG, from: Offset(0), below: Offset(5), max_bytes: 1, at_least_one: true };
    assert_eq!(
        log.read(range),
        Slice::OnDisk(range),
        "only the disk has the batch that fills the gap"
    );
}

#[test]
fn what_left_the_tail_before_it_was_flushed_is_there_for_a_replica_once_it_is() {
    let mut log = Log::empty(LOG);
    let mut space = TailSpace::new(0);
    let shape = RollParams { bytes: u64::MAX, age_ms: i64::MAX };
    let context = AppendContext { epoch: LeaderEpoch(2), shape, at: Timestamp(1) };
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1), None, Some(b"v"));
    log.append(&mut builder.build(), &context, &mut space);
    while let Some((_, base)) = space.overdue() {
        log.evict(base, &mut space);
    }
    let has = |log: &Log| match log.read_for_replica(Offset(0), 1) {
        ForReplica::Held(held) => !held.is_empty(),
        ForReplica::OnDisk(_) => true,
    };
    assert_eq!((has(&log), log.has_for_replica(Offset(0))), (false, false));
    log.flushed_to(Offset(1));
    assert_eq!((has(&log), log.has_for_replica(Offset(0))), (true, true));
    assert!(!log.has_for_replica(Offset(1)), "it ends there");
}

#[test]
fn retention_limit_grows_by_the_uncommitted_batches() {
    let mut log = Log::empty(LOG);
    let mut space = TailSpace::new(1 << 20);
    let shape = RollParams { bytes: 1 << 20, age_ms: i64::MAX };
    let context = AppendContext { epoch: LeaderEpoch(0), shape, at: Timestamp(1) };

    let mut append = |log: &mut Log| {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), None, Some(b"v"));
        log.append(&mut builder.build(), &context, &mut space);
    };
    let limit =
        |log: &Log| log.counting_committed(Retention { bytes: Some(5), ..Retention::default() });

    append(&mut log);
    let batch = log.segments().bytes();
    assert_eq!(limit(&log).bytes, Some(5 + batch));

    log.raise_high(Offset(1));
    assert_eq!(limit(&log).bytes, Some(5));

    // Under a steady load, the high watermark never reaches the end.
    append(&mut log);
    for high in 2..20 {
        append(&mut log);
        log.raise_high(Offset(high));
        assert!((Some(5 + batch)..=Some(5 + 2 * batch)).contains(&limit(&log).bytes));
    }
}

#[test]
fn truncated_bytes_make_no_segment_expire() {
    let mut log = Log::empty(LOG);
    let mut space = TailSpace::new(1 << 20);
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1), None, Some(b"v"));
    let batch = builder.build();

    let size = batch.size() as u64;
    let shape = RollParams { bytes: 4 * size, age_ms: i64::MAX };
    let context = AppendContext { epoch: LeaderEpoch(0), shape, at: Timestamp(1) };
    let expired = |log: &Log| {
        let keep =
            log.counting_committed(Retention { bytes: Some(3 * size), ..Retention::default() });
        log.segments().expired(keep, Timestamp(1), log.end())
    };

    for _ in 0..7 {
        log.append(&mut batch.clone(), &context, &mut space);
    }
    log.flushed_to(Offset(7));
    log.raise_high(Offset(5));
    log.truncate(Offset(5), &mut space);
    assert_eq!(expired(&log), None, "before the disk has answered");

    log.append(&mut batch.clone(), &context, &mut space);
    log.segment_truncated(TruncatedSegment { base: Offset(4), end: Offset(5), bytes: size });
    assert_eq!(log.segments().bytes(), 6 * size);

    // The disk refuses the last append.
    log.truncate(Offset(5), &mut space);
    assert_eq!((log.segments().bytes(), expired(&log)), (5 * size, None));

    for _ in 5..7 {
        log.append(&mut batch.clone(), &context, &mut space);
    }
    log.raise_high(Offset(7));
    assert_eq!(expired(&log), Some(Offset(4)));
}
