//! Transactions in a cluster: coordinators, leaders and messages that are lost on the way.

use quipu_base::caller::Caller;
use quipu_log::replica::messages::Incarnation;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::wire::frame::{RequestHeader, encode_request};
use quipu_protocol::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Out, Response};
use quipu_step::interface::{Input, ProduceTopic, Request};
use quipu_step::peer::frames;
use quipu_step::peer::handshake::{Me, PeerIdentity, SPEAKS};
use quipu_step::peer::message::{PeerMessage, RequestId};
use quipu_step::peer::request_details::RequestDetails;

use super::replicas::{create, leader_of};
use super::trio::Trio;
use super::txn_requests::*;

const NONE: ErrorCode = ErrorCode::NONE;

/// A cluster with the topic t, and the producer of the transactional id x.
struct World {
    trio: Trio,
    by: Identity,
    /// The logs of the topic and of the coordinator.
    log: LogId,
    shard: LogId,
}

impl World {
    fn new() -> World {
        let mut trio = Trio::with(&[("transaction.state.log.num.partitions", "1")]);
        create(&mut trio, 0, "t", 1);
        greet(&mut trio, 0..3);
        trio.rigs[0].send(find("x"));
        trio.run(2_000);
        let log = trio.rigs[0].log("t", 0);
        let shard = trio.rigs[0].log("__transaction_state", 0);
        let mut world = World { trio, by: (-1, -1), log, shard };
        world.part();
        let to = world.ask(None, init("x").into());
        world.by = identity(world.answer(None, to)).expect("the coordinator answers");
        world
    }

    /// Lets different brokers lead the topic and the coordinator's log.
    fn part(&mut self) {
        if self.leader(Some(0)) == self.leader(None) {
            let leader = self.leader(None);
            self.trio.crash(leader);
            self.trio.run(12_000);
            self.trio.restart(leader);
            self.trio.run(12_000);
            create(&mut self.trio, leader, "u", 1);
        }
    }

    /// Returns who leads the topic, or the coordinator for `None`.
    fn leader(&self, partition: Option<i32>) -> usize {
        let log = if partition.is_some() { self.log } else { self.shard };
        let up = self.trio.up()[0];
        leader_of(&self.trio, up, log).expect("somebody leads it")
    }

    fn ask(&mut self, at: Option<i32>, request: quipu_protocol::wire::Request) -> Caller {
        let leader = self.leader(at);
        let version = if request.key() == ApiKey::AddPartitionsToTxn { 3 } else { 4 };
        self.trio.rigs[leader].send_in(version, request)
    }

    fn answer(&mut self, at: Option<i32>, to: Caller) -> Response {
        self.trio.run(500);
        let leader = self.leader(at);
        self.trio.rigs[leader].answer(to)
    }

    /// Begins a transaction with one record.
    fn begin(&mut self, sequence: i32) {
        let to = self.ask(None, add("x", self.by, "t").into());
        assert_eq!(error(self.answer(None, to)), NONE);
        assert_eq!(self.write(sequence), NONE);
    }

    fn write(&mut self, sequence: i32) -> ErrorCode {
        let leader = self.leader(Some(0));
        let request = produce("x", batch(self.by, sequence, "v"));
        let to =
            self.trio.rigs[leader].send_as("test", request, VersionFlags::of(ApiKey::Produce, 11));
        error(self.answer(Some(0), to))
    }

    /// Commits a transaction. Returns its first marker, which was delayed and then sent again.
    fn late_marker(&mut self) -> PeerMessage {
        self.begin(0);
        let to = self.ask(None, end("x", self.by, true).into());
        self.trio.loses_requests = true;
        let late = loop {
            self.trio.run(1);
            if let Some(late) = self.trio.lost_requests.pop() {
                break late;
            }
        };
        self.trio.loses_requests = false;
        self.trio.run(5_000);
        assert_eq!(error(self.answer(None, to)), NONE);
        late
    }

