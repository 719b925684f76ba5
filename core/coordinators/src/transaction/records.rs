//! The records of the transaction coordinator, as stored in `__transaction_state` in Kafka's
//! formats `TransactionLogKey` and `TransactionLogValue`. Versions 0 and 1 of the value are read,
//! and version 1 is written.

use std::collections::BTreeSet;

use bytes::Bytes;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::time::Timestamp;

use super::state::{LAST_EPOCH, Partitions, Producer, Status, Transaction};
use crate::coordinator::codec::{Reader, Writer};
use crate::coordinator::{CoordinatorRecord, Unreadable};

/// A transactional id, which is shared by many structures.
pub(crate) type Id = std::sync::Arc<str>;

const KEY: i16 = 0;
const VALUE: i16 = 1;
const FIRST_FLEXIBLE: i16 = 1;

const PREVIOUS_PRODUCER_ID: u32 = 0;
const NEXT_PRODUCER_ID: u32 = 1;
const TRANSACTION_VERSION: u32 = 2;
/// Quipu's own tag, with `Transaction::begins` as postcard. Kafka's tools and 1.0.0 skip it.
const BEGINS: u32 = 10_000;

/// Returns the record that stores a new state.
pub(crate) fn stored(id: &str, value: &Transaction) -> CoordinatorRecord {
    let mut w = Writer::new(VALUE);
    w.i64(value.producer.id.0);
    w.i16(value.producer.epoch);
    w.i32(value.timeout_ms);
    w.i8(status_code(value.status));

    if value.status == Status::Empty {
        w.varint(0);
    } else {
        write_partitions(&mut w, &value.partitions);
    }

    w.i64(value.updated.0);
    w.i64(value.started.map_or(-1, |t| t.0));
    let ids = [(PREVIOUS_PRODUCER_ID, value.previous_id), (NEXT_PRODUCER_ID, value.next_id)];
    let ids: Vec<_> = ids.into_iter().filter_map(|(tag, id)| Some((tag, id?))).collect();
    w.varint(
        ids.len() as u32 + u32::from(value.version != 0) + u32::from(!value.begins.is_empty()),
    );

    for (tag, id) in ids {
        w.tagged(tag, &id.0.to_be_bytes());
    }

    if value.version != 0 {
        w.tagged(TRANSACTION_VERSION, &value.version.to_be_bytes());
    }
    if !value.begins.is_empty() {
        w.tagged(BEGINS, &postcard::to_stdvec(&value.begins).expect("plain values always encode"));
    }
    CoordinatorRecord { key: key(id), value: Some(w.done()) }
}

/// Returns the tombstone of a transactional id.
pub(crate) fn removed(id: &str) -> CoordinatorRecord {
    CoordinatorRecord { key: key(id), value: None }
}

/// Parses the key of a record.
pub(crate) fn read_key(bytes: &Bytes) -> Result<String, Unreadable> {
    let mut r = Reader::new(bytes);
    match r.i16()? {
        KEY => r.string(),
        other => Err(Unreadable::Unknown(other)),
    }
}

/// Parses the value of a record.
pub(crate) fn read(bytes: &Bytes) -> Result<Transaction, Unreadable> {
    let (mut r, _) = Reader::value(bytes, VALUE, FIRST_FLEXIBLE)?;
    let producer = Producer { id: ProducerId(r.i64()?), epoch: r.i16()? };
    let timeout_ms = r.i32()?;
    let status = usize::try_from(r.i8()?).ok().and_then(|code| Status::ALL.get(code));
    let status = *status.ok_or(Unreadable::Malformed)?;
    let partitions = read_partitions(&mut r)?;
    let updated = Timestamp(r.i64()?);
    let started = r.timestamp()?;
    let mut previous_id = None;
    let mut next_id = None;
    let mut version = 0;
    let mut begins = Vec::new();

    r.tags(|tag, field| {
        match tag {
            PREVIOUS_PRODUCER_ID => previous_id = producer_id(field.i64()?),
            NEXT_PRODUCER_ID => next_id = producer_id(field.i64()?),
            TRANSACTION_VERSION => version = field.i16()?,
            BEGINS => begins = field.postcard()?,
            _ => {}
        }
        Ok(())
    })?;

    // No producer gets the epoch after the last one, so no transaction is ongoing in it.
    if producer.epoch < 0 || status == Status::Ongoing && producer.epoch > LAST_EPOCH {
        return Err(Unreadable::Malformed);
    }

    Ok(Transaction {
        producer,
        previous_id,
        next_id,
        timeout_ms,
        status,
        partitions,
        updated,
        started,
        version,
        begins,
    })
}

fn key(id: &str) -> Bytes {
    let mut w = Writer::new(KEY);
    w.string(id);
    w.done()
}

fn status_code(status: Status) -> i8 {
    Status::ALL.iter().position(|known| *known == status).expect("every state is listed") as i8
}

fn producer_id(stored: i64) -> Option<ProducerId> {
    (stored >= 0).then_some(ProducerId(stored))
}

fn write_partitions(w: &mut Writer, partitions: &Partitions) {
    w.varint(partitions.len() as u32 + 1);
    for (topic, indexes) in partitions {
        w.compact_string(topic);
        w.varint(indexes.len() as u32 + 1);
        indexes.iter().for_each(|index| w.i32(*index));
        w.varint(0);
    }
}

fn read_partitions(r: &mut Reader<'_>) -> Result<Partitions, Unreadable> {
    let mut partitions = Partitions::new();
    for _ in 0..r.nullable_count()?.unwrap_or(0) {
        let topic = r.string()?;
        let mut indexes = BTreeSet::new();
        for _ in 0..r.count()? {
            indexes.insert(r.i32()?);
        }
        r.end_of_struct()?;
        partitions.insert(topic, indexes);
    }

    Ok(partitions)
}
