//! The feature level: of a new cluster, of the data of earlier releases, and during an upgrade.

use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::quorum::ElectionState;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer};
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::record::iter::Record;
use quipu_protocol::record::{Batch, Records};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::unregister_broker::UnregisterBrokerRequest;
use quipu_step::interface::{Input, Note};
use quipu_step::peer::handshake::{Me, PeerIdentity};
use quipu_step::peer::message::PeerMessage;

use super::Rig;
use super::moving::{create, moves};
use super::samples::batch;
use super::trio::Trio;

#[test]
fn new_cluster_begins_at_the_newest_level() {
    assert_eq!(raises(&Trio::new().rigs[0]), [15]);
}

#[test]
fn level_rises_once_the_last_broker_is_upgraded() {
    let mut trio = with_older_third_broker();
    assert_eq!(raises(&trio.rigs[0]), [14]);

    trio.crash(2);
    trio.restart(2);
    greet(&mut trio);
    trio.run(20_000);

    assert_eq!(raises(&trio.rigs[2]), [14, 15]);
}

#[test]
fn level_rises_once_the_last_older_broker_is_unregistered() {
    let mut trio = with_older_third_broker();
    trio.crash(2);
    trio.run(20_000);
    assert_eq!(raises(&trio.rigs[0]), [14]);

    trio.rigs[0].send(UnregisterBrokerRequest { broker_id: 3 });
    trio.run(3_000);

    assert_eq!(raises(&trio.rigs[0]), [14, 15]);
}

#[test]
fn stopped_cluster_of_an_earlier_release_opens_whole() {
    for level in [1, 2, 13] {
        let mut trio = killed_at(level);
        let voters = trio.rigs[0].broker.image().voters().clone();
        let log = trio.rigs[0].log("t", 0);

        (0..3).for_each(|at| trio.restart(at));
        greet(&mut trio);
        trio.run(30_000);

        for rig in &trio.rigs {
            assert!(rig.broker.is_ready(), "level {level}");
            assert_eq!(raises(rig), [level, 14, 15]);
            assert_eq!(rig.broker.image().voters(), &voters, "level {level}");
            assert_eq!(rig.broker.image().partition(log).unwrap().isr.len(), 3);
            assert_eq!(rig.disk[&log].len(), 1);
        }
    }
}

#[test]
fn unassigned_log_waits_for_the_end_of_an_upgrade() {
    let mut trio = with_older_third_broker();
    let log = create(&mut trio, "moved", &[1], &[]);
    trio.rigs[0].produce("moved", -1, batch(&["record"]));

    trio.rigs[0].send(moves("moved", &[(0, Some(&[2]))]));
    trio.run(20_000);
    assert!(trio.rigs[0].disk.contains_key(&log) && trio.rigs[1].broker.leads(log));

    trio.crash(2);
    trio.restart(2);
    greet(&mut trio);
    trio.run(20_000);
    assert!(!trio.rigs[0].disk.contains_key(&log));
}

#[test]
fn elected_broker_does_not_raise_the_level_beside_an_older_release() {
    for is_before_1_0 in [false, true] {
        let mut trio = killed_at(13);
        (0..2).for_each(|at| trio.restart(at));

        if is_before_1_0 {
            (0..2).for_each(|at| trio.rigs[at].step(Input::TooOld { broker: BrokerId(3) }));
        } else {
            trio.rigs[2].broker.router.metadata.set_supported_level(FeatureLevel::OLDEST);
            greet(&mut trio);
        }
        trio.run(30_000);

        assert_eq!(trio.rigs[..2].iter().filter(|rig| has_refused(rig)).count(), 1);
        assert!(trio.rigs.iter().all(|rig| raises(rig) == [13]));
    }
}

