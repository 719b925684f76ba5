//! Coordinators whose logs have too few in-sync replicas: they answer reads, with committed state.

use quipu_protocol::ids::LogId;
use quipu_protocol::wire::messages::describe_groups::DescribeGroupsRequest;
use quipu_protocol::wire::messages::describe_transactions::DescribeTransactionsRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::list_groups::ListGroupsRequest;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_protocol::wire::messages::offset_commit::OffsetCommitRequest;
use quipu_protocol::wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::groups::{commit, committed, offset};
use super::replicas::{create, leader_of};
use super::transaction_failover::greet;
use super::trio::Trio;
use super::txn_requests::{find, identity, init};

/// A cluster whose coordinators need all three replicas.
struct World {
    trio: Trio,
    shard: LogId,
    coordinator: usize,
}

impl World {
    fn new(find: FindCoordinatorRequest, topic: &str) -> World {
        let mut trio = Trio::with(&[
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("transaction.state.log.min.isr", "3"),
            ("min.insync.replicas", "3"),
        ]);
        create(&mut trio, 0, "t", 1);
        greet(&mut trio, 0..3);
        trio.rigs[0].send(find);
        trio.run(2_000);

        let shard = trio.rigs[0].log(topic, 0);
        let coordinator = leader_of(&trio, 0, shard).expect("somebody leads it");
        World { trio, shard, coordinator }
    }

    /// Sends a request to the coordinator, and lets so much time pass for its answer.
    fn ask(&mut self, request: impl Into<Request>, ms: i64) -> Response {
        let to = self.trio.rigs[self.coordinator].send(request.into());
        self.trio.run(ms);
        self.trio.rigs[self.coordinator].answer(to)
    }

    /// Cuts a follower off.
    fn stall(&mut self) {
        let others = self.trio.others();
        let follower = others.into_iter().find(|at| *at != self.coordinator).expect("one of two");

        self.trio.cut_off.insert(follower);
    }

    /// Lets that follower catch up.
    fn resume(&mut self) {
        self.trio.cut_off.clear();
        greet(&mut self.trio, 0..3);
        self.trio.run(20_000);

        let log = self.trio.rigs[self.coordinator].broker.log(self.shard).expect("it leads it");
        assert_eq!(log.high_watermark(), log.end(), "everything is committed");
    }

    /// Returns the listed transactional ids, and the epoch of the id x.
    fn transactions(&mut self) -> (Vec<String>, i16) {
        let list = ListTransactionsRequest { duration_filter: -1, ..Default::default() };
        let describe = DescribeTransactionsRequest { transactional_ids: vec!["x".into()] };
        let Response::ListTransactions(listed) = self.ask(list, 0) else { panic!("another") };
        let Response::DescribeTransactions(x) = self.ask(describe, 0) else { panic!("another") };

        let ids = listed.transaction_states.into_iter().map(|state| state.transactional_id);
        (ids.collect(), x.transaction_states[0].producer_epoch)
    }

    /// Returns the listed groups, and the offset of the group g.
    fn groups(&mut self) -> (Vec<String>, Option<i64>) {
        let list = ListGroupsRequest::default();
        let Response::ListGroups(listed) = self.ask(list, 0) else { panic!("another answer") };

        let ids = listed.groups.into_iter().map(|group| group.group_id);
        (ids.collect(), offset(&mut self.trio.rigs[self.coordinator]).1)
    }
}

#[test]
fn transactions_are_listed_and_described_as_they_are_committed() {
    let mut world = World::new(find("x"), "__transaction_state");
    identity(world.ask(init("x"), 500)).expect("all replicas are in sync");

    world.stall();
    for id in ["x", "y", "x"] {
        let refused = identity(world.ask(init(id), 6_000));
        assert_eq!(refused, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    }
    assert_eq!(world.transactions(), (vec!["x".into()], 0));

    world.resume();
    assert_eq!(world.transactions(), (vec!["x".into(), "y".into()], 2));
}

#[test]
fn groups_and_offsets_are_read_as_they_are_committed() {
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    let mut world = World::new(find, "__consumer_offsets");
    assert_eq!(committed(world.ask(commit(3), 500)), ErrorCode::NONE);

    world.stall();
    for request in [commit(7), OffsetCommitRequest { group_id: "h".into(), ..commit(1) }, commit(8)]
    {
        assert_eq!(committed(world.ask(request, 6_000)), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }
    assert_eq!(world.groups(), (vec!["g".into()], Some(3)));

    let describe = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
    let Response::DescribeGroups(described) = world.ask(describe, 0) else { panic!("another") };
    assert_eq!(described.groups[0].group_state, "Empty");

    let groups = vec![OffsetFetchRequestGroup { group_id: "g".into(), ..Default::default() }];
    let stable = OffsetFetchRequest { groups, require_stable: true, ..Default::default() };
    let Response::OffsetFetch(fetched) = world.ask(stable, 6_000) else { panic!("another") };
    assert_eq!(fetched.groups[0].error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);

    world.resume();
    assert_eq!(world.groups(), (vec!["g".into(), "h".into()], Some(8)));
}
