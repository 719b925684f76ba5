//! Records in flight against a model with one entry for each record; the share coordinator;
//! sessions.

use proptest::prelude::*;

use super::coordinator::{Context, ShareCoordinator, ShareStateRequest, Verdict};
use super::in_flight::{InFlight, are_valid};
use super::sessions::{SessionId, Sessions};
use super::snapshot::{self, Progress, Snapshot};
use crate::config::Settings;
use crate::config::group_protocols::{ConsumerConfig, ShareRules};
use crate::coordinator::{Coordinator, TopicView};
use crate::ids::{ConnId, LogId, TopicId};
use crate::time::{Instant, Now, Timestamp};
use crate::wire::ErrorCode;
use crate::wire::messages::share_fetch::AcknowledgementBatch;

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

fn batch(first_offset: i64, last_offset: i64, types: &[i8]) -> AcknowledgementBatch {
    AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types.to_vec() }
}

/// The deliveries and the holder of each record. `None` for a finished one.
type Model = Vec<Option<(i16, Option<SessionId>)>>;

fn step(
    all: &mut InFlight,
    model: &mut Model,
    rules: &ShareRules,
    (deed, by, at, types): (u8, u64, usize, Vec<i8>),
) {
    let by = SessionId(by);
    let length = types.len();
    let is_own = |record: &Option<(i16, _)>| record.is_some_and(|(_, holder)| holder == Some(by));
    let released = |record: Option<(i16, _)>| {
        record.filter(|(count, _)| *count < rules.delivery_limit).map(|(count, _)| (count, None))
    };
    match deed {
        0..3 => {
            all.reserve(1, 0..model.len() as i64, length as i64, rules);
            let got = all
                .deliver(1, by, Instant(9))
                .into_iter()
                .flat_map(|s| (s.from..s.below).map(move |offset| (offset, s.deliveries)));
            let free = (0..)
                .zip(model)
                .filter_map(|(offset, r)| Some((offset, r.as_mut().filter(|r| r.1.is_none())?)));
            let taken = free
                .take(length)
                .map(|(offset, r)| (offset, std::mem::replace(r, (r.0 + 1, Some(by))).0 + 1));
            assert_eq!(got.collect::<Vec<_>>(), taken.collect::<Vec<_>>());
        }
        3 => {
            all.unlock(rules, |holder, _| holder == by);
            model.iter_mut().filter(|r| is_own(r)).for_each(|r| *r = released(*r));
        }
        4 => {
            all.reserve(2, at as i64..model.len() as i64, length as i64, rules);
            all.take_back(2);
        }
        _ => {
            let holds = model[at..at + length].iter().all(is_own);
            assert_eq!(
                all.acknowledge(
                    by,
                    &[batch(at as i64, (at + length - 1) as i64, &types)],
                    Instant(0),
                    rules
                )
                .is_ok(),
                holds
            );
            let each = model[at..].iter_mut().zip(types).filter(|(_, how)| holds && *how != 4);
            each.for_each(|(record, how)| *record = released(*record).filter(|_| how == 2));
        }
    }
}

proptest! {
    #[test]
    fn runs_and_snapshots_agree_with_single_records(steps in prop::collection::vec((0..12u8, 0..2u64, 0..16usize, prop::collection::vec(0..5i8, 1..5)), 0..80)) {
        let rules = ShareRules { delivery_limit: 3, ..ConsumerConfig::new(&Settings::new()).share_rules(None) };
        let (mut all, mut model) = (InFlight::new(&Progress::at(0), 20), vec![Some((0, None)); 20]);
        for one in steps {
            let before = (all.version, all.progress());
            step(&mut all, &mut model, &rules, one);
            let stored = Snapshot { version: 1, state_epoch: 2, leader_epoch: 3, progress: all.progress() };
            assert!(stored.progress == before.1 || all.version > before.0, "a change is stored");
            assert_eq!(stored.progress.start() as usize, model.iter().take_while(|r| r.is_none()).count());
            assert_eq!(stored.progress.finished() as usize, model.iter().filter(|r| r.is_none()).count());
            assert_eq!(snapshot::read(&snapshot::record("g", LOG, Some((&stored, Timestamp(5))))), Ok(("g".into(), LOG, Some(stored))));
        }
    }
}