#[test]
fn follower_refuses_an_unfinished_upgrade_unless_it_lags() {
    for lag in [0, 1] {
        let mut trio = killed_at(13);
        trio.restart(0);

        for _ in 0..30 {
            let rig = &mut trio.rigs[0];
            let Some(epoch) = rig.broker.quorum().map(|quorum| quorum.epoch) else { break };
            let high = rig.broker.router.metadata.log_end() + lag;
            let body = Body::Answer(QuorumAnswer::Records { batches: Vec::new(), high });
            let message = Message { correlation: 0, epoch, body };

            rig.step(Input::Peer { from: BrokerId(2), message: PeerMessage::Quorum(message) });
            trio.run(1_000);
        }

        assert_eq!(has_refused(&trio.rigs[0]), lag == 0);
    }
}

/// Returns a cluster that was formed with a broker of the previous release.
fn with_older_third_broker() -> Trio {
    let mut trio = Trio::of(3);
    (0..3).for_each(|at| trio.add(at));
    trio.rigs[2].broker.router.metadata.set_supported_level(FeatureLevel::OLDEST);

    greet(&mut trio);
    trio.run(30_000);
    trio
}

/// Returns a cluster with one record, whose brokers were all killed at an earlier level.
fn killed_at(level: u16) -> Trio {
    let mut trio = with_one_record();
    kill_at(&mut trio, level);
    trio
}

fn with_one_record() -> Trio {
    let mut trio = Trio::new();
    trio.create_on("t", &[1, 2, 3]);
    trio.rigs[0].produce("t", 1, batch(&["a"]));
    trio.run(1_000);
    trio
}

/// Kills all brokers, and gives their metadata this level.
fn kill_at(trio: &mut Trio, level: u16) {
    for at in 0..3 {
        trio.crash(at);
        let rig = &mut trio.rigs[at];
        let first = &mut rig.disk.get_mut(&LogId::METADATA).unwrap()[0];
        *first = with_level(first, FeatureLevel(level));

        // The first release stored no runs.
        if level == 1 {
            let election = ElectionState::decode(rig.election.as_ref().unwrap()).unwrap();
            rig.election = Some(election.encode().into());
        }
    }
}

/// Returns the first batch of a cluster with another level in its first record.
fn with_level(first: &Batch, level: FeatureLevel) -> Batch {
    let mut records = records_in(first);
    records[0] = MetadataRecord::FeatureLevelRaised { level };
    let entries: Vec<_> = records.iter().map(|it| (None, Some(it.encode().into()))).collect();

    let mut batch = BatchBuilder::plain(Timestamp(1), &entries);
    batch.stamp(Offset(0), first.header().leader_epoch);
    batch
}

fn records_in(batch: &Batch) -> Vec<MetadataRecord> {
    let decode = |record: Record| MetadataRecord::decode(&record.value.unwrap()).unwrap();

    Records::read_all(batch, 1 << 20).unwrap().into_iter().map(decode).collect()
}

/// Returns the levels in a broker's metadata log.
fn raises(rig: &Rig) -> Vec<u16> {
    let level_of = |record| match record {
        MetadataRecord::FeatureLevelRaised { level } => Some(level.0),
        _ => None,
    };

    rig.disk[&LogId::METADATA].iter().flat_map(records_in).filter_map(level_of).collect()
}

fn has_refused(rig: &Rig) -> bool {
    let is_refusal = |why: &str| why.contains("finish the upgrade to 1.0.0 first");

    rig.notes.iter().any(|note| matches!(note, Note::Refused(why) if is_refusal(why)))
}

/// Lets each broker greet the others, in the protocol of its release.
fn greet(trio: &mut Trio) {
    for from in 0..3 {
        let broker = &trio.rigs[from].broker;
        let Me { cluster, id, directory, incarnation, runs, address } = broker.me();
        let protocol = broker.router.metadata.supports().oldest_protocol();
        let by = PeerIdentity { id, cluster, directory, incarnation, protocol, runs, address };

        for to in trio.up().into_iter().filter(|to| *to != from) {
            trio.rigs[to].step(Input::Greeted { by: by.clone() });
        }
    }
}
