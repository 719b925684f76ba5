//! Which reports raise a compaction watermark, and which replicas hold it back.

use super::*;
use crate::cluster::tests::{Stage, ids, request};

const DAY_MS: i64 = 86_400_000;

struct Partition {
    stage: Stage,
    reports: CompactionReports,
    log: LogId,
}

impl Partition {
    fn new(configs: &[(&str, &str)]) -> Partition {
        let mut stage = Stage::new(&[1, 2, 3]);
        stage.topic("t", &[&[1, 2, 3]], configs);
        let log = LogId { topic: stage.image.topic("t").unwrap().id, partition: 0 };
        Partition { stage, reports: CompactionReports::default(), log }
    }

    /// Handles reports of brokers in their first runs. Returns the watermark.
    fn report(&mut self, brokers: &[i32], below: i64) -> i64 {
        for broker in ids(brokers) {
            let report = CompactedLog { log: self.log, epoch: self.epoch(), below: Offset(below) };
            let raise = self.reports.report(&self.stage.view(), self.stage.now, broker, 1, report);
            self.stage.fold(raise.into_iter().flat_map(|raise| raise.records));
        }
        self.stage.image.compaction_watermark(self.log).0
    }

    fn change(&mut self, change: PartitionChange) {
        self.stage.fold([MetadataRecord::PartitionChanged {
            topic: self.log.topic,
            partition: 0,
            change,
        }]);
    }

    fn fence(&mut self, broker: i32) {
        let broker = BrokerId(broker);
        let left = self.stage.view().leave(broker, None);
        self.stage.fold(
            [MetadataRecord::BrokerFenced { broker, incarnation: 1 }].into_iter().chain(left),
        );
    }

    fn epoch(&self) -> LeaderEpoch {
        self.stage.state("t", 0).leader_epoch
    }

    fn pass_ms(&mut self, ms: i64) {
        self.stage.now = self.stage.now.after_ms(ms);
    }
}

#[test]
fn watermark_is_the_lowest_report_of_all_replicas() {
    let mut partition = Partition::new(&[]);
    assert_eq!(partition.report(&[1, 2], 90), 0);
    assert_eq!(partition.report(&[3], 40), 40);
    assert_eq!(partition.report(&[3], 95), 90);
    assert_eq!(partition.epoch(), LeaderEpoch(0));
}

#[test]
fn replica_that_is_away_holds_the_watermark_back_until_the_timeout() {
    let mut partition = Partition::new(&[]);
    partition.fence(3);
    let epoch = partition.epoch();
    assert_eq!(partition.report(&[1, 2], 90), 0);

    partition.pass_ms(DAY_MS - 1);
    assert_eq!(partition.report(&[1], 90), 0);
    partition.pass_ms(1);
    assert_eq!(partition.report(&[1], 90), 90);
    assert!(partition.epoch() > epoch, "broker 3 must not fetch before it knows");
}

#[test]
fn replica_that_is_catching_up_or_eligible_is_never_left_behind() {
    let mut catching_up = Partition::new(&[]);
    catching_up.change(PartitionChange { isr: Some(ids(&[1, 2])), ..PartitionChange::default() });
    let mut eligible = Partition::new(&[("min.insync.replicas", "3")]);
    eligible.fence(3);

    for mut partition in [catching_up, eligible] {
        partition.report(&[1, 2, 3], 90);
        partition.pass_ms(2 * DAY_MS);
        assert_eq!(partition.report(&[1, 2, 3], 90), 0);
    }
}

#[test]
fn report_of_an_earlier_epoch_or_run_does_not_count() {
    let mut partition = Partition::new(&[]);
    partition.report(&[3], 90);
    partition
        .change(PartitionChange { leader: Some(Some(BrokerId(2))), ..PartitionChange::default() });
    assert_eq!(partition.report(&[1, 2], 90), 0);

    let mut partition = Partition::new(&[]);
    partition.report(&[3], 90);
    partition.stage.register(request(3, 2, 3));
    partition.change(PartitionChange { isr: Some(ids(&[1, 2, 3])), ..PartitionChange::default() });
    assert_eq!(partition.report(&[1, 2], 90), 0);
}

#[test]
fn unclean_election_takes_the_watermark_back() {
    let mut partition = Partition::new(&[]);
    assert_eq!(partition.report(&[1, 2, 3], 90), 90);
    let before = partition.epoch();
    partition.fence(3);

    let leader = Some(Some(BrokerId(3)));
    partition.change(PartitionChange {
        leader,
        isr: Some(ids(&[3])),
        ..PartitionChange::default()
    });
    let image = &partition.stage.image;
    assert_eq!(image.compaction_watermark(partition.log), Offset(0));
    assert!(image.has_lost_watermark_since(partition.log, before));
    assert!(!image.has_lost_watermark_since(partition.log, partition.epoch()));
}

#[test]
fn watermarks_are_in_snapshots_until_the_topic_is_deleted() {
    let mut partition = Partition::new(&[]);

    partition.report(&[1, 2, 3], 90);
    let snapshot = partition.stage.image.encode();
    assert!(!partition.stage.image.compaction_watermarks.is_empty());
    assert_eq!(MetadataImage::decode(&snapshot).as_ref(), Ok(&partition.stage.image));

    partition.stage.fold([MetadataRecord::TopicDeleted { id: partition.log.topic }]);
    assert!(partition.stage.image.compaction_watermarks.is_empty());
}

#[test]
fn record_keeps_its_encoding() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let record = MetadataRecord::CompactionWatermarkRaised { log, below: Offset(3) };
    assert_eq!(record.encode(), [&[1, 22][..], &[7; 16], &[2, 6]].concat());
}