#[test]
fn one_slow_record_does_not_hold_up_the_others_and_a_shorter_log_is_read_again() {
    let rules =
        ShareRules { most_locks: 3, ..ConsumerConfig::new(&Settings::new()).share_rules(None) };
    let mut all = InFlight::new(&Progress::at(0), 100);
    assert_eq!((all.reserve(1, 0..100, i64::MAX, &rules), all.next_offset(&rules)), (3, None));
    all.deliver(1, SessionId(1), Instant(9));
    all.acknowledge(SessionId(1), &[batch(1, 2, &[1])], Instant(0), &rules).unwrap();
    assert_eq!(all.reserve(2, 0..100, i64::MAX, &rules), 2);
    let cut = InFlight::new(&all.progress(), 2).progress();
    assert_eq!((cut.start(), cut.finished(), cut.end), (0, 1, 2));
}

#[test]
fn malformed_acknowledgements_are_refused() {
    let bad = [
        batch(-1, 0, &[1]),
        batch(2, 1, &[1]),
        batch(0, i64::MAX, &[1]),
        batch(0, 0, &[]),
        batch(0, 2, &[1, 1]),
        batch(0, 0, &[4]),
        batch(0, 0, &[-1]),
    ];
    assert_eq!(bad.map(|one| are_valid(&[one], false)), [false; 7]);
    assert_eq!(
        [1, 2].map(|next| are_valid(&[batch(0, 1, &[1, 4]), batch(next, 5, &[3])], true)),
        [false, true]
    );
}

#[test]
fn sessions_and_their_partitions_are_bounded() {
    let mut all = Sessions::default();
    let full = Some(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    for _ in 0..2 {
        let id = all.take_up(ConnId(1), "g", "a", 0, 1).unwrap();
        assert_eq!(all.take_up(ConnId(1), "g", "b", 0, 1).err(), full);
        let add = |count| {
            all.update(
                id,
                (0..count).map(|partition| LogId { partition, ..LOG }),
                std::iter::empty(),
            )
            .err()
        };
        assert_eq!([200_000, 200_001].map(add), [None, full]);
        all.close(id);
    }
}

/// A coordinator, the next state epoch, and the number of partitions.
struct Desk(ShareCoordinator, i32, i32);

impl TopicView for i32 {
    fn partitions(&self, _: &str) -> Option<i32> {
        Some(*self)
    }
}

impl Desk {
    fn ask(&mut self, request: ShareStateRequest) -> Verdict {
        self.1 += 1;
        let context = Context {
            now: Timestamp(0),
            fresh_epoch: self.1,
            leader_epoch: &|log| (log.partition < self.2).then_some(0),
        };
        let (decision, verdict) = self.0.ask(&context, "g", request);
        decision
            .records
            .iter()
            .for_each(|(shard, record)| self.0.shard_logs().apply(*shard, record, None));
        verdict
    }

    fn claim(&mut self, partition: i32, leader_epoch: i32) -> Snapshot {
        let Verdict::Claimed(snapshot) =
            self.ask(ShareStateRequest::Claim(LogId { partition, ..LOG }, leader_epoch))
        else {
            panic!("it is refused")
        };
        snapshot
    }
}

#[test]
fn claims_resets_and_deletions_fence_earlier_writers() {
    let mut desk = Desk(ShareCoordinator::new(1), 0, 2);
    desk.0.shard_logs().lead(0);
    desk.0.loaded(Now { mono: Instant(0), wall: Timestamp(0) }, 0, &desk.2);
    let write = |of: &Snapshot, version, at| {
        ShareStateRequest::Write(LOG, Snapshot { version, progress: Progress::at(at), ..*of })
    };
    let first = desk.claim(0, 1);
    assert_eq!(
        [write(&first, 2, 20), write(&first, 1, 10)].map(|q| desk.ask(q)),
        [Verdict::Stored, Verdict::Stored]
    );
    let second = desk.claim(0, 2);
    assert_eq!(second.progress.end, 20, "a late write changes nothing");
    assert_eq!(
        [write(&first, 3, 30), ShareStateRequest::Claim(LOG, 1)].map(|q| desk.ask(q)),
        [Verdict::Fenced, Verdict::Unavailable]
    );
    assert_eq!(
        [ShareStateRequest::Reset(vec![(LOG, 5)]), write(&second, 1, 30)].map(|q| desk.ask(q)),
        [Verdict::Stored, Verdict::Fenced]
    );
    desk.2 = 3;
    assert_eq!(
        [2, 1, 0].map(|partition| desk.claim(partition, 2).progress.end),
        [0, -1, 5],
        "an added partition begins at 0"
    );
    desk.ask(ShareStateRequest::Delete(None));
    assert_eq!(
        (desk.claim(0, 2).progress.end, desk.ask(write(&first, 9, 90))),
        (-1, Verdict::Fenced)
    );
    assert_eq!(
        [false, true].map(|is_deleted| desk.0.prune(None, |_| is_deleted).records.len()),
        [0, 3]
    );
}
