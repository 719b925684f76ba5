//! Clients that send requests without reading the responses, and ever more connections.

use std::io::{ErrorKind, Write};
use std::time::Duration;

use quipu_net::Limits;

use super::{TestBroker, framed, header};
use crate::client;
use crate::server::Server;

/// Any response that stays unread for a moment takes more memory than slow clients may have.
fn with_scarce_memory(limits: &mut Limits) {
    limits.stalled_answer = Duration::from_millis(300);
    limits.answer_bytes = 4;
}

#[test]
fn attack_22_a_million_requests_and_no_ear_for_answers() {
    let mut broker = TestBroker::of(Server::start(with_scarce_memory));
    let mut attacker = broker.attacker();
    let many = framed(&[&header(18, 0, false)]).repeat(1_000);
    let mut most = 0;
    for _ in 0..1_000 {
        // The broker stops reading, and then closes the connection.
        match attacker.socket.write_all(&many) {
            Ok(()) => most = most.max(broker.server.queued_bytes()),
            Err(error) => {
                assert!(
                    [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe].contains(&error.kind()),
                    "{error}"
                );
                break;
            }
        }
    }
    assert!(most < 64 * 1024, "{most} bytes of requests were taken in");
    broker.server.wait_until("it is cut off", |counts| counts.connections_cut == 1);
    drop(attacker);
    broker.serves_on("a flood");
}

#[test]
fn attack_23_a_reader_of_one_byte_a_second() {
    let mut broker = TestBroker::of(Server::start(with_scarce_memory));
    for _ in 0..8 {
        broker.honest.produce("t", &vec![3; 900 * 1024]);
    }
    let mut attacker = broker.attacker();
    let requests: Vec<u8> =
        (0..40).flat_map(|_| attacker.encode(client::fetch("t", 0, 0), 11)).collect();
    attacker.socket.write_all(&requests).expect("they are small");
    broker.server.wait_until("it is cut off", |counts| counts.connections_cut == 1);
    drop(attacker);
    broker.serves_on("a slow reader");
}

#[test]
fn attack_24_a_storm_of_connections() {
    let mut broker = TestBroker::of(Server::start(|limits| limits.connections_per_ip = 50));
    for _ in 0..10 {
        let due = broker.server.counts().connections_refused + 150;
        let storm: Vec<_> = (0..200).map(|_| broker.attacker()).collect();

        // A connection that is closed before the broker has looked at it makes room for the next.
        broker.server.wait_until("the excess is refused", |it| it.connections_refused >= due);
        assert!(broker.server.counts().connections_open <= 50);

        drop(storm);
        broker.serves_on("a storm");
    }
}

#[test]
fn attack_25_requests_that_together_are_larger_than_memory() {
    const ROOM: usize = 1 << 20;
    let mut broker = TestBroker::of(Server::start(|limits| limits.queued_bytes = ROOM));
    // Each request claims 600 KiB, but hardly any of it is sent.
    let attackers: Vec<_> = (0..30)
        .map(|_| {
            let mut attacker = broker.attacker();
            let produce = attacker.encode(client::produce("t", &vec![1; 600 * 1024], 1), 9);
            attacker.socket.write_all(&produce[..1_000]).expect("it is read");
            attacker
        })
        .collect();
    broker.server.wait_until("some have their share", |_| broker.server.queued_bytes() > 0);
    assert!(broker.server.queued_bytes() <= ROOM);
    drop(attackers);
    broker.serves_on("claims on memory");
}
