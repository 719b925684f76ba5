//! All shards of the transaction coordinator of this broker: they are loaded, led, resigned from,
//! and woken by timers.

use std::collections::VecDeque;
use std::ops::Range;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{ConnId, Offset, ProducerId};
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::ErrorCode;

use super::config::TransactionConfig;
use super::context::{Outcome, ShardContext};
use super::producer_id_waits::WaitingRequest;
use super::records::Id;
use super::shard::{Alarm, Markers, Shard};
use super::state::{Partitions, Producer, Status};
use super::timers::resume;
use crate::coordinator::{Answer, Coordinator, Decision, ShardLogs, Shards, TopicView};

/// The most timers to look at in one wake, over all shards. If more have expired, the next wake is
/// due at once.
const ALARMS_PER_WAKE: usize = 256;
/// How much resuming a hundred ids counts towards that limit.
const RESUME_COST: usize = 63;

/// The transaction coordinator of this broker (Kafka's `TransactionCoordinator`), for all
/// partitions of `__transaction_state`.
#[derive(Debug)]
pub struct Transactions {
    pub(super) config: TransactionConfig,
    pub(super) shards: Shards<Shard>,
    /// The requests that wait for a producer id, oldest first.
    pub(super) waiting: VecDeque<WaitingRequest>,
    /// The number of the last transaction that ended here.
    pub(super) ended: u64,
}

impl Transactions {
    /// Creates a coordinator with this many `shards` (`transaction.state.log.num.partitions`, at
    /// least one). It leads none of them yet.
    pub fn new(config: TransactionConfig, shards: i32) -> Transactions {
        Transactions { config, shards: Shards::new(shards), waiting: VecDeque::new(), ended: 0 }
    }

    /// Sets the number of shards, after the topic was created again. This broker leads none of them
    /// yet. The numbers of transactions continue, so that late reports of markers are recognized.
    pub fn recount(&mut self, shards: i32) {
        assert!(self.waiting.is_empty(), "the old shards were resigned from");
        self.shards = Shards::new(shards);
    }

    /// Returns the partition of `__transaction_state` that stores a transactional id
    /// (`TransactionStateManager.partitionFor`).
    pub fn shard_of(&self, transactional_id: &str) -> i32 {
        self.shards.shard_of(transactional_id)
    }

    /// Sets whether ids may expire. They may only if this broker's wall clock agrees with the
    /// others.
    pub fn trust_clock(&mut self, is_trusted: bool) {
        self.config.clock_is_trusted = is_trusted;
    }

    /// Sets the lowest producer id with which a new producer may continue.
    pub fn trust_producer_ids(&mut self, from: ProducerId) {
        self.config.first_trusted_producer_id = from;
    }

    /// Sets `max.message.bytes` of `__transaction_state`, which limits the size of a record and can
    /// be altered at any time.
    pub fn limit_records(&mut self, max_message_bytes: usize) {
        self.config.max_message_bytes = max_message_bytes;
    }

    /// Returns whether the last transaction of an id is decided, and has not all its markers yet.
    pub(crate) fn is_ending(&self, id: &Id) -> bool {
        let known = self.shards.state(self.shard_of(id)).transactions.get(id);
        known.is_some_and(|known| matches!(known.status, Status::Prepared(_)))
    }

