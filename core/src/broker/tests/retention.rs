//! Retention by time on a single broker, with old timestamps and with steps of the clock.

use bytes::Bytes;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::{DAY_MS, Timestamp};
use quipu_storage::ops::StateFile;

use super::{Rig, batch};

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: i64 = 365 * DAY_MS;

/// Returns a broker with the topic `inherits`, and the topic `own` that keeps records for a week.
fn rig(settings: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new(settings);
    rig.create("inherits", 1, &[]);
    rig.create("own", 1, &[("retention.ms", "604800000")]);
    rig
}

fn starts(rig: &Rig) -> [i64; 2] {
    ["inherits", "own"].map(|topic| rig.broker.log(rig.log(topic, 0)).unwrap().start().0)
}

/// Writes a record to each topic whose timestamp is in seconds, and so a date in 1970.
fn write_in_seconds(rig: &mut Rig) {
    let seconds = Timestamp(rig.now.wall.0 / 1000);

    for topic in ["inherits", "own"] {
        rig.produce(topic, 1, BatchBuilder::plain(seconds, &[(None, Some(Bytes::from("a")))]));
    }
}

#[test]
fn inherited_retention_keeps_a_record_for_a_day_after_its_append() {
    let mut rig = rig(&[]);
    write_in_seconds(&mut rig);

    rig.pass_ms(23 * HOUR_MS);
    assert_eq!(starts(&rig), [0, 1]);
    rig.pass_ms(2 * HOUR_MS);
    assert_eq!(starts(&rig), [1, 1]);
}

#[test]
fn shorter_inherited_retention_keeps_it_for_that_time() {
    let mut rig = rig(&[("log.retention.hours", "2")]);
    write_in_seconds(&mut rig);

    rig.pass_ms(HOUR_MS);
    assert_eq!(starts(&rig), [0, 1]);
    rig.pass_ms(2 * HOUR_MS);
    assert_eq!(starts(&rig), [1, 1]);
}

#[test]
fn expired_records_take_no_space() {
    let mut rig = rig(&[]);
    write_in_seconds(&mut rig);
    rig.pass_ms(HOUR_MS);

    assert_eq!(rig.broker.log(rig.log("own", 0)).unwrap().segments().bytes(), 0);
}

/// Returns a broker with a new record in each topic, whose clock has been a year ahead for 23 hours.
fn stepped() -> Rig {
    let mut rig = rig(&[]);
    for topic in ["inherits", "own"] {
        rig.produce(topic, 1, batch(&["a"]));
    }

    rig.now.wall.0 += YEAR_MS;
    rig.pass_ms(23 * HOUR_MS);
    assert_eq!(starts(&rig), [0, 0]);
    assert!(rig.state_files.contains_key(&StateFile::ClockStep));
    rig
}

#[test]
fn step_of_the_clock_that_is_corrected_deletes_nothing() {
    let mut rig = stepped();
    rig.now.wall.0 -= YEAR_MS;
    rig.pass_ms(2 * HOUR_MS);

    assert_eq!(starts(&rig), [0, 0]);
    assert!(!rig.state_files.contains_key(&StateFile::ClockStep));
}

#[test]
fn step_of_the_clock_counts_after_a_day() {
    let mut rig = stepped();
    rig.pass_ms(2 * HOUR_MS);

    assert_eq!(starts(&rig), [1, 1]);
}
