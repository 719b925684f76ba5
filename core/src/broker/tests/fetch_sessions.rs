//! Fetch sessions: clients need not repeat what they have said, and a client without a session
//! loses nothing.

use std::sync::Arc;

use quipu_base::caller::{Caller, Client};
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, ForgottenTopic,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::interface::{Input, Request};

use super::{Rig, batch};

/// A client of a broker that has a topic with a record in each partition.
struct Reader {
    rig: Rig,
    conn: ConnId,
    seq: u64,
}

impl Reader {
    fn new(settings: &[(&str, &str)], partitions: i32) -> Reader {
        let mut rig = Rig::new(settings);
        rig.create("t", partitions, &[]);
        for partition in 0..partitions {
            rig.produce_in("t", partition, 1, Ok(batch(&["a record"])));
        }
        Reader { rig, conn: ConnId(7), seq: 0 }
    }

    /// Returns a fetch that names these partitions, each with its fetch offset.
    fn request(&self, (id, epoch): (i32, i32), partitions: &[(i32, i64)]) -> FetchRequest {
        let mut request = FetchRequest {
            session_id: id,
            session_epoch: epoch,
            max_wait_ms: 0,
            ..self.rig.fetch_from("t", 0)
        };
        // Topics are named by id, as since version 13.
        request.topics[0].topic.clear();
        let one = request.topics[0].partitions[0].clone();
        let named = partitions.iter().map(|(partition, fetch_offset)| FetchPartition {
            partition: *partition,
            fetch_offset: *fetch_offset,
            ..one.clone()
        });
        request.topics[0].partitions = named.collect();
        request
    }

    fn send_in(&mut self, version: i16, request: FetchRequest) -> Caller {
        self.seq += 1;
        let to = Caller { conn: self.conn, seq: self.seq };
        let from = Client {
            client_id: "reader".into(),
            host: "/127.0.0.1".into(),
            advertised: ("localhost".into(), 9092),
            ..Client::default()
        };
        let version_flags = VersionFlags::of(ApiKey::Fetch, version);
        let request = Request::Api(request.into());
        self.rig.step(Input::Request { to, from: Arc::new(from), version_flags, request });
        to
    }

    fn answer(&mut self, to: Caller) -> FetchResponse {
        let Response::Fetch(fetch) = self.rig.answer(to) else { panic!("not an answer to Fetch") };
        fetch
    }

    fn ask(&mut self, session: (i32, i32), partitions: &[(i32, i64)]) -> FetchResponse {
        let request = self.request(session, partitions);
        let to = self.send_in(13, request);
        self.answer(to)
    }
}

/// Returns the partitions in a response, and whether each has records.
fn told(response: &FetchResponse) -> Vec<(i32, bool)> {
    let all = response.responses.iter().flat_map(|topic| &topic.partitions);
    all.map(|p| (p.partition_index, p.records.as_ref().is_some_and(|records| !records.is_empty())))
        .collect()
}

#[test]
fn session_returns_only_changes_after_the_first_fetch() {
    let mut reader = Reader::new(&[], 4);
    let first = reader.ask((0, 0), &[(0, 1), (1, 1), (2, 1), (3, 0)]);
    assert_eq!(
        told(&first),
        [(0, false), (1, false), (2, false), (3, true)],
        "whatever there is to say"
    );
    let id = first.session_id;
    assert!(id > 0);
    assert_eq!(told(&reader.ask((id, 1), &[(3, 1)])), [], "nothing is new");
    reader.rig.produce_in("t", 2, 1, Ok(batch(&["more"])));
    let news = reader.ask((id, 2), &[]);
    assert_eq!((told(&news), news.session_id), (vec![(2, true)], id));
    assert_eq!(
        told(&reader.ask((id, 3), &[])),
        [(2, true)],
        "the client has not said that it read on"
    );
    assert_eq!(told(&reader.ask((id, 4), &[(2, 2)])), []);
}

#[test]
fn waiting_session_fetch_returns_the_partition_with_a_new_record() {
    let mut reader = Reader::new(&[], 3);
    let id = reader.ask((0, 0), &[(0, 1), (1, 1), (2, 1)]).session_id;
    let waits = FetchRequest { max_wait_ms: 500, ..reader.request((id, 1), &[]) };
    let to = reader.send_in(13, waits);
    assert!(!reader.rig.replies.contains_key(&to));
    reader.rig.produce_in("t", 1, 1, Ok(batch(&["more"])));
    assert_eq!(told(&reader.answer(to)), [(1, true)]);
    let again = FetchRequest { max_wait_ms: 500, ..reader.request((id, 2), &[(1, 2)]) };
    let first = reader.send_in(13, again);
    assert_eq!(told(&reader.ask((id, 3), &[])), []);
    assert_eq!(
        told(&reader.answer(first)),
        [],
        "who asks again does not wait for the first any more"
    );
}

