//! The batches of one partition. They are filled, sealed, numbered, sent and retried in order.
//!
//! A batch gets its sequence number when it is first sent, and keeps it while it may be in the log.
//! If the batch is refused or times out, its number is lost. The lane then *drains*: batches that
//! may be in the log are first resolved under their own numbers. After that the producer epoch is
//! incremented, and the remaining batches are numbered from 0. Kafka's client increments the epoch
//! as well (KIP-360). Brokers check epoch and sequence per partition, so each lane has an epoch of
//! its own.

use std::collections::VecDeque;

use bytes::Bytes;

use quipu_protocol::ids::{BrokerId, ProducerId};
use quipu_protocol::producer_state::BATCHES_KEPT;
use quipu_protocol::record::{BatchBuilder, Codec};
use quipu_protocol::time::{Instant, Timestamp};

use crate::interface::{Failure, NewRecord};
use crate::requests::RequestId;

/// A record that has not been acknowledged yet.
#[derive(Clone, Debug)]
pub(crate) struct Pending {
    pub(crate) tag: u64,
    pub(crate) record: NewRecord,
    pub(crate) timestamp: Timestamp,
    pub(crate) taken: Instant,
    /// An upper bound for the record's size in a batch, in bytes.
    pub(crate) size: usize,
}

/// A producer id and its epoch.
pub(crate) type Identity = (ProducerId, i16);

/// The batches of one partition.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    open: Vec<Pending>,
    open_bytes: usize,
    pub(crate) queue: VecDeque<Sealed>,
    identity: Option<Identity>,
    next_sequence: i32,
    draining: bool,
    /// While draining: a batch that was given up may have been written, or may still be written by
    /// a delayed request. The same then holds for the batches numbered after it.
    doubtful: bool,
    /// True if the lane has used all epochs of its producer id.
    spent: bool,
    /// Whether the broker has appended a batch of this producer id. Before that, the producer is
    /// unknown to the broker, which accepts any first sequence number (KIP-360). A second batch in
    /// flight could then be appended before a first one that has failed, so only one is sent.
    proven: bool,
    pub(crate) retry_at: Instant,
    pub(crate) attempts: u32,
    /// The number of batches that have got a sequence number so far.
    numbered: u64,
    /// The broker that got the batches in flight.
    sent_to: Option<BrokerId>,
}

/// A batch that is closed for new records.
#[derive(Debug, Default)]
pub(crate) struct Sealed {
    pub(crate) records: Vec<Pending>,
    bytes: Option<Bytes>,
    pub(crate) sequence: Option<i32>,
    /// The number of batches that got a sequence number before this one.
    nth: u64,
    /// Whether the batch may be in the log: it was sent, and no response has ruled that out.
    pub(crate) may_exist: bool,
    in_flight: Option<RequestId>,
    /// The last error.
    pub(crate) last: Option<Failure>,
}

impl Lane {
    pub(crate) fn add(&mut self, pending: Pending) {
        self.open_bytes += pending.size;
        self.open.push(pending);
    }

    /// Returns true if a record of this size does not fit into the open batch.
    pub(crate) fn is_full_for(&self, size: usize, batch_bytes: usize) -> bool {
        !self.open.is_empty() && self.open_bytes + size > batch_bytes
    }

    /// Returns when the open batch must be closed.
    pub(crate) fn lingers_until(&self, linger_ms: i64) -> Option<Instant> {
        self.open.first().map(|p| p.taken.after_ms(linger_ms))
    }

    /// Closes the open batch.
    pub(crate) fn seal(&mut self) {
        let records = std::mem::take(&mut self.open);
        self.open_bytes = 0;
        if !records.is_empty() {
            self.queue.push_back(Sealed { records, ..Sealed::default() });
        }
    }

