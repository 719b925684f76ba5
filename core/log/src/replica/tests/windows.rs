//! Several answers in flight: how many, what each continues, and what happens when one is lost or
//! not used.

use std::time::Duration;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::{Instant, Timestamp};

use super::node::log_id;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::follower_read::{FollowerRead, Share};
use crate::replica::leader_parked_fetches::Serving;
use crate::replica::messages::{
    FetchResult, Incarnation, PartitionAnswer, Position, ReplicaAnswer, ReplicaFetch,
};
use crate::replica::replica_fetcher::{FetchLimits, ReplicaFetcher};

const LEADER: BrokerId = BrokerId(1);
const FOLLOWER: BrokerId = BrokerId(2);
const RUN: Incarnation = Incarnation(77);
const EPOCH: LeaderEpoch = LeaderEpoch(1);

type Answer = ReplicaAnswer<Vec<Batch>>;

/// Both ends of a link with one partition. An answer has one record at most.
struct Link {
    now: Instant,
    asking: ReplicaFetcher,
    serving: Serving,
    leader_end: i64,
    follower_end: i64,
}

fn record(offset: i64) -> Batch {
    let mut batch = BatchBuilder::plain(Timestamp(0), &[(None, Some("value".into()))]);
    batch.stamp(Offset(offset), EPOCH);
    batch
}

fn offsets(answers: &[Answer]) -> Vec<i64> {
    let news =
        answers.iter().flat_map(|answer| &answer.partitions).map(|(_, partition)| &partition.news);
    let batches = news.flat_map(|news| match news {
        FetchResult::Records { records, .. } => &records[..],
        _ => &[],
    });

    batches.map(|batch| batch.header().base_offset.0).collect()
}

impl Link {
    /// Returns an idle link whose follower allows so many records in flight, and whose leader has
    /// 100 to send.
    fn new(window: usize) -> Link {
        let size = record(0).size();
        let limits = FetchLimits {
            patience: Duration::from_secs(3),
            backoff: Duration::from_millis(100),
            max_bytes: size as u32,
        };
        let mut asking = ReplicaFetcher::new(LEADER, RUN, limits);
        asking.set_window((window * size) as u32);
        asking.follow(log_id(0));

        let serving = Serving::new(Duration::from_millis(500));
        let mut link =
            Link { now: Instant(1_000), asking, serving, leader_end: 100, follower_end: 0 };
        link.fetch();
        link
    }

    /// Returns a link that has carried enough for its whole window to be open.
    fn warm(window: usize) -> Link {
        let mut link = Link::new(window);
        while link.follower_end < 20 {
            link.round_trip();
        }
        link
    }

    fn fetch(&mut self) -> ReplicaFetch {
        let tip = OffsetAndEpoch { epoch: EPOCH, end: Offset(self.follower_end) };
        let position = Position { epoch: EPOCH, tip, flushed: tip.end, start: Offset(0) };
        let fetch = self.asking.ask(self.now, |_| Some(position)).expect("a fetch is due");

        self.serving.receive(self.now, FOLLOWER, &fetch, Some(RUN));
        fetch
    }

    fn answer(&mut self) -> Option<Answer> {
        let answer = self.serving.answer(self.now, FOLLOWER, |_, at, _, room| {
            let from = room.sent_below.unwrap_or(at.tip.end).0;
            let records: Vec<Batch> = (from..self.leader_end).take(1).map(record).collect();
            let bytes = records.iter().map(Batch::size).sum();

            let answer = PartitionAnswer::new(
                EPOCH,
                FetchResult::Records { records, high: Offset(0), start: Offset(0) },
            );
            FollowerRead { answer, bytes, more: false, in_sync: true, quota: Share::None }
        })?;

        self.serving.sent(self.now, FOLLOWER, &answer);
        Some(answer)
    }

    /// Returns the answers that the leader sends in 20 ms without a fetch.
    fn answers(&mut self) -> Vec<Answer> {
        let each_millisecond = (0..20).filter_map(|_| {
            let answer = self.answer();
            self.now = self.now.after_ms(1);
            answer
        });
        each_millisecond.collect()
    }

    fn take(&mut self, answer: Answer) {
        for (_, partition) in self.asking.take(self.now, LEADER, answer) {
            let continues = partition.about.is_some_and(|about| about.end.0 == self.follower_end);

            if let (true, FetchResult::Records { records, .. }) = (continues, partition.news) {
                self.follower_end += records.len() as i64;
            }
        }
    }

    /// Delivers and acknowledges all answers that the leader may send. Returns their number.
    fn round_trip(&mut self) -> usize {
        let answers = self.answers();
        let count = answers.len();

        for answer in answers {
            self.take(answer);
            self.fetch();
        }
        count
    }
}

#[test]
fn window_opens_as_far_as_the_follower_has_offered() {
    let mut link = Link::new(6);
    let in_flight: Vec<usize> = (0..5).map(|_| link.round_trip()).collect();

    assert_eq!(in_flight, [1, 2, 4, 6, 6]);
    assert_eq!(link.follower_end, 19);
}

#[test]
fn window_closes_on_a_slow_link() {
    let mut link = Link::warm(6);

    for answer in link.answers() {
        link.now = link.now.after_ms(600);
        link.take(answer);
        link.fetch();
    }
    assert_eq!(link.answers().len(), 2);
}

#[test]
fn next_answer_waits_for_the_pause_and_the_leader_wakes_for_it() {
    let mut link = Link::warm(6);

    assert!(link.answer().is_some());
    assert!(link.answer().is_none());
    assert_eq!(link.serving.next_deadline(), Some(link.now.after_ms(1)));
}

#[test]
fn full_window_needs_no_timer() {
    let mut link = Link::warm(3);

    assert_eq!(link.answers().len(), 3);
    assert_eq!(link.serving.next_deadline(), None);
    assert!(link.serving.due(link.now.after_ms(10_000)).is_empty());
}

#[test]
fn lost_answer_makes_the_follower_send_all_positions() {
    let mut link = Link::warm(3);
    let before = link.follower_end;

    link.answers().into_iter().skip(1).for_each(|answer| link.take(answer));

    assert_eq!(link.fetch().amends, None);
    assert_eq!(offsets(&link.answers()), [before]);
}

#[test]
fn repeated_answer_is_ignored() {
    let mut link = Link::warm(3);
    let answers = link.answers();

    link.take(answers[0].clone());
    assert!(link.asking.take(link.now, LEADER, answers[0].clone()).is_empty());
    assert_eq!(link.asking.take(link.now, LEADER, answers[1].clone()).len(), 1);
}

#[test]
fn leader_goes_back_once_when_the_follower_has_dropped_records() {
    let mut link = Link::warm(3);
    let stale = link.answers();
    link.follower_end -= 2;
    let from = link.follower_end;

    let mut sent = Vec::new();
    for answer in stale {
        link.take(answer);
        link.fetch();
        sent.extend(link.answers());
    }
    assert_eq!(offsets(&sent), [from, from + 1, from + 2]);
}