    /// Returns whether a request waits for a producer id.
    pub fn wants_producer_id(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Gives a new producer id to the request that has waited longest. It is lost if the request
    /// does not need it any more.
    pub fn producer_id_given(&mut self, now: Now, id: ProducerId) -> Outcome {
        self.waiting.pop_front().map(|next| self.decide(now, next, Some(id))).unwrap_or_default()
    }

    /// Refuses all requests that wait for a producer id, because none can be had now.
    pub fn no_producer_ids(&mut self) -> Vec<Answer> {
        self.waiting
            .drain(..)
            .map(|waiting| waiting.refused(ErrorCode::COORDINATOR_NOT_AVAILABLE))
            .collect()
    }

    /// Takes the results of markers, which may be a part of those that were sent together. Each
    /// part is reported once. Partitions in `failed` get their markers again after a while; all
    /// others of the part have written them, had them already, or do not exist any more.
    pub fn markers_done(&mut self, now: Now, sent: &Markers, failed: &Partitions) -> Outcome {
        let mut out = Outcome::default();
        if sent.shard >= self.shards.count() {
            return out;
        }
        self.context(sent.shard, now, &mut out).markers_done(sent, failed);
        self.decided(out)
    }

    /// Returns the transaction that markers end: the time from its start to its decision, and all its
    /// partitions.
    pub fn ending(&self, markers: &Markers) -> Option<(Range<Timestamp>, &Partitions)> {
        let shard =
            (markers.shard < self.shards.count()).then(|| self.shards.state(markers.shard))?;
        let known = shard.transactions.get(&markers.transactional_id)?;

        Some((known.started.unwrap_or(known.updated)..known.updated, &known.partitions))
    }

    /// Notes a leader's report of where an ongoing transaction begins in its partition. A write that
    /// is lost with its leader is verified again, so the newest report counts.
    pub(crate) fn note_begin(
        &mut self,
        id: &str,
        producer: Producer,
        place: (String, i32),
        begin: OffsetAndEpoch,
    ) {
        let shard = self.shards.state_mut(self.shards.shard_of(id));
        let Some((id, known)) = shard.transactions.get_key_value(id) else { return };
        let has_partition = known.partitions.get(&place.0).is_some_and(|it| it.contains(&place.1));

        if known.status == Status::Ongoing && known.producer == producer && has_partition {
            let newest = shard.begins.entry(id.clone()).or_default().entry(place).or_insert(begin);
            *newest = begin.max(*newest);
        }
    }

    /// Returns where the transaction that markers end has begun in its partitions, as far as its
    /// decision has that.
    pub(crate) fn begins(&self, markers: &Markers) -> impl Iterator<Item = (&str, i32, Offset)> {
        let shard = (markers.shard < self.shards.count()).then(|| self.shards.state(markers.shard));
        let known = shard.and_then(|shard| shard.transactions.get(&markers.transactional_id));

        known.into_iter().flat_map(|known| {
            let all = known.each_partition().zip(&known.begins);
            all.filter_map(|((topic, index), begin)| Some((topic, index, (*begin)?)))
        })
    }

    /// Returns when [`Transactions::on_wake`] must be called next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.shards.next_deadline(|shard| shard.alarms.next())
    }

    /// Handles expired timers: of transactions, markers and ids. The work of one call is bounded;
    /// if some is left, the next deadline is in the past.
    pub fn on_wake(&mut self, now: Now) -> Outcome {
        let mut out = Outcome::default();
        let mut budget = ALARMS_PER_WAKE;

        for shard in self.shards.wake_order() {
            self.wake_shard(shard, now, &mut budget, &mut out);
        }

        self.decided(out)
    }

    fn wake_shard(&mut self, shard: i32, now: Now, budget: &mut usize, out: &mut Outcome) {
        self.shards.check_applied(shard);
        while let Some(alarm) = self.shards.state_mut(shard).alarms.pop(now.mono, budget) {
            match alarm {
                Alarm::Id(id) => self.unchecked_context(shard, now, out).on_alarm(&id),
                Alarm::Resume => {
                    *budget = budget.saturating_sub(RESUME_COST);
                    let after = self.shards.state_mut(shard).resumed.take();
                    let last = resume(&mut self.unchecked_context(shard, now, out), after);
                    self.shards.state_mut(shard).resumed = last;
                }
            }
        }
    }

    /// Drops the waiting requests of a closed connection.
    pub fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|waiting| !waiting.to.is_on(conn));
    }

    /// Returns the context for handling one input in a shard.
    pub(super) fn context<'a>(
        &'a mut self,
        shard: i32,
        now: Now,
        out: &'a mut Outcome,
    ) -> ShardContext<'a> {
        self.shards.check_applied(shard);
        self.unchecked_context(shard, now, out)
    }

    fn unchecked_context<'a>(
        &'a mut self,
        shard: i32,
        now: Now,
        out: &'a mut Outcome,
    ) -> ShardContext<'a> {
        let Transactions { config, shards, ended, .. } = self;
        let Shard { transactions, alarms, endings, begins, .. } = shards.state_mut(shard);
        ShardContext { now, config, shard, transactions, alarms, endings, begins, ended, out }
    }

    /// Counts the records of an outcome. They must be applied before the next input.
    pub(super) fn decided(&mut self, out: Outcome) -> Outcome {
        Outcome { decision: self.shards.decided(out.decision), ..out }
    }
}

impl Coordinator for Transactions {
    fn shard_logs(&mut self) -> &mut dyn ShardLogs {
        &mut self.shards
    }

    /// Decides nothing yet: the timers and markers of the loaded ids follow in the next wakes, some
    /// at a time.
    fn loaded(&mut self, now: Now, shard: i32, _topics: &dyn TopicView) -> Decision {
        self.shards.loaded(shard);
        self.shards.state_mut(shard).alarms.set(Alarm::Resume, now.mono);
        Decision::default()
    }

    fn resign(&mut self, shard: i32) -> Vec<Answer> {
        self.shards.resign(shard);
        let in_shard =
            |waiting: &WaitingRequest| self.shards.shard_of(waiting.transactional_id()) == shard;
        let (lost, kept): (VecDeque<WaitingRequest>, _) =
            std::mem::take(&mut self.waiting).into_iter().partition(in_shard);
        self.waiting = kept;
        lost.into_iter().map(|waiting| waiting.refused(ErrorCode::NOT_COORDINATOR)).collect()
    }
}