    /// Returns true if the lane has no records.
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.queue.is_empty()
    }

    /// Returns the position in the queue of the next batch for `leader`, or `None` if none may be
    /// sent now. Batches are sent in order. A new leader gets none until the previous one has
    /// answered all requests. Brokers remember only the last few batches of a producer, so no more
    /// than that are numbered after an unresolved batch. Otherwise its retry would look like a gap.
    pub(crate) fn next(&self, leader: BrokerId, limit: usize) -> Option<usize> {
        let in_flight = self.queue.iter().filter(|b| b.in_flight.is_some()).count();
        let limit = if self.proven { limit } else { 1 };
        if in_flight >= limit || in_flight > 0 && self.sent_to != Some(leader) {
            return None;
        }

        let wanted = |b: &Sealed| b.in_flight.is_none() && (!self.draining || b.sequence.is_some());
        let at = self.queue.iter().position(wanted)?;
        let oldest = self.queue.iter().filter(|b| b.sequence.is_some()).map(|b| b.nth).min();
        let beyond = oldest.is_some_and(|oldest| self.numbered - oldest >= BATCHES_KEPT as u64);
        (self.queue[at].sequence.is_some() || !beyond).then_some(at)
    }

    /// Updates producer id and epoch, so that batches can be numbered. Returns false if a new
    /// producer id is needed first.
    pub(crate) fn align(&mut self, current: Identity) -> bool {
        if self.draining && self.queue.iter().all(|b| b.sequence.is_none()) {
            self.draining = false;
            self.doubtful = false;
            self.next_sequence = 0;
            match self.identity {
                Some((id, epoch)) if epoch < i16::MAX - 1 => self.identity = Some((id, epoch + 1)),
                _ => self.spent = true,
            }
        }

        if self.spent || self.identity.is_none() {
            if self.identity.is_some_and(|(id, _)| id == current.0) {
                return false;
            }
            self.identity = Some(current);
            self.next_sequence = 0;
            self.spent = false;
            self.proven = false;
        }

        true
    }

    /// Returns the producer id if the lane has used all of its epochs and needs a new one.
    pub(crate) fn spent_id(&self) -> Option<ProducerId> {
        self.identity.filter(|_| self.spent).map(|(id, _)| id)
    }

    /// Returns the encoded batch. It is built when it is first sent, and then also gets its
    /// sequence number if the producer is idempotent.
    pub(crate) fn bytes(&mut self, at: usize, codec: Codec, idempotent: bool) -> Bytes {
        let batch = &mut self.queue[at];
        if let Some(bytes) = &batch.bytes {
            return bytes.clone();
        }

        let mut builder = BatchBuilder::new().compression(codec, None);
        if idempotent && let Some((id, epoch)) = self.identity {
            builder = builder.producer(id, epoch, self.next_sequence);
            batch.sequence = Some(self.next_sequence);
            batch.nth = self.numbered;
            self.numbered += 1;
            self.next_sequence = advance(self.next_sequence, batch.records.len());
        }

        for pending in &batch.records {
            let record = &pending.record;
            let timestamp = pending.timestamp;
            let headers: Vec<(&[u8], Option<&[u8]>)> =
                record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect();
            builder.push_with_headers(
                timestamp,
                record.key.as_deref(),
                record.value.as_deref(),
                &headers,
            );
        }

        let bytes = builder.build().to_bytes();
        batch.bytes = Some(bytes.clone());
        bytes
    }

    /// Marks a batch as sent.
    pub(crate) fn sent(&mut self, at: usize, request_id: RequestId, to: BrokerId) {
        self.queue[at].in_flight = Some(request_id);
        self.sent_to = Some(to);
    }

    /// Returns the broker that got the batches in flight.
    pub(crate) fn sent_to(&self) -> Option<BrokerId> {
        self.sent_to
    }

    /// Returns the position of the batch that was sent with this request, or `None` if it no longer
    /// waits for the response. A request has at most one batch of a lane.
    pub(crate) fn find(&self, request_id: RequestId) -> Option<usize> {
        self.queue.iter().position(|b| b.in_flight == Some(request_id))
    }

    /// Removes a batch that is in the log.
    pub(crate) fn written(&mut self, at: usize) -> Option<Sealed> {
        self.attempts = 0;
        self.proven = true;
        self.queue.remove(at)
    }

    /// Removes a batch that has failed. Its sequence number is lost. `unknown` means that it may be
    /// in the log.
    pub(crate) fn given_up(&mut self, at: usize, unknown: bool) -> Option<Sealed> {
        let mut batch = self.queue.remove(at)?;
        batch.may_exist |= unknown;
        self.draining |= batch.sequence.is_some();
        self.doubtful |= batch.sequence.is_some() && batch.may_exist;
        Some(batch)
    }

    /// Returns a batch to the queue, to be sent again. `unknown` means that it may be in the log.
    pub(crate) fn again(&mut self, at: usize, unknown: bool, why: Failure) {
        let draining = self.draining;
        let batch = &mut self.queue[at];
        batch.in_flight = None;
        batch.may_exist |= unknown;
        batch.last = Some(why);

        if draining && !batch.may_exist {
            batch.unnumber();
        }
    }

    /// Handles a batch whose sequence number is not the next one for the broker. Returns true if
    /// the batch must be given up, because it is unknown whether it is in the log.
    pub(crate) fn out_of_order(&mut self, at: usize, why: Failure) -> bool {
        let expected = self.draining || at > 0;
        if expected && !self.draining {
            // An earlier batch has failed and is sent first. After that, the sequence number of
            // this one is right.
            self.again(at, false, why);
            return false;
        }

        // An earlier copy of the batch may still arrive at the broker, and be appended after this
        // response.
        if self.queue[at].may_exist && (self.doubtful || !expected) {
            return true;
        }

        self.doubtful |= !expected;
        self.draining = true;
        self.queue[at].may_exist = false;
        self.again(at, false, why);

        // Batches that are not in the log get new sequence numbers.
        self.settle();
        false
    }

    /// Splits a refused batch in two, which are sent instead. The batch must not be in the log.
    pub(crate) fn split(&mut self, at: usize) {
        let Some(mut batch) = self.given_up(at, false) else { return };
        let second = batch.records.split_off(batch.records.len() / 2);
        self.queue.insert(at, Sealed { records: second, ..Sealed::default() });
        self.queue.insert(at, Sealed { records: batch.records, ..Sealed::default() });
    }

    /// Returns true if the first batch waits to be sent.
    pub(crate) fn waits(&self) -> bool {
        self.queue.front().is_some_and(|b| b.in_flight.is_none())
    }

    /// Returns true if any batch waits to be sent.
    pub(crate) fn waits_anywhere(&self) -> bool {
        self.queue.iter().any(|b| b.in_flight.is_none())
    }

    /// While draining, removes the sequence numbers of batches that are not in the log.
    pub(crate) fn settle(&mut self) {
        if self.draining {
            self.queue
                .iter_mut()
                .filter(|b| !b.may_exist && b.in_flight.is_none())
                .for_each(Sealed::unnumber);
        }
    }
}

