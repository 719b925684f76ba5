//! Frames: the header of a message, encoded with postcard, followed by the bytes of its record
//! batches, which are never copied.

use std::time::Duration;

use bytes::{Buf, Bytes};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::messages::ReplicaAnswer;
use quipu_metadata::bounds::LARGEST_BATCH;
use quipu_protocol::record::batch::{BatchHeader, PREFIX_BYTES as BATCH_PREFIX};
use quipu_protocol::record::{Batch, BatchError};

use crate::peer::message::{LARGEST_FORWARDED, PeerMessage};

/// The size of the length field before every frame.
pub const PREFIX_BYTES: usize = 4;
/// An empty frame, which a broker sends when it has no message, to show that it is alive.
pub const KEEP_ALIVE: [u8; PREFIX_BYTES] = [0; PREFIX_BYTES];
/// The largest total size of the records that are collected for one message. A single larger batch
/// is still sent.
pub const GATHERED_BYTES: usize = 16 << 20;
/// The size of the largest frame, without its length: the collected records, a batch of the default
/// `socket.request.max.bytes`, and a header.
pub const LARGEST_FRAME: usize = 128 << 20;
const _: () = assert!(LARGEST_BATCH + GATHERED_BYTES + (8 << 20) <= LARGEST_FRAME);
/// How often a connection reports that the bytes of a long frame keep arriving.
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// The size of the largest header. Decoding takes memory in proportion to the actual size of a
/// header, whatever it claims.
const LARGEST_HEADER: usize = LARGEST_FORWARDED + (1 << 20);
/// The size of the header's length field.
const HEADER_LENGTH: usize = 4;

/// The reason why a message cannot be put into a frame, or read from one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The message does not fit into the largest frame.
    #[error("a message of {bytes} bytes, {header} of them header, is too large for a frame")]
    MessageTooLarge {
        /// The size of the message.
        bytes: u64,
        /// The size of its header.
        header: usize,
    },
    /// The length before a frame exceeds the limit.
    #[error("a frame claims {claimed} bytes, over the limit of {limit}")]
    FrameTooLarge {
        /// The length, in bytes.
        claimed: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The frame has only so many bytes, too few for the length of a header.
    #[error("a frame of {0} bytes has no room for its header")]
    NoHeader(usize),
    /// The length of the header exceeds the frame or the limit.
    #[error("a header claims {claimed} bytes, of {available} that the frame has")]
    HeaderTooLarge {
        /// The length, in bytes.
        claimed: usize,
        /// The bytes that are left in the frame.
        available: usize,
    },
    /// The header is not a message of this protocol version.
    #[error("the header of a message cannot be read: {0}")]
    MalformedHeader(postcard::Error),
    /// So many bytes of the header are left over.
    #[error("{0} bytes follow the message in its header")]
    BytesAfterMessage(usize),
    /// The header has the wrong number of sizes for the lists of batches in its message.
    #[error("a message with room for {expected} lists of batches comes with {found}")]
    ListCount {
        /// The number of lists.
        expected: usize,
        /// The number of sizes.
        found: usize,
    },
    /// The frame ends before its records do.
    #[error("a message claims more records than its frame has")]
    MissingRecords,
    /// So many bytes of the frame are left over.
    #[error("{0} bytes of a frame belong to nothing")]
    BytesAfterRecords(usize),
    /// A batch is damaged.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The offsets or the record count of a batch are out of range.
    #[error(
        "a batch with base offset {base}, last offset delta {delta} and {count} records cannot be"
    )]
    ImpossibleOffsets {
        /// The base offset.
        base: i64,
        /// The last offset delta.
        delta: i32,
        /// The number of records.
        count: i32,
    },
}

/// Encodes a message with its length, in pieces to be written one after the other. The bytes of the
/// records are shared.
///
/// # Errors
/// The message is larger than the largest frame.
pub fn encode(mut message: PeerMessage) -> Result<Vec<Bytes>, FrameError> {
    let lists: Vec<Vec<Batch>> = message.lists().into_iter().map(std::mem::take).collect();
    let sizes: Vec<u64> =
        lists.iter().map(|list| list.iter().map(|b| b.size() as u64).sum()).collect();
    let head = postcard::to_extend(&(&sizes, &message), vec![0; PREFIX_BYTES + HEADER_LENGTH]);
    let mut head =
        head.and_then(|head| append_window(&message, head)).expect("plain values always encode");
    let header = head.len() - PREFIX_BYTES - HEADER_LENGTH;
    let rest = (HEADER_LENGTH + header) as u64 + sizes.iter().sum::<u64>();
    if header > LARGEST_HEADER || rest > LARGEST_FRAME as u64 {
        return Err(FrameError::MessageTooLarge { bytes: rest, header });
    }

    head[..PREFIX_BYTES].copy_from_slice(&(rest as u32).to_be_bytes());
    head[PREFIX_BYTES..PREFIX_BYTES + HEADER_LENGTH]
        .copy_from_slice(&(header as u32).to_be_bytes());
    Ok(pieces(head, lists.iter().flatten()))
}

