//! `kafka-console-producer`: writes the lines of standard input as records.

use std::io::{self, BufReader, IsTerminal, Write};
use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use quipu_client::{Acks, NewRecord, Partitioner, ProducerSettings};
use quipu_protocol::record::RecordHeader;
use regex::Regex;

use super::connection::{ConnectionFlags, Role};
use super::error::ScriptError;
use super::properties::Properties;
use crate::arguments::pair;
use crate::error::{ArgumentError, CommandError, LineError};
use crate::produce::sending::{read_lines, send_lines};
use crate::produce::{CodecName, acks};

/// Write the lines of standard input as records
#[derive(Args, Debug)]
pub(super) struct ConsoleProducer {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// The topic
    #[arg(long)]
    topic: String,
    /// How lines are split: parse.key, key.separator, parse.headers, headers.delimiter,
    /// headers.separator, headers.key.separator, null.marker, ignore.error
    #[arg(long, visible_alias = "property", value_name = "NAME=VALUE", value_parser = pair)]
    reader_property: Vec<(String, String)>,
    /// A file with reader properties
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// A property of the producer, such as acks=all
    #[arg(
        long,
        visible_alias = "producer-property",
        value_name = "NAME=VALUE",
        value_parser = pair
    )]
    command_property: Vec<(String, String)>,
    /// Sets compression.type; gzip without a value
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Sets acks
    #[arg(long, value_name = "ACKS", allow_negative_numbers = true)]
    request_required_acks: Option<String>,
    /// Sets batch.size
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<String>,
    /// Sets linger.ms
    #[arg(long, value_name = "MS")]
    timeout: Option<String>,
}

impl ConsoleProducer {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let reader = LineReader::new(Properties::read(
            self.reader_config.as_deref(),
            &self.reader_property,
        )?)?;
        let flags = [
            ("compression.type", self.compression_codec),
            ("acks", self.request_required_acks),
            ("batch.size", self.batch_size),
            ("linger.ms", self.timeout),
        ];

        let mut pairs = self.command_property;
        pairs.extend(flags.into_iter().filter_map(|(name, value)| Some((name.into(), value?))));
        let mut properties = self.connection.properties(&pairs)?;
        let settings = producer_settings(&mut properties)?;
        let acks = settings.acks;
        let max_bytes = settings.request_max_bytes;
        let cluster = self.connection.open_with(properties, Role::Producer)?;
        let on_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();

        prompt(on_terminal);
        let to_record = |line: &[u8]| {
            if line.len() > max_bytes {
                return Err(LineError::AboveRequestSize { max_bytes });
            }
            reader.record(&self.topic, line).inspect(|_| prompt(on_terminal))
        };

        let lines = read_lines(Box::new(BufReader::new(io::stdin())), max_bytes);
        let report = send_lines(&cluster, settings, lines, to_record, None).await;
        if acks == Acks::None {
            report.wait_for_brokers(&cluster, &self.topic).await?;
        }

        report.outcome(&self.topic)
    }
}

fn prompt(on_terminal: bool) {
    if on_terminal {
        // Records are written even if the prompt cannot be.
        let _ = io::stdout().write_all(b">").and_then(|()| io::stdout().flush());
    }
}

fn producer_settings(properties: &mut Properties) -> Result<ProducerSettings, ScriptError> {
    let usual = ProducerSettings::default();
    let codec =
        |name: &str| CodecName::from_str(name, true).map_err(|_| ArgumentError::UnknownCodec);
    let partitioner = |class: &str| match class {
        "org.apache.kafka.clients.producer.RoundRobinPartitioner" => Ok(Partitioner::RoundRobin),
        _ => Err(ArgumentError::UnsupportedPartitioner),
    };

    Ok(ProducerSettings {
        acks: properties.parsed("acks", acks)?.unwrap_or(usual.acks),
        codec: properties.parsed("compression.type", codec)?.map_or(usual.codec, CodecName::codec),
        partitioner: properties
            .parsed("partitioner.class", partitioner)?
            .unwrap_or(usual.partitioner),
        idempotent: properties.flag("enable.idempotence", usual.idempotent)?,
        max_in_flight: properties
            .number("max.in.flight.requests.per.connection", usual.max_in_flight)?,
        linger_ms: properties.number("linger.ms", usual.linger_ms)?,
        batch_bytes: properties.number("batch.size", 16 << 10)?,
        request_max_bytes: properties.number("max.request.size", usual.request_max_bytes)?,
        buffer_bytes: properties.number("buffer.memory", usual.buffer_bytes)?,
        delivery_timeout_ms: properties.number("delivery.timeout.ms", usual.delivery_timeout_ms)?,
        ..usual
    })
}

