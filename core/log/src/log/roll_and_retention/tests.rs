//! When segments are rolled, and when they expire.

use super::*;
use quipu_protocol::ids::{LeaderEpoch, ProducerId};
use quipu_protocol::record::BatchBuilder;

fn segments(sizes_and_times: &[(u64, i64)]) -> Segments {
    let span = |(i, (bytes, at)): (usize, &(u64, i64))| SegmentSpan {
        base: Offset(i as i64 * 10),
        bytes: *bytes,
        first_timestamp: Timestamp(*at),
        max_timestamp: Timestamp(*at),
    };

    Segments::recovered(
        &sizes_and_times.iter().enumerate().map(span).collect::<Vec<_>>(),
        &BTreeMap::new(),
    )
}

fn keep(age_ms: Option<i64>, bytes: Option<u64>) -> Retention {
    Retention { age_ms, bytes, ..Retention::default() }
}

#[test]
fn retention_by_size_keeps_at_least_what_was_asked() {
    let s = segments(&[(100, 0), (100, 0), (100, 0)]);
    assert_eq!(s.expired(keep(None, Some(150)), Timestamp(0), Offset(30)), Some(Offset(10)));
    assert_eq!(s.expired(keep(None, Some(200)), Timestamp(0), Offset(30)), Some(Offset(10)));
    assert_eq!(s.expired(keep(None, Some(201)), Timestamp(0), Offset(30)), None);
    assert_eq!(
        s.expired(keep(None, Some(0)), Timestamp(0), Offset(30)),
        Some(Offset(30)),
        "nothing is to be kept"
    );
}

#[test]
fn deleted_records_of_a_moved_segment_do_not_count_as_local() {
    let mut moved = segments(&[(100, 0), (30, 0)]);
    assert_eq!(moved.bytes_from(Offset(0)), 130);

    moved.begin_at(Offset(7));
    assert_eq!(moved.bytes_from(Offset(7)), 30);
}

#[test]
fn retention_by_time_takes_the_active_segment_too_but_stops_at_the_first_young_one() {
    let s = segments(&[(100, 1_000), (100, 9_000), (100, 2_000)]);
    assert_eq!(s.expired(keep(Some(5_000), None), Timestamp(10_000), Offset(30)), Some(Offset(10)));
    assert_eq!(s.expired(keep(Some(5_000), None), Timestamp(20_000), Offset(30)), Some(Offset(30)));
    assert_eq!(s.expired(keep(Some(5_000), None), Timestamp(3_000), Offset(30)), None);
}

fn header(at: i64, timestamp: i64) -> BatchHeader {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(timestamp), None, Some(b"v"));
    let mut batch = builder.build();
    batch.stamp(Offset(at), LeaderEpoch(0));
    *batch.header()
}

#[test]
fn flushed_batches_leave_no_room_behind() {
    let roll_params = RollParams { bytes: 1 << 30, age_ms: i64::MAX };
    let mut segments = Segments::empty();
    for at in 0..1_000 {
        segments.append(Offset(at), &header(at, 1), 100, roll_params, Timestamp(0));
    }

    segments.flushed(Offset(1_000));
    assert!(segments.unflushed.capacity() <= 2 * capacity::SPARE_ENTRIES);
}

#[test]
fn what_is_cut_off_before_it_was_durable_is_as_if_it_had_never_been() {
    let roll_params = RollParams { bytes: 250, age_ms: i64::MAX };
    for (flushed, cut) in (0..6).flat_map(|f| (f..6).map(move |c| (f, c))) {
        let mut s = Segments::empty();
        s.roll_next();
        let mut states = vec![s.clone()];

        for at in 0..5 {
            s.append(Offset(at), &header(at, 10 - at), 100, roll_params, Timestamp(0));
            states.push(s.clone());
        }

        s.flushed(Offset(flushed));
        s.truncate(Offset(cut));
        let wanted = &states[cut as usize];
        assert_eq!(
            (&s.segments, s.must_roll),
            (&wanted.segments, wanted.must_roll),
            "{flushed} {cut}"
        );

        let again = (cut..5)
            .map(|at| s.append(Offset(at), &header(at, 10 - at), 100, roll_params, Timestamp(0)));
        assert_eq!(
            again.filter(|rolled| *rolled).count(),
            s.segments.len() - wanted.segments.len() + usize::from(wanted.must_roll)
        );
        assert_eq!(s.segments, states[5].segments, "{flushed} {cut}");
    }
}

