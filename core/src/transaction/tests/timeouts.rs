//! Transactions that time out, and transactional ids that expire.

use super::*;

const DAY: u64 = 24 * 3_600_000;

#[test]
fn a_transaction_that_times_out_is_aborted_and_its_producer_is_fenced() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.pass(59_000);
    assert_eq!(w.add("x", a, &[1]), ErrorCode::NONE);
    assert_eq!(w.state("x"), "Ongoing");
    w.pass(12_000);
    assert_eq!(w.state("x"), "PrepareAbort", "more partitions do not extend the time");
    for version in [V1, V2] {
        assert_eq!(w.end(version, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
        assert_eq!(w.end(version, "x", a, false).error_code, ErrorCode::PRODUCER_FENCED);
    }
    w.write_markers();
    assert_eq!(w.end(V2, "x", a, false).error_code, ErrorCode::PRODUCER_FENCED);
    assert_eq!(w.init("x", Some(a)).error_code, ErrorCode::PRODUCER_FENCED);
}

#[test]
fn a_jump_of_the_wall_clock_aborts_no_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.now.wall.0 += DAY as i64;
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
