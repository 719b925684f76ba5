//! Producer ids after restarts, failovers and the loss of metadata.

use quipu_metadata::cluster::producer_ids::BLOCK;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;

use super::trio::Trio;
use super::*;

const DAY_MS: i64 = 24 * 3_600_000;

fn new_producer_id(rig: &mut Rig) -> i64 {
    let response = rig.ask(InitProducerIdRequest { transactional_id: None, ..Default::default() });
    let Response::InitProducerId(response) = response else { panic!("{response:?}") };

    assert_eq!((response.error_code, response.producer_epoch), (ErrorCode::NONE, 0));
    response.producer_id
}

#[test]
fn producer_ids_are_unique_over_restarts() {
    let mut rig = Rig::new(&[]);
    let first: Vec<i64> = (0..1500).map(|_| new_producer_id(&mut rig)).collect();
    let logs = rig.disk.iter().map(|(log, batches)| super::recovered(*log, batches)).collect();
    let mut next = Rig::over(&[], logs);
    next.disk = std::mem::take(&mut rig.disk);
    next.wake();
    let mut all: Vec<i64> =
        first.into_iter().chain((0..10).map(|_| new_producer_id(&mut next))).collect();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 1510);
}

#[test]
fn producer_ids_are_unique_after_lost_allocations() {
    let mut rig = Rig::new(&[]);
    let backup = rig.disk.clone();
    let mut ids = std::collections::BTreeSet::from([new_producer_id(&mut rig)]);

    for seconds in [1, 2] {
        let logs = backup.iter().map(|(log, batches)| super::recovered(*log, batches)).collect();
        let mut restored = Rig::over(&[], logs);
        restored.disk = backup.clone();
        restored.now.wall.0 += seconds * 1000;
        restored.wake();

        assert!(ids.insert(new_producer_id(&mut restored)), "one of {ids:?} is given out again");
    }
}

#[test]
fn restored_backup_repeats_no_producer_id_that_is_ahead_of_the_clock() {
    let mut rig = Rig::new(&[("quipu.producer.ids.from.zero", "false")]);
    rig.now.wall.0 += DAY_MS;
    let mut ids = std::collections::BTreeSet::from([new_producer_id(&mut rig)]);
    let backup = rig.disk.clone();
    ids.extend((0..1_500).map(|_| new_producer_id(&mut rig)));

    for entropy in [1, 2] {
        let logs = backup.iter().map(|(log, batches)| super::recovered(*log, batches)).collect();
        let mut restored = Rig::over_kept(&[], logs, (Ok(None), entropy));
        restored.disk = backup.clone();
        restored.wake();

        assert!(ids.insert(new_producer_id(&mut restored)), "an id is given out again");
    }
}

#[test]
fn new_cluster_has_other_producer_ids_than_the_one_that_it_replaces() {
    let [old, new] = [0, 1].map(|seconds| {
        let mut rig = Rig::new(&[("quipu.producer.ids.from.zero", "false")]);
        rig.now.wall.0 += seconds * 1000;
        new_producer_id(&mut rig)
    });

    assert_ne!(old, new);
}

/// The new controller may lack blocks of the old one, which followed the last that it knows.
#[test]
fn new_controller_skips_producer_ids_that_are_ahead_of_the_clock() {
    let mut trio = Trio::with(&[("quipu.producer.ids.from.zero", "false")]);
    let id_at = |trio: &mut Trio, at: usize| {
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let to = trio.rigs[at].send(request);
        trio.run(1_000);

        let Response::InitProducerId(response) = trio.rigs[at].answer(to) else { panic!() };
        response.producer_id
    };

    let old = trio.leader();
    trio.rigs[old].now.wall.0 += DAY_MS;
    let before = id_at(&mut trio, old);

    trio.crash(old);
    trio.run(10_000);
    let new = trio.leader();
    let after = id_at(&mut trio, new);

    assert!(after > before + 1_000 * BLOCK, "{after} follows {before}");
}
