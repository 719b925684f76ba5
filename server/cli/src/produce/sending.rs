//! Reads lines on a thread, and sends them as records. Lines travel in blocks: waking a thread and
//! stepping the client for each one would cost more than all other work.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};

use bytes::Bytes;
use quipu_admin::connection::Connection;
use quipu_client::{NewRecord, Outcome, Placed, ProducerSettings};
use quipu_transport::client::Deliveries;
use tokio::sync::mpsc;

use super::report::Report;
use crate::error::{CommandError, LineError};
use crate::lines::Lines;
use crate::progress_line::ProgressLine;

/// The most blocks of lines that are read in advance.
const BLOCKS_AHEAD: usize = 4;
/// The number of unacknowledged records at which no more lines are taken. The client's buffer
/// limits their bytes.
const UNDER_WAY: u64 = 50_000;

/// Blocks of lines, as they arrive.
pub(crate) type Input = mpsc::Receiver<io::Result<Vec<Bytes>>>;

/// Reads the input on a thread that may block. Returns all of it as one line.
pub(super) fn read_whole(input: Box<dyn BufRead + Send>, max_bytes: usize) -> Input {
    let (send, whole) = mpsc::channel(1);

    std::thread::spawn(move || {
        let mut all = Vec::new();
        let read = input.take(read_limit(max_bytes)).read_to_end(&mut all);
        if !matches!(read, Ok(0)) {
            // After an error elsewhere, there is no receiver any more.
            let _ = send.blocking_send(read.map(|_| vec![all.into()]));
        }
    });

    whole
}

/// Reads the input on a thread that may block. Returns its lines as they arrive.
pub(crate) fn read_lines(input: Box<dyn BufRead + Send>, max_bytes: usize) -> Input {
    read_some_lines(input, max_bytes, |_| true)
}

/// Does the same, without the lines that have only white space.
pub(super) fn read_filled_lines(input: Box<dyn BufRead + Send>, max_bytes: usize) -> Input {
    read_some_lines(input, max_bytes, |line| !line.trim_ascii().is_empty())
}

fn read_some_lines(
    input: Box<dyn BufRead + Send>,
    max_bytes: usize,
    is_wanted: fn(&Bytes) -> bool,
) -> Input {
    let (send, blocks) = mpsc::channel(BLOCKS_AHEAD);

    std::thread::spawn(move || {
        let mut lines = Lines::new(input, read_limit(max_bytes));
        loop {
            let mut block = lines.next_many();
            let is_last = block.as_ref().map_or(true, Vec::is_empty);

            block.iter_mut().for_each(|lines| lines.retain(is_wanted));
            if send.blocking_send(block).is_err() || is_last {
                return;
            }
        }
    });

    blocks
}

/// Returns how many bytes to read of a record, so that one that is too long is noticed.
fn read_limit(max_bytes: usize) -> u64 {
    (max_bytes as u64).saturating_add(2)
}

/// Writes a record for each line, up to the first failure, and waits for the outcome of all.
pub(crate) async fn send_lines(
    cluster: &Connection,
    settings: ProducerSettings,
    mut input: Input,
    to_record: impl Fn(&[u8]) -> Result<NewRecord, LineError>,
    progress: Option<ProgressLine>,
) -> Report {
    let producer = cluster.kafka.producer(settings).await;
    let mut sending = Sending { progress, ..Sending::default() };

    while let Some(block) = sending.next_block(&mut input).await {
        match block {
            Ok(lines) => {
                let records = sending.records(&lines, &to_record);
                sending.under_way.extend(producer.send_many(records).await);
            }
            Err(cause) => sending.report.reject(CommandError::ReadInput { cause }),
        }
    }

    producer.flush().await;
    while let Some(first) = sending.under_way.front_mut() {
        let fates = first.fates().await;
        sending.settle_first(fates);
    }
    sending.report
}

/// The records that were sent so far.
#[derive(Default)]
struct Sending {
    under_way: VecDeque<Deliveries>,
    sent: u64,
    /// The number of records whose outcome is in the report.
    settled: u64,
    report: Report,
    progress: Option<ProgressLine>,
}

impl Sending {
    /// Returns the next block, or `None` after the last one or after a failure. Meanwhile, notes
    /// the outcome of records sent earlier.
    async fn next_block(&mut self, input: &mut Input) -> Option<io::Result<Vec<Bytes>>> {
        while !self.report.has_failures() {
            let is_full = self.sent - self.settled >= UNDER_WAY;
            let Some(first) = self.under_way.front_mut() else { return input.recv().await };

            tokio::select! {
                biased;
                fates = first.fates() => self.settle_first(fates),
                block = input.recv(), if !is_full => return block,
            }
        }

        None
    }

    /// Converts lines to records, up to the first one that is invalid.
    fn records(
        &mut self,
        lines: &[Bytes],
        to_record: impl Fn(&[u8]) -> Result<NewRecord, LineError>,
    ) -> Vec<NewRecord> {
        let mut records = Vec::with_capacity(lines.len());
        for line in lines {
            match to_record(line) {
                Ok(record) => {
                    self.report.look_at(&record);
                    self.sent += 1;
                    records.push(record);
                }
                Err(cause) => {
                    self.report.reject(CommandError::InvalidLine { number: self.sent + 1, cause });
                    break;
                }
            }
        }

        records
    }

    /// Notes the outcomes of the oldest records that are under way.
    fn settle_first(&mut self, fates: Vec<Outcome<Placed>>) {
        self.under_way.pop_front();
        for fate in fates {
            self.settled += 1;
            self.report.note(self.settled, fate);
        }

        if let Some(progress) = &mut self.progress {
            progress.update(self.report.written);
        }
    }
}
