//! The questions of a node that does not know its voters yet. Each is a hello for a node that
//! cannot exist, and opens no link.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;

use crate::peer::handshake::{Hello, MAX_HANDSHAKE_BYTES, Me, Reception};

/// The recipient of a hello that asks which node is at an address, for
/// `controller.quorum.bootstrap.servers`. The answer is [`Reception::Id`].
pub const FOR_ID: BrokerId = BrokerId(-1);
/// The recipient of a hello that asks a member of a cluster for the voters, for `quipu.join`. The
/// answer is [`Reception::Voters`].
pub const FOR_VOTERS: BrokerId = BrokerId(-2);

/// An upper bound for the bytes around an address, and for those before the first one.
const OVERHEAD_BYTES: usize = 8;

/// Returns the hello of a node that has not opened its data directory yet. `question` is
/// [`FOR_ID`] or [`FOR_VOTERS`].
pub fn request(id: BrokerId, question: BrokerId) -> Hello {
    Me { cluster: None, id, directory: [0; 16], incarnation: 0, address: None, runs: Vec::new() }
        .hello(question)
}

/// Returns the answer that names the voters. If not all fit, the others are in the metadata.
pub fn voters(mut voters: BTreeMap<BrokerId, String>) -> Reception {
    let mut bytes = OVERHEAD_BYTES;
    voters.retain(|_, address| {
        bytes += address.len() + OVERHEAD_BYTES;
        bytes <= MAX_HANDSHAKE_BYTES
    });

    Reception::Voters(voters)
}
