//! The check of an exactly-once pipeline: each partition of its output has the input's records,
//! each once and in order.
//!
//! The value of an output record names the place of its input record and what the transaction was
//! meant to become.

use std::time::Instant;

use rdkafka::consumer::Consumer;
use rdkafka::error::KafkaError;
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::kafka::{PATIENCE, consumer};
use crate::test_topic::place;

/// The end of a value whose transaction is aborted on purpose.
const ABORTED: &str = ":aborted";

/// Returns the value of the output record for this place of the input.
pub fn copy((partition, number): (i32, i64), aborts: bool) -> String {
    format!("{partition}:{number}{}", if aborts { ABORTED } else { ":committed" })
}

/// Reads the committed records of an output partition. Waits up to a minute for `count` of them,
/// and reads on to the last stable offset.
pub fn committed(bootstrap: &str, topic: &str, (partition, count): (usize, usize)) -> Vec<String> {
    let configs = [("isolation.level", "read_committed"), ("enable.partition.eof", "true")];
    let consumer = consumer(bootstrap, "reads-without-a-group", &configs);
    let mut assignment = TopicPartitionList::new();
    let start = assignment.add_partition_offset(topic, partition as i32, Offset::Beginning);
    start.and_then(|()| consumer.assign(&assignment)).expect("a partition can be assigned");
    let mut values = Vec::new();
    let mut end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        match consumer.poll(PATIENCE / 60) {
            Some(Ok(message)) => {
                values.push(
                    String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned(),
                );
                end = Instant::now() + PATIENCE;
            }
            Some(Err(KafkaError::PartitionEOF(_))) if values.len() >= count => break,
            Some(Err(_)) | None => {}
        }
    }
    values
}

/// Compares an output partition with an input partition that has `count` records. Returns a text
/// for each difference.
pub fn differences((partition, count): (usize, usize), output: &[String]) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut seen = vec![false; count];
    let mut highest = 0;
    for value in output {
        let number = match place(value.as_bytes()) {
            Some((of, number)) if of == partition && number < count => number,
            _ => {
                wrong
                    .push(format!("partition {partition}: `{value}` is not a record of its input"));
                continue;
            }
        };
        let record = format!("partition {partition}: record {number}");
        if value.ends_with(ABORTED) {
            wrong.push(format!("{record} is from an aborted transaction"));
        } else if std::mem::replace(&mut seen[number], true) {
            wrong.push(format!("{record} is doubled"));
        } else if number < highest {
            wrong.push(format!("{record} is reordered: it comes after record {highest}"));
        }
        highest = highest.max(number);
    }
    let missing = (0..count).filter(|number| !seen[*number]);
    wrong
        .extend(missing.map(|number| format!("partition {partition}: record {number} is missing")));
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(numbers: &[i64]) -> Vec<String> {
        let output: Vec<String> = numbers.iter().map(|number| copy((1, *number), false)).collect();
        differences((1, 3), &output)
    }

    #[test]
    fn exact_copy_has_no_differences() {
        assert!(check(&[0, 1, 2]).is_empty());
    }

    #[test]
    fn lost_records_are_found() {
        assert_eq!(check(&[0, 2]), ["partition 1: record 1 is missing"]);
        assert_eq!(check(&[0, 1]), ["partition 1: record 2 is missing"]);
    }

    #[test]
    fn doubled_records_are_found() {
        assert_eq!(check(&[0, 1, 1, 2]), ["partition 1: record 1 is doubled"]);
        assert_eq!(check(&[0, 1, 2, 0]), ["partition 1: record 0 is doubled"]);
    }

    #[test]
    fn reordered_records_are_found() {
        assert_eq!(
            check(&[0, 2, 1]),
            ["partition 1: record 1 is reordered: it comes after record 2"]
        );
    }

    #[test]
    fn aborted_and_foreign_records_are_found() {
        let output =
            [copy((1, 0), true), copy((1, 0), false), copy((0, 1), false), copy((1, 1), false)];
        let wrong = [
            "partition 1: record 0 is from an aborted transaction",
            "partition 1: `0:1:committed` is not a record of its input",
        ];
        assert_eq!(differences((1, 2), &output), wrong);
    }
}
