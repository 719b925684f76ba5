//! Brokers that share one metadata log: all of them learn what one decides, whichever of them dies.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::record::Batch;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::error::ErrorCode;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_step::interface::Note;

use super::replicas::coordinator;
use super::trio::Trio;

#[test]
fn committed_metadata_and_voters_are_known_to_all() {
    let mut trio = Trio::new();
    trio.decide(10);
    trio.run(3_000);
    assert_eq!(trio.known(), [10, 10, 10]);
    let images: Vec<_> = trio.rigs.iter().map(|rig| rig.broker.router.metadata.image()).collect();
    assert_eq!(images[0].voters().len(), 3);
    assert_eq!(images[0].encode(), images[1].encode());
    assert_eq!(images[0].encode(), images[2].encode());
    let leader = BrokerId(trio.leader() as i32 + 1);
    assert_eq!(images[0].metadata_leader().map(|(id, _)| id), Some(leader));
}

#[test]
fn next_leader_keeps_committed_metadata_and_truncates_the_rest() {
    let mut trio = Trio::new();
    trio.decide(10);
    trio.run(3_000);
    let first = trio.leader();
    let others = trio.others();
    // The leader appends one more record that no other broker receives.
    trio.decide(99);
    trio.crash(first);
    let kept = trio.rigs[first].disk[&LogId::METADATA].len();
    trio.run(8_000);
    let second = trio.leader();
    assert!(others.contains(&second));
    trio.decide(20);
    trio.restart(first);
    assert_eq!(trio.rigs[first].disk[&LogId::METADATA].len(), kept, "its last one is still there");
    trio.run(5_000);
    assert_eq!(trio.known(), [20, 20, 20]);
    let log = |trio: &Trio, at: usize| {
        let batches = trio.rigs[at].disk[&LogId::METADATA].iter();
        batches.map(|batch| batch.to_bytes()).collect::<Vec<_>>()
    };
    assert_eq!(log(&trio, first), log(&trio, second), "on disk as well");
}

#[test]
fn metadata_is_committed_once_a_majority_has_synced_it() {
    let mut trio = Trio::new();
    for at in trio.others() {
        trio.rigs[at].prompt = false;
    }
    trio.decide(10);
    trio.run(300);
    assert_eq!(trio.known(), [0, 0, 0], "all have it, but only one of them on disk");
    let one = trio.others()[0];
    trio.rigs[one].complete(&[]);
    trio.run(300);
    let leader = trio.leader();
    assert_eq!(trio.known()[leader], 10);
}

#[test]
fn metadata_on_a_leaders_full_disk_is_committed_everywhere_or_nowhere() {
    let mut trio = Trio::new();
    let first = trio.leader();
    let epoch =
        |trio: &Trio| trio.rigs[trio.leader()].broker.router.membership.quorum().map(|q| q.epoch());
    let before = epoch(&trio);
    trio.others().into_iter().for_each(|at| trio.rigs[at].prompt = false);
    trio.rigs[first].prompt = false;
    trio.decide(10);
    trio.rigs[first].complete(&[LogId::METADATA]);
    for rig in &mut trio.rigs {
        rig.prompt = true;
        rig.complete(&[]);
    }
    trio.run(8_000);
    // The others may have received the record before the leader's disk refused it.
    let known = trio.known();
    assert!(known == [0, 0, 0] || known == [10, 10, 10], "{known:?}");
    assert!(epoch(&trio) > before);
}

