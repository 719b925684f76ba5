//! Adds the records to a response that are only in the remote storage.

use std::time::Duration;

use quipu_core::exchange::records;
use quipu_protocol::ids::LogRange;
use quipu_protocol::wire;
use quipu_storage::reader::Chunks;

use crate::budget::Taken;
use crate::connection::close_reason::End;
use crate::connection::read_allowance;
use crate::connection::state::Connection;

/// Fills the partitions whose records are remote with those that have arrived, and leaves the others
/// without records. It waits for the store only if the response has nothing else, and holds no memory
/// of responses meanwhile.
pub(super) async fn fill(
    conn: &Connection,
    answer: &mut wire::Response,
) -> Result<Option<Taken>, End> {
    let shell = &conn.shell;
    let asked: Vec<LogRange> = records::ranges(answer).copied().collect();
    let (remote, wait) = shell.downloads.remote_among(&asked);
    if remote.is_empty() {
        return Ok(None);
    }

    let has_local = remote.len() < asked.len();
    let wait = if has_local || records::has_held(answer) { Duration::ZERO } else { wait };
    let mut arrived = conn.while_writing(shell.downloads.any(&remote, wait)).await?;

    let ranges: Vec<LogRange> = remote.iter().map(|it| it.range).collect();
    let wanted =
        ranges.iter().zip(&arrived).filter(|(_, it)| it.is_some()).map(|(it, _)| it.max_bytes);
    let allowed = wanted.sum::<usize>().min(read_allowance::bytes(&shell.answers));

    // The local records take memory too. Waiting for more while holding some could wait for ever.
    let taken = match has_local {
        true => Taken::try_from(&shell.answers, allowed),
        false => Some(conn.while_writing(Taken::from(&shell.answers, allowed)).await?),
    };

    let mut results = vec![Ok(Chunks::default()); ranges.len()];
    let mut bytes = 0;
    let last = conn.outbox().last_downloaded;

    for index in read_allowance::in_turn(&ranges, last).into_iter().filter(|_| taken.is_some()) {
        let range = &ranges[index];
        if bytes > 0 && bytes + range.max_bytes > allowed {
            break;
        }

        if let Some(arrived) = arrived[index].take() {
            results[index] = shell.downloads.take(arrived, range);
            bytes += range.max_bytes;
            conn.outbox().last_downloaded = Some(range.log);
        }
    }

    let mut results = ranges.into_iter().zip(results).peekable();
    records::fill_some(answer, |range| Some(results.next_if(|(of, _)| *of == range)?.1));
    Ok(taken)
}
