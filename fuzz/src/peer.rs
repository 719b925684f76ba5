//! Fuzzes messages from other brokers: a frame or a greeting is refused, or it is unchanged after
//! it was encoded and decoded again.

use std::fmt::Debug;

use bytes::Bytes;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer};
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::{HEADER_BYTES, LENGTH_OVERHEAD, crc32c};
use quipu_step::peer::frame::{PREFIX_BYTES, decode, encode};
use quipu_step::peer::handshake::{Hello, Reception};
use quipu_step::peer::message::PeerMessage;
use quipu_step::peer::refusal::Refusal;
use quipu_step::peer::release_1_0;
use quipu_step::peer::stream_prefix::{self, FRONT};

/// Runs one input. The first byte of `data` selects the form of the rest.
pub fn run(data: &[u8]) {
    let [form, rest @ ..] = data else { return };
    match form % 5 {
        0 => judge(Bytes::copy_from_slice(rest)),
        1 => carry(rest),
        2 => greet(release_1_0::read_hello(rest), Hello::to_bytes, release_1_0::read_hello),
        3 => {
            let answer = Reception::read(rest).map(release_1_0::typed);
            greet(answer, Reception::to_bytes, Reception::read);
        }
        _ => {
            if let Some(first) = rest.first_chunk() {
                let _ = stream_prefix::check(*first);
            }
        }
    }
}

/// Checks that a decoded message can be encoded, and is then decoded as the same message.
fn judge(frame: Bytes) {
    let Ok(message) = decode(frame) else { return };
    // The message may be printed in a log.
    let _ = format!("{message:?}");
    let written = Bytes::from(encode(message).expect("what was read can be written").concat());
    let again = decode(written.slice(PREFIX_BYTES..)).expect("what was written can be read");
    let settled = encode(again).expect("what was read can be written").concat();
    assert_eq!(
        settled, written,
        "a message says the same after it has been written and read again"
    );
}

/// Sends the bytes as a batch in a message. Its length, format and checksum are corrected, so that
/// the checks after these three are reached.
fn carry(bytes: &[u8]) {
    if bytes.len() < HEADER_BYTES {
        return;
    }
    let mut bytes = bytes.to_vec();
    let length = (bytes.len() - LENGTH_OVERHEAD) as u32;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[16] = 2;
    let crc = crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    let batch = Batch::take(&mut Bytes::from(bytes)).expect("its header is right");
    let body = Body::Answer(QuorumAnswer::Records { batches: vec![batch], high: Offset(0) });
    let message = PeerMessage::Quorum(Message { correlation: 1, epoch: LeaderEpoch(1), body });
    let frame = Bytes::from(encode(message).expect("it is small enough").concat());
    judge(frame.slice(PREFIX_BYTES..));
}

fn greet<T: PartialEq + Debug>(
    read: Result<T, Refusal>,
    write: impl Fn(&T) -> Vec<u8>,
    again: impl Fn(&[u8]) -> Result<T, Refusal>,
) {
    let Ok(greeting) = read else { return };
    let written = write(&greeting);
    assert_eq!(again(&written[FRONT.len() + PREFIX_BYTES..]), Ok(greeting));
}