impl Sealed {
    /// Returns when the client accepted the first record of the batch.
    pub(crate) fn taken(&self) -> Instant {
        self.records.first().map_or(Instant::default(), |p| p.taken)
    }

    fn unnumber(&mut self) {
        self.sequence = None;
        self.bytes = None;
    }
}

/// Returns the sequence number `by` records later. Sequence numbers wrap from 2^31-1 to 0.
fn advance(sequence: i32, by: usize) -> i32 {
    ((i64::from(sequence) + by as i64) % (i64::from(i32::MAX) + 1)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::record::Batch;

    fn lane(records: usize) -> Lane {
        let mut lane = Lane { proven: true, identity: Some((ProducerId(9), 0)), ..Lane::default() };
        for tag in 0..records as u64 {
            let record = NewRecord {
                topic: "t".into(),
                value: Some(Bytes::from_static(b"v")),
                ..Default::default()
            };
            lane.add(Pending { tag, record, timestamp: Timestamp(1), taken: Instant(1), size: 10 });
            lane.seal();
        }

        lane
    }

    fn send(lane: &mut Lane, request_id: u64) -> Option<(u64, i64, i32)> {
        lane.settle();
        assert!(lane.align((ProducerId(9), 0)));
        let at = lane.next(BrokerId(1), 5)?;
        let header = *Batch::take(&mut lane.bytes(at, Codec::None, true)).unwrap().header();
        lane.sent(at, RequestId(request_id), BrokerId(1));
        Some((
            lane.queue[at].records[0].tag,
            i64::from(header.producer_epoch),
            header.base_sequence,
        ))
    }

    #[test]
    fn retried_batch_keeps_its_sequence_and_its_place() {
        let mut lane = lane(3);
        assert_eq!([send(&mut lane, 1), send(&mut lane, 2)], [Some((0, 0, 0)), Some((1, 0, 1))]);
        lane.again(0, true, Failure::local("cut"));
        assert!(!lane.out_of_order(1, Failure::local("gap")));
        assert_eq!([send(&mut lane, 3), send(&mut lane, 4)], [Some((0, 0, 0)), Some((1, 0, 1))]);
        assert_eq!(send(&mut lane, 5), Some((2, 0, 2)));
    }

    #[test]
    fn unresolved_sequence_is_followed_by_a_new_epoch() {
        let mut lane = lane(3);
        let _ = (send(&mut lane, 1), send(&mut lane, 2));
        assert!(lane.given_up(0, false).is_some(), "the first is refused");
        assert_eq!(send(&mut lane, 3), None, "nothing new while the second is in flight");
        lane.again(0, true, Failure::local("cut"));
        assert_eq!(
            send(&mut lane, 4),
            Some((1, 0, 1)),
            "what may be in the log is asked for under its own number"
        );

        assert!(!lane.out_of_order(0, Failure::local("gap")));
        assert_eq!([send(&mut lane, 5), send(&mut lane, 6)], [Some((1, 1, 0)), Some((2, 1, 1))]);
    }

    #[test]
    fn batch_that_may_be_in_the_log_gets_no_new_sequence() {
        let mut lane = lane(1);
        let _ = send(&mut lane, 1);
        lane.again(0, true, Failure::local("cut"));
        let _ = send(&mut lane, 2);
        assert!(lane.out_of_order(0, Failure::local("gap")), "only giving it up is safe");
    }

    #[test]
    fn retried_batch_fails_behind_an_unresolved_sequence() {
        let mut lane = lane(2);
        let _ = (send(&mut lane, 1), send(&mut lane, 2));
        assert!(lane.given_up(0, true).is_some_and(|b| b.may_exist));
        lane.again(0, true, Failure::local("cut"));
        assert!(send(&mut lane, 3).is_some());
        assert!(
            lane.out_of_order(0, Failure::local("gap")),
            "its first copy may follow the other's"
        );
    }

    #[test]
    fn at_most_five_batches_follow_an_unresolved_one() {
        let mut lane = lane(8);
        (0..5).for_each(|request_id| assert!(send(&mut lane, request_id).is_some()));
        lane.again(0, true, Failure::local("written, but not everywhere"));
        (0..4).for_each(|_| assert!(lane.written(1).is_some()));
        assert_eq!([send(&mut lane, 9), send(&mut lane, 10)], [Some((0, 0, 0)), None]);
        assert!(lane.written(0).is_some());
        assert_eq!(send(&mut lane, 11), Some((5, 0, 5)));
    }

    #[test]
    fn first_batch_of_a_producer_is_sent_alone() {
        let mut lane = Lane { identity: None, proven: false, ..lane(3) };
        assert_eq!([send(&mut lane, 1), send(&mut lane, 2)], [Some((0, 0, 0)), None]);
        assert!(lane.written(0).is_some());
        assert_eq!([send(&mut lane, 3), send(&mut lane, 4)], [Some((1, 0, 1)), Some((2, 0, 2))]);
    }

    #[test]
    fn sequence_numbers_wrap_around() {
        assert_eq!(advance(i32::MAX, 1), 0);
        assert_eq!(advance(i32::MAX - 1, 3), 1);
    }

    #[test]
    fn new_leader_gets_no_batch_before_the_old_one_has_answered() {
        let mut lane = lane(2);
        let _ = send(&mut lane, 1);
        assert_eq!(lane.next(BrokerId(2), 5), None);
        lane.again(0, true, Failure::local("cut"));
        assert_eq!(lane.next(BrokerId(2), 5), Some(0));
    }
}
