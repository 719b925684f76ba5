//! `quipu produce`: writes the lines of standard input or a file as records, and waits for all
//! acknowledgements.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use quipu_admin::connection::Connection;
use quipu_client::{
    Acks, NewRecord, Outcome, Partitioner, Placed, ProducerSettings, Target, TopicPartition,
};
use quipu_core::record::{Codec, RecordHeader};
use quipu_core::wire::messages::metadata::MetadataResponse;
use quipu_net::client::Delivery;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::arguments::pair;
use super::cells::{Cells, is_of_a_spreadsheet};
use super::error::{ArgumentError, CommandError, LineError};
use super::lines::Lines;
use super::names::TopicName;
use super::output_format::unescaped;
use super::remote::{Format, Remote, put};
use super::table::printable;

/// Flags of `quipu produce`.
#[derive(Args, Debug)]
#[command(after_help = "Each line is one record. A topic that does not exist is created with the \
                        broker's defaults, if the broker allows that. Records without a key go to \
                        one partition after the other, batch by batch; those with a key go where \
                        Java's default partitioner puts them.")]
pub(crate) struct ProduceArgs {
    #[command(flatten)]
    topic: TopicName,
    /// Read lines from this file instead of standard input
    #[arg(long, short_alias = 'l', value_name = "FILE")]
    file: Option<PathBuf>,
    /// Write the whole input as one record, unless it is empty
    #[arg(long)]
    whole: bool,
    /// The separator between key and value in a line, with escapes: \t is a tab; without it lines
    /// have no key
    #[arg(short = 'K', long, value_name = "TEXT", value_parser = separator)]
    key_separator: Option<Bytes>,
    /// Accept quoted keys and values, with inner quotes doubled, as spreadsheets write cells
    #[arg(long, conflicts_with = "whole")]
    quoted: bool,
    /// The key of every record whose line has none
    #[arg(short, long)]
    key: Option<String>,
    /// A header for every record; may be given more than once
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = pair)]
    header: Vec<(String, String)>,
    /// The partition [default: by the hash of the key; without a key, in turn]
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// The compression codec of batches
    #[arg(
        short = 'z',
        long,
        alias = "compression-codec",
        value_enum,
        default_value_t = CodecName::None
    )]
    codec: CodecName,
    /// The acknowledgements to wait for: 0 for none, 1 for the leader's, all for those of all
    /// in-sync replicas
    #[arg(short, long, alias = "request-required-acks", value_parser = acks, default_value = "all")]
    acks: Acks,
    /// Write an empty value as null (a tombstone)
    #[arg(short = 'Z', long)]
    tombstones: bool,
    /// The size of the largest record, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20)]
    max_bytes: usize,
    /// How long a record waits for others to join its batch, in milliseconds
    #[arg(
        long,
        value_name = "MS",
        default_value_t = 5,
        value_parser = clap::value_parser!(i64).range(0..=60_000)
    )]
    linger_ms: i64,
    /// Spread records over the partitions in turn, regardless of their keys
    #[arg(long)]
    round_robin: bool,
    #[command(flatten)]
    remote: Remote,
}

/// The codecs by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CodecName {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl CodecName {
    pub(crate) fn codec(self) -> Codec {
        match self {
            CodecName::None => Codec::None,
            CodecName::Gzip => Codec::Gzip,
            CodecName::Snappy => Codec::Snappy,
            CodecName::Lz4 => Codec::Lz4,
            CodecName::Zstd => Codec::Zstd,
        }
    }
}

pub(crate) fn acks(text: &str) -> Result<Acks, ArgumentError> {
    match text {
        "0" => Ok(Acks::None),
        "1" => Ok(Acks::Leader),
        "all" | "-1" => Ok(Acks::All),
        _ => Err(ArgumentError::InvalidAcks { text: text.to_string() }),
    }
}

/// Parses a separator as kcat does.
fn separator(text: &str) -> Result<Bytes, Infallible> {
    Ok(unescaped(text).into())
}

