//! Attacks by somebody who can reach the port, as `docs/reference/limits.md` describes them. After
//! each attack, an honest client must still be served.

mod admin;
mod batches;
mod connections;
mod frames;
mod groups;

use std::io::Write;

use crate::client::Client;
use crate::server::Server;

/// A broker with a topic `t`, and an honest client that uses it.
struct TestBroker {
    server: Server,
    honest: Client,
}

impl TestBroker {
    fn new() -> TestBroker {
        TestBroker::of(Server::start(|_| {}))
    }

    fn of(server: Server) -> TestBroker {
        let mut honest = Client::connect(server.address);
        honest.create_topic("t");
        TestBroker { server, honest }
    }

    fn attacker(&self) -> Client {
        Client::connect(self.server.address)
    }

    /// Sends bytes on a new connection, and checks that the broker closes it.
    fn refuses(&mut self, what: &str, bytes: &[u8]) {
        let mut attacker = self.attacker();
        attacker.socket.write_all(bytes).expect("the broker takes the first bytes");
        assert!(attacker.is_closed(), "{what} must close the connection");
        self.serves_on(what);
    }

    /// Checks that the honest client is served, and that the broker has kept nothing of the attack.
    fn serves_on(&mut self, after: &str) {
        assert!(self.honest.produce("t", b"still here") >= 0, "after {after}");
        self.server
            .wait_until("only the honest client is left", |counts| counts.connections_open == 1);
        self.server.wait_until("its bytes are given back", |_| self.server.queued_bytes() == 0);
    }
}

/// Returns a frame: the length of the parts, then the parts.
fn framed(parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&(body.len() as i32).to_be_bytes()[..], &body].concat()
}

/// Returns a request header: API key, version, correlation id, a client id of one letter, and in
/// flexible versions an empty list of tagged fields.
fn header(key: i16, version: i16, flexible: bool) -> Vec<u8> {
    let mut bytes =
        [&key.to_be_bytes()[..], &version.to_be_bytes(), &7i32.to_be_bytes(), &[0, 1, b'c']]
            .concat();
    bytes.extend(flexible.then_some(0));
    bytes
}
