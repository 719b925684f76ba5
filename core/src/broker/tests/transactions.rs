//! Transactions on a single broker: what consumers see of them, and which writes are refused.

use quipu_protocol::wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use quipu_protocol::wire::messages::describe_transactions::DescribeTransactionsRequest;
use quipu_protocol::wire::messages::fetch::FetchRequest;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use quipu_protocol::wire::messages::txn_offset_commit::TxnOffsetCommitRequest;
use quipu_protocol::wire::records::Records;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::interface::Request;

use super::Rig;
use super::start::restart;
use super::txn_requests::*;

const NONE: ErrorCode = ErrorCode::NONE;

/// A broker with the topic t, and the producer of the transactional id x.
fn rig() -> (Rig, Identity) {
    let mut rig = Rig::new(&[("transaction.state.log.num.partitions", "2")]);
    rig.create("t", 1, &[]);
    rig.ask(find("x"));
    let by = identity(rig.ask(init("x"))).expect("the coordinator is here");
    (rig, by)
}

impl Rig {
    fn write(&mut self, id: &str, batch: quipu_protocol::record::Batch) -> ErrorCode {
        let to = self.send_as("test", produce(id, batch), VersionFlags::of(ApiKey::Produce, 11));
        error(self.answer(to))
    }

    /// Begins a transaction with one record.
    fn begin(&mut self, by: Identity, sequence: i32, value: &str) {
        assert_eq!(error(self.ask_in(3, add("x", by, "t"))), NONE);
        assert_eq!(self.write("x", batch(by, sequence, value)), NONE);
    }

    /// Reads the topic t with `read_committed`. Returns the number of batches, the last stable
    /// offset, and the first offsets of aborted transactions.
    fn read_committed(&mut self) -> (usize, i64, Vec<i64>) {
        let request =
            FetchRequest { isolation_level: 1, max_wait_ms: 0, ..self.fetch_from("t", 0) };
        let Response::Fetch(mut r) = self.ask(request) else { panic!() };
        let data = r.responses.remove(0).partitions.remove(0);
        let Some(Records::Held(chunks)) = data.records else { panic!("the records are in memory") };
        let aborted = data.aborted_transactions.expect("a list for read_committed");
        (chunks.len(), data.last_stable_offset, aborted.iter().map(|a| a.first_offset).collect())
    }

    fn latest(&mut self, isolation_level: i8) -> i64 {
        let partition =
            ListOffsetsPartition { timestamp: -1, current_leader_epoch: -1, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: vec![partition] }];
        let request = ListOffsetsRequest { isolation_level, topics, ..Default::default() };
        let Response::ListOffsets(r) = self.ask(request) else { panic!() };
        r.topics[0].partitions[0].offset
    }

    /// Returns the committed offset of the group g in the topic t, and its error.
    fn offset(&mut self, require_stable: bool) -> (ErrorCode, i64) {
        let topic = OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let topics = Some(vec![topic]);
        let groups =
            vec![OffsetFetchRequestGroup { group_id: "g".into(), topics, ..Default::default() }];
        let request = OffsetFetchRequest { groups, require_stable, ..Default::default() };
        let Response::OffsetFetch(r) = self.ask_in(9, request) else { panic!() };
        let partition = &r.groups[0].topics[0].partitions[0];
        (partition.error_code, partition.committed_offset)
    }

    fn state(&mut self, id: &str) -> String {
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        let Response::DescribeTransactions(r) = self.ask(request) else { panic!() };
        r.transaction_states[0].transaction_state.clone()
    }
}

#[test]
fn committed_readers_stop_at_the_open_transaction() {
    let (mut rig, by) = rig();
    rig.begin(by, 0, "a");
    assert_eq!(rig.read_committed(), (0, 0, vec![]));
    assert_eq!((rig.latest(1), rig.latest(0)), (0, 1));
    let topic = TopicRequest { name: "t".into(), partition_indexes: vec![0] };
    let Response::DescribeProducers(r) = rig.ask(DescribeProducersRequest { topics: vec![topic] })
    else {
        panic!()
    };
    assert_eq!(r.topics[0].partitions[0].active_producers[0].current_txn_start_offset, 0);
    assert_eq!(error(rig.ask_in(4, end("x", by, true))), NONE);
    assert_eq!(rig.read_committed(), (2, 2, vec![]), "the record and its marker");
    assert_eq!(rig.state("x"), "CompleteCommit");
}

#[test]
fn committed_readers_are_told_of_aborted_transactions() {
    let (mut rig, by) = rig();
    rig.begin(by, 0, "a");
    assert_eq!(error(rig.ask_in(4, end("x", by, false))), NONE);
    rig.begin(by, 1, "b");
    assert_eq!(error(rig.ask_in(4, end("x", by, true))), NONE);
    assert_eq!(rig.read_committed(), (4, 4, vec![0]));
}

