//! A client may be as slow as it likes, until others need what it holds.

use std::io::Write;
use std::thread::sleep;
use std::time::Duration;

use quipu_net::Limits;

use crate::client::{self, Client};
use crate::server::Server;

const SLOW_AFTER: Duration = Duration::from_secs(2);
const RECORD_BYTES: usize = 600 * 1024;

fn server(change: impl FnOnce(&mut Limits)) -> Server {
    let server = Server::start(|limits| {
        limits.stalled_request = SLOW_AFTER;
        limits.stalled_answer = SLOW_AFTER;
        change(limits);
    });

    Client::connect(server.address).create_topic("t");
    server
}

/// Sends a large request in so many pieces, twenty in the time after which a client is slow.
/// Returns whether it was answered.
fn trickle(mut client: Client, pieces: usize) -> bool {
    let request = client.encode(client::produce("t", &vec![1; RECORD_BYTES], 1), 9);

    for piece in request.chunks(request.len().div_ceil(pieces)) {
        if client.socket.write_all(piece).is_err() {
            return false;
        }
        sleep(SLOW_AFTER / 20);
    }
    client.frame().is_ok()
}

#[test]
fn slow_request_is_served_while_nobody_waits() {
    let server = server(|limits| limits.queued_bytes = 1 << 20);

    assert!(trickle(Client::connect(server.address), 40));
}

#[test]
fn slow_reader_is_served_while_nobody_waits() {
    let server = server(|_| {});
    let mut client = Client::connect(server.address);
    client.produce("t", &vec![1; RECORD_BYTES]);

    // More than the sockets buffer.
    (0..40).for_each(|_| client.send(client::fetch("t", 0, 0), 11));
    sleep(2 * SLOW_AFTER);

    (0..40).for_each(|_| assert!(client::fetched(&client.answer()) >= RECORD_BYTES));
}

#[test]
fn slow_request_gives_way_to_one_that_needs_its_memory() {
    let server = server(|limits| limits.queued_bytes = 1 << 20);
    let slow = Client::connect(server.address);
    let slow = std::thread::spawn(|| trickle(slow, 2_000));
    server.wait_until("it has its memory", |_| server.queued_bytes() >= RECORD_BYTES);

    assert_eq!(Client::connect(server.address).produce("t", &vec![2; RECORD_BYTES]), 0);
    assert!(!slow.join().unwrap());
}

#[test]
fn slow_request_gives_way_to_a_client_that_needs_its_connection() {
    let server = server(|limits| limits.connections = 1);
    server.wait_until("the place is free", |counts| counts.connections_open == 0);
    let slow = Client::connect(server.address);
    server.wait_until("it has the place", |counts| counts.connections_open == 1);
    let slow = std::thread::spawn(|| trickle(slow, 2_000));

    while !slow.is_finished() {
        drop(Client::connect(server.address));
        sleep(SLOW_AFTER / 20);
    }
    assert!(!slow.join().unwrap());
}

#[test]
fn unread_responses_wait_while_nobody_needs_their_memory() {
    const FETCHES: usize = 40;

    let server = server(|_| {});
    let mut reader = Client::connect(server.address);
    reader.produce("t", &vec![3; RECORD_BYTES]);

    (0..FETCHES).for_each(|_| reader.send(client::fetch("t", 0, 0), 11));
    sleep(2 * SLOW_AFTER);
    assert!((0..FETCHES).all(|_| client::fetched(&reader.answer()) > RECORD_BYTES));
}
