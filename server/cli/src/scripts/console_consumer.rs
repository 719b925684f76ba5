//! `kafka-console-consumer`: writes records to standard output.

pub(super) mod formatter;
mod subscription;

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use quipu_client::{Command, ConsumerSettings, Isolation, MemberSettings, Reset, Start};
use quipu_protocol::ids::Offset;
use quipu_transport::client::Events;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep_until};

use self::formatter::Formatter;
use self::subscription::{Subscription, Wanted};
use super::connection::{ConnectionFlags, Role};
use super::error::ScriptError;
use super::pattern::Pattern;
use super::properties::Properties;
use crate::arguments::pair;
use crate::error::{ArgumentError, CommandError};
use crate::reading::{Reading, ReadingSettings, Then};
use crate::signals::SignalError;
use crate::stdout_closed::unread;

/// The names of the only formatter, since Kafka 3.8 and before.
const FORMATTERS: [&str; 2] = [
    "org.apache.kafka.tools.consumer.DefaultMessageFormatter",
    "kafka.tools.DefaultMessageFormatter",
];
/// The exit codes of a process that a signal has ended.
const INTERRUPTED: i32 = 130;
const TERMINATED: i32 = 143;

/// Write records to standard output
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("topics").required(true)))]
pub(super) struct ConsoleConsumer {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// The topic
    #[arg(long, group = "topics")]
    topic: Option<String>,
    /// All topics that match, including those that are created later
    #[arg(
        long,
        alias = "whitelist",
        group = "topics",
        value_name = "REGEX",
        value_parser = Pattern::verbatim
    )]
    include: Option<Pattern>,
    /// Read only this partition
    #[arg(long, conflicts_with = "include", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Where to start in the partition: earliest, latest or an offset
    #[arg(
        long,
        requires = "partition",
        conflicts_with_all = ["from_beginning", "include"],
        value_parser = offset
    )]
    offset: Option<Start>,
    /// Start at the first record, unless the group has committed an offset
    #[arg(long)]
    from_beginning: bool,
    /// Read as a member of this group
    #[arg(long)]
    group: Option<String>,
    /// Stop after this many records
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    max_messages: Option<i32>,
    /// Stop after this long without a record
    #[arg(long, value_name = "MS", allow_negative_numbers = true)]
    timeout_ms: Option<i32>,
    /// read_uncommitted or read_committed
    #[arg(long, value_name = "LEVEL", value_parser = isolation)]
    isolation_level: Option<Isolation>,
    /// What is written: print.timestamp, print.partition, print.offset, print.headers, print.key,
    /// print.value, key.separator, line.separator, headers.separator, null.literal,
    /// key.deserializer, value.deserializer, headers.deserializer
    #[arg(long, visible_alias = "property", value_name = "NAME=VALUE", value_parser = pair)]
    formatter_property: Vec<(String, String)>,
    /// A file with formatter properties
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// Only the default formatter
    #[arg(long = "formatter", value_name = "CLASS", value_parser = FORMATTERS)]
    _formatter: Option<String>,
    /// Sets key.deserializer
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,
    /// Sets value.deserializer
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,
    /// A property of the consumer, such as group.id=billing
    #[arg(
        long,
        visible_alias = "consumer-property",
        value_name = "NAME=VALUE",
        value_parser = pair
    )]
    command_property: Vec<(String, String)>,
}

impl ConsoleConsumer {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let mut properties = self.connection.properties(&self.command_property)?;
        let consumer = self.consumer_settings(&mut properties)?;
        let member = self.member_settings(&mut properties)?;
        let wanted = self.wanted(&mut properties)?;
        let output = self.reading_settings(member.is_some())?;
        let (remote, settings) = self.connection.settings(properties, Role::Consumer)?;
        let (cluster, mut events) = remote.connect(settings);

        // With --partition, Kafka takes the position from the flags alone.
        let earliest =
            self.from_beginning || consumer.reset == Reset::Earliest && self.partition.is_none();
        let start = self.offset.unwrap_or(if earliest { Start::Beginning } else { Start::End });
        cluster.kafka.tell(Command::Consumer(consumer)).await;

        let mut reading = Reading::new(cluster.kafka.clone(), output);
        let subscription = Subscription::open(cluster, wanted, member, start);
        let ended = self.read(subscription, &mut reading, &mut events).await;
        reading.leave(&mut events).await;
        eprintln!("Processed a total of {} messages", reading.written);

