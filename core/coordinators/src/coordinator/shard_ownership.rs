//! The shards of a coordinator. Each is one partition of the topic that stores its state, with what
//! the broker has loaded from there.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;

use super::{CoordinatorRecord, Decision, Replicated};

/// The state of this broker for a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Another broker leads the shard, or none does.
    Elsewhere,
    /// This broker will be the coordinator and is replaying the log.
    Loading,
    /// This broker is the coordinator.
    Leading,
}

/// One shard.
#[derive(Debug)]
struct Shard<S> {
    standing: Standing,
    state: S,
    /// The number of records that were skipped because they could not be read.
    skipped: u64,
    /// The number of records that are decided and not applied yet. The broker applies them before
    /// the next input.
    unapplied: usize,
}

impl<S: Replicated + Default> Shard<S> {
    fn new(standing: Standing) -> Shard<S> {
        Shard { standing, state: S::default(), skipped: 0, unapplied: 0 }
    }

    fn apply(&mut self, record: &CoordinatorRecord, transaction: Option<ProducerId>) {
        if self.state.apply(record, transaction).is_err() {
            self.skipped += 1;
        }
    }
}

/// All shards of a coordinator, with the state `S` of each.
#[derive(Debug)]
pub struct Shards<S> {
    all: Vec<Shard<S>>,
    /// The shards that another broker may have taken over. Their state stays, and requests are
    /// refused.
    suspended: BTreeSet<i32>,
    /// The earliest deadline of all shards, if none has changed since it was looked up. The shell
    /// asks for it after every step.
    deadline: OnceCell<Option<Instant>>,
    /// The shard that the next wake starts with.
    first_to_wake: i32,
}

impl<S: Replicated + Default> Shards<S> {
    /// Creates as many shards as the topic has partitions, at least one. This broker leads none of
    /// them yet.
    pub(crate) fn new(count: i32) -> Shards<S> {
        assert!(count > 0, "a coordinator's topic has at least one partition");
        let all = (0..count).map(|_| Shard::new(Standing::Elsewhere)).collect();

        Shards { all, suspended: BTreeSet::new(), deadline: OnceCell::new(), first_to_wake: 0 }
    }

    fn shard_mut(&mut self, shard: i32) -> &mut Shard<S> {
        self.deadline.take();
        &mut self.all[shard as usize]
    }

    /// Returns the earliest deadline of all shards. `of_shard` must be the same in every call.
    pub(crate) fn next_deadline(&self, of_shard: fn(&S) -> Option<Instant>) -> Option<Instant> {
        *self.deadline.get_or_init(|| self.all.iter().filter_map(|it| of_shard(&it.state)).min())
    }

    /// Returns all shards for one wake. The first one rotates, so that a busy shard does not starve
    /// the others.
    pub(crate) fn wake_order(&mut self) -> impl Iterator<Item = i32> + use<S> {
        let first = self.first_to_wake;
        self.first_to_wake = (first + 1) % self.count();

        (first..self.count()).chain(0..first)
    }

    /// Returns the number of shards.
    pub(crate) fn count(&self) -> i32 {
        self.all.len() as i32
    }

    /// Returns the shard that stores a group or a transactional id.
    pub(crate) fn shard_of(&self, id: &str) -> i32 {
        partition_for(id, self.count())
    }

    /// Returns the state of this broker for a shard.
    pub(crate) fn standing(&self, shard: i32) -> Standing {
        self.all[shard as usize].standing
    }

    /// Returns the shard of an id, if this broker may serve requests for it.
    pub(crate) fn check(&self, id: &str) -> Result<i32, ErrorCode> {
        let shard = self.shard_of(id);
        if self.suspended.contains(&shard) {
            return Err(ErrorCode::NOT_COORDINATOR);
        }

        self.check_shard(shard).map(|()| shard)
    }

    /// Returns the shards that are led here.
    pub(crate) fn led(&self) -> impl Iterator<Item = i32> {
        (0..self.count()).filter(|shard| self.standing(*shard) == Standing::Leading)
    }

    /// Returns whether any shard is loading.
    pub(crate) fn any_loading(&self) -> bool {
        self.all.iter().any(|shard| shard.standing == Standing::Loading)
    }

    /// Returns the state of a shard.
    pub(crate) fn state(&self, shard: i32) -> &S {
        &self.all[shard as usize].state
    }

    /// Returns the state of a shard for changes that are not stored. Records change it through
    /// [`ShardLogs::apply`].
    pub(crate) fn state_mut(&mut self, shard: i32) -> &mut S {
        &mut self.shard_mut(shard).state
    }

    /// Checks that the records of the last decision are applied, before the next input is handled.
    pub(crate) fn check_applied(&self, shard: i32) {
        let unapplied = self.all[shard as usize].unapplied;
        assert_eq!(unapplied, 0, "records of shard {shard} are applied before the next input");
    }

    /// Counts the records of a decision. They must be applied before the next input.
    pub(crate) fn decided(&mut self, out: Decision) -> Decision {
        for (shard, _) in &out.records {
            self.all[*shard as usize].unapplied += 1;
        }
        out
    }

