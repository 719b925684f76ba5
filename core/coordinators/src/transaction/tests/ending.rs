//! EndTxn: decisions, markers and retries, with and without a new epoch for each transaction.

use super::*;
use crate::transaction::state::{LAST_EPOCH, Verdict};

#[test]
fn a_transaction_is_complete_when_all_partitions_have_their_marker() {
    let mut w = World::new();
    let a = w.producer("x");
    assert_eq!(w.state("x"), "Empty");
    assert_eq!(w.add("x", a, &[0, 1]), ErrorCode::NONE);
    assert_eq!(w.state("x"), "Ongoing");
    assert_eq!(next(&w.end(V1, "x", a, true)), a);
    let sent = w.markers.pop().unwrap();
    assert_eq!((sent.verdict, sent.producer, sent.transaction_version), (Verdict::Commit, a, 0));
    let part =
        |index| Markers { partitions: [("t".into(), [index].into())].into(), ..sent.clone() };
    let outcome = w.transactions.markers_done(w.now, &part(0), &Partitions::new());
    w.absorb(outcome);
    let described = w.describe("x");
    assert_eq!(
        (described.transaction_state.as_str(), &described.topics[0].partitions),
        ("PrepareCommit", &vec![1])
    );
    assert_eq!(w.add("x", a, &[0]), ErrorCode::CONCURRENT_TRANSACTIONS);
    let outcome = w.transactions.markers_done(w.now, &part(1), &Partitions::new());
    w.absorb(outcome);
    assert_eq!(w.state("x"), "CompleteCommit");
    assert_eq!(w.add("x", a, &[0]), ErrorCode::NONE, "the next transaction begins");
}

#[test]
fn a_repeated_end_gives_the_same_result_and_never_the_other() {
    for version in [V1, V2] {
        for committed in [true, false] {
            let mut w = World::new();
            let a = w.producer("x");
            w.add("x", a, &[0]);
            let first = w.end(version, "x", a, committed);
            let error = |w: &mut World, committed| w.end(version, "x", a, committed).error_code;
            assert_eq!(error(&mut w, committed), ErrorCode::CONCURRENT_TRANSACTIONS);
            assert_eq!(error(&mut w, !committed), reversal_error(version, committed));
            w.write_markers();
            assert_eq!(w.end(version, "x", a, committed), first, "version {version}");
            assert_eq!(error(&mut w, !committed), reversal_error(version, committed));
            assert!(w.markers.is_empty(), "a retry writes no markers");
        }
    }
}

#[test]
fn with_version_2_a_late_end_does_not_end_the_next_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    let b = next(&w.end(V2, "x", a, true));
    assert_eq!(b, Producer { epoch: a.epoch + 1, ..a });
    assert_eq!(w.markers[0].producer, b, "markers have a later epoch than the records");
    w.write_markers();
    assert_eq!(w.add("x", b, &[1]), ErrorCode::NONE);
    assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
    assert_eq!(w.state("x"), "Ongoing");
}

#[test]
fn with_version_2_an_empty_transaction_can_be_aborted_and_not_committed() {
    let mut w = World::new();
    let a = w.producer("x");
    assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(w.end(V1, "x", a, false).error_code, ErrorCode::INVALID_TXN_STATE);
    let b = next(&w.end(V2, "x", a, false));
    assert_eq!(
        (b.epoch, w.state("x").as_str(), w.markers.len()),
        (a.epoch + 1, "CompleteAbort", 0)
    );
}

#[test]
fn a_refusal_is_logged_with_the_state_and_waits_for_a_record() {
    let mut w = World::new();
    let a = w.producer("x");
    let records = w.log.len();

    w.end(V1, "x", a, true);

    assert_eq!(w.log.len(), records + 1, "a deposed coordinator cannot commit it");
    for part in ["\"x\"", "a commit with INVALID_TXN_STATE", "is Empty", "in epoch 0"] {
        assert!(w.warnings[0].contains(part), "{:?}", w.warnings);
    }
}

#[test]
fn a_producer_gets_a_new_producer_id_when_its_epochs_run_out() {
    let mut w = World::new();
    let mut a = w.producer("x");
    while a.epoch < LAST_EPOCH {
        a = next(&w.end(V2, "x", a, false));
    }
    w.add("x", a, &[0]);
    let b = next(&w.end(V2, "x", a, true));
    assert_eq!((b.epoch, b.id != a.id), (0, true));
    assert_eq!(
        w.markers[0].producer,
        Producer { epoch: i16::MAX, ..a },
        "markers keep the old producer id"
    );
    assert_eq!(
        w.add("x", b, &[1]),
        ErrorCode::CONCURRENT_TRANSACTIONS,
        "the new id is known already"
    );
    w.write_markers();
    assert_eq!(next(&w.end(V2, "x", a, true)), b, "a retry gets the new id as well");
    assert_eq!(w.add("x", b, &[1]), ErrorCode::NONE);
    assert_eq!(w.add("x", a, &[1]), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
}

#[test]
fn markers_that_fail_are_sent_again_to_these_partitions_only() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0, 1, 2]);
    w.end(V2, "x", a, true);
    let first = w.markers.pop().unwrap();
    let failed = Partitions::from([("t".into(), [1].into())]);
    let outcome = w.transactions.markers_done(w.now, &first, &failed);
    w.absorb(outcome);
    assert!(w.markers.is_empty(), "they are sent after a while");
    w.pass(1000);
    assert_eq!(w.markers.len(), 1);
    assert_eq!(w.markers[0].partitions, failed);
    w.write_markers();
    assert_eq!(w.state("x"), "CompleteCommit");
}

#[test]
fn a_late_result_of_earlier_markers_does_not_complete_a_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    w.end(V1, "x", a, true);
    let earlier = w.write_markers();
    w.add("x", a, &[0]);
    w.end(V1, "x", a, false);
    let outcome = w.transactions.markers_done(w.now, &earlier[0], &Partitions::new());
    w.absorb(outcome);
    assert_eq!(w.state("x"), "PrepareAbort");
}
