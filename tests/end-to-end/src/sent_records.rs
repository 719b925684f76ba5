//! Checks at the end of a test that the log and the readers match what was sent.

use std::collections::BTreeSet;

use rdkafka::Offset;
use rdkafka::consumer::Consumer;

use crate::kafka::{PATIENCE, consumer, read, until};
use crate::reader::{Progress, Reader};
use crate::test_topic::{Place, TestTopic, place};

/// The number of records that are read and checked at once.
const PIECE: usize = 50_000;

/// What a finished test has sent.
#[derive(Clone, Copy, Debug)]
pub struct SentRecords<'a> {
    /// The topic and the group.
    pub test_topic: &'a TestTopic,
    /// By partition, the number of records that were sent and acknowledged.
    pub sent: &'a [usize],
}

/// The differences between the log of a partition and what was sent.
#[derive(Debug, Default, PartialEq, Eq)]
struct Verdict {
    lost: usize,
    doubled: usize,
    reordered: usize,
    foreign: usize,
    /// The first record at a wrong offset: the offset, and the place that its value names.
    first: Option<(usize, Option<Place>)>,
}

impl SentRecords<'_> {
    /// Reads every partition and checks that it has exactly the records that were sent, once and in
    /// order. Panics with all differences.
    pub fn log_is_exact(&self) {
        let TestTopic { bootstrap, topic, .. } = self.test_topic;
        let log = |partition| log(bootstrap, topic, partition);
        let judge = |partition: usize| judge((partition, self.sent[partition]), &log(partition));
        let wrong: Vec<(usize, Verdict)> = (0..self.sent.len())
            .map(|partition| (partition, judge(partition)))
            .filter(|(_, verdict)| *verdict != Verdict::default())
            .collect();
        assert!(
            wrong.is_empty(),
            "partitions whose records are lost, doubled or reordered: {wrong:#?}"
        );
    }

    /// Waits until the group has read everything, then stops its readers. Panics if they have seen
    /// a fault.
    pub fn readers_saw_everything(&self, readers: Vec<Reader>, progress: &Progress) {
        until("the group reads to the end", PATIENCE, || {
            progress.next().iter().zip(self.sent).all(|(next, sent)| next >= sent)
        });
        readers.into_iter().for_each(Reader::crash);
        let faults = progress.faults();
        assert!(
            faults.is_empty(),
            "{} faults, the first: {:#?}",
            faults.len(),
            &faults[..faults.len().min(5)]
        );
        assert!(progress.commits() > 0, "no commit was acknowledged: resuming was not tested");
    }
}

/// Reads a partition up to the high watermark. Returns for each record the place that its value
/// names.
pub fn log(bootstrap: &str, topic: &str, partition: usize) -> Vec<Option<Place>> {
    let consumer = consumer(bootstrap, "watermarks", &[]);
    let marks = consumer.fetch_watermarks(topic, partition as i32, PATIENCE);
    let (low, high) =
        marks.unwrap_or_else(|error| panic!("partition {partition} has no end: {error}"));
    assert_eq!(low, 0, "partition {partition} begins later");
    let mut found = Vec::new();
    while found.len() < high as usize {
        let next = found.len();
        let count = PIECE.min(high as usize - found.len());
        let piece = read(bootstrap, topic, partition as i32, Offset::Offset(next as i64), count);
        let is_whole = piece.iter().map(|(offset, _)| *offset as usize).eq(next..next + count);
        assert!(is_whole, "partition {partition}: {count} records from {next} on cannot be read");
        found.extend(
            piece.iter().map(|(_, record)| place(record.value.as_deref().unwrap_or_default())),
        );
    }
    found
}

/// Compares the log of a partition with the number of records that were sent to it.
fn judge((partition, sent): (usize, usize), log: &[Option<Place>]) -> Verdict {
    let mut verdict = Verdict::default();
    let mut seen = BTreeSet::new();
    let mut highest = None;
    for (offset, said) in log.iter().enumerate() {
        if *said != Some((partition, offset)) {
            verdict.first.get_or_insert((offset, *said));
        }
        match said {
            Some((of, sequence)) if *of == partition && *sequence < sent => {
                if !seen.insert(*sequence) {
                    verdict.doubled += 1;
                } else if highest > Some(*sequence) {
                    verdict.reordered += 1;
                }
                highest = highest.max(Some(*sequence));
            }
            _ => verdict.foreign += 1,
        }
    }
    verdict.lost = sent - seen.len();
    verdict
}

#[test]
fn lost_duplicate_and_reordered_records_are_counted() {
    let log = |sequences: &[usize]| {
        sequences.iter().map(|sequence| Some((1, *sequence))).collect::<Vec<_>>()
    };
    assert_eq!(judge((1, 3), &log(&[0, 1, 2])), Verdict::default());
    let lost = Verdict { lost: 1, ..Verdict::default() };
    assert_eq!(judge((1, 3), &log(&[0, 1])), lost);
    let first = Some((1, Some((1, 2))));
    assert_eq!(judge((1, 3), &log(&[0, 2])), Verdict { first, ..lost });
    assert_eq!(
        judge((1, 3), &log(&[0, 2, 1])),
        Verdict { reordered: 1, first, ..Verdict::default() }
    );
    let first = Some((2, Some((1, 1))));
    assert_eq!(
        judge((1, 3), &log(&[0, 1, 1, 2])),
        Verdict { doubled: 1, first, ..Verdict::default() }
    );
    let strange = [Some((0, 0)), None];
    let found = judge((1, 0), &strange);
    assert_eq!((found.foreign, found.first), (2, Some((0, Some((0, 0))))));
}
