//! Records in flight against a model with one entry for each record; the share coordinator;
//! sessions.

use proptest::prelude::*;
use quipu_base::config::Settings;
use quipu_base::config::group_protocols::{ConsumerConfig, ShareRules};
use quipu_protocol::ids::{ConnId, LogId, LogRange, Offset, TopicId};
use quipu_protocol::record::check::CompressionType;
use quipu_protocol::record::iter::Records;
use quipu_protocol::record::{BatchBuilder, Codec};
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::share_fetch::AcknowledgementBatch;
use quipu_step::share::dead_letters::{Contents, DeadLetterOrder, DeadLetters, NOT_COPIED};
use quipu_step::share::snapshot::{Progress, Reason, ShareStateRequest, Snapshot, Span, Verdict};

use super::coordinator::{Context, ShareCoordinator};
use super::in_flight::{InFlight, are_valid};
use super::sessions::{SessionId, Sessions};
use crate::coordinator::{Coordinator, TopicView};
use crate::share::records;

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
            assert_eq!(records::read(&records::record("g", LOG, Some((&stored, Timestamp(5))))), Ok(("g".into(), LOG, Some(stored))));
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

fn given_up(from: i64, below: i64, reason: Reason) -> Span {
    Span { from, below, deliveries: 1, archiving: Some(reason) }
}

#[test]
fn given_up_records_wait_until_they_are_stored_and_archived() {
    let usual = ConsumerConfig::new(&Settings::new()).share_rules(None);
    let rules = ShareRules { delivery_limit: 1, has_dead_letters: true, ..usual };
    let mut all = InFlight::new(&Progress::at(0), 3);
    all.reserve(1, 0..3, 3, &rules);
    all.deliver(1, SessionId(1), Instant(9));

    let before = all.version;
    all.acknowledge(SessionId(1), &[batch(0, 1, &[3, 1])], Instant(0), &rules).unwrap();
    let rejected = all.version;
    all.unlock(&rules, |_, _| true);

    let waiting = [given_up(0, 1, Reason::Rejected), given_up(2, 3, Reason::DeliveryLimit)];
    let due = |all: &InFlight, stored| all.due_dead_letters(stored).collect::<Vec<_>>();
    assert_eq!(due(&all, before), []);
    assert_eq!(due(&all, rejected), waiting[..1]);
    assert_eq!(due(&all, all.version), waiting);
    assert_eq!(all.next_offset(&rules), Some(3), "they are not delivered again");

    // The next leader finds them with their reasons.
    let stored = Snapshot { version: 1, state_epoch: 2, leader_epoch: 3, progress: all.progress() };
    let record = records::record("g", LOG, Some((&stored, Timestamp(5))));
    let (.., read) = records::read(&record).unwrap();
    let mut next = InFlight::new(&read.unwrap().progress, 3);
    assert_eq!(due(&next, 0), waiting);

    next.archived(0..3);
    assert_eq!(next.progress(), Progress::at(3));
}

/// Builds the dead letters for offsets 0 to 3 of a log that has these values, compressed.
fn letters_for(values: &[&[u8]], max_message_bytes: usize) -> DeadLetters {
    letters_of(values, order_of(max_message_bytes))
}

fn letters_of(values: &[&[u8]], order: DeadLetterOrder) -> DeadLetters {
    let mut source = BatchBuilder::new().compression(Codec::Zstd, None);
    values.iter().for_each(|value| source.push(Timestamp(1), Some(b"key"), Some(value)));

    let batches = (!source.is_empty()).then(|| source.build().to_bytes());
    order.build(|_| Ok(Vec::from_iter(batches).into())).unwrap()
}

fn order_of(max_message_bytes: usize) -> DeadLetterOrder {
    let range =
        LogRange { log: LOG, from: Offset(0), below: Offset(4), max_bytes: 1, at_least_one: true };

    DeadLetterOrder {
        group: "g".into(),
        topic: "t".into(),
        log: LOG,
        spans: vec![given_up(0, 1, Reason::Rejected), given_up(2, 4, Reason::Rejected)],
        contents: Contents::Copies(range),
        max_message_bytes,
        compression: CompressionType::Producer,
        needs_keys: false,
        now: Timestamp(2),
    }
}

#[test]
fn every_letter_for_a_compacted_topic_has_a_key() {
    let keys = |values: &[&[u8]], order| -> Vec<_> {
        let letters = letters_of(values, DeadLetterOrder { needs_keys: true, ..order });
        Records::read_all(&letters.batch, 1 << 20)
            .unwrap()
            .into_iter()
            .map(|it| it.key.unwrap())
            .collect()
    };
    let place = |offset| format!("t-{}-{offset}", LOG.partition);

    assert_eq!(keys(&[b"a", b"b", &[7; 5_000]], order_of(2_000)), ["key".into(), place(2)]);

    let without_copies = DeadLetterOrder { contents: Contents::Nothing, ..order_of(2_000) };
    assert_eq!(keys(&[], without_copies), [place(0), place(2), place(3)]);
}

/// Returns the length of each letter's value, or the beginning of why it has none.
fn copies(letters: &DeadLetters) -> Vec<String> {
    let records = Records::read_all(&letters.batch, 1 << 20).unwrap();
    let each = records.into_iter().map(|letter| match letter.value {
        Some(value) => value.len().to_string(),
        None => {
            let last = letter.headers.last().unwrap();
            assert_eq!(last.key, NOT_COPIED);
            String::from_utf8_lossy(&last.value.as_ref().unwrap()[..18]).into_owned()
        }
    });

    each.collect()
}

#[test]
fn letters_end_where_the_read_or_the_batch_does() {
    let short_read = letters_for(&[b"a", b"bb", b"ccc"], 10_000);
    assert_eq!(copies(&short_read), ["1", "3"]);
    assert_eq!(short_read.offsets, [0..1, 2..3]);

    let full_batch = letters_for(&[&[0; 600], b"", &[0; 600], b""], 1_000);
    assert_eq!(copies(&full_batch), ["600"]);
    assert!(full_batch.batch.size() <= 1_000);
}

#[test]
fn letter_says_why_it_has_no_copy() {
    let too_large = letters_for(&[&[0; 5_000], b"", b"ccc"], 2_000);
    assert_eq!(copies(&too_large), ["the record exceeds", "3"]);

    assert_eq!(copies(&letters_for(&[], 2_000)), ["the record was del"; 3]);
}

#[test]
fn each_further_failure_halves_a_delivery() {
    let defaults = ConsumerConfig::new(&Settings::new()).share_rules(None);
    let rules = &ShareRules { delivery_limit: 8, ..defaults };
    let mut all = InFlight::new(&Progress { open: Vec::new(), end: 0 }, 0);

    let sizes = [(); 8].map(|()| {
        let size = match all.first_suspect(rules) {
            Some(_) => all.reserve_suspects(1, 0..64, i64::MAX, rules),
            None => all.reserve(1, 0..64, i64::MAX, rules),
        };
        all.deliver(1, SessionId(1), Instant(9));
        all.unlock(rules, |_, _| true);
        size
    });
    assert_eq!(sizes, [64, 64, 64, 64, 32, 16, 8, 1]);
}
