//! One connection of a client: connects, reads frames, writes requests, and closes when the client
//! or the broker does.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use futures::FutureExt;
use futures::future::{AbortHandle, abortable};
use quipu_client::ConnectionFailure;
use quipu_client::Failure;
use quipu_client::{Address, ClientInput};
use quipu_protocol::ids::ConnId;

use crate::connect_error::ConnectError;
use crate::rt::{Either, ReadSide, Spawner, WriteSide, first, mpsc};
use crate::security::{HandshakeFailure, Security};
use crate::socket_writes::write_pieces;

/// Room for small responses. The buffer grows for a large frame as its bytes arrive.
const WINDOW: usize = 16 * 1024;
/// The most memory reserved in advance for bytes that have not arrived yet.
const RESERVE_AHEAD: usize = 4 << 20;

/// The driver's handle of a connection. Dropping it closes the connection once everything is
/// written.
#[derive(Debug)]
pub(super) struct BrokerConnection {
    outgoing: mpsc::UnboundedSender<Vec<Bytes>>,
    task: AbortHandle,
}

/// The reason why a connection has ended.
#[derive(Debug, thiserror::Error)]
enum Disconnect {
    /// It could not be opened.
    #[error(transparent)]
    Connect(ConnectError),
    /// The broker has sent an invalid frame.
    #[error(transparent)]
    Frame(LengthError),
    /// The broker has closed it.
    #[error("the broker closed the connection")]
    ClosedByBroker,
    /// A read or a write has failed.
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    /// Its handle was dropped, and everything is written.
    #[error("closed")]
    Closed,
    /// The task of the client has ended.
    #[error("the client has ended")]
    ClientEnded,
}

impl Disconnect {
    /// Returns the kind of this failure, if it points to a security setting.
    fn failure(&self) -> Option<ConnectionFailure> {
        match self {
            // A broker that closes a connection with unread bytes, or within TLS, breaks it.
            Disconnect::ClosedByBroker | Disconnect::Broken(_) => {
                Some(ConnectionFailure::ClosedByBroker)
            }
            Disconnect::Connect(ConnectError::Io(error)) => {
                match error.get_ref()?.downcast_ref()? {
                    HandshakeFailure::LoginRefused(_) => Some(ConnectionFailure::LoginRefused),
                    _ => Some(ConnectionFailure::Handshake),
                }
            }
            _ => None,
        }
    }
}

/// The reason why the length of a frame is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum LengthError {
    /// It is negative.
    #[error("the broker sent a frame of negative length")]
    Negative,
    /// It exceeds the limit.
    #[error("the broker sent a frame of {0} bytes; it may not be Kafka's protocol")]
    TooLong(usize),
}

impl BrokerConnection {
    /// Begins to open a connection. Its events are sent to `inputs`.
    pub(super) fn open(
        conn: ConnId,
        addr: Address,
        security: Security,
        frame_max: usize,
        inputs: mpsc::Sender<ClientInput>,
    ) -> BrokerConnection {
        let (outgoing, chunks) = mpsc::unbounded_channel();
        let (running, task) = abortable(async move {
            let end = run(conn, &addr, &security, frame_max, &inputs, chunks).await;
            let why = Failure { connection: end.failure(), ..Failure::local(end.to_string()) };

            let _ = inputs.send(ClientInput::Disconnected { conn, why }).await;
        });
        Spawner::current().spawn(running.map(drop));
        BrokerConnection { outgoing, task }
    }

    /// Queues chunks for writing, in order. Chunks queued after the connection has ended are lost;
    /// the client gets `Disconnected`.
    pub(super) fn write(&self, chunks: Vec<Bytes>) {
        let _ = self.outgoing.send(chunks);
    }

    /// Closes the connection at once. The client gets no `Disconnected`, since it closed the
    /// connection itself.
    pub(super) fn abort(self) {
        self.task.abort();
    }
}

