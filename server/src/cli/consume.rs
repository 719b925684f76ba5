//! `quipu consume`: reads a topic, alone or as a member of a group, and writes its records in the
//! requested format.

use std::collections::BTreeSet;
use std::future::Future;

use clap::Args;
use quipu_admin::connection::Connection;
use quipu_admin::error::BrokerError;
use quipu_admin::offsets::{END, Offsets, START, list_offsets, queries};
use quipu_admin::topics;
use quipu_client::{
    ClientSettings, Command, ConsumerSettings, Isolation, MemberSettings, Reset, Start,
    TopicPartition,
};
use quipu_core::ids::Offset;
use quipu_net::client::{Events, Kafka};

use super::error::{ArgumentError, CommandError};
use super::moment;
use super::names::TopicName;
use super::output_format::{self, OutputFormat};
use super::reading::{Print, Reading, ReadingSettings};
use super::remote::{Format, Remote, complain_once};
use super::share::Worker;

/// Flags of `quipu consume`.
#[derive(Args, Debug)]
#[command(after_help = output_format::HELP)]
pub(crate) struct ConsumeArgs {
    #[command(flatten)]
    topic: TopicName,
    /// Where to start: beginning, end, an offset, -N (N offsets before the end of each partition),
    /// @TIME (milliseconds or 2026-11-22T01:30:00Z), or stored (the group's committed offsets) [default:
    /// beginning; stored with --group]
    #[arg(
        short = 'o',
        long,
        alias = "offset",
        value_name = "WHERE",
        allow_hyphen_values = true,
        value_parser = from
    )]
    from: Option<From>,
    /// The same as --from beginning
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Read only this partition; may be given more than once
    #[arg(
        short,
        long,
        value_parser = clap::value_parser!(i32).range(0..),
        conflicts_with = "group"
    )]
    partition: Vec<i32>,
    /// Read as a member of this consumer group, and commit the offsets of the records that are
    /// written
    #[arg(short, long)]
    group: Option<String>,
    /// Work on the topic as a queue: each record goes to one member of this share group, and again
    /// if that fails
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["group", "partition", "committed"])]
    share: Option<String>,
    /// Stop after this many records
    #[arg(short, long, alias = "max-messages", value_name = "N")]
    count: Option<u64>,
    /// Stop when the end of every partition has been reached
    #[arg(short, long)]
    exit_at_end: bool,
    /// The format of each record [default: its value and a line feed]
    #[arg(short = 'f', long = "print", value_name = "FORMAT", value_parser = output_format::parse)]
    print: Option<OutputFormat>,
    /// The same as --format json
    #[arg(short = 'J', long, conflicts_with = "print")]
    json: bool,
    /// Read only committed records: those outside of transactions, and those of committed ones
    #[arg(long)]
    committed: bool,
    #[command(flatten)]
    remote: Remote,
}

/// The position to start from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum From {
    /// A position that the client finds itself.
    Start(Start),
    /// This many offsets before the end.
    Last(i64),
    /// The group's committed offsets.
    Stored,
}

fn from(text: &str) -> Result<From, ArgumentError> {
    match text {
        "beginning" | "start" | "earliest" => return Ok(From::Start(Start::Beginning)),
        "end" | "latest" => return Ok(From::Start(Start::End)),
        "stored" => return Ok(From::Stored),
        _ => {}
    }

    // kcat writes s@TIME.
    if let Some(time) = text.strip_prefix("s@").or(text.strip_prefix('@')) {
        return moment::parse(time).map(|at| From::Start(Start::Time(at)));
    }

    match text.parse::<i64>() {
        Ok(offset @ 0..) => Ok(From::Start(Start::Offset(Offset(offset)))),
        Ok(back @ i64::MIN..=-1) if back != i64::MIN => Ok(From::Last(-back)),
        _ => Err(ArgumentError::InvalidStart { text: text.to_string() }),
    }
}

