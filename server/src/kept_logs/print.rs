//! Prints the records in the files of a log as JSON lines.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use quipu_admin::envelope::envelope;
use quipu_cli::table::printable_lines;
use quipu_client::{Fetched, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::batch::Batch;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::iter::Records;
use quipu_storage::kept;

use super::batches::{self, MAX_BATCH_BYTES};
use super::topic;

/// What was not printed.
#[derive(Debug, Default)]
pub(super) struct LeftOut {
    /// The number of records in transactions without a commit.
    pub(super) uncommitted: u64,
    pub(super) damaged_bytes: u64,
}

/// Prints the records of a file, or of the segments and tails in a directory.
pub(super) fn print(path: &Path, with_uncommitted: bool) -> io::Result<LeftOut> {
    let path = path.canonicalize()?;
    let partition =
        topic::partition_of(&path).map(|(topic, index)| TopicPartition::new(topic, index));

    let mut out = BufWriter::new(io::stdout().lock());
    let mut left_out = LeftOut::default();

    for files in histories(&path)? {
        let committed = committed_batches(&files)?;
        let mut numbers = 0..;

        for file in &files {
            left_out.damaged_bytes += batches::read(file, |batch, _| {
                let header = batch.header();
                let is_committed = numbers.next().is_some_and(|it| committed.contains(&it));

                if header.is_control() {
                    return Ok(());
                }
                if header.is_transactional() && !is_committed && !with_uncommitted {
                    left_out.uncommitted += header.count as u64;
                    return Ok(());
                }
                print_batch(&mut out, partition.as_ref(), batch)
            })?;
        }
    }
    out.flush()?;
    Ok(left_out)
}

/// Returns the files whose records follow each other: all segments, and each tail by itself.
fn histories(path: &Path) -> io::Result<Vec<Vec<PathBuf>>> {
    if !path.is_dir() {
        return Ok(vec![vec![path.to_owned()]]);
    }

    let entries =
        path.read_dir()?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let names = entries.collect::<io::Result<BTreeSet<String>>>()?;
    let segments = names.iter().filter(|name| kept::is_segment(name)).map(|name| path.join(name));
    let tails = names.iter().filter(|name| kept::is_tail(name)).map(|name| vec![path.join(name)]);

    let all: Vec<Vec<PathBuf>> = std::iter::once(segments.collect()).chain(tails).collect();
    if all.iter().all(Vec::is_empty) {
        return Err(io::Error::other(
            "it has no records; `quipu log list` shows the paths to print",
        ));
    }
    Ok(all)
}

/// Returns the numbers of the batches whose transactions are committed in these files.
fn committed_batches(files: &[PathBuf]) -> io::Result<BTreeSet<u64>> {
    let mut committed = BTreeSet::new();
    let mut open: BTreeMap<ProducerId, Vec<u64>> = BTreeMap::new();
    let mut number = 0;

    for file in files {
        let damaged_bytes = batches::read(file, |batch, is_after_damage| {
            let header = batch.header();

            // The damaged bytes may have been a marker that aborts.
            if is_after_damage {
                open.clear();
            }
            if header.is_control() {
                let ended = open.remove(&header.producer_id).unwrap_or_default();
                if Marker::read(batch).is_some_and(|it| it.outcome == Outcome::Commit) {
                    committed.extend(ended);
                }
            } else if header.is_transactional() {
                open.entry(header.producer_id).or_default().push(number);
            }
            number += 1;
            Ok(())
        })?;

        if damaged_bytes > 0 {
            open.clear();
        }
    }
    Ok(committed)
}

fn print_batch(
    out: &mut impl Write,
    partition: Option<&TopicPartition>,
    batch: &Batch,
) -> io::Result<()> {
    let unknown = TopicPartition::new("", -1);
    let append_time = batch.header().is_log_append_time();
    let leader_epoch = batch.header().leader_epoch;
    let is_transactional = batch.header().is_transactional();

    for record in Records::open(batch, MAX_BATCH_BYTES).map_err(io::Error::other)? {
        let fetched = Fetched {
            record: record.map_err(io::Error::other)?,
            append_time,
            leader_epoch,
            is_transactional,
        };
        let mut line = envelope(partition.unwrap_or(&unknown), &fetched);

        if partition.is_none() {
            line["topic"].take();
            line["partition"].take();
        }
        writeln!(out, "{}", printable_lines(&line.to_string()))?;
    }
    Ok(())
}
