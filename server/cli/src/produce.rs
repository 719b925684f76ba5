//! `quipu produce`: writes the lines of standard input or a file as records, and waits for all
//! acknowledgements.

pub(crate) mod report;
pub(crate) mod sending;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal};
use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use quipu_admin::topics;
use quipu_base::text::counted;
use quipu_client::{Acks, ClientSettings, NewRecord, Partitioner, ProducerSettings};
use quipu_protocol::record::{Codec, RecordHeader};

use self::report::Report;
use self::sending::{Input, read_filled_lines, read_lines, read_whole, send_lines};
use crate::arguments::pair;
use crate::cells::Cells;
use crate::envelope;
use crate::error::{ArgumentError, CommandError, LineError};
use crate::names::TopicName;
use crate::output_format::unescaped;
use crate::progress_line::ProgressLine;
use crate::remote::{Format, Remote, put};
use crate::schema::encoding::EncodeFlags;
use crate::table::printable;
use crate::warning::{warn, without_effect};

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
    /// Read each line as `quipu consume --json` writes it, with key, value, headers and timestamp
    #[arg(short = 'J', long, conflicts_with_all = ["whole", "key_separator", "quoted"])]
    json: bool,
    /// With --json, write each record to the partition that its line names
    #[arg(long, requires = "json", conflicts_with_all = ["partition", "round_robin"])]
    keep_partitions: bool,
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
    encoding: EncodeFlags,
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

/// The most bytes of JSON for one byte of a record, as in `\u0000`.
const JSON_GROWTH: usize = 6;
/// The most unknown fields of JSON that get a warning.
const FIELDS_SHOWN: usize = 10;
/// Room for the names and numbers of an envelope, in bytes.
const ENVELOPE_BYTES: usize = 4096;

impl ProduceArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        self.warn_of_flags();
        let input = self.input()?;
        let encoders = self.encoding.open(&self.remote, &self.topic).await?;
        let usual = self.remote.settings_for_responsive().await;
        let cluster = self.remote.open_with(ClientSettings { auto_create_topics: true, ..usual });
        self.remote.greet(&cluster).await?;
        let is_new = topics::is_missing(&cluster, &self.topic).await;

        let is_typed = self.file.is_none() && io::stdin().is_terminal();
        let progress = ProgressLine::new("wrote").filter(|_| !is_typed);
        let cells = Cells { separator: self.key_separator.clone(), quoted: self.quoted };
        let ignored = RefCell::default();
        let to_record = |line: &[u8]| {
            let mut record = self.record(&cells, &ignored, line)?;
            encoders.iter().try_for_each(|encoder| encoder.encode(&mut record)).map(|()| record)
        };
        let report = send_lines(&cluster, self.settings(), input, to_record, progress).await;

        if self.acks == Acks::None {
            report.wait_for_brokers(&cluster, &self.topic).await?;
        }
        if report.written > 0 && is_new {
            eprintln!("note: topic {} did not exist, and was created", printable(&self.topic));
        }
        self.print(report)
    }

    fn warn_of_flags(&self) {
        if self.round_robin && self.partition.is_some() {
            without_effect("--round-robin", "--partition names the partition of all records");
        }

        self.remote.warn_of_properties(&[
            ("acks", "--acks"),
            ("compression.type", "--codec"),
            ("linger.ms", "--linger-ms"),
            ("max.request.size", "--max-bytes"),
        ]);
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

    fn input(&self) -> Result<Input, CommandError> {
        let input: Box<dyn BufRead + Send> = match &self.file {
            Some(path) => match File::open(path) {
                Ok(file) => Box::new(BufReader::with_capacity(1 << 16, file)),
                Err(e) => {
                    return Err(CommandError::OpenInput { path: path.to_path_buf(), cause: e });
                }
            },
            None => Box::new(BufReader::with_capacity(1 << 16, io::stdin())),
        };

        let read = match () {
            () if self.whole => read_whole,
            () if self.json || self.encoding.encodes_values() && !self.tombstones => {
                read_filled_lines
            }
            () => read_lines,
        };
        Ok(read(input, self.max_line_bytes()))
    }

    fn max_line_bytes(&self) -> usize {
        match self.json {
            true => self.max_bytes.saturating_mul(JSON_GROWTH).saturating_add(ENVELOPE_BYTES),
            false => self.max_bytes,
        }
    }

    /// Converts a line to a record, or returns what is wrong with it. `ignored` has the fields of JSON that
    /// were warned of.
    fn record(
        &self,
        cells: &Cells,
        ignored: &RefCell<BTreeSet<String>>,
        line: &[u8],
    ) -> Result<NewRecord, LineError> {
        let too_long = LineError::AboveMaxBytes { max_bytes: self.max_bytes };
        if line.len() > self.max_line_bytes() {
            return Err(too_long);
        }

        let mut record = if self.json {
            envelope::read(line, |name| warn_of_field(&mut ignored.borrow_mut(), name))?
        } else {
            let (key, value) = cells.split(line)?;
            NewRecord { key, value: Some(value), ..NewRecord::default() }
        };

        if record.key.iter().chain(&record.value).map(Bytes::len).sum::<usize>() > self.max_bytes {
            return Err(too_long);
        }

        let header = |(name, value): &(String, String)| RecordHeader {
            key: Bytes::from(name.clone()),
            value: Some(Bytes::from(value.clone())),
        };
        record.headers.extend(self.header.iter().map(header));

        Ok(NewRecord {
            topic: self.topic.clone(),
            partition: record.partition.filter(|_| self.keep_partitions).or(self.partition),
            key: record.key.or_else(|| self.key.clone().map(Bytes::from)),
            value: record.value.filter(|value| !(self.tombstones && value.is_empty())),
            ..record
        })
    }

    fn print(&self, report: Report) -> Result<(), CommandError> {
        if self.key_separator.is_some() && report.keyless > 0 {
            let lines = counted(report.keyless, "line");
            warn(format_args!("no key in {lines}: the separator (-K) is missing there"));
        }

        if self.key_separator.as_deref() == Some(b",") && report.keys_with_cells > 0 {
            let keys = counted(report.keys_with_cells, "key");
            warn(format_args!(
                "a semicolon or a tab is in {keys}: if that separates the cells, and commas are decimal, \
                 name it with -K"
            ));
        }

        if !self.quoted && !self.json && report.quoted > 0 {
            let records = counted(report.quoted, "record");
            warn(format_args!("{records} kept the quotes of a spreadsheet; --quoted removes them"));
        }

        match self.remote.format {
            Format::Json => put(report.json(&self.topic)),
            Format::Text => eprintln!("{}", printable(&report.text(&self.topic))),
        }
        report.outcome(&self.topic)
    }
}

fn warn_of_field(ignored: &mut BTreeSet<String>, name: &str) {
    if ignored.len() < FIELDS_SHOWN && ignored.insert(name.to_owned()) {
        warn(format_args!(
            "the field {name:?} is ignored; a record has key, payload, headers, ts and partition"
        ));
    }
}
