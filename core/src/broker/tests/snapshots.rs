//! Brokers that trim their metadata logs: a broker that has fallen behind continues from the
//! leader's snapshot and applies it.

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::wire::error::ErrorCode;
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_step::interface::{Input, Note};
use quipu_step::peer::message::{PeerMessage, ToController};
use quipu_storage::ops::StoreOp;

use super::replicas::create;
use super::trio::Trio;
use super::{Rig, batch};

fn metadata(rig: &Rig) -> (Offset, Offset) {
    let log = rig.broker.log(LogId::METADATA).expect("the metadata log");
    (log.start(), log.end())
}

/// Lets all brokers but one decide more, and trim everything that is older than their last two
/// snapshots.
fn trim_without(trio: &mut Trio, away: usize) {
    for next in [100, 200, 300] {
        trio.decide(next);
        trio.run(1_000);
        (0..3).filter(|at| *at != away).for_each(|at| trio.keep_snapshot(at));
        trio.run(100);
    }
    let leader = trio.leader();
    assert!(metadata(&trio.rigs[leader]).0 > Offset(0));
    assert!(
        metadata(&trio.rigs[away]).1 < metadata(&trio.rigs[leader]).0,
        "nothing follows on what it has"
    );
}

fn same_images(trio: &Trio) {
    let images: Vec<_> = trio.rigs.iter().map(|rig| rig.broker.image().encode()).collect();
    assert!(images[0] == images[1] && images[0] == images[2], "{:?}", trio.known());
}

pub(super) fn delete(trio: &mut Trio, at: usize, name: &str) {
    let topic = DeleteTopicState { name: Some(name.into()), ..Default::default() };
    trio.rigs[at].send(DeleteTopicsRequest { topics: vec![topic], ..Default::default() });
    trio.run(1_000);
}

/// What a broker logs when it restarts its metadata log at the end of a snapshot: of the leader, or
/// its own.
const RESTARTS_AT_THE_LEADERS: &str = "the end of the leader's snapshot";
const RESTARTS_AT_ITS_OWN: &str = "does not continue its snapshot";

fn told(rig: &Rig, words: &str) -> bool {
    rig.notes.iter().any(|note| matches!(note, Note::Info(w) | Note::Warn(w) if w.contains(words)))
}

#[test]
fn metadata_log_is_trimmed_to_the_previous_snapshot() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    trio.keep_snapshot(leader);
    let first = trio.rigs[leader].snapshot.clone().expect("it is on disk").0;
    assert_eq!(metadata(&trio.rigs[leader]).0, Offset(0), "who lags a little needs no snapshot");
    trio.decide(10);
    trio.run(1_000);
    trio.rigs[leader].prompt = false;
    trio.keep_snapshot(leader);
    assert_eq!(metadata(&trio.rigs[leader]).0, Offset(0), "it is not on disk yet");
    trio.rigs[leader].complete(&[]);
    assert_eq!(metadata(&trio.rigs[leader]).0, first);
}

#[test]
fn failed_snapshot_trims_nothing() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    trio.keep_snapshot(leader);
    trio.decide(10);
    trio.run(1_000);
    trio.rigs[leader].prompt = false;
    trio.keep_snapshot(leader);
    trio.rigs[leader].complete(&[LogId::METADATA]);
    trio.rigs[leader].prompt = true;
    trio.rigs[leader].complete(&[]);
    trio.run(8_000);
    assert_eq!(metadata(&trio.rigs[leader]).0, Offset(0));
    trio.decide(20);
    trio.run(3_000);
    assert_eq!(trio.known(), [20, 20, 20]);
    trio.keep_snapshot(leader);
    assert!(metadata(&trio.rigs[leader]).0 > Offset(0), "the next one finds room");
}

#[test]
fn broker_that_missed_trimmed_metadata_uses_a_snapshot() {
    let mut trio = Trio::new();
    let away = trio.others()[0];
    trio.crash(away);
    trim_without(&mut trio, away);
    trio.restart(away);
    trio.run(8_000);
    assert!(told(&trio.rigs[away], RESTARTS_AT_THE_LEADERS));
    assert!(trio.rigs[away].broker.is_ready());
    same_images(&trio);
    trio.crash(away);
    trio.restart(away);
    trio.run(8_000);
    same_images(&trio);
    assert!(trio.rigs[away].broker.is_ready() && !told(&trio.rigs[away], RESTARTS_AT_ITS_OWN));
    let leader = trio.leader();
    assert_eq!(metadata(&trio.rigs[away]).1, metadata(&trio.rigs[leader]).1);
}

#[test]
fn emptied_broker_learns_its_cluster_from_a_snapshot() {
    let mut trio = Trio::new();
    let away = trio.others()[0];
    trio.crash(away);
    trim_without(&mut trio, away);
    trio.restart_over(away, None);
    trio.run(8_000);
    let clusters: Vec<_> = trio.rigs.iter().map(|rig| rig.cluster.clone()).collect();
    assert!(
        clusters[0].is_some() && clusters[0] == clusters[1] && clusters[0] == clusters[2],
        "{clusters:?}"
    );
    assert!(trio.rigs[away].broker.is_ready());
    same_images(&trio);
}