/// The number of records written to one partition, and their offsets.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    records: u64,
    /// The first and the last offset, if the broker returns offsets.
    offsets: Option<(i64, i64)>,
}

/// The outcome of the records so far.
#[derive(Debug, Default)]
pub(crate) struct Report {
    written: u64,
    partitions: BTreeMap<i32, Tally>,
    wrong: Vec<CommandError>,
    failed: u64,
    unknown: u64,
    keyless: u64,
    quoted: u64,
}

/// The most errors that are shown one by one.
const ERRORS_SHOWN: usize = 5;
/// The most partitions that the report lists one by one.
const PARTITIONS_SHOWN: usize = 10;
/// The most lines that are read in advance.
const LINES_AHEAD: usize = 1024;
/// The most records that wait for an acknowledgement. The client's buffer limits their bytes.
const UNDER_WAY: usize = 100_000;

impl ProduceArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let settings =
            quipu_client::ClientSettings { auto_create_topics: true, ..self.remote.settings() };
        let cluster = self.remote.open_with(settings);
        let report =
            send_lines(&cluster, self.settings(), self.input()?, |line| self.record(line)).await?;

        if self.acks == Acks::None {
            report.wait_for_brokers(&cluster, &self.topic).await?;
        }
        self.print(report)
    }

    fn settings(&self) -> ProducerSettings {
        let timeout_ms = i64::try_from(self.remote.timeout.as_millis()).unwrap_or(i64::MAX);
        ProducerSettings {
            acks: self.acks,
            linger_ms: self.linger_ms,
            codec: self.codec.codec(),
            partitioner: if self.round_robin {
                Partitioner::RoundRobin
            } else {
                Partitioner::KeyHash
            },
            delivery_timeout_ms: timeout_ms,
            // Room for what the format adds to the bytes of a record.
            request_max_bytes: self.max_bytes.saturating_add(64 << 10),
            buffer_bytes: (32 << 20).max(self.max_bytes.saturating_mul(2)),
            ..ProducerSettings::default()
        }
    }

    fn input(&self) -> Result<mpsc::Receiver<io::Result<Vec<u8>>>, CommandError> {
        let input: Box<dyn BufRead + Send> = match &self.file {
            Some(path) => match File::open(path) {
                Ok(file) => Box::new(BufReader::with_capacity(1 << 16, file)),
                Err(e) => {
                    return Err(CommandError::OpenInput { path: path.to_path_buf(), cause: e });
                }
            },
            None => Box::new(BufReader::with_capacity(1 << 16, io::stdin())),
        };

        let read = if self.whole { read_whole } else { read_lines };
        Ok(read(input, self.max_bytes))
    }

    /// Converts a line to a record, or returns what is wrong with it.
    fn record(&self, line: &[u8]) -> Result<NewRecord, LineError> {
        if line.len() > self.max_bytes {
            return Err(LineError::AboveMaxBytes { max_bytes: self.max_bytes });
        }

        let cells = Cells { separator: self.key_separator.clone(), quoted: self.quoted };
        let (key, value) = cells.split(line)?;
        let key = key.or_else(|| self.key.as_ref().map(|k| Bytes::from(k.clone())));
        let header = |(name, value): &(String, String)| RecordHeader {
            key: Bytes::from(name.clone()),
            value: Some(Bytes::from(value.clone())),
        };

        Ok(NewRecord {
            topic: self.topic.clone(),
            partition: self.partition,
            key,
            value: (!(self.tombstones && value.is_empty())).then_some(value),
            headers: self.header.iter().map(header).collect(),
            timestamp: None,
        })
    }

    fn print(&self, report: Report) -> Result<(), CommandError> {
        if self.key_separator.is_some() && report.keyless > 0 {
            eprintln!(
                "warning: {} records have no key: their lines have no separator (-K)",
                report.keyless
            );
        }

        if !self.quoted && report.quoted > 0 {
            let quoted = report.quoted;
            eprintln!(
                "warning: {quoted} records were written with the quotes of a spreadsheet; \
                 --quoted removes them"
            );
        }

        match self.remote.format {
            Format::Json => put(report.json(&self.topic)),
            Format::Text => eprintln!("{}", printable(&report.text(&self.topic))),
        }
        report.outcome()
    }
}

