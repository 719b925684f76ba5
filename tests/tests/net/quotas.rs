//! A quota only delays: it loses no record, closes no connection, and takes no shared memory.

use std::io::Write;
use std::time::Duration;

use quipu_protocol::wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, QuotaChange, QuotaOp,
};
use quipu_protocol::wire::messages::describe_client_quotas::EntityData;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::client::{self, Client};
use crate::server::Server;

/// Sets the `producer_byte_rate` of the test's client id.
fn set_quota(server: &Server, bytes_per_second: f64) {
    let entity = EntityData { entity_type: "client-id".into(), entity_name: Some("test".into()) };
    let op = QuotaOp { key: "producer_byte_rate".into(), value: bytes_per_second, remove: false };
    let entries = vec![QuotaChange { entity: vec![entity], ops: vec![op] }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };

    let answer = Client::connect(server.address).call(request, 1);
    let Response::AlterClientQuotas(altered) = answer else { panic!("another answer") };
    assert_eq!(altered.entries[0].error_code, ErrorCode::NONE);
}

#[test]
fn requests_behind_a_long_throttle_wait_without_memory() {
    let server = Server::start(|limits| {
        limits.idle = Duration::from_secs(5);
        limits.stalled_request = Duration::from_secs(5);
    });
    Client::connect(server.address).create_topic("t");
    set_quota(&server, 10_000.0);

    // The client may use 11 s at once. It then owes 27 s, more than a counted request waits.
    let mut first = Client::connect(server.address);
    first.send(client::produce("t", &vec![1; 380_000], 0), 9);
    first.send(client::produce("t", b"small", 0), 9);
    server.wait_until("the small request waits", |counts| counts.throttled > 0);

    let mut second = Client::connect(server.address);
    let throttled = server.counts().throttled;
    let large = second.encode(client::produce("t", &vec![2; 70_000], 1), 9);
    second.socket.write_all(&large).unwrap();
    server.wait_until("the large request waits", |counts| counts.throttled > throttled);
    server.wait_until("no memory is taken", |_| server.queued_bytes() == 0);

    set_quota(&server, 1e9);
    first.send(client::produce("t", b"last", 1), 9);
    let offsets = [second.answer(), first.answer()].map(|answer| client::base_offset(&answer));

    assert_eq!(offsets.iter().max(), Some(&3));
    assert_eq!(server.counts().connections_cut, 0);
}