#[test]
fn snapshot_updates_partitions_of_a_running_broker() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "stays", 3);
    create(&mut trio, 0, "goes", 2);
    let away = trio.others()[0];
    let leader = trio.leader();
    let stays = trio.rigs[leader].log("stays", 0);
    let goes = trio.rigs[leader].log("goes", 0);
    trio.cut_off.insert(away);
    trio.run(25_000);
    delete(&mut trio, leader, "goes");
    create_on(&mut trio, leader, "comes");
    trim_without(&mut trio, away);
    assert!(trio.rigs[away].broker.log(goes).is_some());
    trio.cut_off.clear();
    trio.run(10_000);
    assert!(told(&trio.rigs[away], RESTARTS_AT_THE_LEADERS), "{:?}", trio.rigs[away].notes);
    same_images(&trio);
    assert!(
        trio.rigs[away].broker.log(goes).is_none() && !trio.rigs[away].disk.contains_key(&goes)
    );
    let comes = trio.rigs[leader].log("comes", 0);
    assert!(trio.rigs[leader].broker.log(comes).is_some());
    for partition in 0..3 {
        let log = LogId { partition, ..stays };
        let leads: Vec<bool> = trio.rigs.iter().map(|rig| rig.broker.leads(log)).collect();
        let state = trio.rigs[leader].broker.image().partition(log).expect("it is there").clone();
        let by_image: Vec<bool> =
            (0..3).map(|at| state.leader.is_some_and(|id| id.0 as usize == at + 1)).collect();
        assert_eq!(leads, by_image, "{log:?}");
    }
    let led = (0..3).find(|at| trio.rigs[*at].broker.leads(stays)).expect("somebody leads it");
    let to = trio.rigs[led].produce("stays", -1, batch(&["a"]));
    trio.run(1_000);
    assert_eq!(trio.rigs[led].produced(to).error_code, ErrorCode::NONE);
    let ends: Vec<_> = trio.rigs.iter().map(|rig| rig.broker.log(stays).map(|l| l.end())).collect();
    assert_eq!(ends, [Some(Offset(1)); 3]);
}

fn create_on(trio: &mut Trio, at: usize, name: &str) {
    let topic = quipu_protocol::wire::messages::create_topics::CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 2,
        ..Default::default()
    };
    let request = quipu_protocol::wire::messages::create_topics::CreateTopicsRequest {
        topics: vec![topic],
        ..Default::default()
    };
    trio.rigs[at].send(request);
    trio.run(1_000);
}

#[test]
fn broker_registers_again_after_a_snapshot_with_an_older_run() {
    let mut trio = Trio::new();
    let away = trio.others()[0];
    let leader = trio.leader();
    let me = trio.rigs[away].broker.router.metadata.me();
    trio.cut_off.insert(away);
    // This registration was sent before the current run began, and arrives late.
    let mut late = trio.rigs[away]
        .broker
        .router
        .membership
        .lifecycle()
        .registration(&trio.rigs[away].broker.router.metadata);
    late.incarnation ^= 1;
    trio.rigs[leader].step(Input::Peer {
        from: me,
        message: PeerMessage::ToController(ToController::Register(late)),
    });
    trim_without(&mut trio, away);
    trio.cut_off.clear();
    trio.run(10_000);
    assert!(told(&trio.rigs[away], RESTARTS_AT_THE_LEADERS), "{:?}", trio.rigs[away].notes);
    let run = trio.rigs[away].broker.router.metadata.run().0;
    let known = &trio.rigs[leader].broker.image().brokers()[&me];
    assert!(known.incarnation == run && !known.fenced, "{known:?}");
}

#[test]
fn metadata_log_restarts_after_the_snapshot_is_synced() {
    let mut trio = Trio::new();
    let away = trio.others()[0];
    trio.crash(away);
    trim_without(&mut trio, away);
    trio.restart(away);
    trio.rigs[away].prompt = false;
    trio.rigs[away].complete(&[]);
    let is_snapshot = |op: &StoreOp| matches!(op, StoreOp::Snapshot { .. });
    let restarts =
        |rig: &Rig| rig.queued.iter().any(|(_, op)| matches!(op, StoreOp::Restart { .. }));
    for _ in 0..400 {
        trio.run(20);
        let rig = &mut trio.rigs[away];
        if rig.queued.iter().any(|(_, op)| is_snapshot(op)) {
            break;
        }
        rig.complete(&[]);
    }
    let rig = &mut trio.rigs[away];
    assert!(rig.queued.iter().any(|(_, op)| is_snapshot(op)) && !restarts(rig), "{:?}", rig.queued);
    let before = metadata(rig).1;
    rig.complete(&[]);
    assert!(restarts(rig), "{:?}", rig.queued);
    let log = rig.broker.log(LogId::METADATA).expect("the metadata log");
    assert!(log.start() > before && log.flushed() == Offset(0));
    rig.complete(&[]);
    let log = rig.broker.log(LogId::METADATA).expect("the metadata log");
    assert!(log.flushed() >= log.start());
}

#[test]
fn log_that_diverges_from_its_snapshot_restarts_after_it() {
    let mut trio = Trio::new();
    let first = trio.leader();
    // This leader appends records that no other broker receives: its log extends beyond the
    // snapshot of the others, which it has when it stops again.
    trio.cut_off.insert(first);
    (0..40).for_each(|n| trio.decide(1_000 + n));
    trio.crash(first);
    trio.cut_off.clear();
    trio.run(8_000);
    trio.decide(10);
    trio.run(1_000);
    let second = trio.leader();
    trio.keep_snapshot(second);
    let snapshot = trio.rigs[second].snapshot.clone();
    let at = snapshot.as_ref().expect("it is on disk").0;
    assert!(metadata(&trio.rigs[first]).1 > at);
    trio.rigs[first].snapshot = snapshot;
    trio.restart(first);
    assert!(told(&trio.rigs[first], RESTARTS_AT_ITS_OWN));
    assert_eq!(metadata(&trio.rigs[first]), (at, at));
    trio.run(8_000);
    assert_eq!(trio.known()[first], 10);
    same_images(&trio);
}
