//! Reading the records of a response from disk, when it is about to be sent or in advance.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use quipu_base::request::OpenRequest;
use quipu_core::exchange::records;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire;
use quipu_storage::error::ReadError;
use quipu_storage::reader::{Chunks, Stretch};
use quipu_transport::rt;

use crate::budget::Taken;
use crate::connection::close_reason::{CloseReason, End};
use crate::connection::read_ahead::{Claim, Order};
use crate::connection::state::Connection;
use crate::connection::{read_allowance, remote_reads};
use crate::shell::Shell;
use crate::stats::add;

/// One thread reads so many ranges ahead, one after the other.
const RANGES_A_THREAD: usize = 4;

/// A range that the client gets, and the offset after its records.
type Sent = (LogRange, Offset);

/// What a response has found of the records that were read ahead.
#[derive(Default)]
struct Claimed {
    stretches: BTreeMap<LogId, (LogRange, Stretch)>,
    taken: Vec<Taken>,
    /// The logs that the client reads sequentially.
    reads_on: BTreeSet<LogId>,
}

/// Encodes a response whose records are on disk. Reads the records, unless they were read ahead.
pub(super) async fn read_records(
    conn: &Connection,
    ask: OpenRequest,
    mut answer: wire::Response,
) -> Result<(VecDeque<Bytes>, Vec<Taken>), End> {
    let mut claimed = Claimed::default();
    claimed.taken.extend(remote_reads::fill(conn, &mut answer).await?);

    let asked: Vec<LogRange> = records::ranges(&answer).copied().collect();
    let share = read_allowance::share_bytes(asked.len());
    let is_single = records::one_on_disk(&answer).is_some();
    for range in &asked {
        claim_read_ahead(conn, range, &mut claimed).await?;
    }

    let mut sent = Vec::new();
    records::fill_held(&mut answer, |range| {
        // A request may name a partition twice.
        claimed.stretches.get(&range.log).filter(|(asked, _)| *asked == range)?;
        let (_, stretch) = claimed.stretches.remove(&range.log)?;

        sent.push((range, stretch.next));
        Some(stretch.chunks)
    });
    add(&conn.shell.stats.reads_ahead, usize::from(!sent.is_empty()));

    if records::is_on_disk(&answer) {
        let (filled, read, taken) = read_now(conn, answer, share).await?;
        answer = filled;
        sent.extend(read);
        claimed.taken.push(taken);
    }

    conn.sending(&ask, &mut answer);
    let mut outbox = conn.outbox();
    outbox.encode(ask, &answer).map_err(|error| End::from(CloseReason::Encoding(error)))?;

    let now = conn.shell.clock.mono();
    for (range, next) in sent {
        // Only the first partition of a response may exceed the limits, and the next fetch may begin
        // with another one.
        let at_least_one = range.at_least_one && is_single;
        let reads_on = claimed.reads_on.contains(&range.log);
        let max_bytes = range.max_bytes.min(share);
        outbox.ahead.expect(LogRange { at_least_one, max_bytes, ..range }, next, reads_on, now);
    }
    Ok((outbox.take_ready(), claimed.taken))
}

/// Reads the records of a response from disk, as far as its allowance goes. The other partitions get
/// none. Each gets at most `share` bytes, or one batch.
async fn read_now(
    conn: &Connection,
    mut answer: wire::Response,
    share: usize,
) -> Result<(wire::Response, Vec<Sent>, Taken), End> {
    let shell = &conn.shell;
    let allowed = records::on_disk_bytes(&answer).min(read_allowance::bytes(&shell.answers));
    let mut taken = conn.while_writing(Taken::from(&shell.answers, allowed)).await?;

    let ranges: Vec<LogRange> = records::ranges(&answer).copied().collect();
    let order = read_allowance::in_turn(&ranges, conn.outbox().last_read);
    let shared = Arc::clone(shell);
    let client = conn.peer.ip();

    let (mut results, bytes) = rt::blocking(move || {
        let mut results = Vec::new();
        let mut bytes = 0;

        for index in order {
            let range = ranges[index];
            if bytes > 0 && bytes + range.max_bytes.min(share) > allowed {
                break;
            }

            let result = read_within(&shared, range, allowed.min(share));
            match &result {
                Ok(stretch) => bytes += size(stretch),
                // The local log was trimmed meanwhile. The next fetch gets the records from their object.
                Err(ReadError::Gone(_))
                    if !shared.downloads.remote_among(&[range]).0.is_empty() =>
                {
                    continue;
                }
                Err(error) => report(&shared, client, range, error),
            }
            results.push((index, range, result));
        }
        (results, bytes)
    })
    .await;

    taken.shrink_to(bytes);
    add(&shell.stats.disk_reads, 1);
    conn.outbox().last_read = results.last().map(|(_, range, _)| range.log);

    results.sort_by_key(|(index, ..)| *index);
    let mut results = results.into_iter().peekable();
    let mut indexes = 0..;
    let mut sent = Vec::new();

    records::fill(&mut answer, |range| {
        let index = indexes.next();
        let Some((.., result)) = results.next_if(|(of, ..)| Some(*of) == index) else {
            return Ok(Chunks::default());
        };

        let stretch = result?;
        sent.push((range, stretch.next));
        Ok(stretch.chunks)
    });
    Ok((answer, sent, taken))
}

