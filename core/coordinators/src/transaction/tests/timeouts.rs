//! Transactions that time out, and transactional ids that expire.

use super::*;
use crate::transaction::records::stored;
use crate::transaction::state::{LAST_EPOCH, Transaction};

const DAY: u64 = 24 * 3_600_000;

#[test]
fn a_transaction_that_times_out_is_aborted() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.pass(59_000);
    assert_eq!(w.add("x", a, &[1]), ErrorCode::NONE);
    assert_eq!(w.state("x"), "Ongoing");
    w.pass(12_000);
    assert_eq!(w.state("x"), "PrepareAbort", "more partitions do not extend the time");
    assert_eq!(w.end(V2, "x", a, false).error_code, ErrorCode::CONCURRENT_TRANSACTIONS);

    for _ in 0..2 {
        assert_eq!(w.add("x", a, &[2]), ErrorCode::PRODUCER_FENCED);
        assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
        assert_eq!(w.end(V1, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
        assert_eq!(w.end(V1, "x", a, false).error_code, ErrorCode::PRODUCER_FENCED);
        w.write_markers();
    }
    assert!(
        matches!(&w.warnings[..], [only] if only.contains("has timed out")),
        "{:?}",
        w.warnings
    );
}

/// Returns a new coordinator, after the transaction of a producer in this epoch has timed out.
fn timed_out(epoch: i16) -> (World, Producer) {
    let mut w = World::new();
    let producer = Producer { id: ProducerId(1), epoch };
    let initialized = Transaction::initialized(producer, None, false, 60_000, START);
    w.log.push((stored("x", &initialized), START));
    w.fail_over();

    w.add("x", producer, &[0]);
    w.pass(80_000);
    w.write_markers();
    w.fail_over();
    (w, producer)
}

#[test]
fn a_producer_goes_on_once_it_aborts_what_has_timed_out() {
    for epoch in [0, LAST_EPOCH] {
        let (mut w, before) = timed_out(epoch);
        assert_eq!(w.end(V2, "x", before, true).error_code, ErrorCode::PRODUCER_FENCED);

        let after = next(&w.end(V2, "x", before, false));
        assert_eq!(next(&w.end(V2, "x", before, false)), after, "a retry gets the same");

        assert_eq!(w.add("x", after, &[0]), ErrorCode::NONE);
        assert_ne!(w.end(V2, "x", before, false).error_code, ErrorCode::NONE);
        next(&w.end(V2, "x", after, true));
    }
}

#[test]
fn a_producer_goes_on_once_it_initializes_after_a_timeout() {
    for epoch in [0, LAST_EPOCH] {
        let (mut w, before) = timed_out(epoch);
        let response = w.init("x", Some(before));
        assert_eq!(w.init("x", Some(before)), response, "a retry gets the same");

        let id = ProducerId(response.producer_id);
        let after = Producer { id, epoch: response.producer_epoch };
        assert_eq!(w.add("x", after, &[0]), ErrorCode::NONE);
        assert_eq!(w.end(V1, "x", after, true).error_code, ErrorCode::NONE);
    }
}

#[test]
fn a_successor_fences_a_producer_that_has_timed_out() {
    for epoch in [0, LAST_EPOCH - 1, LAST_EPOCH] {
        let (mut w, before) = timed_out(epoch);
        w.producer("x");

        assert_ne!(w.end(V2, "x", before, false).error_code, ErrorCode::NONE);
        assert_eq!(w.init("x", Some(before)).error_code, ErrorCode::PRODUCER_FENCED);
    }
}

#[test]
fn a_jump_of_the_wall_clock_aborts_no_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.now.wall.0 += DAY as i64;
    w.add("x", a, &[1]);
    w.pass(40_000);
    assert_eq!(w.state("x"), "Ongoing");
}

#[test]
fn a_failover_does_not_extend_the_time_of_a_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.pass(45_000);
    w.fail_over();
    w.pass(10_000);
    assert_eq!(w.state("x"), "Ongoing");
    w.pass(20_000);
    assert_eq!(w.state("x"), "PrepareAbort");
}

#[test]
fn an_unused_id_expires_after_seven_days() {
    let mut w = World::new();
    let a = w.producer("x");
    w.pass(4 * DAY);
    next(&w.end(V2, "x", a, false));
    w.pass(6 * DAY);
    assert_eq!(w.state("x"), "CompleteAbort");
    w.fail_over();
    w.pass(DAY + 2 * 3_600_000);
    assert_eq!(w.describe("x").error_code, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    assert_eq!(w.log.last().unwrap().0.value, None, "the tombstone lets compaction forget it");
    assert_ne!(w.producer("x").id, a.id);
}

#[test]
fn no_id_expires_while_the_wall_clock_is_not_trusted() {
    let mut w = World::new();
    w.producer("x");
    w.transactions.trust_clock(false);
    w.pass(9 * DAY);
    assert_eq!(w.state("x"), "Empty");
    w.transactions.trust_clock(true);
    w.pass(DAY / 12);
    assert_eq!(w.state("x"), "");
}

#[test]
fn one_wake_handles_a_bounded_number_of_transactions() {
    let mut w = World::new();
    for number in 0..600 {
        let id = format!("x{number}");
        let a = w.producer(&id);
        w.add(&id, a, &[0]);
    }
    w.now.mono = w.now.mono.after_ms(80_000);
    let outcome = w.transactions.on_wake(w.now);
    assert_eq!(outcome.decision.records.len(), 256);
    w.absorb(outcome);
    w.pass(1);
    assert_eq!(w.markers.len(), 600);
}