    /// Begins to serve requests for a shard that is loaded.
    pub(crate) fn loaded(&mut self, shard: i32) {
        let own = self.shard_mut(shard);
        assert_eq!(own.standing, Standing::Loading, "shard {shard} is not loading");
        own.standing = Standing::Leading;
    }

    /// Drops the state of a shard and returns it. This broker does not lead the shard from now on.
    pub(crate) fn resign(&mut self, shard: i32) -> S {
        std::mem::replace(self.shard_mut(shard), Shard::new(Standing::Elsewhere)).state
    }
}

/// The steps that are the same for the shards of every coordinator: the broker loads them from its
/// logs, and applies the records that it appends there.
pub trait ShardLogs {
    /// Checks that this broker is the coordinator of a shard, and has loaded it.
    fn check_shard(&self, shard: i32) -> Result<(), ErrorCode>;

    /// Returns whether this broker is loading a shard. It then answers
    /// COORDINATOR_LOAD_IN_PROGRESS.
    fn is_loading(&self, shard: i32) -> bool;

    /// Starts to load a shard, after this broker has become the leader of its partition.
    fn lead(&mut self, shard: i32);

    /// Replays the next record of a shard that is loading, in log order. `transaction` is the
    /// producer whose transaction the record belongs to.
    fn replay(&mut self, shard: i32, record: &CoordinatorRecord, transaction: Option<ProducerId>);

    /// Applies the next record of the last decision.
    fn apply(&mut self, shard: i32, record: &CoordinatorRecord, transaction: Option<ProducerId>);

    /// Applies the marker that ends a producer's transaction in a shard, both when it is replayed
    /// and when it is appended.
    fn end_transaction(&mut self, shard: i32, producer: ProducerId, is_committed: bool);

    /// Notes the end of a shard's log: when the shard is loaded, and before the records or the
    /// marker of each further batch are applied.
    fn appended(&mut self, shard: i32, end: Offset);

    /// Notes the high watermark of a shard's log. Requests that only read are answered with the
    /// state at that offset.
    fn committed(&mut self, shard: i32, high_watermark: Offset);

    /// Returns how many records of a shard were skipped because they could not be read. They were
    /// written by a newer broker or for a feature that this one does not have, or are damaged.
    fn skipped(&self, shard: i32) -> u64;

    /// Sets the shards whose requests are refused, because another broker may lead them by now.
    fn suspend(&mut self, shards: BTreeSet<i32>);
}

impl<S: Replicated + Default> ShardLogs for Shards<S> {
    fn suspend(&mut self, shards: BTreeSet<i32>) {
        self.suspended = shards;
    }

    fn check_shard(&self, shard: i32) -> Result<(), ErrorCode> {
        match self.standing(shard) {
            Standing::Leading => Ok(()),
            Standing::Loading => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            Standing::Elsewhere => Err(ErrorCode::NOT_COORDINATOR),
        }
    }

    fn is_loading(&self, shard: i32) -> bool {
        self.standing(shard) == Standing::Loading
    }

    fn lead(&mut self, shard: i32) {
        assert_eq!(self.standing(shard), Standing::Elsewhere, "shard {shard} is led already");
        *self.shard_mut(shard) = Shard::new(Standing::Loading);
    }

    fn replay(&mut self, shard: i32, record: &CoordinatorRecord, transaction: Option<ProducerId>) {
        assert!(self.is_loading(shard), "shard {shard} is not loading");
        self.shard_mut(shard).apply(record, transaction);
    }

    fn apply(&mut self, shard: i32, record: &CoordinatorRecord, transaction: Option<ProducerId>) {
        let own = self.shard_mut(shard);
        assert!(own.unapplied > 0, "shard {shard} has decided no such record");
        own.unapplied -= 1;
        own.apply(record, transaction);
    }

    fn end_transaction(&mut self, shard: i32, producer: ProducerId, is_committed: bool) {
        let own = self.shard_mut(shard);
        assert_ne!(own.standing, Standing::Elsewhere, "shard {shard} is not led here");
        own.state.end_transaction(producer, is_committed);
    }

    fn appended(&mut self, shard: i32, end: Offset) {
        self.state_mut(shard).appended(end);
    }

    fn committed(&mut self, shard: i32, high_watermark: Offset) {
        self.deadline.take();

        let own = self.all.get_mut(shard as usize);
        if let Some(own) = own.filter(|own| own.standing == Standing::Leading) {
            own.state.committed(high_watermark);
        }
    }

    fn skipped(&self, shard: i32) -> u64 {
        self.all[shard as usize].skipped
    }
}

/// Returns the partition of a coordinator's topic that stores a group or a transactional id
/// (`partitionFor` in Kafka's coordinators).
pub fn partition_for(id: &str, partitions: i32) -> i32 {
    let hash =
        id.encode_utf16().fold(0i32, |h, unit| h.wrapping_mul(31).wrapping_add(i32::from(unit)));

    // As in Kafka's `Utils.abs`, `i32::MIN` becomes 0.
    hash.checked_abs().unwrap_or(0) % partitions
}
