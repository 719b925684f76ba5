//! Splits the byte stream of a client into request frames. A claimed length alone never reserves
//! its memory.

use bytes::{Buf, Bytes, BytesMut};
use quipu_protocol::wire::ApiKey;
use quipu_step::peer::stream_prefix::FRONT;

use crate::limits::Limits;

/// The size of the length prefix of every frame, in bytes.
pub(crate) const PREFIX: usize = 4;
/// The size of the shortest request: api key, version, correlation id.
const SHORTEST: usize = 8;
/// The requests of groups that are large because of bytes that are not decoded.
const OF_GROUPS: [i16; 2] = [ApiKey::JoinGroup as i16, ApiKey::SyncGroup as i16];
/// A frame larger than this gets its own memory.
const OWN_MEMORY_FROM: usize = 16 * 1024;
/// The initial size of a connection's buffer.
const SMALL_WINDOW: usize = 8 * 1024;
/// The largest size of the buffer of a connection that sends many small requests at once.
const LARGE_WINDOW: usize = 64 * 1024;
/// A frame up to this size that arrived alone is copied out of the buffer. That is cheaper than a
/// new buffer, and records kept in memory then keep only the frame, not the whole buffer.
const COPIED_UP_TO: usize = 1024;
/// The most memory reserved for a frame until as much of it has arrived.
const RESERVE_AHEAD: usize = 2 * 1024 * 1024;

/// The reason why a stream cannot be split into requests. The connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("a request has the invalid length {0}")]
    Negative(i32),
    #[error("a request has a length of {0} bytes, too short for its header")]
    TooShort(usize),
    #[error("a request of {bytes} bytes exceeds socket.request.max.bytes={limit}")]
    TooLong { bytes: usize, limit: usize },
    #[error("a request of {bytes} bytes with api key {api_key} exceeds the limit of {limit}")]
    OtherTooLong { api_key: i16, bytes: usize, limit: usize },
    #[error("this looks like HTTP, but this port speaks Kafka's protocol")]
    Http,
    #[error("this looks like TLS, but this listener is plaintext")]
    Tls,
    #[error(
        "another Quipu broker connected to a port for clients: correct its quipu.voters or \
         quipu.join, which must name the address in quipu.peer.listen"
    )]
    Peer,
}

/// The read buffer of a connection.
#[derive(Debug)]
pub(crate) struct Frames {
    buffer: BytesMut,
    window: usize,
    /// The size of the frame that is arriving, including its prefix.
    begun: Option<usize>,
    understood: bool,
    request_bytes: usize,
    other_request_bytes: usize,
    first_request_bytes: usize,
}

impl Frames {
    pub(crate) fn new(limits: &Limits) -> Frames {
        Frames {
            buffer: BytesMut::new(),
            window: SMALL_WINDOW,
            begun: None,
            understood: false,
            request_bytes: limits.request_bytes,
            other_request_bytes: limits.other_request_bytes,
            first_request_bytes: limits.first_request_bytes,
        }
    }

    /// Returns the same with bytes that have already arrived.
    pub(crate) fn beginning_with(self, buffer: BytesMut) -> Frames {
        Frames { buffer, ..self }
    }

    /// Notes that a request was decoded: the other side is a Kafka client.
    pub(crate) fn understood(&mut self) {
        self.understood = true;
    }

    /// Returns the buffer to read into, with room for the expected bytes.
    pub(crate) fn room(&mut self) -> &mut BytesMut {
        let have = self.buffer.len();
        let want = match self.begun {
            Some(total) if total > RESERVE_AHEAD => return self.room_for_huge(total),
            Some(total) if total > OWN_MEMORY_FROM => total - have,
            _ => self.window.saturating_sub(have).max(PREFIX),
        };

        // A large frame gets the memory it needs. Small ones use whatever spare capacity there is.
        if self.buffer.capacity() - have < want.min(SMALL_WINDOW) || want > self.window {
            self.buffer.reserve(want);
        }

        &mut self.buffer
    }

    /// Gives a huge frame exactly its size. `reserve` could take twice what the budget has counted.
    fn room_for_huge(&mut self, total: usize) -> &mut BytesMut {
        let size = if self.buffer.len() < RESERVE_AHEAD { RESERVE_AHEAD } else { total };

        if self.buffer.capacity() < size {
            let mut exact = BytesMut::with_capacity(size);
            exact.extend_from_slice(&self.buffer);
            self.buffer = exact;
        }
        &mut self.buffer
    }