#[test]
fn a_segment_whose_elder_was_trimmed_is_empty_once_its_only_batch_is_cut_off() {
    let roll_params = RollParams { bytes: 100, age_ms: i64::MAX };
    let mut s = Segments::empty();
    let rolls =
        [0, 1].map(|at| s.append(Offset(at), &header(at, 1), 100, roll_params, Timestamp(0)));
    assert_eq!(rolls, [false, true]);
    s.flushed(Offset(1));
    s.trim(Offset(1));
    s.truncate(Offset(1));
    assert_eq!(s.segments, [Segment::at(Offset(1))]);
}

#[test]
fn an_empty_segment_that_a_start_has_found_stays_when_its_first_batch_is_cut_off_and_the_one_before_it_is_as_it_was()
 {
    let found = [(100, 7), (0, -1)].into_iter().enumerate().map(|(i, (bytes, at))| SegmentSpan {
        base: Offset(i as i64 * 10),
        bytes,
        first_timestamp: Timestamp(at),
        max_timestamp: Timestamp(at),
    });

    let found: Vec<SegmentSpan> = found.collect();
    let mut s = Segments::recovered(&found, &BTreeMap::new());
    let found = s.clone();
    s.append(
        Offset(10),
        &header(10, 1),
        50,
        RollParams { bytes: 250, age_ms: i64::MAX },
        Timestamp(0),
    );

    s.truncate(Offset(10));
    assert_eq!(s, found, "the batch found no room");
    s.truncate(Offset(10));
    assert_eq!(s, found, "and there was nothing to cut");
}

#[test]
fn segments_without_timestamps_go_by_when_they_were_written() {
    let keep = keep(Some(5_000), None);
    let mut s = Segments::empty();
    let roll_params = RollParams { bytes: u64::MAX, age_ms: 1_000 };
    let rolls = [(0, 10_000), (1, 11_000), (2, 11_001), (3, 11_500)];
    let rolls = rolls
        .map(|(at, now)| s.append(Offset(at), &header(at, -1), 100, roll_params, Timestamp(now)));

    assert_eq!(rolls, [false, false, true, false]);
    assert_eq!(s.expired(keep, Timestamp(16_000), Offset(4)), None);
    assert_eq!(s.expired(keep, Timestamp(16_001), Offset(4)), Some(Offset(2)));
    assert_eq!(s.expired(keep, Timestamp(16_501), Offset(4)), Some(Offset(4)));

    // One timestamp in a segment is enough: the time of the write then no longer counts, as in
    // Kafka.
    s.append(Offset(4), &header(4, 7), 100, roll_params, Timestamp(11_600));
    assert_eq!(s.expired(keep, Timestamp(16_001), Offset(5)), Some(Offset(5)));
}

#[test]
fn after_a_start_segments_without_timestamps_go_by_their_files() {
    let found = segments(&[(100, -1), (100, -1)]);
    let spans: Vec<SegmentSpan> = found.segments.iter().map(|s| s.span).collect();
    let written = BTreeMap::from([(Offset(0), Timestamp(1_000)), (Offset(10), Timestamp(2_000))]);
    let mut s = Segments::recovered(&spans, &written);

    assert_eq!(s.expired(keep(Some(500), None), Timestamp(1_501), Offset(20)), Some(Offset(10)));
    assert_eq!(
        found.expired(keep(Some(500), None), Timestamp(i64::MAX), Offset(20)),
        None,
        "not known"
    );
    let roll_params = RollParams { bytes: u64::MAX, age_ms: 1_000 };

    assert!(s.append(Offset(20), &header(20, -1), 100, roll_params, Timestamp(3_001)));
}