impl ConsumeArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        if let Some(group) = self.share.clone() {
            return self.work(group).await;
        }

        let settings = ClientSettings { unknown_topic_timeout_ms: 3_000, ..self.remote.settings() };
        let (cluster, mut events) = self.remote.connect(settings);
        let kafka = &cluster.kafka;
        let reset = match self.start() {
            Some(From::Start(Start::End)) => Reset::Latest,
            _ => Reset::Earliest,
        };
        let isolation =
            if self.committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        let consumer = ConsumerSettings { isolation, reset, ..ConsumerSettings::default() };

        kafka.tell(Command::Consumer(consumer)).await;
        let output_format = self.output_format();
        let print: Print = Box::new(move |out, of, fetched, number| {
            output_format.write(out, of, fetched, number);
            Ok(())
        });
        let count = self.count;
        let exit_at_end = self.exit_at_end;
        let grouped = self.group.is_some();
        let settings =
            ReadingSettings { print, count, exit_at_end, grouped, shows_rebalances: true };
        let mut reading = Reading::new(kafka.clone(), settings);

        match &self.group {
            Some(group) => {
                // A group assigns nothing of a topic that is missing or denied, without an error.
                with_complaints(topics::find(&cluster, &self.topic), &mut events).await?;
                self.join(kafka, group).await?
            }
            None => {
                let starts = self.starts(&cluster, &mut events).await?;
                reading.assign(starts.iter().map(|(of, _)| of.clone()));
                kafka.tell(Command::Assign(starts)).await;
            }
        }

        let ended = reading.run(&mut events, self.remote.timeout).await;
        reading.leave(&mut events).await;
        ended.and(reading.outcome())
    }

    async fn work(self, group: String) -> Result<(), CommandError> {
        let from_beginning = match self.start() {
            None | Some(From::Start(Start::Beginning)) => true,
            Some(From::Stored | From::Start(Start::End)) => false,
            Some(_) => {
                return Err(CommandError::StartOfShareGroup { group: group.to_string() });
            }
        };

        let cluster = self.remote.open();
        let topic = self.topic.clone();
        let count = self.count.unwrap_or(u64::MAX);
        Worker {
            cluster,
            group,
            topic,
            output_format: self.output_format(),
            count,
            exit_at_end: self.exit_at_end,
        }
        .run(from_beginning)
        .await
    }

    fn output_format(&self) -> OutputFormat {
        match (&self.print, self.remote.format) {
            (Some(output_format), _) => output_format.clone(),
            (None, Format::Json) => OutputFormat::Json,
            (None, Format::Text) if self.json => OutputFormat::Json,
            (None, Format::Text) => OutputFormat::plain(),
        }
    }

    fn start(&self) -> Option<From> {
        if self.from_beginning { Some(From::Start(Start::Beginning)) } else { self.from }
    }

    async fn join(&self, kafka: &Kafka, group: &str) -> Result<(), CommandError> {
        match self.start() {
            None | Some(From::Stored | From::Start(Start::Beginning | Start::End)) => {}
            Some(_) => {
                return Err(CommandError::StartOfGroup {
                    group: group.to_string(),
                    topic: self.topic.to_string(),
                });
            }
        }

        let mut settings = MemberSettings::new(group, vec![self.topic.clone()]);
        settings.auto_commit_ms = Some(1_000);
        kafka.tell(Command::Join(settings)).await;
        Ok(())
    }

    /// Returns the partitions to read, each with its start position.
    async fn starts(
        &self,
        cluster: &Connection,
        events: &mut Events,
    ) -> Result<Vec<(TopicPartition, Start)>, CommandError> {
        let topic = &with_complaints(topics::find(cluster, &self.topic), events).await?;
        let all: Vec<i32> = topic.partitions.iter().map(|p| p.partition_index).collect();
        if let Some(missing) = self.partition.iter().find(|p| !all.contains(p)) {
            return Err(CommandError::NoSuchPartition {
                topic: self.topic.to_string(),
                partitions: all.len(),
                missing: *missing,
            });
        }

        let chosen = if self.partition.is_empty() { &all } else { &self.partition };
        let name: std::sync::Arc<str> = self.topic.as_str().into();
        let of = |p: &i32| TopicPartition::new(name.clone(), *p);
        let start = match self.start() {
            None => Start::Beginning,
            Some(From::Start(start)) => start,
            Some(From::Stored) => {
                return Err(CommandError::StoredWithoutGroup);
            }
            Some(From::Last(back)) => {
                let starts = list_offsets(cluster, &queries(topic, START).0).await?;
                let ends = list_offsets(cluster, &queries(topic, END).0).await?;
                return chosen
                    .iter()
                    .map(|p| Ok((of(p), before_end(&of(p), &starts, &ends, back)?)))
                    .collect();
            }
        };

        Ok(chosen.iter().map(|p| (of(p), start)).collect())
    }
}

/// Returns the position `back` offsets before a partition's end.
fn before_end(
    of: &TopicPartition,
    starts: &Offsets,
    ends: &Offsets,
    back: i64,
) -> Result<Start, CommandError> {
    let known = |found: &Offsets| match found.get(of) {
        Some(Ok(offset)) => Ok(*offset),
        Some(Err(code)) => Err(CommandError::OffsetsRefused {
            partition: of.clone(),
            cause: BrokerError::new(*code, None),
        }),
        None => Err(CommandError::OffsetsUnknown { partition: of.clone() }),
    };

    Ok(Start::Offset(Offset((known(ends)? - back).max(known(starts)?))))
}

/// Waits for a result, and meanwhile reports unreachable brokers.
async fn with_complaints<T>(wanted: impl Future<Output = T>, events: &mut Events) -> T {
    let mut said = BTreeSet::new();
    tokio::pin!(wanted);
    loop {
        tokio::select! {
            biased;
            result = &mut wanted => return result,
            Some(event) = events.next() => complain_once(&mut said, &event),
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_core::time::Timestamp;

    use super::*;

    #[test]
    fn start_position_has_several_forms() {
        assert_eq!(from("beginning"), Ok(From::Start(Start::Beginning)));
        assert_eq!(from("end"), Ok(From::Start(Start::End)));
        assert_eq!(from("42"), Ok(From::Start(Start::Offset(Offset(42)))));
        assert_eq!(from("-10"), Ok(From::Last(10)));
        assert_eq!(from("@1000"), Ok(From::Start(Start::Time(Timestamp(1000)))));
        assert_eq!(from("s@1000"), from("@1000"));
        assert_eq!(from("stored"), Ok(From::Stored));
        assert!(from("@yesterday").is_err() && from("middle").is_err());
    }
}