    /// Returns the buffer to read into, with room for only a little more of a large frame.
    pub(crate) fn room_for_header(&mut self) -> &mut BytesMut {
        self.buffer.reserve(SMALL_WINDOW);
        &mut self.buffer
    }

    /// Returns what has arrived of the next frame, without its prefix.
    pub(crate) fn arrived(&self) -> &[u8] {
        self.buffer.get(PREFIX..).unwrap_or_default()
    }

    /// Returns the next whole frame without its prefix, or `None` if more must be read.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        if self.begun.is_none() && self.buffer.len() >= PREFIX {
            self.begun = Some(self.begin()?);
        }

        let Some(total) = self.begun else { return Ok(None) };
        if self.buffer.len() >= PREFIX + 2 {
            self.admit(total - PREFIX)?;
        }

        if self.buffer.len() < total {
            return Ok(None);
        }

        self.begun = None;
        if total == self.buffer.len() && total <= COPIED_UP_TO {
            let frame = Bytes::copy_from_slice(&self.buffer[PREFIX..]);
            self.buffer.clear();
            return Ok(Some(frame));
        }

        let mut frame = self.buffer.split_to(total).freeze();
        if total > RESERVE_AHEAD {
            // The rest of the buffer would keep the frame's memory for as long as the client is idle.
            self.buffer = BytesMut::from(&self.buffer[..]);
        }

        frame.advance(PREFIX);
        Ok(Some(frame))
    }

    /// Returns the whole size of the frame that is arriving, or 0 while its length is not known
    /// yet. `None` if none is arriving.
    pub(crate) fn begun(&self) -> Option<usize> {
        self.begun.or((!self.buffer.is_empty()).then_some(0))
    }

    /// Adapts the window: the last read completed `frames` frames, of `bytes` bytes in all.
    pub(crate) fn learn(&mut self, frames: usize, bytes: usize) {
        if frames > 1 && bytes >= self.window {
            self.window = (self.window * 2).min(LARGE_WINDOW);
        }
        if self.buffer.is_empty() && self.begun.is_none() && self.buffer.capacity() > LARGE_WINDOW {
            self.buffer = BytesMut::new();
        }
    }

    fn begin(&self) -> Result<usize, FrameError> {
        let start = [self.buffer[0], self.buffer[1], self.buffer[2], self.buffer[3]];
        let claimed = i32::from_be_bytes(start);
        let Ok(bytes) = usize::try_from(claimed) else { return Err(FrameError::Negative(claimed)) };
        if bytes < SHORTEST {
            return Err(FrameError::TooShort(bytes));
        }
        if bytes > self.request_bytes {
            return Err(
                foreign(start).unwrap_or(FrameError::TooLong { bytes, limit: self.request_bytes })
            );
        }

        Ok(PREFIX + bytes)
    }

    fn admit(&self, bytes: usize) -> Result<(), FrameError> {
        let api_key = i16::from_be_bytes([self.buffer[PREFIX], self.buffer[PREFIX + 1]]);
        let limit =
            if self.understood { self.other_request_bytes } else { self.first_request_bytes };
        let may_be_large =
            api_key == ApiKey::Produce as i16 || self.understood && OF_GROUPS.contains(&api_key);

        if !may_be_large && bytes > limit {
            return Err(FrameError::OtherTooLong { api_key, bytes, limit });
        }
        Ok(())
    }
}