/// Reads the input on a thread that may block. Returns all of it as one record.
fn read_whole(
    input: Box<dyn BufRead + Send>,
    max_bytes: usize,
) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (send, whole) = mpsc::channel(1);

    std::thread::spawn(move || {
        let mut all = Vec::new();
        let read = input.take(read_limit(max_bytes)).read_to_end(&mut all);
        if !matches!(read, Ok(0)) {
            // After an error elsewhere, there is no receiver any more.
            let _ = send.blocking_send(read.map(|_| all));
        }
    });

    whole
}

/// Returns how many bytes to read of a record, so that one that is too long is noticed.
fn read_limit(max_bytes: usize) -> u64 {
    (max_bytes as u64).saturating_add(2)
}

/// Reads the input on a thread that may block. Returns its lines as they arrive.
pub(crate) fn read_lines(
    input: Box<dyn BufRead + Send>,
    max_bytes: usize,
) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (send, lines) = mpsc::channel(LINES_AHEAD);
    let limit = read_limit(max_bytes);

    std::thread::spawn(move || {
        let mut lines = Lines::new(input, limit);
        while let Some(item) = lines.next().transpose() {
            let is_last = item.is_err();
            if send.blocking_send(item).is_err() || is_last {
                return;
            }
        }
    });

    lines
}

/// Writes a record for each line, up to the first failure, and waits for the outcome of all.
pub(crate) async fn send_lines(
    cluster: &Connection,
    settings: ProducerSettings,
    mut lines: mpsc::Receiver<io::Result<Vec<u8>>>,
    to_record: impl Fn(&[u8]) -> Result<NewRecord, LineError>,
) -> Result<Report, CommandError> {
    let producer = cluster.kafka.producer(settings).await;
    let mut report = Report::default();
    let mut under_way: VecDeque<(u64, Delivery)> = VecDeque::new();
    let mut number = 0;

    while let Some(line) = next(&mut lines, &mut under_way, &mut report).await {
        let line = line.map_err(|cause| CommandError::ReadInput { cause })?;
        number += 1;
        match to_record(&line) {
            Ok(record) => {
                report.look_at(&record);
                under_way.push_back((number, producer.send(record).await));
            }
            Err(why) => {
                report.wrong.push(CommandError::InvalidLine { number, cause: why });
                report.failed += 1;
            }
        }

        if report.failed + report.unknown > 0 {
            break;
        }
    }

    producer.flush().await;
    while let Some((number, delivery)) = under_way.pop_front() {
        report.note(number, delivery.fate().await);
    }
    Ok(report)
}

/// Returns the next line. Meanwhile, notes the outcome of records sent earlier.
async fn next(
    lines: &mut mpsc::Receiver<io::Result<Vec<u8>>>,
    under_way: &mut VecDeque<(u64, Delivery)>,
    report: &mut Report,
) -> Option<io::Result<Vec<u8>>> {
    loop {
        let full = under_way.len() >= UNDER_WAY;
        let Some((number, first)) = under_way.front_mut() else { return lines.recv().await };
        let number = *number;
        tokio::select! {
            biased;
            fate = first.poll_fate() => {
                under_way.pop_front();
                report.note(number, fate);
                if report.failed + report.unknown > 0 {
                    return None;
                }
            }
            line = lines.recv(), if !full => return line,
        }
    }
}

impl Report {
    /// With acks=0 there are no responses. The response to a later request proves that the records
    /// have arrived.
    pub(crate) async fn wait_for_brokers(
        &self,
        cluster: &Connection,
        topic: &str,
    ) -> Result<(), CommandError> {
        for partition in self.partitions.keys() {
            let leader = Target::Leader(TopicPartition::new(topic, *partition));
            let none: Vec<String> = Vec::new();
            let _: MetadataResponse =
                cluster.send(leader, quipu_client::metadata_of(Some(&none))).await?;
        }
        Ok(())
    }

