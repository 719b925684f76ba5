//! One connection of a client: connects, reads frames, writes requests, and closes when the client
//! or the broker does.

use std::io::{self, IoSlice};

use bytes::{Buf, Bytes, BytesMut};
use futures::FutureExt;
use futures::future::{AbortHandle, abortable};
use quipu_client::{Address, ClientInput};
use quipu_core::ids::ConnId;

use crate::rt::{Either, ReadSide, Spawner, WriteSide, first, mpsc};
use crate::security::Security;

/// Room for small responses. The buffer grows for a large frame as its bytes arrive.
const WINDOW: usize = 16 * 1024;
/// The most memory reserved in advance for bytes that have not arrived yet.
const RESERVE_AHEAD: usize = 4 << 20;
/// The most buffers passed to the operating system in one write.
const PARTS: usize = 64;

/// The driver's handle of a connection. Dropping it closes the connection once everything is
/// written.
#[derive(Debug)]
pub(super) struct Wire {
    outgoing: mpsc::UnboundedSender<Vec<Bytes>>,
    task: AbortHandle,
}

impl Wire {
    /// Begins to open a connection. Its events are sent to `inputs`.
    pub(super) fn open(
        conn: ConnId,
        (addr, security): (Address, Security),
        frame_max: usize,
        inputs: mpsc::Sender<ClientInput>,
    ) -> Wire {
        let (outgoing, chunks) = mpsc::unbounded_channel();
        let (life, task) = abortable(async move {
            let why = live(conn, (&addr, &security), frame_max, &inputs, chunks).await;
            let _ = inputs.send(ClientInput::Disconnected { conn, why }).await;
        });
        Spawner::current().spawn(life.map(drop));
        Wire { outgoing, task }
    }

    /// Queues chunks for writing, in order. Chunks queued after the connection has ended are lost;
    /// the client gets `Disconnected`.
    pub(super) fn write(&self, chunks: Vec<Bytes>) {
        let _ = self.outgoing.send(chunks);
    }

    /// Closes the connection at once. The client gets no `Disconnected`, since it closed the
    /// connection itself.
    pub(super) fn cut(self) {
        self.task.abort();
    }
}

/// Runs the connection until it ends. Returns the reason.
async fn live(
    conn: ConnId,
    (addr, security): (&Address, &Security),
    frame_max: usize,
    inputs: &mpsc::Sender<ClientInput>,
    chunks: mpsc::UnboundedReceiver<Vec<Bytes>>,
) -> String {
    let (read, write) = match security.connect(&addr.host, addr.port).await {
        Ok(halves) => halves,
        Err(error) => return connect_words(&error),
    };
    if inputs.send(ClientInput::Connected { conn }).await.is_err() {
        return "the client has ended".into();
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
) -> String {
    let mut buffer = BytesMut::with_capacity(WINDOW);
    loop {
        while let Some(frame) = match take_frame(&mut buffer, frame_max) {
            Ok(frame) => frame,
            Err(why) => return why,
        } {
            if inputs.send(ClientInput::Received { conn, frame }).await.is_err() {
                return "the client has ended".into();
            }
        }
        match read.read(&mut buffer).await {
            Ok(0) => return "the broker closed the connection".into(),
            Ok(_) => {}
            Err(error) => return format!("the connection broke: {error}"),
        }
    }
}

/// Returns the next whole frame without its length. If the frame is incomplete, reserves room for
/// more of it.
fn take_frame(buffer: &mut BytesMut, frame_max: usize) -> Result<Option<Bytes>, String> {
    let Some(prefix) = buffer.first_chunk::<4>() else {
        buffer.reserve(WINDOW);
        return Ok(None);
    };
    let claimed = i32::from_be_bytes(*prefix);
    let length = usize::try_from(claimed)
        .map_err(|_| "the broker sent a frame of negative length".to_string())?;
    if length > frame_max {
        return Err(format!(
            "the broker sent a frame of {length} bytes; it may not be Kafka's protocol"
        ));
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
) -> String {
    while let Some(mut batch) = chunks.recv().await {
        while let Ok(more) = chunks.try_recv() {
            batch.extend(more);
        }
        if let Err(error) = write_all(&mut write, batch).await {
            return format!("the connection broke: {error}");
        }
    }
    "closed".into()
}

async fn write_all(write: &mut WriteSide, mut chunks: Vec<Bytes>) -> io::Result<()> {
    let mut from = 0;
    while from < chunks.len() {
        let parts: Vec<IoSlice<'_>> =
            chunks[from..].iter().take(PARTS).map(|c| IoSlice::new(c)).collect();
        let mut written = write.write(&parts).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        while from < chunks.len() && written >= chunks[from].len() {
            written -= chunks[from].len();
            chunks[from] = Bytes::new();
            from += 1;
        }
        if written > 0 {
            chunks[from].advance(written);
        }
    }
    Ok(())
}

/// Describes why a connection cannot be opened, for users.
pub(crate) fn connect_words(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused: nobody listens there".into(),
        io::ErrorKind::TimedOut => {
            "no answer: the host is down, or a firewall drops the packets".into()
        }
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            format!("there is no route to the host: {error}")
        }
        _ => format!("cannot connect: {error}"),
    }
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
        assert!(take_frame(&mut buffer, 1 << 20).unwrap_err().contains("Kafka"));
        assert!(take_frame(&mut BytesMut::from(&b"\xff\xff\xff\xff"[..]), 100).is_err());
    }
}
