//! The outcome of the records of a producer, for users and for programs.

use std::collections::BTreeMap;

use quipu_admin::connection::Connection;
use quipu_base::text::counted;
use quipu_client::{NewRecord, Outcome, Placed, Target, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use serde_json::{Value, json};

use crate::cells::is_of_a_spreadsheet;
use crate::error::CommandError;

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
    pub(super) written: u64,
    partitions: BTreeMap<i32, Tally>,
    wrong: Vec<CommandError>,
    /// The error code of the first record that a broker has refused.
    refusal: Option<ErrorCode>,
    failed: u64,
    unknown: u64,
    pub(super) keyless: u64,
    pub(super) quoted: u64,
    /// The keys that have a separator of spreadsheets.
    pub(super) keys_with_cells: u64,
}

/// The most errors that are shown one by one.
const ERRORS_SHOWN: usize = 5;
/// The most partitions that the report lists one by one.
const PARTITIONS_SHOWN: usize = 10;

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
            let _: MetadataResponse =
                cluster.send(leader, quipu_client::metadata_of(Some(&[]))).await?;
        }
        Ok(())
    }

    /// Fails with the first errors, unless all records were written.
    pub(crate) fn outcome(self, topic: &str) -> Result<(), CommandError> {
        let more = (self.failed + self.unknown).saturating_sub(ERRORS_SHOWN as u64);
        let mut wrong = self.wrong;
        wrong.truncate(ERRORS_SHOWN);
        if more > 0 {
            wrong.push(CommandError::MoreRecords { count: more });
        }

        wrong.extend(self.refusal.and_then(|code| remedy(code, topic)));
        CommandError::check_all(wrong)
    }

    /// Returns whether a record was not written, or may not have been.
    pub(super) fn has_failures(&self) -> bool {
        self.failed + self.unknown > 0
    }

    /// Counts a line that could not be read, or is no record.
    pub(super) fn reject(&mut self, error: CommandError) {
        self.failed += 1;
        self.complain(error);
    }

    /// Counts records that the user may not have meant this way.
    pub(super) fn look_at(&mut self, record: &NewRecord) {
        self.keyless += u64::from(record.key.is_none());
        self.keys_with_cells +=
            u64::from(record.key.iter().flatten().any(|byte| b";\t".contains(byte)));

        let is_split_in_quotes = |key: &[u8]| key.starts_with(b"\"") && !key.ends_with(b"\"");
        self.quoted += u64::from(
            record.value.as_deref().is_some_and(is_of_a_spreadsheet)
                || record.key.as_deref().is_some_and(is_split_in_quotes),
        );
    }

    pub(super) fn note(&mut self, number: u64, fate: Outcome<Placed>) {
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
                self.refusal = self.refusal.or(Some(why.code).filter(|code| code.is_err()));
                self.reject(CommandError::NotWritten { number, cause: why });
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

    pub(super) fn text(&self, topic: &str) -> String {
        let range = |(partition, tally): (&i32, &Tally)| match tally.offsets {
            Some((first, last)) => {
                format!("partition {partition}: {} at offsets {first} to {last}", tally.records)
            }
            None => format!("partition {partition}: {}", tally.records),
        };

        let where_to: Vec<String> = self.partitions.iter().map(range).collect();
        let wrote = format!("wrote {} to {topic}", counted(self.written, "record"));

        match where_to.len() {
            0 => wrote,
            1..=PARTITIONS_SHOWN => format!("{wrote} ({})", where_to.join("; ")),
            many => format!("{wrote} ({many} partitions; --format json tells the offsets)"),
        }
    }

    pub(super) fn json(&self, topic: &str) -> Value {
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

/// Says what to do about an error code that is about the whole topic.
fn remedy(code: ErrorCode, topic: &str) -> Option<CommandError> {
    let topic = topic.to_owned();
    match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Some(CommandError::TopicNotCreated { topic }),
        ErrorCode::INVALID_TOPIC_EXCEPTION => Some(CommandError::TopicNotWritable { topic }),
        // A user who may write to no topic is refused a producer id, with the cluster's error code.
        code if code.is_denial() => Some(CommandError::WriteDenied { topic }),
        _ => None,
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
            let offset = Some(quipu_protocol::ids::Offset(offset));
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