    /// Fails with the first errors, unless all records were written.
    pub(crate) fn outcome(self) -> Result<(), CommandError> {
        let more = (self.failed + self.unknown).saturating_sub(ERRORS_SHOWN as u64);
        let mut wrong = self.wrong;
        wrong.truncate(ERRORS_SHOWN);
        if more > 0 {
            wrong.push(CommandError::MoreRecords { count: more });
        }
        CommandError::check_all(wrong)
    }

    /// Counts records that the user may not have meant this way.
    fn look_at(&mut self, record: &NewRecord) {
        self.keyless += u64::from(record.key.is_none());
        self.quoted += u64::from(record.value.as_deref().is_some_and(is_of_a_spreadsheet));
    }

    fn note(&mut self, number: u64, fate: Outcome<Placed>) {
        match fate {
            Outcome::Done(placed) => {
                self.written += 1;
                let tally = self.partitions.entry(placed.partition.partition).or_default();
                tally.records += 1;
                if let Some(offset) = placed.offset {
                    let (first, last) = tally.offsets.unwrap_or((offset.0, offset.0));
                    tally.offsets = Some((first.min(offset.0), last.max(offset.0)));
                }
            }
            Outcome::Failed(why) => {
                self.failed += 1;
                self.complain(CommandError::NotWritten { number, cause: why });
            }
            Outcome::Unknown(why) => {
                self.unknown += 1;
                self.complain(CommandError::PerhapsWritten { number, cause: why });
            }
        }
    }

    fn complain(&mut self, error: CommandError) {
        if self.wrong.len() < ERRORS_SHOWN {
            self.wrong.push(error);
        }
    }

    fn text(&self, topic: &str) -> String {
        let range = |(partition, tally): (&i32, &Tally)| match tally.offsets {
            Some((first, last)) => {
                format!("partition {partition}: {} at offsets {first} to {last}", tally.records)
            }
            None => format!("partition {partition}: {}", tally.records),
        };

        let where_to: Vec<String> = self.partitions.iter().map(range).collect();
        let records = if self.written == 1 { "record" } else { "records" };
        let wrote = format!("wrote {} {records} to {topic}", self.written);

        match where_to.len() {
            0 => wrote,
            1..=PARTITIONS_SHOWN => format!("{wrote} ({})", where_to.join("; ")),
            many => format!("{wrote} ({many} partitions; --format json tells the offsets)"),
        }
    }

    fn json(&self, topic: &str) -> Value {
        let partition = |(partition, tally): (&i32, &Tally)| {
            json!({
                "partition": partition,
                "records": tally.records,
                "first_offset": tally.offsets.map(|o| o.0),
                "last_offset": tally.offsets.map(|o| o.1),
            })
        };

        let partitions: Vec<Value> = self.partitions.iter().map(partition).collect();
        json!({
            "topic": topic,
            "written": self.written,
            "failed": self.failed,
            "unknown": self.unknown,
            "partitions": partitions,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_has_counts_and_offsets() {
        let mut report = Report::default();
        for offset in [7, 5, 6] {
            let partition = TopicPartition::new("t", 1);
            let offset = Some(quipu_core::ids::Offset(offset));
            let timestamp = Default::default();
            report.note(1, Outcome::Done(Placed { partition, offset, timestamp }));
        }
        assert_eq!(report.text("t"), "wrote 3 records to t (partition 1: 3 at offsets 5 to 7)");
        for partition in 2..12 {
            let partition = TopicPartition::new("t", partition);
            report.note(
                1,
                Outcome::Done(Placed { partition, offset: None, timestamp: Default::default() }),
            );
        }
        assert_eq!(
            report.text("t"),
            "wrote 13 records to t (11 partitions; --format json tells the offsets)"
        );
        report.note(4, Outcome::Failed(quipu_client::Failure::local("no")));
        assert_eq!((report.json("t")["failed"].clone(), report.wrong.len()), (json!(1), 1));
    }
}
