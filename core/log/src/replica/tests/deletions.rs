//! One leader that learns the durable log starts of its followers: how far the low watermark rises,
//! and which replicas join the ISR.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};

use super::rules::{Leads, on_disk, run};
use crate::log::Log;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::messages::{Follower, Position};

/// Fetches as a follower that has the whole log, and this log start durable on its disk.
fn fetch(one: &mut Leads, from: i32, start: i64) {
    let tip = OffsetAndEpoch::of(&one.kept.log);
    let flushed = one.kept.log.end();
    let at = Position { epoch: LeaderEpoch(5), tip, flushed, start: Offset(start) };
    one.leading.fetched(
        one.now,
        Follower { id: BrokerId(from), run: run(from) },
        &at,
        &one.kept.log,
    );
    one.raise();
}

fn tell(one: &mut Leads, from: i32, start: i64) -> bool {
    let told = on_disk(5, one.kept.log.end().0, start);
    one.leading.flushed(
        one.now,
        Follower { id: BrokerId(from), run: run(from) },
        &told,
        &one.kept.log,
    )
}

/// Raises the leader's log start, on disk as well.
fn trim(one: &mut Leads, to: i64) {
    one.kept.log.raise_start(Offset(to));
    one.kept.log.start_kept(Offset(to));
}

fn low(one: &mut Leads) -> i64 {
    let alive = one.alive.clone();
    let context = crate::replica::leader::LeaderContext { alive: &alive, ..one.context() };
    one.leading.raise_low(one.now, &one.kept.log, &context).0
}

#[test]
fn low_watermark_waits_for_durable_log_starts_of_isr() {
    let mut one = Leads::new(&[1, 1, 1, 1], &[1, 2, 3]);
    fetch(&mut one, 2, 0);
    fetch(&mut one, 3, 0);
    one.kept.log.raise_start(Offset(3));
    assert_eq!(low(&mut one), 0, "a crash would bring it back here");
    assert!(tell(&mut one, 2, 3) && tell(&mut one, 3, 2));
    assert_eq!(low(&mut one), 0);
    one.kept.log.start_kept(Offset(3));
    assert_eq!(low(&mut one), 2, "and there");
    assert!(!tell(&mut one, 3, 2), "no news");
    fetch(&mut one, 3, 3);
    assert_eq!(low(&mut one), 3);
    fetch(&mut one, 3, 2);
    assert_eq!(
        (low(&mut one), one.leading.low()),
        (3, Offset(3)),
        "what was said in an older fetch changes nothing"
    );
}

#[test]
fn low_watermark_waits_for_reports_of_this_epoch() {
    let mut one = Leads::new(&[1, 1, 1], &[1, 2]);
    one.kept.log.raise_high(Offset(3));
    trim(&mut one, 2);
    assert_eq!(low(&mut one), 0);
    one.decided(&[1], 8);
    assert_eq!(low(&mut one), 2, "it is not in sync any more");
}

#[test]
fn low_watermark_stays_below_min_isr() {
    let mut one = Leads::new(&[1, 1, 1], &[1, 2]);
    one.min_isr = 2;
    fetch(&mut one, 2, 1);
    trim(&mut one, 1);
    assert_eq!(low(&mut one), 1);
    one.decided(&[1], 8);
    one.wait(31);
    one.append(1);
    one.wait(31);
    trim(&mut one, 2);
    assert_eq!(low(&mut one), 1, "who has left may be elected yet (KIP-966)");
    one.min_isr = 1;
    assert_eq!(low(&mut one), 2);
}

#[test]
fn replica_with_deleted_records_does_not_join_isr() {
    let mut one = Leads::new(&[1, 1, 1, 1], &[1]);
    one.kept.log.raise_high(Offset(4));
    trim(&mut one, 2);
    assert_eq!(low(&mut one), 2);
    fetch(&mut one, 2, 1);
    assert_eq!(one.expand(), None);
    trim(&mut one, 3);
    tell(&mut one, 2, 2);
    assert_eq!(low(&mut one), 2, "the low watermark waits for it");
    assert_eq!(one.expand(), Some(vec![1, 2]), "its start is the one before: nobody was told more");
    assert_eq!(low(&mut one), 2, "it may be in sync already");
    tell(&mut one, 2, 3);
    assert_eq!(low(&mut one), 3);
}

#[test]
fn replica_below_epochs_log_start_does_not_join_isr() {
    let mut one = Leads::new(&[1, 1, 1, 1], &[1]);
    one.kept.log.raise_high(Offset(4));
    trim(&mut one, 2);
    // The next epoch does not know what followers reported in the previous one.
    let log: &Log = &one.kept.log;
    let given = crate::replica::leader::Leadership {
        me: BrokerId(1),
        epoch: LeaderEpoch(5),
        replicas: (1..=4).map(BrokerId).collect(),
        isr: vec![BrokerId(1)],
        partition_epoch: 8,
    };
    one.leading = crate::replica::leader::Leading::new(one.now, &given, log);
    fetch(&mut one, 2, 1);
    assert_eq!((low(&mut one), one.expand()), (1, None));
    tell(&mut one, 2, 2);
    assert_eq!(one.expand(), Some(vec![1, 2]));
}

#[test]
fn moving_log_start_does_not_keep_replica_out_of_isr() {
    let mut one = Leads::new(&[1; 40], &[1]);
    one.kept.log.raise_high(Offset(40));
    // A log start that a follower receives is durable there four moves later.
    let mut told = [0; 4];
    for to in 1..40 {
        trim(&mut one, to);
        let before = low(&mut one);
        if to < 10 {
            assert_eq!(before, to, "nobody keeps up");
            continue;
        }
        fetch(&mut one, 2, told[3]);
        told = [to, told[0], told[1], told[2]];
        if let Some(isr) = one.expand() {
            assert_eq!(
                (isr, to),
                (vec![1, 2], 14),
                "as soon as it is where the low watermark stood when it came"
            );
            return;
        }
    }
    panic!("it is kept out for ever");
}

#[test]
fn restarted_log_counts_only_when_durable() {
    let mut one = Leads::new(&[1, 1, 1], &[1]);
    let log = &mut one.kept.log;
    log.raise_high(Offset(3));
    log.raise_start(Offset(2));
    log.start_kept(Offset(2));
    log.restart(Offset(9), None, &mut one.kept.space);
    assert_eq!(log.kept_start(), Offset(2), "the old one may come back");
    log.start_kept(Offset(3));
    assert_eq!(log.kept_start(), Offset(3), "with what was under way for it");
    log.flushed_to(Offset(9));
    assert_eq!(log.kept_start(), Offset(9));
    log.restart(Offset(4), None, &mut one.kept.space);
    log.start_kept(Offset(7));
    assert_eq!(log.kept_start(), Offset(4), "it may begin there");
}