    /// Sends the topic's leader a commit of transaction version 2, as after a recovery.
    fn commit_after_recovery(&mut self, producer_epoch: i16) {
        let marker = WritableTxnMarker {
            producer_id: self.by.0,
            producer_epoch,
            transaction_result: true,
            topics: vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }],
            coordinator_epoch: 100,
            transaction_version: 2,
        };
        let api_key = ApiKey::WriteTxnMarkers;
        let version = frames::version(api_key);
        let header = RequestHeader { api_key, version, correlation_id: 0, client_id: None };

        let mut out = Out::new();
        let request = WriteTxnMarkersRequest { markers: vec![marker] }.into();
        encode_request(&mut out, &header, &request).expect("the request fits its version");

        let leader = self.leader(Some(0));
        let Me { id: from, incarnation, .. } = self.trio.rigs[(leader + 1) % 3].broker.me();
        let message = PeerMessage::DetailedRequest {
            id: RequestId { run: Incarnation(incarnation), number: 1_000, settled: 0 },
            frame: frames::joined(out),
            details: RequestDetails { begins: Some(Vec::new()), ..RequestDetails::default() },
        };

        self.trio.rigs[leader].step(Input::Peer { from, message });
        self.trio.run(1_000);
    }

    /// Returns the last stable offset and the log end offset of the topic.
    fn ends(&self) -> (i64, i64) {
        let log = self.trio.rigs[self.leader(Some(0))].broker.log(self.log).expect("it leads it");
        (log.last_stable_offset().0, log.end().0)
    }
}

/// Lets brokers greet each other.
pub(super) fn greet(trio: &mut Trio, brokers: std::ops::Range<usize>) {
    let all: Vec<Me> = trio.rigs[brokers.clone()].iter().map(|rig| rig.broker.me()).collect();
    for rig in &mut trio.rigs[brokers] {
        for Me { cluster, id, directory, incarnation, runs, .. } in all.iter().cloned() {
            let by = PeerIdentity {
                id,
                cluster,
                directory,
                incarnation,
                protocol: SPEAKS,
                runs,
                address: None,
            };
            rig.step(Input::Greeted { by });
        }
    }
    trio.run(5_000);
}

#[test]
fn transaction_spans_several_brokers() {
    let mut world = World::new();
    world.begin(0);
    assert_eq!(world.ends(), (0, 1));
    let to = world.ask(None, end("x", world.by, true).into());
    assert_eq!(error(world.answer(None, to)), NONE);
    assert_eq!(world.ends(), (2, 2));
}

#[test]
fn lost_marker_is_sent_again() {
    let mut world = World::new();
    world.begin(0);
    world.trio.loses_requests = true;
    let to = world.ask(None, end("x", world.by, true).into());
    assert_eq!(error(world.answer(None, to)), NONE, "the decision is committed");
    assert_eq!(world.ends(), (0, 1), "the marker is lost");
    let to = world.ask(None, add("x", world.by, "t").into());
    assert_eq!(error(world.answer(None, to)), ErrorCode::CONCURRENT_TRANSACTIONS);
    world.trio.loses_requests = false;
    world.trio.run(5_000);
    assert_eq!(world.ends(), (2, 2));
    world.begin(1);
}

#[test]
fn next_coordinator_writes_the_markers_of_a_committed_decision() {
    for committed in [true, false] {
        let mut world = World::new();
        world.begin(0);
        world.trio.loses_requests = true;
        let to = world.ask(None, end("x", world.by, committed).into());
        assert_eq!(error(world.answer(None, to)), NONE);
        let before = world.leader(None);
        world.trio.crash(before);
        world.trio.loses_requests = false;
        world.trio.run(12_000);
        assert_ne!(world.leader(None), before);
        assert_eq!(world.ends(), (2, 2));
        let aborted =
            world.trio.rigs[world.leader(Some(0))].broker.log(world.log).expect("it leads it");
        assert_eq!(aborted.aborted(Offset(0), Offset(2)).len(), usize::from(!committed));
        world.begin(1);
    }
}

#[test]
fn transaction_continues_after_the_leader_of_its_partition_fails() {
    let mut world = World::new();
    world.begin(0);
    let before = world.leader(Some(0));
    world.trio.crash(before);
    world.trio.run(12_000);
    assert_ne!(world.leader(Some(0)), before);
    assert_eq!((world.write(1), world.ends()), (NONE, (0, 2)));
    let to = world.ask(None, end("x", world.by, true).into());
    assert_eq!(error(world.answer(None, to)), NONE);
    assert_eq!(world.ends(), (3, 3));
}

#[test]
fn write_is_refused_with_a_retriable_error_while_the_coordinator_is_silent() {
    let mut world = World::new();
    let to = world.ask(None, add("x", world.by, "t").into());
    assert_eq!(error(world.answer(None, to)), NONE);
    world.trio.loses_requests = true;
    let leader = world.leader(Some(0));
    let request = produce("x", batch(world.by, 0, "v"));
    let to =
        world.trio.rigs[leader].send_as("test", request, VersionFlags::of(ApiKey::Produce, 11));
    world.trio.run(4_000);
    assert_eq!(error(world.trio.rigs[leader].answer(to)), ErrorCode::NOT_ENOUGH_REPLICAS);
    world.trio.loses_requests = false;
    assert_eq!((world.write(0), world.ends()), (NONE, (0, 1)));
}

