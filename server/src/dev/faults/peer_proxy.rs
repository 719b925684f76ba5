//! Passes on the bytes between two brokers. Their handshake says which link they are on.

use std::io;

use bytes::{Bytes, BytesMut};
use futures::future::try_join;
use quipu_step::peer::handshake::{Hello, MAX_HANDSHAKE_BYTES};
use quipu_step::peer::stream_prefix::FRONT;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc::channel;
use tokio::time::Instant;

use super::fault::End;
use super::links::Links;

/// The most pieces on their way in one direction, and their size.
const PIECES: usize = 256;
const PIECE_BYTES: usize = 64 << 10;

/// Serves one connection until it ends.
pub(super) async fn serve(
    mut caller: TcpStream,
    mut upstream: TcpStream,
    links: &Links,
) -> io::Result<()> {
    let mut first = vec![0; FRONT.len()];
    caller.read_exact(&mut first).await?;
    let length = caller.read_u32().await?;
    if first != FRONT || length as usize > MAX_HANDSHAKE_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut body = vec![0; length as usize];
    caller.read_exact(&mut body).await?;
    let hello = Hello::read(&body).map_err(io::Error::other)?;
    let link = [hello.from, hello.to].map(|id| End::Broker(id.0 as u16));
    first.extend(length.to_be_bytes());
    first.extend(body);

    let (from_caller, to_caller) = caller.split();
    let (from_upstream, to_upstream) = upstream.split();
    tokio::select! {
        biased;
        ended = pass_on(first.as_slice().chain(from_caller), to_upstream, links, &link) => ended,
        ended = pass_on(from_upstream, to_caller, links, &link) => ended,
    }
}

/// Copies one direction. It reads on while bytes are delayed, so a delay leaves the bandwidth alone.
async fn pass_on(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    links: &Links,
    link: &[End; 2],
) -> io::Result<()> {
    let (sender, mut pieces) = channel::<(Instant, Bytes)>(PIECES);

    let read = async move {
        let mut buffer = BytesMut::with_capacity(PIECE_BYTES);
        while let Ok(1..) = from.read_buf(&mut buffer).await {
            let _ = sender.send((Instant::now(), Bytes::copy_from_slice(&buffer))).await;
            buffer.clear();
        }
        Ok(())
    };
    let write = async {
        while let Some((entered, piece)) = pieces.recv().await {
            links.cross(link, entered).await;
            to.write_all(&piece).await?;
        }
        Ok(())
    };

    try_join(read, write).await.map(drop)
}
