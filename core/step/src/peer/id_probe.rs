//! Asking which node is at an address, for `controller.quorum.bootstrap.servers`, which names no
//! ids.
//!
//! The request is a hello for a node that cannot exist. Every release refuses it and names its
//! own id in the refusal, so the request needs no message of its own and opens no link.

use quipu_protocol::ids::BrokerId;

use crate::peer::handshake::{Hello, Me, READS};

const NOBODY: BrokerId = BrokerId(-1);

/// Returns the identity of a node that has not opened its data directory yet.
pub fn unopened(id: BrokerId) -> Me {
    Me { cluster: None, id, directory: [0; 16], incarnation: 0, address: None, runs: Vec::new() }
}

/// Returns the hello that asks for a node's id.
pub fn request(from: BrokerId) -> Hello {
    unopened(from).hello_in(*READS.start(), NOBODY)
}

/// Returns whether a hello only asks for the id.
pub fn is_request(hello: &Hello) -> bool {
    hello.to == NOBODY
}

/// Returns the id in the refusal of a [`request`].
pub fn answered(refusal: &str) -> Option<BrokerId> {
    let (_, rest) = refusal.split_once("but here is broker ")?;
    rest.split_once(':')?.0.parse().ok().filter(|id| *id >= 0).map(BrokerId)
}

#[test]
fn refusal_names_the_node_that_was_asked() {
    for id in [0, 7].map(BrokerId) {
        let node = Me { cluster: Some("c".into()), ..unopened(id) };
        let refusal =
            crate::peer::handshake::validate_hello(&request(BrokerId(7)), &node, &[].into())
                .unwrap_err()
                .to_string();
        assert_eq!(answered(&refusal), Some(id));
    }
}