#[test]
fn unknown_session_or_epoch_is_refused() {
    let mut reader = Reader::new(&[], 2);
    let id = reader.ask((0, 0), &[(0, 0), (1, 0)]).session_id;
    for (session, code) in [
        ((id + 1, 1), ErrorCode::FETCH_SESSION_ID_NOT_FOUND),
        ((0, 1), ErrorCode::FETCH_SESSION_ID_NOT_FOUND),
        ((id, 2), ErrorCode::INVALID_FETCH_SESSION_EPOCH),
    ] {
        let refused = reader.ask(session, &[]);
        assert_eq!(
            (refused.error_code, refused.session_id, told(&refused)),
            (code, 0, vec![]),
            "{session:?}"
        );
    }
    let by_name = reader.request((id, 1), &[]);
    let to = reader.send_in(12, by_name);
    assert_eq!(reader.answer(to).error_code, ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
    let anew = reader.ask((id, 0), &[(0, 0), (1, 0)]);
    assert!(anew.session_id != id && told(&anew).len() == 2);
    assert_eq!(
        reader.ask((id, 1), &[]).error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        "it is over"
    );
    let none = reader.ask((anew.session_id, -1), &[(0, 0)]);
    assert_eq!(
        (none.session_id, told(&none)),
        (0, vec![(0, true)]),
        "the client wants none any more"
    );
    assert_eq!(
        reader.ask((anew.session_id, 1), &[]).error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND
    );
}

#[test]
fn forgotten_partitions_are_not_returned() {
    let mut reader = Reader::new(&[], 2);
    let id = reader.ask((0, 0), &[(0, 0), (1, 0)]).session_id;
    for (epoch, partition, left, session) in [(1, 0, vec![(1, true)], id), (2, 1, vec![], 0)] {
        let mut request = reader.request((id, epoch), &[]);
        let topic_id = request.topics[0].topic_id;
        request.forgotten_topics_data =
            vec![ForgottenTopic { topic_id, partitions: vec![partition], ..Default::default() }];
        let to = reader.send_in(13, request);
        let answer = reader.answer(to);
        assert_eq!((told(&answer), answer.session_id), (left, session));
    }
}

#[test]
fn partitions_take_turns_in_small_responses() {
    let mut reader = Reader::new(&[], 4);
    let all = [(0, 0), (1, 0), (2, 0), (3, 0)];
    let small = |request| FetchRequest { max_bytes: 1, ..request };
    let to = reader.request((0, 0), &all);
    let to = reader.send_in(13, small(to));
    let first = reader.answer(to);
    let mut served: Vec<i32> = Vec::new();
    served.extend(told(&first).iter().filter(|(_, has)| *has).map(|(p, _)| *p));
    for epoch in 1..6 {
        let request = reader.request((first.session_id, epoch), &[]);
        let to = reader.send_in(13, small(request));
        served.extend(told(&reader.answer(to)).iter().filter(|(_, has)| *has).map(|(p, _)| *p));
    }
    assert_eq!(served, [0, 1, 2, 3, 0, 1]);
}

#[test]
fn session_outlives_its_connection() {
    let mut reader = Reader::new(&[], 2);
    let id = reader.ask((0, 0), &[(0, 0), (1, 0)]).session_id;
    reader.rig.step(Input::Gone { conn: ConnId(7) });

    reader.conn = ConnId(8);
    let again = reader.ask((id, 1), &[]);
    assert_eq!((again.session_id, told(&again).len()), (id, 2), "a response may have been lost");
}

#[test]
fn session_without_a_connection_is_evicted_at_once() {
    let mut reader = Reader::new(&[("max.incremental.fetch.session.cache.slots", "1")], 2);
    reader.ask((0, 0), &[(0, 0)]);

    reader.conn = ConnId(8);
    let other = reader.ask((0, 0), &[(0, 0), (1, 0)]);
    assert_eq!((other.session_id, told(&other).len()), (0, 2), "there is no room, and all is said");

    reader.rig.step(Input::Gone { conn: ConnId(7) });
    assert!(reader.ask((0, 0), &[(0, 0)]).session_id > 0);
}

#[test]
fn idle_or_smaller_session_is_evicted() {
    let mut reader = Reader::new(&[("max.incremental.fetch.session.cache.slots", "1")], 3);
    let id = reader.ask((0, 0), &[(0, 0), (1, 0)]).session_id;
    reader.conn = ConnId(8);
    reader.rig.pass_ms(100_000);
    assert_eq!(
        reader.ask((0, 0), &[(0, 0), (1, 0), (2, 0)]).session_id,
        0,
        "it is safe for a while"
    );
    reader.conn = ConnId(7);
    assert_eq!(reader.ask((id, 1), &[]).session_id, id);
    reader.rig.pass_ms(30_000);
    reader.conn = ConnId(8);
    assert_eq!(reader.ask((0, 0), &[(0, 0), (1, 0)]).session_id, 0, "it is used, and as large");
    let larger = reader.ask((0, 0), &[(0, 0), (1, 0), (2, 0)]).session_id;
    assert!(larger > 0);
    reader.rig.pass_ms(130_000);
    reader.conn = ConnId(9);
    assert!(reader.ask((0, 0), &[(0, 0)]).session_id > 0, "nobody uses the other any more");
}

#[test]
fn waiting_fetch_is_told_that_its_session_is_evicted() {
    let mut reader = Reader::new(&[("max.incremental.fetch.session.cache.slots", "1")], 2);
    let id = reader.ask((0, 0), &[(0, 1)]).session_id;
    reader.rig.pass_ms(130_000);

    let waits = FetchRequest { max_wait_ms: 500, ..reader.request((id, 1), &[]) };
    let waiting = reader.send_in(13, waits);
    assert!(!reader.rig.replies.contains_key(&waiting));

    reader.conn = ConnId(8);
    assert!(reader.ask((0, 0), &[(0, 1), (1, 1)]).session_id > 0);
    assert_eq!(reader.answer(waiting).error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
}