#[test]
fn late_batch_does_not_begin_a_transaction() {
    let (mut rig, by) = rig();
    rig.begin(by, 0, "a");
    assert_eq!(error(rig.ask_in(4, end("x", by, false))), NONE);
    assert_eq!(rig.write("x", batch(by, 1, "late")), ErrorCode::TRANSACTION_ABORTABLE);
    let to = rig.send_as(
        "test",
        produce("x", batch(by, 1, "late")),
        VersionFlags::of(ApiKey::Produce, 10),
    );
    assert_eq!(error(rig.answer(to)), ErrorCode::INVALID_TXN_STATE, "old clients know no other");
    assert_eq!(rig.read_committed(), (2, 2, vec![0]), "nothing hangs");
}

#[test]
fn batch_that_arrives_behind_its_marker_is_refused() {
    let (mut rig, by) = rig();
    assert_eq!(error(rig.ask_in(3, add("x", by, "t"))), NONE);
    rig.prompt = false;
    // The decision and the marker are written before the disk confirms anything to the coordinator.
    let ending = rig.send_in(4, end("x", by, false));
    let late = rig.send_as(
        "test",
        produce("x", batch(by, 0, "late")),
        VersionFlags::of(ApiKey::Produce, 11),
    );
    rig.prompt = true;
    rig.complete(&[]);
    rig.pass_ms(100);
    assert_eq!(error(rig.answer(ending)), NONE);
    let refused = error(rig.answer(late));
    assert_eq!(refused, ErrorCode::NOT_ENOUGH_REPLICAS, "the transaction is ending");
    assert_eq!(rig.latest(1), rig.latest(0), "nothing hangs");
}

