//! `kafka-get-offsets`: shows the start or end offsets of partitions, or their offsets at a time.

use std::ops::Range;

use clap::Args;
use quipu_admin::error::BrokerError;
use quipu_admin::offsets::{END, START, list_offsets, queries};
use quipu_client::TopicPartition;

use super::connection::ConnectionFlags;
use super::error::ScriptError;
use super::pattern::{Pattern, matching, name_of};
use crate::error::{ArgumentError, CommandError};
use crate::remote::put;

/// Show offsets, as TOPIC:PARTITION:OFFSET
#[derive(Args, Debug)]
pub(super) struct GetOffsets {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// The topics [default: all]
    #[arg(long, value_name = "REGEX")]
    topic: Option<Pattern>,
    /// The partitions [default: all]
    #[arg(long, value_name = "N,...", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Topics, each with a partition or a range that excludes its end: a:0,b:1-3,c:2-
    #[arg(
        long,
        value_delimiter = ',', value_parser = choice,
        conflicts_with_all = ["topic", "partitions"]
    )]
    topic_partitions: Vec<(Pattern, Range<i32>)>,
    /// latest or -1, earliest or -2, max-timestamp or -3, earliest-local or -4, latest-tiered or -5,
    /// earliest-pending-upload or -6, or milliseconds since 1970
    #[arg(long, default_value = "latest", allow_negative_numbers = true, value_parser = time)]
    time: i64,
    /// Leave out internal topics
    #[arg(long)]
    exclude_internal_topics: bool,
}

impl GetOffsets {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.connection.open()?;
        let mut wanted = Vec::new();
        let mut skipped = Vec::new();

        for topic in matching(&cluster, self.topic.as_ref(), self.exclude_internal_topics).await? {
            let (led, leaderless) = queries(&topic, self.time);
            wanted.extend(led.into_iter().filter(|(of, ..)| self.wants(of)));
            let leaderless =
                leaderless.into_iter().map(|p| TopicPartition::new(name_of(&topic), p));
            skipped.extend(leaderless.filter(|of| self.wants(of)));
        }

        if wanted.is_empty() && skipped.is_empty() {
            return Err(ScriptError::NoMatchingPartition.into());
        }

        skipped.iter().for_each(|of| eprintln!("warning: {of} is skipped: it has no leader now"));
        let mut found: Vec<_> = list_offsets(&cluster, &wanted).await?.into_iter().collect();

        // Kafka sorts the names as text: partition 10 comes before partition 2.
        found.sort_by_cached_key(|(of, _)| of.to_string());
        for (of, offset) in found {
            match offset {
                Ok(offset @ 0..) => put(format!("{}:{}:{offset}", of.topic, of.partition)),
                Ok(_) => {}
                Err(code) => {
                    eprintln!("warning: {of} is skipped: {}", BrokerError::new(code, None))
                }
            }
        }

        Ok(())
    }

    fn wants(&self, of: &TopicPartition) -> bool {
        let has = |(topics, range): &(Pattern, Range<i32>)| {
            topics.matches(&of.topic) && range.contains(&of.partition)
        };
        (self.partitions.is_empty() || self.partitions.contains(&of.partition))
            && (self.topic_partitions.is_empty() || self.topic_partitions.iter().any(has))
    }
}

fn choice(text: &str) -> Result<(Pattern, Range<i32>), ArgumentError> {
    let (topic, partitions) = text.split_once(':').unwrap_or((text, ""));
    let number = |text: &str, open: i32| match text {
        "" => Ok(open),
        _ => text.parse().map_err(|_| ArgumentError::NotAPartition { text: text.to_string() }),
    };
    let range = match partitions.split_once('-') {
        Some((from, below)) => number(from, 0)?..number(below, i32::MAX)?,
        None => number(partitions, 0)?..number(partitions, i32::MAX)?.saturating_add(1),
    };

    Ok((if topic.is_empty() { ".*" } else { topic }.parse()?, range))
}

fn time(text: &str) -> Result<i64, ArgumentError> {
    match text {
        "latest" => Ok(END),
        "earliest" => Ok(START),
        "max-timestamp" => Ok(-3),
        "earliest-local" => Ok(-4),
        "latest-tiered" => Ok(-5),
        "earliest-pending-upload" => Ok(-6),
        _ => text.parse().map_err(|_| ArgumentError::InvalidOffsetTime),
    }
}
