//! The responses of one connection: completed in any order, sent in request order.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::Bytes;
use quipu_base::request::OpenRequest;
use quipu_core::exchange::records;
use quipu_core::exchange::replies::Replies;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire;
use quipu_transport::rt::WriteSide;

use crate::connection::read_ahead::Ahead;
use crate::socket_writes::{PIECES, advance, slices};

/// Responses are gathered up to about this many bytes before they are written.
const GATHER_BYTES: usize = 256 * 1024;

/// The requests in progress, and the bytes ready to be written.
pub(crate) struct Outbox {
    pub(crate) replies: Replies,
    ready: VecDeque<Bytes>,
    ready_bytes: usize,
    /// The socket, unless a writer task has it.
    socket: Option<WriteSide>,
    /// The encoder, which reuses its buffer.
    out: wire::Out,
    /// What the reader waits for.
    pub(crate) reader_waits: Option<Awaited>,
    /// Records read from disk before the client fetches them.
    pub(crate) ahead: Ahead,
    /// The log that was last read from disk for a response.
    pub(crate) last_read: Option<LogId>,
    /// The same for records from the remote storage.
    pub(super) last_downloaded: Option<LogId>,
}

/// What the reader of a connection needs before it takes the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// The requests in progress are within the limits of the connection.
    Room,
    /// All earlier requests are answered.
    Answers,
    /// Their responses are also written to the socket.
    Written,
}

/// What comes after the responses that [`Outbox::gather`] has encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Nothing: the next request in order is not answered yet, or there is none.
    Nothing,
    /// More responses, to be gathered once these are written.
    More,
    /// A response whose records must first be read from disk. A writer task takes it.
    OnDisk,
}

/// The result of [`Outbox::try_write`].
pub(crate) enum Written {
    /// Everything is written.
    All,
    /// The socket takes no more without waiting: a writer task must write the rest.
    Rest,
    /// A writer task has the socket.
    Busy,
}

impl Outbox {
    pub(crate) fn new(socket: WriteSide) -> Outbox {
        Outbox::of(Some(socket))
    }

    fn of(socket: Option<WriteSide>) -> Outbox {
        Outbox {
            replies: Replies::default(),
            ready: VecDeque::new(),
            ready_bytes: 0,
            socket,
            out: wire::Out::new(),
            reader_waits: None,
            ahead: Ahead::default(),
            last_read: None,
            last_downloaded: None,
        }
    }

    /// Encodes the next responses until there is enough for one write. Calls `sending` with each.
    pub(crate) fn gather(
        &mut self,
        mut sending: impl FnMut(&OpenRequest, &mut wire::Response),
    ) -> Result<Next, wire::WireError> {
        while let Some(answer) = self.replies.front() {
            if self.ready_bytes >= GATHER_BYTES {
                return Ok(Next::More);
            }
            if records::is_on_disk(answer) {
                return Ok(Next::OnDisk);
            }

            let (ask, mut answer) = self.replies.pop().expect("there is an answer");
            sending(&ask, &mut answer);
            self.encode(ask, &answer)?;
        }

        Ok(Next::Nothing)
    }

    /// Encodes a response after those that are ready.
    pub(crate) fn encode(
        &mut self,
        ask: OpenRequest,
        answer: &wire::Response,
    ) -> Result<(), wire::WireError> {
        wire::encode_response(&mut self.out, ask.correlation, ask.version, answer)?;
        let mut pieces = Vec::with_capacity(4);
        self.out.take(&mut pieces);
        self.ready_bytes += pieces.iter().map(Bytes::len).sum::<usize>();
        self.ready.extend(pieces);
        Ok(())
    }

    /// Returns the number of bytes ready to be written.
    pub(crate) fn ready_bytes(&self) -> usize {
        self.ready_bytes
    }

    /// Returns whether a writer task has the socket.
    pub(crate) fn is_busy(&self) -> bool {
        self.socket.is_none()
    }

    /// Writes what is ready, as far as the socket takes it without waiting. Adds the number of
    /// bytes to `written`.
    pub(crate) fn try_write(&mut self, written: &mut usize) -> io::Result<Written> {
        let Some(socket) = &self.socket else { return Ok(Written::Busy) };
        while !self.ready.is_empty() {
            let mut parts = [IoSlice::new(&[]); PIECES];
            let count = slices(&self.ready, &mut parts);
            match socket.try_write(&parts[..count]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    *written += n;
                    self.ready_bytes -= n;
                    advance(&mut self.ready, n);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(Written::Rest);
                }
                Err(error) => return Err(error),
            }
        }

        Ok(Written::All)
    }

    /// Hands the socket and the ready bytes over to a writer task.
    pub(crate) fn hand_over(&mut self) -> Option<(WriteSide, VecDeque<Bytes>)> {
        let socket = self.socket.take()?;
        Some((socket, self.take_ready()))
    }

    /// Takes the bytes that are ready to be written.
    pub(crate) fn take_ready(&mut self) -> VecDeque<Bytes> {
        self.ready_bytes = 0;
        std::mem::take(&mut self.ready)
    }

    /// Takes the socket back from the writer task, which has nothing left to write.
    pub(crate) fn hand_back(&mut self, socket: WriteSide) {
        assert!(self.socket.is_none(), "a connection has one socket");
        self.socket = (!self.replies.is_closed()).then_some(socket);
    }

    /// Ends the connection: nothing more is sent. Returns the bytes that its requests took from the
    /// budget.
    pub(crate) fn close(&mut self) -> usize {
        self.socket = None;
        self.take_ready();
        self.ahead.clear();
        self.replies.close()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quipu_protocol::ids::{LogRange, Offset};
    use quipu_protocol::time::Instant;
    use quipu_protocol::wire::messages::heartbeat::HeartbeatResponse;
    use quipu_storage::reader::{Sources, Stretch};

    use super::*;
    use crate::budget::Budget;

    #[test]
    fn throttling_response_is_sent_at_once_with_the_throttle_time() {
        let mut outbox = Outbox::of(None);
        let ask = OpenRequest { version: 4, correlation: 1, ..OpenRequest::default() };
        for throttle_time_ms in [0, 700, 200] {
            let seq = outbox.replies.open(ask);
            let answer = HeartbeatResponse { throttle_time_ms, ..Default::default() };
            outbox.replies.complete(seq, answer.into());
        }

        let mut throttle_ms = Vec::new();
        assert_eq!(
            outbox.gather(|_, answer| throttle_ms.push(answer.throttle(0))),
            Ok(Next::Nothing)
        );
        assert_eq!((outbox.replies.in_progress().0, throttle_ms), (0, vec![0, 700, 200]));
        assert_eq!(outbox.ready_bytes(), 3 * 16, "all three are ready to be written");
    }
    #[test]
    fn closed_connection_releases_its_read_ahead() {
        let log = LogId::METADATA;
        let from = Offset(10);
        let below = Offset(20);
        let asked = LogRange { log, from, below, max_bytes: 100, at_least_one: true };
        let room = Arc::new(Budget::new(100));
        let mut outbox = Outbox::of(None);

        outbox.ahead.expect(asked, Offset(15), true, Instant(0));
        let order = outbox.ahead.begin(&room).pop().expect("there is room");
        let chunks = vec![Bytes::from_static(b"records")].into();
        let stretch =
            Stretch { range: asked, chunks, next: Offset(17), sources: Sources::default() };

        outbox.ahead.arrived(order, Some((stretch, Instant(0))));
        assert_eq!(room.taken(), 100);
        outbox.close();
        assert_eq!(room.taken(), 0);
    }
}