/// Recognizes other protocols that often reach a broker by mistake, by their first bytes.
fn foreign(start: [u8; 4]) -> Option<FrameError> {
    match &start {
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"OPTI" | b"DELE" | b"CONN" | b"PRI " => {
            Some(FrameError::Http)
        }
        [0x16, 3, 0..=4, _] => Some(FrameError::Tls),
        _ if FRONT.starts_with(&start) => Some(FrameError::Peer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames() -> Frames {
        Frames::new(&Limits::default())
    }

    fn feed(frames: &mut Frames, bytes: &[u8]) {
        frames.room().extend_from_slice(bytes);
    }

    fn frame(api_key: i16, size: usize) -> Vec<u8> {
        let mut bytes = (size as i32).to_be_bytes().to_vec();
        bytes.extend(api_key.to_be_bytes());
        bytes.resize(PREFIX + size, 7);
        bytes
    }

    #[test]
    fn small_frame_does_not_pin_the_read_buffer() {
        let mut frames = frames();
        feed(&mut frames, &frame(3, 100));
        let memory = frames.buffer.as_ptr();
        let kept = frames.next().unwrap().expect("whole");
        assert_eq!(kept, frame(3, 100)[PREFIX..]);
        feed(&mut frames, &frame(3, 50));
        assert_eq!(
            frames.buffer.as_ptr(),
            memory,
            "the same memory is read into, though the frame is still held"
        );

        assert_eq!(frames.next().unwrap().expect("whole"), frame(3, 50)[PREFIX..]);
    }

    #[test]
    fn frames_are_complete_however_the_stream_was_split() {
        let stream: Vec<u8> = [8, 20, 70_000, 9].iter().flat_map(|size| frame(3, *size)).collect();
        for cut in [1, 3, 7, 1000, 20_000, stream.len()] {
            let mut frames = frames();
            let mut sizes = Vec::new();
            for piece in stream.chunks(cut) {
                feed(&mut frames, piece);
                while let Some(frame) = frames.next().unwrap() {
                    sizes.push(frame.len());
                }
            }

            assert_eq!(sizes, [8, 20, 70_000, 9], "cut into pieces of {cut}");
            assert_eq!(frames.begun(), None);
        }
    }

    #[test]
    fn invalid_lengths_are_refused_at_the_prefix() {
        for (prefix, error) in [
            (&[0xff, 0xff, 0xff, 0xff], FrameError::Negative(-1)),
            (&[0, 0, 0, 0], FrameError::TooShort(0)),
            (&[0, 0, 0, 7], FrameError::TooShort(7)),
            (
                &[0x7f, 0xff, 0xff, 0xff],
                FrameError::TooLong { bytes: 0x7fff_ffff, limit: 100 << 20 },
            ),
            (b"GET ", FrameError::Http),
            (&[0x16, 3, 1, 2], FrameError::Tls),
            (b"QPEE", FrameError::Peer),
        ] {
            let mut frames = frames();
            feed(&mut frames, prefix);
            assert_eq!(frames.next(), Err(error));
        }
    }

    #[test]
    fn only_produce_requests_may_be_large() {
        let mut frames = frames();
        feed(&mut frames, &frame(3, 600 * 1024)[..6]);
        assert!(matches!(frames.next(), Err(FrameError::OtherTooLong { api_key: 3, .. })));

        let mut frames = Frames::new(&Limits::default());
        frames.understood();
        feed(&mut frames, &frame(3, 600 * 1024)[..6]);
        assert_eq!(frames.next(), Ok(None));

        let mut frames = Frames::new(&Limits::default());
        feed(&mut frames, &frame(0, 90 << 20)[..6]);
        assert_eq!(frames.next(), Ok(None), "a produce request may be the first one");
    }

    #[test]
    fn claimed_length_reserves_bounded_memory() {
        let mut frames = frames();
        feed(&mut frames, &frame(0, 90 << 20)[..6]);
        assert_eq!(frames.next(), Ok(None));
        assert!(frames.room().capacity() <= RESERVE_AHEAD + SMALL_WINDOW * 2);
    }

    #[test]
    fn huge_frame_takes_no_more_memory_than_its_size() {
        let mut frames = frames();
        let bytes = frame(0, 9 << 20);

        for piece in bytes.chunks(4096) {
            assert_eq!(frames.next(), Ok(None));
            assert!(frames.room().capacity() <= bytes.len());
            feed(&mut frames, piece);
        }
        assert_eq!(frames.next().unwrap().map(|frame| frame.len()), Some(9 << 20));
        assert!(frames.room().capacity() <= LARGE_WINDOW, "an idle connection keeps none of it");
    }

    #[test]
    fn large_frame_gets_a_buffer_of_its_size() {
        let mut frames = frames();
        let bytes = frame(0, 1 << 20);
        feed(&mut frames, &bytes[..5000]);
        assert_eq!(frames.next(), Ok(None));
        assert!(frames.room().capacity() >= bytes.len());
        feed(&mut frames, &bytes[5000..]);
        assert_eq!(frames.next().unwrap().map(|f| f.len()), Some(1 << 20));
    }
}
