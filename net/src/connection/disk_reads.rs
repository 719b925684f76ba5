//! Reading the records of a response from disk, when it is about to be sent or in advance.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use quipu_core::exchange::records;
use quipu_core::exchange::replies::OpenRequest;
use quipu_core::ids::{LogRange, Offset};
use quipu_core::storage::error::ReadError;
use quipu_core::storage::reader::Stretch;
use quipu_core::time::Instant;
use quipu_core::wire;

use crate::budget::Taken;
use crate::connection::close_reason::{CloseReason, End};
use crate::connection::read_ahead::{Claim, Order};
use crate::connection::state::Connection;
use crate::rt;
use crate::rt::Either;
use crate::stats::add;

/// Encodes a response whose records are on disk. Reads the records, unless they were read ahead.
pub(super) async fn read_records(
    conn: &Connection,
    ask: OpenRequest,
    mut answer: wire::Response,
) -> Result<(VecDeque<Bytes>, Taken), End> {
    let asked = records::one_on_disk(&answer);
    let (held, reads_on) = match &asked {
        Some(asked) => claim_read_ahead(conn, asked).await?,
        None => (None, false),
    };
    let (next, taken) = match held {
        Some((mut stretch, taken)) => {
            records::fill(&mut answer, |_| Ok(std::mem::take(&mut stretch.chunks)));
            (Some(stretch.next), taken)
        }
        None => {
            let (filled, next, taken) = read_now(conn, answer).await?;
            answer = filled;
            (next, taken)
        }
    };

    conn.sending(&ask, &mut answer);
    let mut outbox = conn.outbox();
    outbox.encode(ask, &answer).map_err(|error| End::from(CloseReason::Encoding(error)))?;

    if let Some((asked, next)) = asked.zip(next) {
        outbox.ahead.expect(asked, next, reads_on, conn.shell.clock.mono());
    }
    Ok((outbox.take_ready(), taken))
}

/// Reads the records of a response from disk. Returns the response, and the offset after the last
/// range read.
async fn read_now(
    conn: &Connection,
    mut answer: wire::Response,
) -> Result<(wire::Response, Option<Offset>, Taken), End> {
    let shell = &conn.shell;
    let room = Taken::from(&shell.answers, records::on_disk_bytes(&answer));
    let taken = match rt::first(conn.end_for_writer(), room).await {
        Either::First(()) => return Err(End::Lost),
        Either::Second(taken) => taken,
    };
    let shared = Arc::clone(shell);
    let client = conn.peer.ip();
    let (answer, next) = rt::blocking(move || {
        let mut next = None;
        records::fill(&mut answer, |range| {
            let stretch = shared.reader.stretch(range).inspect_err(|error| match error {
                // The machine logs it.
                ReadError::Damaged(why) => shared.damage.found(range.log, why),
                _ => {
                    if let ReadError::Io(error) = error {
                        shared.damage.unreadable(range.log, error.to_string());
                    }

                    let what = format_args!(
                        "{:?} cannot be read from {} on: {error}",
                        range.log, range.from
                    );
                    shared.warnings.warn(client, shared.clock.mono(), what);
                }
            })?;

            next = Some(stretch.next);
            Ok(stretch.chunks)
        });

        (answer, next)
    })
    .await;

    add(&shell.stats.disk_reads, 1);
    Ok((answer, next, taken))
}

/// Reads a range on a thread that may block, and stores the result in the connection.
pub(super) fn start_read_ahead(conn: Arc<Connection>, order: Order) {
    let spawner = conn.shell.spawner.clone();
    let mut reading = Reading { conn, order: Some(order), read: None };
    spawner.spawn_blocking(move || reading.read());
}

/// A read-ahead in progress. The writer task is notified even if the read fails or panics.
struct Reading {
    conn: Arc<Connection>,
    order: Option<Order>,
    read: Option<(Stretch, Instant)>,
}

impl Reading {
    fn read(&mut self) {
        let Some(order) = self.order.as_ref().filter(|_| !self.conn.has_ended()) else { return };
        let shell = &self.conn.shell;
        // An error is not reported here: the fetch that needs these records reads them again and
        // reports it.
        self.read =
            shell.reader.stretch(order.range).ok().map(|stretch| (stretch, shell.clock.mono()));
        add(&shell.stats.disk_reads, 1);
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        if let Some(order) = self.order.take() {
            self.conn.outbox().ahead.arrived(order, self.read.take());
            self.conn.read_ahead.notify_one();
        }
    }
}

/// Returns the records that were read ahead for a fetch, if the log still has the same ones there,
/// and whether the client reads sequentially. Waits for a read-ahead of this range that is in
/// progress.
async fn claim_read_ahead(
    conn: &Connection,
    asked: &LogRange,
) -> Result<(Option<(Stretch, Taken)>, bool), End> {
    loop {
        let now = conn.shell.clock.mono();
        let within = conn.shell.limits.read_ahead;
        let claim = conn.outbox().ahead.claim(asked, now, within);

        match claim {
            Claim::Held(stretch, taken) => {
                let stands = conn.shell.reader.stands(&stretch);
                add(&conn.shell.stats.reads_ahead, usize::from(stands));
                return Ok((stands.then_some((stretch, taken)), true));
            }
            Claim::Nothing { reads_on } => return Ok((None, reads_on)),
            Claim::Wait => match rt::first(conn.end_for_writer(), conn.read_ahead.notified()).await
            {
                Either::First(()) => return Err(End::Lost),
                Either::Second(()) => {}
            },
        }
    }
}
