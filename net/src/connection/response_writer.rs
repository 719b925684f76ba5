//! Writing the responses of one connection: at once, or in a task of their own if they must wait
//! for the client or for the disk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use quipu_base::request::OpenRequest;
use quipu_protocol::wire;
use quipu_transport::rt::WriteSide;

use crate::connection::close_reason::End;
use crate::connection::disk_reads::{read_records, start_read_ahead};
use crate::connection::outbox::{Next, Outbox, Written};
use crate::connection::read_ahead::Order;
use crate::connection::state::Connection;
use crate::socket_writes;
use crate::stats::add;

/// The most bytes that a thread writes to a connection other than its own. A writer task writes the
/// rest.
pub(crate) const INLINE_BYTES: usize = 64 * 1024;

/// Sends the responses that are ready, in request order, from any thread. Writes up to
/// `inline_bytes`, as far as the socket takes them without waiting. A writer task does the
/// rest, and whatever must be read from disk.
pub(crate) fn flush(conn: &Arc<Connection>, inline_bytes: usize) {
    let mut outbox = conn.outbox();
    let mut written = 0;
    let result = flush_locked(conn, &mut outbox, inline_bytes, &mut written);
    conn.settle(&mut outbox);
    drop(outbox);

    if written > 0 {
        add(&conn.shell.stats.bytes_out, written);
    }

    match result {
        Ok(None) => {}
        Ok(Some((socket, pieces))) => {
            conn.shell.spawner.spawn(write_out(Arc::clone(conn), socket, pieces));
        }
        Err(reason) => conn.end(&reason),
    }
}

/// Does the same for a connection whose flush the caller has noted.
pub(crate) fn flush_noted(conn: &Arc<Connection>, inline_bytes: usize) {
    conn.noted.store(false, Relaxed);
    flush(conn, inline_bytes);
}

fn flush_locked(
    conn: &Connection,
    outbox: &mut Outbox,
    inline_bytes: usize,
    written: &mut usize,
) -> Result<Option<(WriteSide, VecDeque<Bytes>)>, End> {
    if outbox.is_busy() {
        return Ok(None);
    }

    loop {
        let next = conn.gather(outbox)?;
        if next == Next::OnDisk || outbox.ready_bytes() > inline_bytes {
            return Ok(outbox.hand_over());
        }

        match outbox.try_write(written) {
            Ok(Written::All) if next == Next::More => {}
            Ok(Written::All | Written::Busy) => return Ok(None),
            Ok(Written::Rest) => return Ok(outbox.hand_over()),
            Err(_) => return Err(End::Lost),
        }
    }
}

/// Writes `pieces`, and then every response that is ready, until nothing is left.
async fn write_out(conn: Arc<Connection>, socket: WriteSide, pieces: VecDeque<Bytes>) {
    if let Err(end) = write_until_done(&conn, socket, pieces).await {
        conn.end(&end);
    }
}

async fn write_until_done(
    conn: &Arc<Connection>,
    socket: WriteSide,
    mut pieces: VecDeque<Bytes>,
) -> Result<(), End> {
    let mut socket = Some(socket);
    // The budget taken for those of `pieces` that were read from disk.
    let mut taken = Vec::new();

    loop {
        let held = socket.as_mut().expect("this task has the socket until it is done");
        write_all(conn, held, &mut pieces).await?;
        taken.clear();

        match next(conn, &mut socket)? {
            Action::Write(ready) => pieces = ready,
            Action::Read(ask, answer) => {
                (pieces, taken) = read_records(conn, ask, answer).await?;
            }
            Action::Done(orders) => {
                start_read_ahead(conn, orders);
                return Ok(());
            }
        }
    }
}

/// What the writer task does next.
enum Action {
    Write(VecDeque<Bytes>),
    Read(OpenRequest, wire::Response),
    /// Nothing is left, and the connection has its socket back. Contains the ranges to read ahead.
    Done(Vec<Order>),
}

/// Decides what to do next. If nothing is ready, the socket is handed back under the same lock.
fn next(conn: &Connection, socket: &mut Option<WriteSide>) -> Result<Action, End> {
    let mut outbox = conn.outbox();
    let next = conn.gather(&mut outbox)?;
    let ready = outbox.take_ready();
    let action = if !ready.is_empty() {
        Action::Write(ready)
    } else if next == Next::OnDisk {
        let (ask, answer) = outbox.replies.pop().expect("there is an answer");
        Action::Read(ask, answer)
    } else {
        if let Some(socket) = socket.take() {
            outbox.hand_back(socket);
        }
        // If the connection has not ended under this lock, its end will drop whatever is read
        // ahead.
        Action::Done(if conn.has_ended() {
            Vec::new()
        } else {
            outbox.ahead.begin(&conn.shell.ahead)
        })
    };

    conn.settle(&mut outbox);
    Ok(action)
}

/// Writes all pieces, as fast as the client reads them.
async fn write_all(
    conn: &Connection,
    socket: &mut WriteSide,
    pieces: &mut VecDeque<Bytes>,
) -> Result<(), End> {
    let shell = &conn.shell;
    let bytes = pieces.iter().map(Bytes::len).sum();

    while !pieces.is_empty() {
        conn.sending.go_on(shell.clock.mono(), bytes);
        let written = conn.while_writing(socket_writes::write_some(socket, pieces)).await?;
        let written = written.map_err(|_| End::Lost)?;

        socket_writes::advance(pieces, written);
        add(&shell.stats.bytes_out, written);
    }

    conn.sending.end();
    conn.active();
    Ok(())
}
