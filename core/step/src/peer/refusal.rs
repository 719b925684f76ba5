//! The reasons to refuse a handshake, as they are sent and as they are worded.

use quipu_protocol::ids::BrokerId;
use serde::{Deserialize, Serialize};

/// The reason why a handshake fails. Each side words it for its own log, so a message must be true
/// on both sides. It names the setting to check.
///
/// Brokers of any two releases exchange these bytes. A release may add a variant before
/// [`Refusal::Unknown`], or send more bytes after a variant, but never changes or moves one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The recipient does not read the version of the hello. A sender that writes one of the
    /// recipient's versions tries again in the newest of them.
    #[error(
        "one broker speaks version {version} of the brokers' protocol, and the other reads \
         {oldest} to {newest}: upgrade the older one first"
    )]
    UnsupportedVersion {
        /// The version of the hello.
        version: u16,
        /// The oldest version that the recipient reads.
        oldest: u16,
        /// The newest version that the recipient reads.
        newest: u16,
    },
    /// One broker is older than the release from which a rolling upgrade starts.
    #[error(
        "a release before 1.0.0 cannot share a cluster with a release after it: first install \
         1.0.0 on every broker, and wait for feature level 14"
    )]
    SkippedRelease,
    /// The release of a broker could not read the metadata of this cluster.
    #[error(
        "broker {broker} runs an older release, and this cluster has raised its feature level, \
         which needs version {oldest} of the brokers' protocol: start broker {broker} with the \
         release that the others run"
    )]
    ReleaseTooOld {
        /// The broker with the older release.
        broker: BrokerId,
        /// The oldest version that the cluster accepts.
        oldest: u16,
    },
    /// The bytes are not the expected message of the handshake.
    #[error("the greeting cannot be read")]
    Malformed,
    /// The brokers have different cluster ids.
    #[error(
        "broker {sender} belongs to cluster {sender_cluster:?}, broker {recipient} to cluster \
         {recipient_cluster:?}: look at quipu.voters of both. A broker that is to join a cluster \
         begins with an empty data directory"
    )]
    OtherCluster {
        /// The broker that opened the stream.
        sender: BrokerId,
        /// Its cluster id.
        sender_cluster: String,
        /// The broker that accepted the stream.
        recipient: BrokerId,
        /// Its cluster id.
        recipient_cluster: String,
    },
    /// The sender wants to reach another broker.
    #[error(
        "broker {from} looks for broker {wanted} at this address, but here is broker {id}: \
         compare the addresses in quipu.voters with each broker's node.id and quipu.peer.listen"
    )]
    WrongRecipient {
        /// The sender.
        from: BrokerId,
        /// The broker that it wants to reach.
        wanted: BrokerId,
        /// The recipient.
        id: BrokerId,
    },
    /// Another broker has answered than the one that was called.
    #[error(
        "broker {from} answers where broker {wanted} should: compare the addresses in \
         quipu.voters with each broker's node.id"
    )]
    WrongResponder {
        /// The broker that answered.
        from: BrokerId,
        /// The broker that was called.
        wanted: BrokerId,
    },
    /// The sender and the recipient are one process.
    #[error(
        "broker {0} has connected to itself: quipu.voters names its own address for another broker"
    )]
    SelfConnection(BrokerId),
    /// The sender is another process with the id of the recipient.
    #[error("two brokers have node.id={0}: give one of them another")]
    DuplicateId(BrokerId),
    /// The sender is unknown, and names no valid address.
    #[error(
        "broker {id} knows no broker {from}, only [{}], and is not told where to answer it: look \
         at quipu.voters of broker {id}, and at node.id, quipu.peer.advertised and \
         quipu.peer.listen of the other",
        listed(.known)
    )]
    UnknownBroker {
        /// The sender.
        from: BrokerId,
        /// The recipient.
        id: BrokerId,
        /// The first of the brokers whose addresses the recipient knows.
        known: Vec<BrokerId>,
    },
    /// Another process with the sender's id is connected, and answers at its address.
    #[error(
        "another process of broker {from} runs at {}: a copy of its directory, or a broker with \
         its node.id, cannot join until that one has stopped or timed out",
        .address.escape_debug()
    )]
    RunsElsewhere {
        /// The sender.
        from: BrokerId,
        /// The address of the other process.
        address: String,
    },
    /// The sender has no known address, and too many such brokers are connected.
    #[error(
        "broker {id} does not know broker {from}, and already accepts {limit} other unknown brokers"
    )]
    TooManyGuests {
        /// The sender.
        from: BrokerId,
        /// The recipient.
        id: BrokerId,
        /// The most brokers without a known address.
        limit: usize,
    },
    /// The recipient does not know its voters yet.
    #[error(
        "broker {0} is still starting: it waits for the nodes in its \
         controller.quorum.bootstrap.servers or quipu.join"
    )]
    Starting(BrokerId),
    /// A reason that a later release has added. It is never sent.
    #[error("the broker with the newer release has the reason in its log")]
    #[serde(other)]
    Unknown,
}

fn listed(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