#[test]
fn new_producer_fences_the_old_one_and_aborts_its_transaction() {
    let (mut rig, zombie) = rig();
    rig.begin(zombie, 0, "a");
    let by = identity(rig.ask(init("x"))).expect("answered once the transaction is aborted");
    assert_eq!((by.0, by.1 > zombie.1), (zombie.0, true));
    assert_eq!(rig.write("x", batch(zombie, 1, "b")), ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(error(rig.ask_in(4, end("x", zombie, true))), ErrorCode::PRODUCER_FENCED);
    assert_eq!(error(rig.ask_in(1, end("x", zombie, true))), ErrorCode::INVALID_PRODUCER_EPOCH);
    rig.begin(by, 0, "c");
    assert_eq!(error(rig.ask_in(4, end("x", by, true))), NONE);
    assert_eq!(rig.read_committed(), (4, 4, vec![0]));
}

#[test]
fn next_transaction_begins_once_the_last_one_has_its_markers() {
    let (mut rig, by) = rig();
    rig.begin(by, 0, "a");
    rig.prompt = false;
    let ending = rig.send_in(4, end("x", by, true));
    let next = rig.send_in(3, add("x", by, "t"));
    assert!(!rig.replies.contains_key(&next), "no marker is written yet");
    rig.prompt = true;
    rig.complete(&[]);
    assert_eq!((error(rig.answer(ending)), error(rig.answer(next))), (NONE, NONE));
    assert_eq!(rig.state("x"), "Ongoing");
}

#[test]
fn transaction_open_at_a_restart_is_aborted_when_it_times_out() {
    let (mut rig, by) = rig();
    rig.begin(by, 0, "a");
    let mut rig = restart(rig);
    rig.wake();
    assert_eq!((rig.latest(1), rig.state("x").as_str()), (0, "Ongoing"));
    rig.pass_ms(50_000);
    assert_eq!(rig.latest(1), 0, "its timeout is 60 s");
    rig.pass_ms(25_000);
    assert_eq!((rig.latest(1), rig.state("x").as_str()), (2, "CompleteAbort"));
}

#[test]
fn offsets_in_a_transaction_count_once_it_is_committed() {
    let (mut rig, by) = rig();
    rig.ask(quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest::default());
    let refused = error(rig.ask_in(4, commit_offset("x", by, "g", 7)));
    assert_eq!(refused, ErrorCode::TRANSACTION_ABORTABLE, "the group was not added");
    for (offset, committed, seen) in [(7, true, 7), (8, false, 7)] {
        assert_eq!(error(rig.ask(add_offsets("x", by, "g"))), NONE);
        assert_eq!(error(rig.ask_in(4, commit_offset("x", by, "g", offset))), NONE);
        let before = if offset == 7 { -1 } else { 7 };
        assert_eq!(rig.offset(false), (NONE, before));
        assert_eq!(rig.offset(true), (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1));
        rig = restart(rig);
        rig.wake();
        assert_eq!(
            rig.offset(true),
            (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1),
            "also after a restart"
        );
        assert_eq!(error(rig.ask_in(4, end("x", by, committed))), NONE);
        assert_eq!(rig.offset(true), (NONE, seen));
    }
    let mut rig = restart(rig);
    rig.wake();
    assert_eq!(rig.offset(true), (NONE, 7));
}

#[test]
fn offsets_in_a_transaction_name_topics_by_id_from_version_6_on() {
    let (mut rig, by) = rig();
    rig.ask(quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest::default());
    let known = rig.log("t", 0).topic;
    let unknown = quipu_protocol::ids::TopicId([9; 16]);

    let mut request = commit_offset("x", by, "g", 7);
    request.topics[0].name.clear();
    request.topics[0].topic_id = unknown;
    assert_eq!(error(rig.ask(request.clone())), ErrorCode::UNKNOWN_TOPIC_ID);

    request.topics.push(request.topics[0].clone());
    request.topics[0].topic_id = known;
    let of_missing_group = TxnOffsetCommitRequest { generation_id: 3, ..request.clone() };
    assert_eq!(error(rig.ask(of_missing_group)), ErrorCode::GROUP_ID_NOT_FOUND);

    let Response::TxnOffsetCommit(r) = rig.ask(request) else { panic!() };
    let results: Vec<_> =
        r.topics.iter().map(|t| (t.topic_id, t.partitions[0].error_code)).collect();
    assert_eq!(results, [(known, NONE), (unknown, ErrorCode::UNKNOWN_TOPIC_ID)]);

    assert_eq!(error(rig.ask(end("x", by, true))), NONE);
    assert_eq!(rig.offset(true), (NONE, 7));
}

#[test]
fn batches_of_one_producer_stay_in_order_while_the_coordinator_is_asked() {
    let (mut rig, by) = rig();
    assert_eq!(error(rig.ask_in(3, add("x", by, "t"))), NONE);
    rig.prompt = false;
    let sent: Vec<_> = (0..3)
        .map(|sequence| {
            let request = produce("x", batch(by, sequence, "v"));
            rig.send_as("test", request, VersionFlags::of(ApiKey::Produce, 11))
        })
        .collect();
    rig.prompt = true;
    rig.complete(&[]);
    let codes: Vec<ErrorCode> = sent.into_iter().map(|to| error(rig.answer(to))).collect();
    assert_eq!(codes, [NONE; 3]);
}

#[test]
fn transactional_batch_needs_its_id_and_all_replicas() {
    let (mut rig, by) = rig();
    let to = rig.produce("t", -1, batch(by, 0, "a"));
    assert_eq!(rig.produced(to).error_code, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    let Request::Produce(mut once) = produce("x", batch(by, 0, "a")) else { panic!() };
    once.acks = 1;
    let to = rig.send_as("test", Request::Produce(once), VersionFlags::of(ApiKey::Produce, 11));
    assert_eq!(error(rig.answer(to)), ErrorCode::INVALID_REQUIRED_ACKS);
}

/// Ends a transaction in version 5, and returns the producer's next epoch.
fn next_epoch(response: Response) -> Identity {
    let Response::EndTxn(r) = response else { panic!("{response:?}") };
    assert_eq!(r.error_code, NONE);
    (r.producer_id, r.producer_epoch)
}

#[test]
fn first_batch_adds_its_partition_for_new_clients() {
    let (mut rig, first) = rig();
    let version = |rig: &mut Rig, batch| {
        let to = rig.send_as("test", produce("x", batch), VersionFlags::of(ApiKey::Produce, 12));
        error(rig.answer(to))
    };
    assert_eq!(version(&mut rig, batch(first, 0, "a")), NONE);
    assert_eq!(version(&mut rig, batch(first, 1, "b")), NONE);
    let second = next_epoch(rig.ask_in(5, end("x", first, true)));
    assert_eq!(second, (first.0, first.1 + 1), "each transaction has its own epoch");
    assert_eq!(next_epoch(rig.ask_in(5, end("x", first, true))), second, "the end may be retried");
    assert_eq!(version(&mut rig, batch(second, 0, "c")), NONE);
    assert_eq!(version(&mut rig, batch(first, 2, "late")), ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(error(rig.ask_in(5, end("x", first, true))), ErrorCode::PRODUCER_FENCED);
    assert_eq!(rig.read_committed(), (3, 3, vec![]));
    next_epoch(rig.ask_in(5, end("x", second, false)));
    assert_eq!(rig.read_committed(), (5, 5, vec![3]));
}