/// The rules of Kafka's `LineMessageReader`: a line has headers, a key and a value, in this order.
struct LineReader {
    /// `None` if lines have no headers.
    headers_delimiter: Option<String>,
    headers_separator: Regex,
    headers_key_separator: String,
    /// `None` if lines have no key.
    key_separator: Option<String>,
    null_marker: Option<String>,
    ignore_error: bool,
}

impl LineReader {
    fn new(mut properties: Properties) -> Result<LineReader, ScriptError> {
        let reader = LineReader {
            headers_delimiter: properties
                .flag("parse.headers", false)?
                .then_some(properties.text_or("headers.delimiter", "\t")),
            headers_separator: Regex::new(&properties.text_or("headers.separator", ","))
                .map_err(|cause| ScriptError::InvalidHeadersSeparator { cause })?,
            headers_key_separator: properties.text_or("headers.key.separator", ":"),
            key_separator: properties
                .flag("parse.key", false)?
                .then_some(properties.text_or("key.separator", "\t")),
            null_marker: properties.text("null.marker"),
            ignore_error: properties.flag("ignore.error", false)?,
        };

        properties.finish().map(|()| reader)
    }

    fn record(&self, topic: &str, mut line: &[u8]) -> Result<NewRecord, LineError> {
        let headers =
            self.field(&mut line, self.headers_delimiter.as_deref(), "headers.delimiter")?;
        let key = self.field(&mut line, self.key_separator.as_deref(), "key.separator")?;
        let headers = match headers {
            Some(all) => self.headers(&String::from_utf8_lossy(&all))?,
            None => Vec::new(),
        };

        Ok(NewRecord {
            topic: topic.into(),
            key,
            value: self.nullable(line),
            headers,
            ..NewRecord::default()
        })
    }

    /// Removes the bytes up to a separator from the line, and returns them.
    fn field(
        &self,
        line: &mut &[u8],
        separator: Option<&str>,
        property: &str,
    ) -> Result<Option<Bytes>, LineError> {
        let Some(separator) = separator else { return Ok(None) };
        match (0..=line.len()).find(|at| line[*at..].starts_with(separator.as_bytes())) {
            Some(at) => {
                let field = self.nullable(&line[..at]);
                *line = &line[at + separator.len()..];
                Ok(field)
            }
            None if self.ignore_error => Ok(None),
            None => Err(LineError::MissingSeparator {
                property: property.to_string(),
                separator: separator.to_string(),
            }),
        }
    }

    fn headers(&self, all: &str) -> Result<Vec<RecordHeader>, LineError> {
        let header = |text: &str| {
            let (key, value) = match text.split_once(&self.headers_key_separator) {
                Some((key, value)) => (key, self.nullable(value.as_bytes())),
                None if self.ignore_error => (text, None),
                None => return Err(LineError::HeaderWithoutValue { text: text.to_string() }),
            };
            let key = self.nullable(key.as_bytes()).ok_or(LineError::NullHeaderName)?;
            Ok(RecordHeader { key, value })
        };

        self.headers_separator.split(all).map(header).collect()
    }

    fn nullable(&self, bytes: &[u8]) -> Option<Bytes> {
        (self.null_marker.as_deref().map(str::as_bytes) != Some(bytes))
            .then(|| Bytes::copy_from_slice(bytes))
    }
}