/// Runs the connection until it ends. Returns the reason.
async fn run(
    conn: ConnId,
    addr: &Address,
    security: &Security,
    frame_max: usize,
    inputs: &mpsc::Sender<ClientInput>,
    chunks: mpsc::UnboundedReceiver<Vec<Bytes>>,
) -> Disconnect {
    let (read, write) = match security.connect(&addr.host, addr.port).await {
        Ok(halves) => halves,
        Err(error) => return Disconnect::Connect(error.into()),
    };
    if inputs.send(ClientInput::Connected { conn }).await.is_err() {
        return Disconnect::ClientEnded;
    }

    // Reading continues while a write waits: a broker may respond before it reads more.
    match first(read_frames(conn, read, frame_max, inputs), write_chunks(write, chunks)).await {
        Either::First(why) | Either::Second(why) => why,
    }
}

async fn read_frames(
    conn: ConnId,
    mut read: ReadSide,
    frame_max: usize,
    inputs: &mpsc::Sender<ClientInput>,
) -> Disconnect {
    let mut buffer = BytesMut::with_capacity(WINDOW);
    loop {
        while let Some(frame) = match take_frame(&mut buffer, frame_max) {
            Ok(frame) => frame,
            Err(error) => return Disconnect::Frame(error),
        } {
            if inputs.send(ClientInput::Received { conn, frame }).await.is_err() {
                return Disconnect::ClientEnded;
            }
        }

        match read.read(&mut buffer).await {
            Ok(0) => return Disconnect::ClosedByBroker,
            Ok(_) => {}
            // A broker does not end TLS in order when it refuses a client.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Disconnect::ClosedByBroker;
            }
            Err(error) => return Disconnect::Broken(error),
        }
    }
}

/// Returns the next whole frame without its length. If the frame is incomplete, reserves room for
/// more of it.
fn take_frame(buffer: &mut BytesMut, frame_max: usize) -> Result<Option<Bytes>, LengthError> {
    let Some(prefix) = buffer.first_chunk::<4>() else {
        buffer.reserve(WINDOW);
        return Ok(None);
    };

    let claimed = i32::from_be_bytes(*prefix);
    let length = usize::try_from(claimed).map_err(|_| LengthError::Negative)?;
    if length > frame_max {
        return Err(LengthError::TooLong(length));
    }

    let missing = (length + 4).saturating_sub(buffer.len());
    if missing > 0 {
        buffer.reserve(missing.min(RESERVE_AHEAD));
        return Ok(None);
    }

    let mut frame = buffer.split_to(length + 4).freeze();
    frame.advance(4);
    Ok(Some(frame))
}

async fn write_chunks(
    mut write: WriteSide,
    mut chunks: mpsc::UnboundedReceiver<Vec<Bytes>>,
) -> Disconnect {
    while let Some(mut batch) = chunks.recv().await {
        while let Ok(more) = chunks.try_recv() {
            batch.extend(more);
        }
        if let Err(error) = write_pieces(&mut write, batch.into()).await {
            return Disconnect::Broken(error);
        }
    }

    Disconnect::Closed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_split_however_bytes_arrive() {
        let mut buffer = BytesMut::from(&b"\0\0\0\x02ab\0\0\0\x01c\0\0"[..]);
        assert_eq!(take_frame(&mut buffer, 100), Ok(Some(Bytes::from_static(b"ab"))));
        assert_eq!(take_frame(&mut buffer, 100), Ok(Some(Bytes::from_static(b"c"))));
        assert_eq!(take_frame(&mut buffer, 100), Ok(None));
        buffer.extend_from_slice(b"\0\x02d");
        assert_eq!(take_frame(&mut buffer, 100), Ok(None));
        buffer.extend_from_slice(b"e");
        assert_eq!(take_frame(&mut buffer, 100), Ok(Some(Bytes::from_static(b"de"))));
    }

    #[test]
    fn frame_over_the_limit_ends_the_connection() {
        let mut buffer = BytesMut::from(&b"HTTP/1.1"[..]);
        assert!(take_frame(&mut buffer, 1 << 20).unwrap_err().to_string().contains("Kafka"));
        assert!(take_frame(&mut BytesMut::from(&b"\xff\xff\xff\xff"[..]), 100).is_err());
    }
}