        match ended? {
            Some(code) => std::process::exit(code),
            None => reading.outcome(),
        }
    }

    /// Reads until there is a reason to stop. Returns an exit code if the reason is a signal.
    async fn read(
        &self,
        mut subscription: Subscription,
        reading: &mut Reading,
        events: &mut Events,
    ) -> Result<Option<i32>, CommandError> {
        let listen = |kind| signal(kind).map_err(SignalError);
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let mut unread = std::pin::pin!(unread());
        let limit =
            self.timeout_ms.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
        let mut written = 0;
        let mut written_at = Instant::now();

        while self.max_messages != Some(0) {
            tokio::select! {
                biased;
                _ = interrupt.recv() => return Ok(Some(INTERRUPTED)),
                _ = terminate.recv() => return Ok(Some(TERMINATED)),
                () = &mut unread => break,
                Some(found) = subscription.changes.recv() => {
                    subscription.follow(found?, reading, events).await;
                }
                Some(event) = events.next() => {
                    let event = subscription.track(event).await;
                    if reading.take(event).await == Then::Stop {
                        break;
                    }
                }
                () = sleep_until(written_at + limit.unwrap_or_default()), if limit.is_some() => {
                    eprintln!("note: no record within --timeout-ms (TimeoutException)");
                    break;
                }
            }

            if reading.written > written {
                (written, written_at) = (reading.written, Instant::now());
            }
        }

        Ok(None)
    }

    fn wanted(&self, properties: &mut Properties) -> Result<Wanted, ScriptError> {
        let create = properties.flag("allow.auto.create.topics", true)?;
        let exclude_internal = properties.flag("exclude.internal.topics", true)?;
        Ok(match self.include.clone() {
            Some(pattern) => Wanted::Matching { pattern, exclude_internal },
            None => Wanted::Topic {
                name: self.topic.clone().expect("one of both is required"),
                partition: self.partition,
                create,
            },
        })
    }

    fn reading_settings(&self, grouped: bool) -> Result<ReadingSettings, ScriptError> {
        let flags = [
            ("key.deserializer", &self.key_deserializer),
            ("value.deserializer", &self.value_deserializer),
        ];
        let mut pairs = self.formatter_property.clone();

        pairs.extend(
            flags.into_iter().filter_map(|(name, class)| Some((name.into(), class.clone()?))),
        );

        let formatter =
            Formatter::new(Properties::read(self.formatter_config.as_deref(), &pairs)?)?;
        Ok(ReadingSettings {
            decoding: None,
            filter: None,
            print: Box::new(move |out, of, fetched, _| formatter.write(out, of.partition, fetched)),
            count: self.max_messages.and_then(|count| u64::try_from(count).ok()),
            exit_at_end: false,
            until: None,
            grouped,
            shows_rebalances: false,
        })
    }

    fn consumer_settings(
        &self,
        properties: &mut Properties,
    ) -> Result<ConsumerSettings, ScriptError> {
        let usual = ConsumerSettings::default();
        let reset = properties.parsed("auto.offset.reset", |text| match text {
            "earliest" => Ok(Reset::Earliest),
            _ if self.from_beginning => Err(ArgumentError::ContradictsFromBeginning),
            "latest" => Ok(Reset::Latest),
            _ => Err(ArgumentError::InvalidAutoReset),
        })?;

        Ok(ConsumerSettings {
            reset: reset.unwrap_or(if self.from_beginning {
                Reset::Earliest
            } else {
                Reset::Latest
            }),
            isolation: self
                .isolation_level
                .or(properties.parsed("isolation.level", isolation)?)
                .unwrap_or(usual.isolation),
            max_wait_ms: properties.number("fetch.max.wait.ms", usual.max_wait_ms)?,
            min_bytes: properties.number("fetch.min.bytes", usual.min_bytes)?,
            max_bytes: properties.number("fetch.max.bytes", usual.max_bytes)?,
            partition_max_bytes: properties
                .number("max.partition.fetch.bytes", usual.partition_max_bytes)?,
            rack: properties.text_or("client.rack", ""),
        })
    }

    fn member_settings(
        &self,
        properties: &mut Properties,
    ) -> Result<Option<MemberSettings>, ScriptError> {
        let group = match (self.group.clone(), properties.text("group.id")) {
            (Some(a), Some(b)) if a != b => {
                return Err(ScriptError::TwoGroups {
                    flag: a.to_string(),
                    property: b.to_string(),
                });
            }
            (flag, property) => flag.or(property),
        };
        if group.is_some() && self.partition.is_some() {
            return Err(ScriptError::PartitionInGroup);
        }

        let usual = MemberSettings::new(group.as_deref().unwrap_or_default(), Vec::new());
        let interval_ms = properties.number("auto.commit.interval.ms", 5_000)?;
        let settings = MemberSettings {
            instance: properties.text("group.instance.id"),
            session_timeout_ms: properties
                .number("session.timeout.ms", usual.session_timeout_ms)?,
            heartbeat_ms: properties.number("heartbeat.interval.ms", usual.heartbeat_ms)?,
            rebalance_timeout_ms: properties
                .number("max.poll.interval.ms", usual.rebalance_timeout_ms)?,
            auto_commit_ms: properties.flag("enable.auto.commit", true)?.then_some(interval_ms),
            ..usual
        };

        Ok(group.map(|_| settings))
    }
}

fn offset(text: &str) -> Result<Start, ArgumentError> {
    match (text.to_lowercase().as_str(), text.parse::<i64>()) {
        ("earliest", _) => Ok(Start::Beginning),
        ("latest", _) => Ok(Start::End),
        (_, Ok(offset @ 0..)) => Ok(Start::Offset(Offset(offset))),
        _ => Err(ArgumentError::InvalidOffset),
    }
}

fn isolation(text: &str) -> Result<Isolation, ArgumentError> {
    match text {
        "read_committed" => Ok(Isolation::ReadCommitted),
        "read_uncommitted" => Ok(Isolation::ReadUncommitted),
        _ => Err(ArgumentError::InvalidIsolation),
    }
}
