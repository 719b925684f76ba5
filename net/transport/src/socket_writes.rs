//! Vectored writes of queued pieces to a socket, for clients and for other brokers.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Buf, Bytes};

use crate::rt::WriteSide;

/// The most buffers in one write.
pub const PIECES: usize = 64;

/// Fills `into` with the first pieces, for a vectored write. Returns how many.
pub fn slices<'a>(pieces: &'a VecDeque<Bytes>, into: &mut [IoSlice<'a>; PIECES]) -> usize {
    let mut count = 0;
    for (slice, piece) in into.iter_mut().zip(pieces) {
        *slice = IoSlice::new(piece);
        count += 1;
    }
    count
}

/// Writes some of the pieces, and waits until that is possible. Returns the number of bytes
/// written.
pub async fn write_some(socket: &mut WriteSide, pieces: &VecDeque<Bytes>) -> io::Result<usize> {
    let mut parts = [IoSlice::new(&[]); PIECES];
    let count = slices(pieces, &mut parts);
    match socket.write(&parts[..count]).await? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        n => Ok(n),
    }
}

/// Writes all bytes.
pub async fn write_all(write: &mut WriteSide, bytes: Bytes) -> io::Result<()> {
    write_pieces(write, VecDeque::from([bytes])).await
}

/// Writes all pieces.
pub(crate) async fn write_pieces(
    write: &mut WriteSide,
    mut pieces: VecDeque<Bytes>,
) -> io::Result<()> {
    while !pieces.is_empty() {
        let written = write_some(write, &pieces).await?;
        advance(&mut pieces, written);
    }
    Ok(())
}

/// Drops the first `n` bytes.
pub fn advance(pieces: &mut VecDeque<Bytes>, mut n: usize) {
    while let Some(piece) = pieces.front_mut() {
        if n < piece.len() {
            piece.advance(n);
            return;
        }
        n -= piece.len();
        pieces.pop_front();
    }

    assert_eq!(n, 0, "no more was written than there was");
}
