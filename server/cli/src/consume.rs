//! `quipu consume`: reads a topic, alone or as a member of a group, and writes its records in the
//! requested format.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::Future;

use clap::Args;
use quipu_admin::connection::Connection;
use quipu_admin::filter::Filter;
use quipu_admin::moment::now;
use quipu_admin::offsets::{END, START, offsets_at, queries};
use quipu_admin::{group_offsets, topics};
use quipu_base::text::named;
use quipu_client::{
    ClientSettings, Command, ConsumerSettings, Isolation, MemberSettings, Reset, Start,
    TopicPartition,
};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use quipu_transport::client::Events;

use crate::error::{ArgumentError, CommandError};
use crate::moment;
use crate::names::TopicName;
use crate::output_format::{self, OutputFormat};
use crate::reading::{Print, Reading, ReadingSettings};
use crate::remote::{Format, Remote, complain_once};
use crate::schema::decoding::DecodeFlags;
use crate::share::Worker;
use crate::warning::{warn, without_effect};

/// Flags of `quipu consume`.
#[derive(Args, Debug)]
#[command(after_help = output_format::HELP)]
pub(crate) struct ConsumeArgs {
    #[command(flatten)]
    topic: TopicName,
    /// Where to start: beginning, end, an offset, -N (N offsets before the end of each partition),
    /// a time (2026-11-22T01:30:00Z, -2h, @MILLISECONDS), or stored (the group's committed offsets)
    /// [default: beginning; stored with --group]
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
    /// Read each partition up to its first record of this time or later, or to its end, then stop
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        value_parser = until,
        conflicts_with = "share"
    )]
    until: Option<Timestamp>,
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
    /// Write only the records whose JSON meets a condition, such as 'status = "failed" and total > 100';
    /// $key, $value and $header.NAME are fields too
    #[arg(long, value_name = "CONDITION", conflicts_with = "share")]
    filter: Option<Filter>,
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
    decoding: DecodeFlags,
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
    let position = text.strip_prefix('s').filter(|rest| rest.starts_with('@')).unwrap_or(text);
    if let Some(time) = moment::parse_position(position) {
        return time.map(|at| From::Start(Start::Time(at)));
    }

    match text.parse::<i64>() {
        Ok(offset @ 0..) => Ok(From::Start(Start::Offset(Offset(offset)))),
        Ok(back @ i64::MIN..=-1) if back != i64::MIN => Ok(From::Last(-back)),
        _ => Err(ArgumentError::InvalidStart { text: text.to_string() }),
    }
}

fn until(text: &str) -> Result<Timestamp, ArgumentError> {
    moment::parse(text.strip_prefix('@').unwrap_or(text))
}