/// Reads at most `allowed` bytes of a range, or its first batch if the client has room for that.
fn read_within(shell: &Shell, range: LogRange, allowed: usize) -> Result<Stretch, ReadError> {
    if range.max_bytes <= allowed {
        return shell.reader.stretch(range);
    }

    let read =
        shell.reader.stretch(LogRange { max_bytes: allowed, at_least_one: true, ..range })?;
    let fits = range.at_least_one || size(&read) <= range.max_bytes;

    Ok(if fits { read } else { Stretch { chunks: Chunks::default(), next: range.from, ..read } })
}

fn size(stretch: &Stretch) -> usize {
    stretch.chunks.bytes.iter().map(Bytes::len).sum()
}

/// Reports a failed read to the machine, to the log, or to both.
fn report(shell: &Shell, client: IpAddr, range: LogRange, error: &ReadError) {
    match error {
        // The machine logs it.
        ReadError::Damaged(why) => return shell.damage.found(range.log, why),
        ReadError::Io(error) => shell.damage.unreadable(range.log, error.to_string()),
        ReadError::Gone(_) | ReadError::Remote(_) => {}
    }

    let what = format_args!("{:?} cannot be read from {} on: {error}", range.log, range.from);
    shell.warnings.warn(client, shell.clock.mono(), what);
}

/// Reads ranges on threads that may block, and stores the results in the connection.
pub(super) fn start_read_ahead(conn: &Arc<Connection>, orders: Vec<Order>) {
    let reading = |order| Reading { conn: Arc::clone(conn), order: Some(order), read: None };
    let mut readings = orders.into_iter().map(reading).peekable();

    while readings.peek().is_some() {
        let some: Vec<Reading> = readings.by_ref().take(RANGES_A_THREAD).collect();
        conn.shell.spawner.spawn_blocking(move || some.into_iter().for_each(Reading::read));
    }
}

/// A read-ahead in progress. The writer task is notified even if the read fails or panics.
struct Reading {
    conn: Arc<Connection>,
    order: Option<Order>,
    read: Option<(Stretch, Instant)>,
}

impl Reading {
    fn read(mut self) {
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

/// Takes the records that were read ahead for a range, if the log still has the same ones there,
/// and notes whether the client reads sequentially. Waits for a read-ahead of this range that is in
/// progress.
async fn claim_read_ahead(
    conn: &Connection,
    asked: &LogRange,
    claimed: &mut Claimed,
) -> Result<(), End> {
    loop {
        let now = conn.shell.clock.mono();
        let within = conn.shell.limits.read_ahead;
        let claim = conn.outbox().ahead.claim(asked, now, within);

        match claim {
            Claim::Held(stretch, taken) => {
                claimed.reads_on.insert(asked.log);
                if conn.shell.reader.stands(&stretch) {
                    claimed.stretches.insert(asked.log, (*asked, stretch));
                    claimed.taken.push(taken);
                }
                return Ok(());
            }
            Claim::Nothing { reads_on } => {
                claimed.reads_on.extend(reads_on.then_some(asked.log));
                return Ok(());
            }
            Claim::Wait => conn.while_writing(conn.read_ahead.notified()).await?,
        }
    }
}
