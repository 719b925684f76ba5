//! The context for handling one input in a shard: the time, the shard's timers, and the decision
//! being built.

use std::collections::{BTreeMap, VecDeque};

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::ids::ConnId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::Response;
use quipu_protocol::wire::version_flags::VersionFlags;

use super::config::{BATCH_BYTES, GroupConfig};
use super::member_ids::MemberIds;
use super::offsets::Offsets;
use super::records::Id;
use super::timers::{Alarm, Alarms};
use crate::coordinator::{Answer, CoordinatorRecord, Decision, GroupTopics};

/// The context for handling one input in one shard.
pub(crate) struct ShardContext<'a> {
    pub now: Now,
    pub config: &'a GroupConfig,
    pub shard: i32,
    pub alarms: &'a mut Alarms,
    pub offsets: &'a Offsets,
    pub histories: &'a mut BTreeMap<Id, History>,
    pub parks: &'a mut Parks,
    pub ids: &'a mut MemberIds,
    pub out: &'a mut Decision,
}

impl ShardContext<'_> {
    /// Adds an answer. It is sent once all records decided so far in this shard are committed.
    pub(crate) fn answer(&mut self, to: ReplyTo, response: impl Into<Response>) {
        self.out.replies.push(Answer { to, response: response.into(), after: vec![self.shard] });
    }

    /// Adds a record to the decision.
    pub(crate) fn record(&mut self, record: CoordinatorRecord) {
        self.out.records.push((self.shard, record));
    }

    /// Warns the operator that a group no longer fits into one record, and names the setting.
    pub(crate) fn warn_too_large(&mut self, group: &str, what: &str, bytes: usize) {
        self.out.warnings.push(format!(
            "group \"{}\": {what} takes {} bytes, max.message.bytes of __consumer_offsets allows {}; \
             raise it, set offsets.topic.compression.codec, or let the members subscribe to fewer topics",
            quoted(group),
            bytes + BATCH_BYTES,
            self.config.max_message_bytes
        ));
    }

    /// Returns whether this decision already contains records of this shard. They are applied
    /// before the next input.
    pub(crate) fn has_decided(&self) -> bool {
        self.out.records.iter().any(|(shard, _)| *shard == self.shard)
    }

    /// Sets a timer that expires in `ms` milliseconds.
    pub(crate) fn alarm(&mut self, alarm: Alarm, ms: i32) {
        self.alarms.set(alarm, self.now.mono.after_ms(i64::from(ms)));
    }

    /// Parks a request of a member.
    pub(crate) fn park(&mut self, to: ReplyTo, group: &Id, member: &Id) -> Parked {
        let waiter =
            ParkedMember { shard: self.shard, group: group.clone(), member: member.clone() };
        let before = self.parks.0.insert(to, waiter);
        assert!(before.is_none(), "{to:?} waits already: a request was taken twice");
        Parked { to: Some(to) }
    }

    /// Answers a parked request, unless its connection is closed.
    pub(crate) fn release(&mut self, parked: Parked, response: impl Into<Response>) {
        if let Some(to) = parked.to {
            self.parks.0.remove(&to);
            self.answer(to, response);
        }
    }
}

/// The last events of a group. They are soft state, and outlast a change of its protocol.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// When the rebalance in progress began, and its first causes.
    pub rebalance: Option<(Instant, String)>,
    /// The events, oldest first.
    pub events: VecDeque<(Timestamp, String)>,
}

/// The sender of a request, its version, the time, and the topics that the sender sees.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub now: Now,
    pub to: ReplyTo,
    pub from: &'a Client,
    pub version_flags: VersionFlags,
    pub topics: &'a dyn GroupTopics,
}

/// A parked JoinGroup or SyncGroup request.
#[derive(Debug)]
pub(crate) struct Parked {
    /// The request to answer, or `None` if its connection is closed. The member still counts as
    /// waiting, as in Kafka.
    pub to: Option<ReplyTo>,
}

/// All parked requests by connection, to find them when one is closed.
#[derive(Debug, Default)]
pub(crate) struct Parks(BTreeMap<ReplyTo, ParkedMember>);

/// The member that a parked request belongs to.
#[derive(Debug)]
pub(crate) struct ParkedMember {
    pub shard: i32,
    pub group: Id,
    pub member: Id,
}

impl Parks {
    /// Removes and returns all requests of a connection.
    pub(crate) fn gone(&mut self, conn: ConnId) -> Vec<(ReplyTo, ParkedMember)> {
        self.0.extract_if(ReplyTo::all_on(conn), |_, _| true).collect()
    }

    /// Removes and returns all requests of a shard.
    pub(crate) fn leave_shard(&mut self, shard: i32) -> Vec<(ReplyTo, ParkedMember)> {
        self.0.extract_if(.., |_, waiter| waiter.shard == shard).collect()
    }

    /// Returns the number of parked requests.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}