#[test]
fn segment_is_rolled_after_so_many_markers_that_their_index_stays_small() {
    let roll_params = RollParams { bytes: u64::MAX, age_ms: i64::MAX };
    let marker = BatchHeader { producer_id: ProducerId(7), attributes: 0b11_0000, ..header(0, 1) };
    let mut s = Segments::empty();
    let rolled: Vec<i64> = (0..3 * i64::from(MAX_MARKERS))
        .filter(|at| {
            s.append(
                Offset(*at),
                &BatchHeader { base_offset: Offset(*at), ..marker },
                1,
                roll_params,
                Timestamp(0),
            )
        })
        .collect();

    assert_eq!(rolled, [1 << 16, 2 << 16]);
}

#[test]
fn a_clock_that_jumps_back_expires_nothing() {
    let s = segments(&[(100, 9_000)]);
    assert_eq!(s.expired(keep(Some(5), None), Timestamp(i64::MIN), Offset(10)), None);
}

/// Returns a segment with one batch of this timestamp, which was written at `written_at`.
fn written(timestamp: i64, written_at: i64) -> Segments {
    let mut segments = Segments::empty();
    let never = RollParams { bytes: u64::MAX, age_ms: i64::MAX };

    segments.append(Offset(0), &header(0, timestamp), 100, never, Timestamp(written_at));
    segments
}

fn is_expired(segments: &Segments, keep: Retention, now: i64) -> bool {
    segments.expired(keep, Timestamp(now), Offset(1)).is_some()
}

#[test]
fn old_records_stay_for_a_while_after_their_write_if_the_limits_say_so() {
    let replayed = written(5, 10_000);
    let inherited = Retention { stay_ms: Some(100), ..keep(Some(700), None) };

    assert!(is_expired(&replayed, keep(Some(700), None), 10_000));
    assert!(!is_expired(&replayed, inherited, 10_099));
    assert!(is_expired(&replayed, inherited, 10_100));
    assert!(is_expired(&replayed, Retention { bytes: Some(0), ..inherited }, 10_000));
}

#[test]
fn step_of_the_clock_ages_nothing_and_keeps_nothing_that_is_old_without_it() {
    let clock_step = ClockStep { skipped_ms: 9_000, at: Timestamp(10_000) };
    let keep = Retention { clock_step, ..keep(Some(700), None) };

    // Written before the step, after it by a producer without the step, and by one with it.
    for (timestamp, written_at) in [(1_000, 1_000 - 1), (1_000, 10_000), (10_000, 10_000)] {
        let segments = written(timestamp, written_at);

        assert!(!is_expired(&segments, keep, 10_699), "{timestamp}, {written_at}");
        assert!(is_expired(&segments, keep, 10_701), "{timestamp}, {written_at}");
    }
}

#[test]
fn trickle_of_old_records_does_not_keep_the_active_segment() {
    let inherited = Retention { stay_ms: Some(100), ..keep(Some(700), None) };
    let never = RollParams { bytes: u64::MAX, age_ms: i64::MAX };
    let mut segments = written(5, 10_000);

    for (at, now, rolls) in [(1, 10_090, false), (2, 10_180, true)] {
        segments.review_writes(inherited, Timestamp(now));
        let has_rolled = segments.append(Offset(at), &header(at, 5), 100, never, Timestamp(now));
        assert_eq!(has_rolled, rolls);
    }
    assert_eq!(segments.expired(inherited, Timestamp(10_190), Offset(3)), Some(Offset(2)));
}

#[test]
fn write_by_a_clock_that_was_ahead_counts_from_its_correction() {
    let inherited = Retention { stay_ms: Some(100), ..keep(Some(700), None) };
    let mut segments = written(5, 900_000);

    segments.review_writes(inherited, Timestamp(10_000));
    assert!(!is_expired(&segments, inherited, 10_099));
    assert!(is_expired(&segments, inherited, 10_100));
}
