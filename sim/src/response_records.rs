//! Fills a fetch response with records from disk, and reports failed reads to the broker, as the
//! network shell does.

use quipu_core::exchange::records;
use quipu_protocol::ids::LogRange;
use quipu_protocol::wire::Response;
use quipu_step::interface::Input;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

/// Fills a response with the records that it refers to on disk. Returns the reports of failed reads
/// for the broker.
pub(crate) fn fill(
    answer: &mut Response,
    read: impl Fn(LogRange) -> Result<Chunks, ReadError>,
) -> Vec<Input> {
    let mut met = Vec::new();
    records::fill(answer, |range| {
        let log = range.log;
        read(range).inspect_err(|error| match error {
            ReadError::Damaged(why) => met.push(Input::Damaged { log, why: why.clone() }),
            ReadError::Io(error) => met.push(Input::Unreadable { log, why: error.to_string() }),
            ReadError::Gone(_) | ReadError::Remote(_) => {}
        })
    });
    met
}