#[test]
fn node_with_a_wrong_leader_epoch_copies_the_metadata_again() {
    let mut trio = Trio::new();
    trio.decide(10);
    trio.run(3_000);
    let log = |trio: &Trio, at: usize| trio.rigs[at].disk[&LogId::METADATA].clone();
    let before = log(&trio, 0);
    let damaged = trio.others()[0];
    trio.crash(damaged);
    let batch = &mut trio.rigs[damaged].disk.get_mut(&LogId::METADATA).unwrap()[1];
    batch.stamp(batch.header().base_offset, LeaderEpoch(1 << 25));
    trio.restart(damaged);
    trio.run(8_000);
    let is_reported =
        |note: &Note| matches!(note, Note::Warn(why) if why.contains("leader epoch is 33554432"));
    assert!(trio.rigs[damaged].notes.iter().any(is_reported));

    let bytes = |log: Vec<Batch>| log.iter().map(Batch::to_bytes).collect::<Vec<_>>();
    let intact = (0..3).find(|at| *at != damaged && *at != 0).unwrap_or(0);
    assert!(bytes(log(&trio, intact)).starts_with(&bytes(before)), "nothing of theirs is cut");
    assert_eq!(bytes(log(&trio, damaged)), bytes(log(&trio, intact)));

    trio.decide(20);
    trio.run(3_000);
    assert_eq!(trio.known(), [20, 20, 20]);
}

#[test]
fn committed_metadata_survives_a_full_restart() {
    let mut trio = Trio::new();
    trio.decide(10);
    trio.run(3_000);
    (0..3).for_each(|at| trio.crash(at));
    (0..3).for_each(|at| trio.restart(at));
    trio.run(8_000);
    assert_eq!(trio.known(), [10, 10, 10]);
    trio.decide(20);
    trio.run(3_000);
    assert_eq!(trio.known(), [20, 20, 20]);
}

#[test]
fn voter_with_an_emptied_disk_gets_its_vote_back() {
    let mut trio = Trio::new();
    trio.decide(10);
    trio.run(3_000);
    for wiped in 0..3 {
        trio.crash(wiped);
        trio.run(8_000);
        trio.restart_over(wiped, None);
        trio.run(12_000);
        let directory =
            trio.rigs[wiped].broker.router.membership.lifecycle().identity().directory_id;
        for rig in &trio.rigs {
            let voters = rig.broker.image().voters();
            assert_eq!(voters.len(), 3);
            assert_eq!(voters[&BrokerId(wiped as i32 + 1)], directory, "{:?}", rig.notes);
        }
    }
    // All three disks have been replaced by now. What was committed at first survives, whichever
    // broker is away.
    for away in 0..3 {
        trio.crash(away);
        trio.run(8_000);
        assert_eq!(trio.known()[trio.leader()], 10);
        trio.restart(away);
        trio.run(8_000);
    }
}

#[test]
fn emptied_voter_has_no_vote_before_it_has_caught_up() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    let [wiped, other] = trio.others()[..] else { unreachable!("three of them") };
    trio.crash(wiped);
    trio.crash(other);
    trio.restart_over(wiped, None);
    trio.run(20_000);
    assert!(
        !trio.rigs[leader].broker.router.membership.quorum().unwrap().is_leader(),
        "one vote of three is no majority"
    );
    trio.restart(other);
    trio.run(12_000);
    assert_eq!(trio.rigs[leader].broker.image().voters().len(), 3);
    assert_ne!(
        trio.rigs[leader].broker.image().voters()[&BrokerId(wiped as i32 + 1)],
        [wiped as u8 + 1; 16]
    );
}

#[test]
fn topic_exists_once_it_is_committed() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    coordinator(&mut trio, leader);
    trio.cut_off.insert(leader);
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let asked = [0, 1].map(|_| trio.rigs[leader].send(request.clone()));
    // Answers that contain only committed metadata do not wait: clients use them to find another
    // broker.
    let keys = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    assert!(matches!(trio.rigs[leader].ask(keys), Response::FindCoordinator(_)));
    assert!(matches!(trio.rigs[leader].ask(MetadataRequest::default()), Response::Metadata(_)));
    trio.run(8_000);
    // The request was never decided, and nobody knows that yet.
    let rig = &trio.rigs[leader];
    assert!(rig.replies.is_empty() && rig.closed.is_empty(), "{:?} {:?}", rig.replies, rig.closed);
    trio.cut_off.clear();
    trio.run(8_000);
    assert_ne!(trio.leader(), leader);
    for (to, expected) in asked.into_iter().zip([ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS])
    {
        let Response::CreateTopics(told) = trio.rigs[leader].answer(to) else {
            panic!("not an answer")
        };
        assert_eq!(told.topics[0].error_code, expected, "the next controller has decided");
    }
}