/// Appends the fields of an answer in a window. They follow the message in its header.
fn append_window(message: &PeerMessage, head: Vec<u8>) -> postcard::Result<Vec<u8>> {
    match message {
        PeerMessage::ReplicaAnswer(ReplicaAnswer { number: Some(number), partitions, .. })
        | PeerMessage::AnswerWithProducers {
            answer: ReplicaAnswer { number: Some(number), partitions, .. },
            ..
        } => {
            let ends: Vec<OffsetAndEpoch> =
                partitions.iter().filter_map(|(_, partition)| partition.about).collect();
            postcard::to_extend(&(number, ends), head)
        }
        _ => Ok(head),
    }
}

/// Sets the fields of an answer in a window from the rest of its header. Returns `None` if the rest
/// is anything else.
fn read_window(message: &mut PeerMessage, rest: &[u8]) -> Option<()> {
    let unread = match message {
        PeerMessage::ReplicaAnswer(answer) | PeerMessage::AnswerWithProducers { answer, .. } => {
            let ((number, ends), unread): ((u64, Vec<OffsetAndEpoch>), _) =
                postcard::take_from_bytes(rest).ok()?;
            if ends.len() != answer.partitions.len() {
                return None;
            }

            answer.number = Some(number);
            for ((_, partition), about) in answer.partitions.iter_mut().zip(ends) {
                partition.about = Some(about);
            }
            unread
        }
        _ => rest,
    };

    unread.is_empty().then_some(())
}

/// Returns the pieces of a frame. The header and the rewritten prefix of each batch are slices of
/// one buffer. Between them are the batches as they arrived.
fn pieces<'a>(mut head: Vec<u8>, batches: impl Iterator<Item = &'a Batch>) -> Vec<Bytes> {
    let mut end = head.len();
    let mut bodies = Vec::new();
    for batch in batches {
        head.extend_from_slice(&batch.prefix());
        bodies.push(batch.rest());
    }

    let head = Bytes::from(head);
    let mut out = Vec::with_capacity(2 * bodies.len() + 1);
    let mut from = 0;

    for body in bodies {
        end += BATCH_PREFIX;
        out.push(head.slice(from..end));
        out.push(body);
        from = end;
    }

    if from == 0 {
        out.push(head);
    }
    out
}

/// Returns the length of the frame after this prefix. 0 is a keep-alive.
///
/// # Errors
/// The length exceeds `limit`.
pub fn length(prefix: [u8; PREFIX_BYTES], limit: usize) -> Result<usize, FrameError> {
    let claimed = u32::from_be_bytes(prefix) as usize;
    if claimed > limit {
        return Err(FrameError::FrameTooLarge { claimed, limit });
    }
    Ok(claimed)
}

/// Decodes a frame without its length. The record batches are slices of the frame, and each one is
/// checked, including its CRC.
///
/// # Errors
/// The bytes are not a frame of this protocol version, or a batch in it is damaged.
pub fn decode(mut frame: Bytes) -> Result<PeerMessage, FrameError> {
    let header = take_header(&mut frame)?;
    let read = postcard::take_from_bytes(&header);
    let ((sizes, mut message), rest): ((Vec<u64>, PeerMessage), &[u8]) =
        read.map_err(FrameError::MalformedHeader)?;
    if !rest.is_empty() && read_window(&mut message, rest).is_none() {
        return Err(FrameError::BytesAfterMessage(rest.len()));
    }

    let mut lists = message.lists();
    if lists.len() != sizes.len() {
        return Err(FrameError::ListCount { expected: lists.len(), found: sizes.len() });
    }

    for (list, size) in lists.iter_mut().zip(sizes) {
        let size = usize::try_from(size).ok().filter(|size| *size <= frame.len());
        let size = size.ok_or(FrameError::MissingRecords)?;
        **list = batches(frame.split_to(size))?;
    }

    if !frame.is_empty() {
        return Err(FrameError::BytesAfterRecords(frame.len()));
    }
    Ok(message)
}

fn take_header(frame: &mut Bytes) -> Result<Bytes, FrameError> {
    if frame.len() < HEADER_LENGTH {
        return Err(FrameError::NoHeader(frame.len()));
    }

    let claimed = frame.get_u32() as usize;
    if claimed > frame.len().min(LARGEST_HEADER) {
        return Err(FrameError::HeaderTooLarge { claimed, available: frame.len() });
    }
    Ok(frame.split_to(claimed))
}

fn batches(mut bytes: Bytes) -> Result<Vec<Batch>, FrameError> {
    let mut out = Vec::new();
    while !bytes.is_empty() {
        let batch = Batch::take(&mut bytes)?;
        batch.check_crc()?;
        check_offsets(batch.header())?;
        out.push(batch);
    }

    Ok(out)
}

/// Checks the offsets of a batch, which its CRC does not cover.
fn check_offsets(header: &BatchHeader) -> Result<(), FrameError> {
    let base = header.base_offset.0;
    let delta = header.last_offset_delta;
    let are_sane = base >= 0 && delta >= 0 && base.checked_add(i64::from(delta) + 1).is_some();
    if !are_sane || header.count < 0 {
        return Err(FrameError::ImpossibleOffsets { base, delta, count: header.count });
    }
    Ok(())
}
