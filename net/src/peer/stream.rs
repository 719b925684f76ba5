//! Splits what another broker sends into handshakes and frames. A claimed length alone never
//! reserves its memory.

use bytes::{Buf, Bytes, BytesMut};
use quipu_step::peer::frame::{self, PREFIX_BYTES};
use quipu_step::peer::handshake::MAX_HANDSHAKE_BYTES;
use quipu_step::peer::stream_prefix::{self, FRONT};
use quipu_transport::rt::ReadSide;

use crate::peer::error::{HandshakeReadError, InvalidFrame, StreamError};

/// Room for small frames, many of which arrive at once.
const WINDOW: usize = 32 * 1024;
/// Between frames, a read with less room than this is not worthwhile.
const SMALLEST_READ: usize = 4 * 1024;
/// The most memory reserved in advance for bytes that have not arrived yet. Most fetch responses
/// with records fit, so that their bytes need not be moved to a larger buffer while they arrive.
/// Only a broker of this cluster can claim so much; a handshake is short.
const RESERVE_AHEAD: usize = 8 << 20;

/// The reading half of a connection, with the bytes that have arrived but were not taken yet.
pub(super) struct Stream {
    socket: ReadSide,
    buffer: BytesMut,
}

impl Stream {
    pub(super) fn new(socket: ReadSide) -> Stream {
        Stream { socket, buffer: BytesMut::new() }
    }

    /// Reads the bytes that have arrived; waits for at least one. Returns how many.
    ///
    /// # Errors
    /// Fails if the connection has ended.
    pub(super) async fn more(&mut self) -> Result<usize, StreamError> {
        let spare = self.buffer.capacity() - self.buffer.len();
        // Between frames, no bytes need to be moved to a larger buffer. Within a frame, the room it
        // needs has been reserved.
        if spare == 0 || (self.buffer.len() < PREFIX_BYTES && spare < SMALLEST_READ) {
            self.buffer.reserve(WINDOW);
        }

        match self.socket.read(&mut self.buffer).await {
            Ok(0) => Err(StreamError::Closed),
            Ok(n) => Ok(n),
            Err(error) => Err(StreamError::Broken(error)),
        }
    }

    /// Returns whether a part of the next frame has arrived.
    pub(super) fn has_begun(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Returns the next whole frame without its length, or `None` if more must be read. An empty
    /// frame is a keep-alive.
    ///
    /// # Errors
    /// Fails if the frame claims more than `limit` bytes.
    pub(super) fn next(&mut self, limit: usize) -> Result<Option<Bytes>, InvalidFrame> {
        next(&mut self.buffer, limit)
    }

    /// Reads the front, the first bytes of every connection between brokers, and the handshake
    /// after it.
    ///
    /// # Errors
    /// Fails if the other side is not a broker, or if the connection has ended.
    pub(super) async fn read_handshake(&mut self) -> Result<Bytes, HandshakeReadError> {
        while self.buffer.len() < FRONT.len() {
            self.more().await.map_err(|error| {
                if self.buffer.is_empty() {
                    HandshakeReadError::Silent(error)
                } else {
                    HandshakeReadError::Incomplete(error)
                }
            })?;
        }

        // The bytes of another protocol stay in the buffer, so that they can be answered.
        let first = *self.buffer.first_chunk().expect("so many bytes have arrived");
        stream_prefix::check(first).map_err(InvalidFrame::Foreign)?;
        self.buffer.advance(FRONT.len());

        loop {
            match self.next(MAX_HANDSHAKE_BYTES)? {
                Some(handshake) => return Ok(handshake),
                None => self.more().await.map_err(HandshakeReadError::Incomplete)?,
            };
        }
    }
}

fn next(buffer: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, InvalidFrame> {
    let Some(prefix) = buffer.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let total = PREFIX_BYTES + frame::length(*prefix, limit).map_err(InvalidFrame::Frame)?;
    if buffer.len() < total {
        let missing = total - buffer.len();
        let spare = buffer.capacity() - buffer.len();
        if spare < missing.min(RESERVE_AHEAD) && (spare == 0 || missing <= RESERVE_AHEAD) {
            buffer.reserve(missing.min(RESERVE_AHEAD));
        }
        return Ok(None);
    }

    let mut frame = buffer.split_to(total).freeze();
    frame.advance(PREFIX_BYTES);
    Ok(Some(frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_complete_however_the_stream_was_split() {
        let sizes = [0, 1, 5000, 0, 70_000, 3];
        let stream: Vec<u8> = sizes
            .iter()
            .flat_map(|size| [&(*size as u32).to_be_bytes()[..], &vec![7; *size]].concat())
            .collect();

        for cut in [1, 3, 4, 5, 1000, stream.len()] {
            let mut buffer = BytesMut::new();
            let mut seen = Vec::new();
            for piece in stream.chunks(cut) {
                buffer.extend_from_slice(piece);
                while let Some(frame) = next(&mut buffer, 70_000).unwrap() {
                    assert!(frame.iter().all(|byte| *byte == 7));
                    seen.push(frame.len());
                }
            }

            assert_eq!(seen, sizes, "cut into pieces of {cut}");
        }
    }

    #[test]
    fn frames_are_not_copied() {
        let size = RESERVE_AHEAD - PREFIX_BYTES;
        let mut buffer = BytesMut::from(&(size as u32).to_be_bytes()[..]);
        assert_eq!(next(&mut buffer, size), Ok(None));

        let first = buffer.as_ptr();
        for _ in 0..size / 64_000 {
            buffer.extend_from_slice(&[7; 64_000]);
            assert_eq!(next(&mut buffer, size), Ok(None));
            assert_eq!(buffer.as_ptr(), first);
        }

        buffer.extend_from_slice(&vec![7; size % 64_000]);
        assert_eq!(next(&mut buffer, size).unwrap().map(|frame| frame.len()), Some(size));
    }

    #[test]
    fn claimed_length_reserves_bounded_memory() {
        let mut buffer = BytesMut::from(&(100u32 << 20).to_be_bytes()[..]);
        assert_eq!(next(&mut buffer, 128 << 20), Ok(None));
        assert!(buffer.capacity() <= 2 * RESERVE_AHEAD, "{}", buffer.capacity());
        assert!(next(&mut buffer, 99 << 20).is_err());
    }
}