impl ConsumeArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        self.warn_of_flags();
        if let Some(group) = self.share.clone() {
            return self.work(group).await;
        }

        let decoding = self.decoding.open(&self.remote)?;
        let usual = self.remote.settings_for_responsive().await;
        let settings = ClientSettings { unknown_topic_timeout_ms: 3_000, ..usual };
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
        let may_copy_aborted = Cell::new(output_format == OutputFormat::Json && !self.committed);
        let print: Print = Box::new(move |out, of, fetched, number| {
            if fetched.is_transactional && may_copy_aborted.take() {
                warn(
                    "this includes the records of aborted and open transactions; --committed leaves them out",
                );
            }

            output_format.write(out, of, fetched, number);
            Ok(())
        });
        let settings = ReadingSettings {
            print,
            decoding,
            filter: self.filter.clone(),
            count: self.count,
            exit_at_end: self.exit_at_end || self.until.is_some(),
            until: self.until,
            grouped: self.group.is_some(),
            shows_rebalances: true,
        };
        let mut reading = Reading::new(kafka.clone(), settings);
        with_complaints(self.begin(&cluster, &mut reading), &mut events).await?;

        let ended = reading.run(&mut events, self.remote.timeout).await;
        reading.leave(&mut events).await;
        ended.and(reading.outcome())
    }

    fn warn_of_flags(&self) {
        if self.print.is_some() && self.remote.format == Format::Json {
            without_effect("--format json", "--print gives the format of records");
        }

        if self.print.as_ref().is_some_and(OutputFormat::has_no_field) {
            warn("--print (-f) names no field, such as %s for the value; for JSON, use --json");
        }

        if let Some(From::Start(Start::Time(from))) = self.from {
            moment::warn_if_implausible(from);
            if self.until.is_some_and(|until| until <= from) {
                warn("--until is not after --from, so no record is read");
            }
        }

        if let Some(until) = self.until {
            moment::warn_if_implausible(until);
            if until > now() {
                warn("--until lies in the future; reading stops at the present end");
            }
        }

        self.remote.warn_of_properties(&[
            ("auto.offset.reset", "--from"),
            ("group.id", "--group"),
            ("isolation.level", "--committed"),
        ]);
    }

    /// Joins the group, or assigns the partitions.
    async fn begin(&self, cluster: &Connection, reading: &mut Reading) -> Result<(), CommandError> {
        self.remote.greet(cluster).await?;

        // A group assigns nothing of a topic that is missing or denied, without an error.
        let topic = topics::find(cluster, &self.topic).await?;
        let partitions = self.partitions(&topic)?;
        self.warn_of_missing_leaders(&topic, &partitions);
        if let Some(group) = &self.group {
            return self.join(cluster, group).await;
        }

        let starts = self.starts(cluster, &topic, &partitions).await?;
        reading.assign(starts.iter().map(|(of, _)| of.clone()));
        cluster.kafka.tell(Command::Assign(starts)).await;
        Ok(())
    }

    async fn work(self, group: String) -> Result<(), CommandError> {
        let from_beginning = match self.start() {
            None | Some(From::Start(Start::Beginning)) => true,
            Some(From::Stored | From::Start(Start::End)) => false,
            Some(_) => {
                return Err(CommandError::StartOfShareGroup { group: group.to_string() });
            }
        };

        let cluster = self.remote.reach().await?;
        let topic = self.topic.clone();
        let count = self.count.unwrap_or(u64::MAX);
        Worker {
            cluster,
            group,
            topic,
            output_format: self.output_format(),
            count,
            exit_at_end: self.exit_at_end,
            has_start_flag: matches!(self.start(), Some(From::Start(_))),
        }
        .run(from_beginning, self.decoding.open(&self.remote)?)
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

    async fn join(&self, cluster: &Connection, group: &str) -> Result<(), CommandError> {
        match self.start() {
            None | Some(From::Stored | From::Start(Start::Beginning | Start::End)) => {}
            Some(_) => {
                return Err(CommandError::StartOfGroup {
                    group: group.to_string(),
                    topic: self.topic.to_string(),
                });
            }
        }

        // This also finds a coordinator that does not answer: joining may take much longer.
        let committed = group_offsets::of_group(cluster, group).await?;
        let has_offsets = committed.keys().any(|of| *of.topic == **self.topic);
        if has_offsets && matches!(self.start(), Some(From::Start(_))) {
            without_effect(
                "--from",
                format_args!(
                    "group {group} resumes at its committed offsets where it has any; `quipu \
                     group reset-offsets` moves them"
                ),
            );
        }

        let mut settings = MemberSettings::new(group, vec![self.topic.clone()]);
        settings.auto_commit_ms = Some(1_000);
        cluster.kafka.tell(Command::Join(settings)).await;
        Ok(())
    }

    /// Returns the partitions to read, in order.
    fn partitions(&self, topic: &MetadataResponseTopic) -> Result<Vec<i32>, CommandError> {
        let mut all: Vec<i32> = topic.partitions.iter().map(|p| p.partition_index).collect();
        if let Some(missing) = self.partition.iter().find(|p| !all.contains(p)) {
            return Err(CommandError::NoSuchPartition {
                topic: self.topic.to_string(),
                partitions: all.len(),
                missing: *missing,
            });
        }

        all.retain(|p| self.partition.is_empty() || self.partition.contains(p));
        all.sort_unstable();
        Ok(all)
    }

    fn warn_of_missing_leaders(&self, topic: &MetadataResponseTopic, partitions: &[i32]) {
        let (_, mut leaderless) = queries(topic, END);
        leaderless.retain(|partition| partitions.contains(partition));
        leaderless.sort_unstable();

        if !leaderless.is_empty() {
            let names = self.named(&leaderless);
            warn(format_args!("{names}: no leader; waiting. `quipu cluster health` tells why"));
        }
    }

    fn named(&self, partitions: &[i32]) -> String {
        named(&partitions.iter().map(|p| (self.topic.clone(), *p)).collect::<Vec<_>>())
    }

    /// Returns each partition with its start position.
    async fn starts(
        &self,
        cluster: &Connection,
        topic: &MetadataResponseTopic,
        partitions: &[i32],
    ) -> Result<Vec<(TopicPartition, Start)>, CommandError> {
        let at = |offset: i64| Start::Offset(Offset(offset));
        let starts: Vec<Start> = match self.start() {
            None => vec![Start::Beginning; partitions.len()],
            Some(From::Stored) => return Err(CommandError::StoredWithoutGroup),
            Some(From::Last(back)) => {
                let starts = offsets_at(cluster, topic, partitions, START).await?;
                let ends = offsets_at(cluster, topic, partitions, END).await?;
                partitions.iter().map(|p| at((ends[p] - back).max(starts[p]))).collect()
            }
            // The client would reset an offset beyond the end to the first record.
            Some(From::Start(Start::Offset(Offset(offset)))) => {
                let ends = offsets_at(cluster, topic, partitions, END).await?;
                let short: Vec<i32> =
                    partitions.iter().copied().filter(|p| ends[p] < offset).collect();
                if !short.is_empty() {
                    let names = self.named(&short);
                    warn(format_args!(
                        "{names}: offset {offset} is beyond the end; starting at the end"
                    ));
                }

                partitions.iter().map(|p| at(offset.min(ends[p]))).collect()
            }
            Some(From::Start(start)) => vec![start; partitions.len()],
        };

        let of = |partition: &i32| TopicPartition::new(self.topic.as_str(), *partition);
        Ok(partitions.iter().map(of).zip(starts).collect())
    }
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
