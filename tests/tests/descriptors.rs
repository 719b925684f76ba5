//! A broker whose process runs out of file descriptors. The limit is per process, so this test is
//! alone in its process.

use std::net::TcpStream;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::client::Client;
use crate::own_process;
use crate::server::Server;

/// The number of free descriptors. It is odd, and each connection takes two in this process, so the
/// last one is not accepted.
const FREE: u64 = 41;

#[test]
fn connection_without_a_free_descriptor_is_accepted_later() {
    own_process::run(exhaust_descriptors);
}

fn exhaust_descriptors() {
    let server = Server::start(|limits| limits.connections_per_ip = 1_000);
    let mut honest = Client::connect(server.address);
    honest.create_topic("t");
    let before = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(limit_that_leaves(FREE)), ..before })
        .unwrap();
    let mut sockets: Vec<TcpStream> =
        std::iter::from_fn(|| TcpStream::connect(server.address).ok()).collect();
    let open = |sockets: &[TcpStream]| sockets.len() as u64 + 1;
    server.wait_until("all descriptors are taken", |counts| {
        counts.connections_open - 1 + sockets.len() as u64 == FREE
    });
    assert!(server.counts().connections_open < open(&sockets), "somebody waits at the door");
    assert_eq!(honest.produce("t", b"those inside are served"), 0);

    // Close the oldest connections, until there are enough descriptors for both ends of the others.
    sockets.drain(..sockets.len() - FREE as usize / 2);
    server.wait_until("nobody waits any more", |counts| counts.connections_open == open(&sockets));
    setrlimit(Resource::Nofile, before).unwrap();
    assert_eq!(Client::connect(server.address).produce("t", b"and new ones"), 1);
}

/// Returns the limit with which `free` more descriptors can be opened. The limit applies to
/// descriptor numbers, and the system always assigns the lowest free one.
fn limit_that_leaves(free: u64) -> u64 {
    let is_free =
        |number: &u64| std::fs::symlink_metadata(format!("/proc/self/fd/{number}")).is_err();
    (0..).filter(is_free).nth(free as usize - 1).expect("numbers do not end") + 1
}
