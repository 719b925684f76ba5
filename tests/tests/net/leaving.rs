//! Requests whose client disconnects, or whose broker stops, before the response.

use quipu_protocol::wire::messages::metadata::MetadataRequest;

use crate::client::{self, Client};
use crate::server::Server;

const CLIENTS: i64 = 60;

#[test]
fn closed_connection_loses_only_its_response() {
    let server = Server::start(|_| {});
    let mut honest = Client::connect(server.address);
    honest.create_topic("t");
    let tasks = server.tasks();
    let requests = server.counts().requests;
    let send = |_| {
        let mut client = Client::connect(server.address);
        // The client never reads the response to this request. So its connection ends with a reset,
        // wherever the write is by then.
        client.send(MetadataRequest::default(), 9);
        client.send(client::produce("t", b"nobody waits", -1), 9);
        client
    };
    let clients: Vec<Client> = (0..CLIENTS).map(send).collect();
    server.wait_until("all requests have come", |counts| {
        counts.requests == requests + 2 * CLIENTS as u64
    });
    drop(clients);
    server.wait_until("only the honest client is left", |counts| counts.connections_open == 1);
    server.wait_until("what they took from the budget was given back", |_| {
        server.queued_bytes() == 0
    });
    server.wait_until("no task of theirs is left", |_| server.tasks() <= tasks);
    assert_eq!(honest.produce("t", b"last"), CLIENTS, "each record is there, once");
}

#[test]
fn pending_requests_end_when_the_broker_stops() {
    let server = Server::start(|_| {});
    let mut writer = Client::connect(server.address);
    writer.create_topic("t");
    let mut reader = Client::connect(server.address);
    reader.send(client::fetch("t", 0, 600_000), 11);
    server.wait_until("the fetch has come", |counts| counts.requests >= 2);
    let before = server.counts().stored_ops;
    writer.send(client::produce("t", b"before the end", -1), 9);
    // Wait for the disk operation: a request that was only read is not accepted yet.
    server.wait_until("the record is on its way to the disk", |counts| counts.stored_ops > before);
    drop(server);
    assert_eq!(
        client::base_offset(&writer.answer()),
        0,
        "what was taken in is written and answered"
    );
    assert!(writer.is_closed());
    if reader.frame().is_ok() {
        assert!(reader.is_closed());
    }
}