#[test]
fn marker_that_arrives_late_does_not_end_the_next_transaction() {
    let mut world = World::new();
    let late = world.late_marker();
    let coordinator = world.leader(None);
    let leader = world.leader(Some(0));
    world.begin(1);
    assert_eq!(world.ends(), (2, 3));
    let from = BrokerId(coordinator as i32 + 1);
    world.trio.rigs[leader].step(Input::Peer { from, message: late });
    world.trio.run(1_000);
    assert_eq!(world.ends(), (2, 3), "the second transaction is still open");
}

#[test]
fn commit_after_a_recovery_ends_only_the_transaction_of_its_epoch() {
    for (raised_by, ends) in [(1, (2, 2)), (2, (0, 1))] {
        let mut world = World::new();
        world.begin(0);

        world.commit_after_recovery(world.by.1 + raised_by);
        assert_eq!(world.ends(), ends, "the marker raises the epoch by {raised_by}");
    }
}

#[test]
fn write_is_refused_if_its_transaction_ends_while_the_coordinator_is_asked_about_another_partition()
{
    let mut world = World::new();
    let leader = world.leader(Some(0));
    let coordinator = world.leader(None);
    create(&mut world.trio, leader, "s", 3);
    let is_here = |p: &i32| {
        leader_of(&world.trio, leader, world.trio.rigs[leader].log("s", *p)) == Some(leader)
    };
    let other = (0..3).find(is_here).expect("each broker leads one");
    world.begin(0);
    let Request::Produce(mut writes) = produce("x", batch(world.by, 1, "late")) else { panic!() };
    let partitions = vec![(other, Ok(batch(world.by, 0, "late")))];
    writes.topics.push(ProduceTopic { name: "s".into(), id: None, partitions });
    // Partition 0 of t is in the transaction already, so the question is about the other partition
    // only.
    world.trio.loses_requests = true;
    let version_flags = VersionFlags::of(ApiKey::Produce, 11);
    let to = world.trio.rigs[leader].send_as("test", Request::Produce(writes), version_flags);
    world.trio.run(1);
    let question = world.trio.lost_requests.pop().expect("the coordinator is asked");
    world.trio.loses_requests = false;
    let ending = world.ask(None, end("x", world.by, true).into());
    assert_eq!(error(world.answer(None, ending)), NONE);
    assert_eq!(world.ends(), (2, 2));
    let from = BrokerId(leader as i32 + 1);
    world.trio.rigs[coordinator].step(Input::Peer { from, message: question });
    world.trio.run(1_000);
    let Response::Produce(r) = world.trio.rigs[leader].answer(to) else { panic!() };
    let codes: Vec<ErrorCode> =
        r.responses.iter().map(|t| t.partition_responses[0].error_code).collect();
    assert_eq!(codes, [ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::TRANSACTION_ABORTABLE]);
    assert_eq!(world.ends(), (2, 2), "nothing hangs");
}

#[test]
fn request_of_an_earlier_run_does_not_let_old_ones_count_as_new() {
    let mut world = World::new();
    let late = world.late_marker();
    let PeerMessage::Request { id, frame } = late.clone() else { panic!("{late:?}") };
    let earlier = RequestId { run: Incarnation(id.run.0 + 1), ..id };
    world.begin(1);
    let from = BrokerId(world.leader(None) as i32 + 1);
    let leader = world.leader(Some(0));
    for message in [PeerMessage::Request { id: earlier, frame }, late] {
        world.trio.rigs[leader].step(Input::Peer { from, message });
        world.trio.run(1_000);
        assert_eq!(world.ends(), (2, 3), "the second transaction is still open");
    }
}

#[test]
fn next_transaction_waits_for_the_markers_of_the_last_one() {
    let mut world = World::new();
    world.begin(0);
    world.trio.loses_requests = true;
    let coordinator = world.leader(None);
    let to = world.trio.rigs[coordinator].send_in(5, end("x", world.by, true));
    let Response::EndTxn(r) = world.answer(None, to) else { panic!() };
    world.by = (r.producer_id, r.producer_epoch);
    world.trio.run(2_550);
    world.trio.loses_requests = false;
    // The lost marker is sent again 100 ms after its response is overdue.
    let leader = world.leader(Some(0));
    let request = produce("x", batch(world.by, 0, "v"));
    let to =
        world.trio.rigs[leader].send_as("test", request, VersionFlags::of(ApiKey::Produce, 12));
    assert_eq!(error(world.answer(Some(0), to)), NONE);
    assert_eq!(world.ends(), (2, 3));
}
