//! A socket with a read buffer that exists only while bytes arrive.
//!
//! Most connections are idle most of the time. Buffers that lived as long as they do would also keep
//! the allocator from returning the pages around them.

use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use quipu_transport::security::Socket;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// rustls reads 4 KiB at a time. A buffer of this size saves most of these system calls.
const READ_BYTES: usize = 32 << 10;

pub(crate) struct BufferedSocket {
    socket: Box<dyn Socket>,
    arrived: BytesMut,
}

impl BufferedSocket {
    pub(crate) fn new(socket: Box<dyn Socket>) -> BufferedSocket {
        BufferedSocket { socket, arrived: BytesMut::new() }
    }

    /// Waits for the next byte, and leaves it to be read. Returns `None` if the connection has ended.
    pub(crate) async fn peek(&mut self) -> Option<u8> {
        poll_fn(|context| self.poll_fill(context)).await.ok()?;
        self.arrived.first().copied()
    }

    /// Reads into the buffer if it is empty. It stays empty at the end of the stream.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.arrived.is_empty() {
            return Poll::Ready(Ok(()));
        }

        self.arrived.reserve(READ_BYTES);
        let read = pin!(self.socket.read_buf(&mut self.arrived)).poll(context);

        if self.arrived.is_empty() {
            self.arrived = BytesMut::new();
        }
        read.map_ok(drop)
    }
}

impl AsyncRead for BufferedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.arrived.is_empty() && into.remaining() >= READ_BYTES {
            self.arrived = BytesMut::new();
            return Pin::new(&mut self.socket).poll_read(context, into);
        }

        ready!(self.poll_fill(context))?;
        let length = self.arrived.len().min(into.remaining());

        into.put_slice(&self.arrived[..length]);
        self.arrived.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BufferedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    fn pair() -> (DuplexStream, BufferedSocket) {
        let (other_side, socket) = duplex(4 * READ_BYTES);
        (other_side, BufferedSocket::new(Box::new(socket)))
    }

    fn poll_once<T>(future: impl Future<Output = T>) -> Poll<T> {
        pin!(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn small_and_large_reads_get_every_byte_in_order() {
        let sent: Vec<u8> = (0..3 * READ_BYTES).map(|at| (at % 251) as u8 + 1).collect();

        for size in [7, 4096, READ_BYTES, 2 * READ_BYTES] {
            let (mut other_side, mut socket) = pair();
            assert!(poll_once(other_side.write_all(&sent)).is_ready());
            assert_eq!(poll_once(socket.peek()), Poll::Ready(Some(1)));

            let mut received = Vec::new();
            let mut piece = vec![0; size];
            while let Poll::Ready(Ok(length @ 1..)) = poll_once(socket.read(&mut piece)) {
                received.extend_from_slice(&piece[..length]);
            }
            assert!(received == sent, "reads of {size} bytes");
        }
    }

    #[test]
    fn idle_socket_has_no_buffer() {
        let (mut other_side, mut socket) = pair();
        assert!(poll_once(other_side.write_all(b"x")).is_ready());

        assert!(poll_once(socket.read_u8()).is_ready());
        assert!(socket.arrived.capacity() > 0);

        assert!(poll_once(socket.read_u8()).is_pending());
        assert_eq!(socket.arrived.capacity(), 0);
    }

    #[test]
    fn closed_socket_has_no_next_byte() {
        let (other_side, mut socket) = pair();
        drop(other_side);

        assert_eq!(poll_once(socket.peek()), Poll::Ready(None));
    }
}
