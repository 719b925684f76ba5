//! Tests of the protocol between brokers, and the messages that they use.

mod frames;
mod golden;
mod handshake;
mod handshake_bytes;
mod property_tests;
mod release_1_0;

use bytes::Bytes;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::quorum::messages::{
    Body, Fetch, Message, QuorumAnswer, QuorumRefusal, QuorumRequest, Vote,
};
use quipu_metadata::quorum::voter_set::Voter;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;

use crate::peer::frame::{PREFIX_BYTES, encode};
use crate::peer::message::PeerMessage;

const VOTER: Voter = Voter { id: BrokerId(3), directory: [7; 16] };
const TIP: OffsetAndEpoch = OffsetAndEpoch { epoch: LeaderEpoch(4), end: Offset(1000) };

fn message(body: Body) -> PeerMessage {
    PeerMessage::Quorum(Message { correlation: 300, epoch: LeaderEpoch(5), body })
}

/// Returns a batch of one record at this offset.
fn batch(offset: i64, value: &[u8]) -> Batch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1_700_000_000_000), None, Some(value));
    let mut batch = builder.build();
    batch.stamp(Offset(offset), LeaderEpoch(4));
    batch
}

fn records(batches: Vec<Batch>) -> PeerMessage {
    message(Body::Answer(QuorumAnswer::Records { batches, high: Offset(12) }))
}

/// Returns one message of every kind.
fn every_kind() -> Vec<(&'static str, PeerMessage)> {
    let vote = Vote { pre: true, candidate: VOTER, tip: TIP };
    let fetch = Fetch { by: VOTER, tip: TIP, flushed: Offset(900) };
    let refused = |why| Body::Answer(QuorumAnswer::Refused { why, leader: Some(BrokerId(2)) });
    let granted = QuorumAnswer::Vote { by: VOTER, granted: true, leader: None };
    [
        ("vote", Body::Question(QuorumRequest::Vote(vote))),
        ("begin", Body::Question(QuorumRequest::Begin)),
        ("end", Body::Question(QuorumRequest::End { successors: vec![BrokerId(2), BrokerId(1)] })),
        ("fetch", Body::Question(QuorumRequest::Fetch(fetch))),
        ("voted", Body::Answer(granted)),
        (
            "nothing new",
            Body::Answer(QuorumAnswer::Records { batches: Vec::new(), high: Offset(12) }),
        ),
        ("diverging", Body::Answer(QuorumAnswer::Diverging(TIP))),
        ("refused, another epoch", refused(QuorumRefusal::Epoch)),
        ("refused, no leader", refused(QuorumRefusal::NotLeader)),
        ("heard", Body::Answer(QuorumAnswer::Heard)),
        ("flushed", Body::Flushed(Offset(12))),
    ]
    .map(|(name, body)| (name, message(body)))
    .into_iter()
    .chain([("records", records(vec![batch(10, b"one"), batch(11, b"two")]))])
    .collect()
}

/// Returns the encoded message in one piece, with its length.
fn joined(message: &PeerMessage) -> Vec<u8> {
    encode(message.clone()).expect("it is small enough").concat()
}

/// Returns the encoded message without its length.
fn rest(message: &PeerMessage) -> Bytes {
    Bytes::from(joined(message)).slice(PREFIX_BYTES..)
}
