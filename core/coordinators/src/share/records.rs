//! The records of `__share_group_state`, in the format of Kafka.

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Timestamp;
use quipu_step::share::snapshot::{Progress, Reason, Snapshot, Span};

use crate::coordinator::codec::{Reader, Writer};
use crate::coordinator::{CoordinatorRecord, Unreadable};

/// Kafka's states of records. Accepted records are stored as archived ones: neither is delivered
/// again.
const AVAILABLE: i8 = 0;

const ARCHIVING: i8 = 3;

const ARCHIVED: i8 = 4;

/// Quipu's own tag of a state batch: its archiving records were rejected. Kafka guesses the reason
/// from the delivery count, which is wrong for a record that its last delivery rejects.
const REJECTED_TAG: u32 = 10_000;

/// Returns the record that stores a snapshot, or the tombstone.
pub(super) fn record(
    group: &str,
    log: LogId,
    snapshot: Option<(&Snapshot, Timestamp)>,
) -> CoordinatorRecord {
    let mut key = Writer::new(0);
    key.string(group);
    key.raw(&log.topic.0);
    key.i32(log.partition);
    CoordinatorRecord {
        key: key.done(),
        value: snapshot.map(|(snapshot, now)| write(snapshot, now).done()),
    }
}

fn write(
    Snapshot { version, state_epoch, leader_epoch, progress }: &Snapshot,
    now: Timestamp,
) -> Writer {
    let mut w = Writer::new(0);
    [*version, *state_epoch, *leader_epoch].into_iter().for_each(|number| w.i32(number));
    [progress.start(), now.0, now.0].into_iter().for_each(|number| w.i64(number));

    let nexts = progress.open.iter().skip(1).map(|span| span.from).chain([progress.end]);
    let pairs = progress.open.iter().zip(nexts).flat_map(|(span, next)| {
        let state = if span.archiving.is_some() { ARCHIVING } else { AVAILABLE };
        let finished = Span { from: span.below, below: next, deliveries: 0, archiving: None };

        [(*span, state), (finished, ARCHIVED)]
    });
    let batches: Vec<_> = pairs.filter(|(span, _)| span.from < span.below).collect();

    w.varint(batches.len() as u32 + 1);
    for (span, state) in batches {
        w.i64(span.from);
        w.i64(span.below - 1);
        w.i8(state);
        w.i16(span.deliveries);

        let is_rejected = span.archiving == Some(Reason::Rejected);
        w.varint(is_rejected.into());
        if is_rejected {
            w.tagged(REJECTED_TAG, &[]);
        }
    }

    w.varint(0);
    w
}

/// Decodes a record into its group, its partition and its snapshot.
pub(super) fn read(
    record: &CoordinatorRecord,
) -> Result<(String, LogId, Option<Snapshot>), Unreadable> {
    let (mut key, _) = Reader::value(&record.key, 0, i16::MAX)?;
    let group = key.string()?;
    let log = LogId { topic: key.topic_id()?, partition: key.i32()? };
    let Some(value) = &record.value else { return Ok((group, log, None)) };

    let (mut r, _) = Reader::value(value, 0, 0)?;
    let version = r.i32()?;
    let state_epoch = r.i32()?;
    let leader_epoch = r.i32()?;
    let mut progress = Progress::at(r.i64()?);
    let _created = r.i64()?;
    let _written = r.i64()?;

    for _ in 0..r.count()? {
        let from = r.i64()?;
        let below = r.i64()?.saturating_add(1);
        let state = r.i8()?;
        let deliveries = r.i16()?;
        if from < 0 || from != progress.end || below <= from {
            return Err(Unreadable::Malformed);
        }

        let mut reason = Reason::DeliveryLimit;
        r.tags(|tag, _| {
            if tag == REJECTED_TAG {
                reason = Reason::Rejected;
            }
            Ok(())
        })?;

        if matches!(state, AVAILABLE | ARCHIVING) {
            let archiving = (state == ARCHIVING).then_some(reason);
            progress.open.push(Span { from, below, deliveries, archiving });
        }
        progress.end = below;
    }

    Ok((group, log, Some(Snapshot { version, state_epoch, leader_epoch, progress })))
}
