//! All coordinator shards of this broker: they are loaded, led, resigned from, and woken by timers.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::config::group_protocols::{ConsumerConfig, GroupOverrides};
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::ErrorCode;

use super::classic::answers::{join_refused, sync_refused};
use super::config::GroupConfig;
use super::context::{Parks, ShardContext};
use super::coordinator_shard::{Shard, look_for_expired, on_alarm};
use super::member_ids::MemberIds;
use super::offsets;
use super::records::Id;
use super::state::Group;
use super::timers::Alarm;
use crate::coordinator::{Answer, Coordinator, Decision, ShardLogs, Shards, TopicView};

/// The most timers to look at in one wake, over all shards. If more have expired, the next wake is
/// due at once.
const ALARMS_PER_WAKE: usize = 256;
/// How much checking a hundred groups for expired offsets counts towards that limit.
const EXPIRY_COST: usize = 31;

/// The group coordinator of this broker (Kafka's `GroupCoordinatorService`), for all partitions of
/// `__consumer_offsets`.
///
/// If an append fails, the broker replaces the waiting answers by those of [`super::taken_back`].
#[derive(Debug)]
pub struct Groups {
    pub(super) config: GroupConfig,
    pub(super) shards: Shards<Shard>,
    pub(super) parks: Parks,
    pub(super) ids: MemberIds,
}

impl Groups {
    /// Creates a coordinator with this many `shards` (`offsets.topic.num.partitions`, at least
    /// one). It leads none of them yet.
    pub fn new(config: GroupConfig, shards: i32) -> Groups {
        let ids = MemberIds::new(config.id_seed);
        Groups { config, shards: Shards::new(shards), parks: Parks::default(), ids }
    }

    /// Returns the partition of `__consumer_offsets` that stores a group
    /// (`GroupCoordinatorService.partitionFor`).
    pub fn shard_of(&self, group_id: &str) -> i32 {
        self.shards.shard_of(group_id)
    }

    /// Returns the shard of a group, if this broker may serve requests for it.
    pub(crate) fn check(&self, group_id: &str) -> Result<i32, ErrorCode> {
        self.shards.check(group_id)
    }

    /// Notes why the internal topics of a streams group were not created, for its members.
    pub(crate) fn creation_ended(&mut self, group_id: &str, error: Option<String>) {
        if let Some(group) = self.shards.state_mut(self.shard_of(group_id)).groups.get_mut(group_id)
        {
            group.consumer.target.streams.creation_error = error;
        }
    }

    /// Sets whether offsets may expire. They may only if this broker's wall clock agrees with the
    /// others.
    pub fn trust_clock(&mut self, is_trusted: bool) {
        self.config.clock_is_trusted = is_trusted;
    }

    /// Sets `max.message.bytes` of `__consumer_offsets`, which limits the size of a record and can
    /// be altered at any time.
    pub fn limit_records(&mut self, max_message_bytes: usize) {
        self.config.max_message_bytes = max_message_bytes;
    }

    /// Sets how long offsets outlive their group's last member.
    pub fn retain_offsets(&mut self, ms: i64) {
        self.config.offsets_retention_ms = ms;
    }

    /// Sets the defaults of groups and the configs of single groups. Both can be altered while the
    /// broker runs.
    pub fn configure(&mut self, defaults: &ConsumerConfig, overrides: &Arc<GroupOverrides>) {
        self.config.consumer.defs = Arc::clone(&defaults.defs);
        self.config.consumer.overrides = Arc::clone(overrides);
    }

    /// Returns when [`Groups::on_wake`] must be called next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.shards.next_deadline(|shard| shard.alarms.next())
    }

    /// Handles expired timers: of sessions, joins, syncs and offsets. The work of one call is
    /// bounded; if some is left, the next deadline is in the past.
    pub fn on_wake(&mut self, now: Now) -> Decision {
        let mut out = Decision::default();
        let mut budget = ALARMS_PER_WAKE;

        for shard in self.shards.wake_order() {
            self.wake_shard(shard, now, &mut budget, &mut out);
        }

        self.shards.decided(out)
    }

    fn wake_shard(&mut self, shard: i32, now: Now, budget: &mut usize, out: &mut Decision) {
        while let Some(alarm) = self.shards.state_mut(shard).alarms.pop(now.mono, budget) {
            let group = alarm.group().cloned();
            if alarm == Alarm::Expiry {
                *budget = budget.saturating_sub(EXPIRY_COST);
            }

            let before = out.records.len();
            let (groups, cursor, mut context) = self.split(shard, now, out);
            on_alarm(groups, cursor, alarm, &mut context);

            if let Some(group) = group.filter(|_| out.records.len() == before) {
                self.shards.state_mut(shard).tidy(&group);
            }
        }
    }

    /// Drops the waiting requests of a closed connection. Its members stay until their sessions
    /// time out, as in Kafka.
    pub fn gone(&mut self, conn: ConnId) {
        for (to, waiter) in self.parks.gone(conn) {
            let group = self.shards.state_mut(waiter.shard).groups.get_mut(&waiter.group);
            let Some(member) = group.and_then(|g| g.classic.roster.members.get_mut(&waiter.member))
            else {
                panic!("{to:?} waited for a member that is not there");
            };

            for parked in [&mut member.joining, &mut member.syncing].into_iter().flatten() {
                parked.to = parked.to.filter(|own| *own != to);
            }
        }
    }

    /// Deletes the committed offsets of a deleted topic. Otherwise consumers of a new topic with
    /// the same name could start in the middle (KAFKA-2000). A shard that is still loading does
    /// this itself when it is loaded.
    pub fn topic_deleted(&mut self, now: Now, topic: &str) -> Decision {
        struct AllBut<'a>(&'a str);
        impl TopicView for AllBut<'_> {
            fn partitions(&self, topic: &str) -> Option<i32> {
                (topic != self.0).then_some(i32::MAX)
            }
        }

        let mut out = Decision::default();
        let led: Vec<i32> = self.shards.led().collect();
        for shard in led {
            let (_, mut context) = self.context(shard, now, &mut out);
            for group in context.offsets.groups_with(topic) {
                offsets::forget_missing(&mut context, group, &AllBut(topic));
            }
        }

        self.shards.decided(out)
    }

    /// Returns the last events of a group with their times, oldest first. They show operators why
    /// it rebalanced.
    pub fn history(&self, group_id: &str) -> Result<Vec<(Timestamp, String)>, ErrorCode> {
        let shard = self.shards.state(self.shards.check(group_id)?);
        Ok(shard.histories.get(group_id).map_or_else(Vec::new, |it| it.events.clone().into()))
    }

    /// Returns the groups of a shard, and the context for handling one input.
    pub(super) fn context<'a>(
        &'a mut self,
        shard: i32,
        now: Now,
        out: &'a mut Decision,
    ) -> (&'a mut BTreeMap<Id, Group>, ShardContext<'a>) {
        self.shards.check_applied(shard);
        let (groups, _, context) = self.split(shard, now, out);
        (groups, context)
    }

    fn split<'a>(
        &'a mut self,
        shard: i32,
        now: Now,
        out: &'a mut Decision,
    ) -> (&'a mut BTreeMap<Id, Group>, &'a mut Option<Id>, ShardContext<'a>) {
        let Groups { config, shards, parks, ids, .. } = self;
        let Shard { groups, offsets, histories, alarms, cursor, .. } = shards.state_mut(shard);
        let context =
            ShardContext { now, config, shard, alarms, offsets, histories, parks, ids, out };
        (groups, cursor, context)
    }
}

impl Coordinator for Groups {
    fn shard_logs(&mut self) -> &mut dyn ShardLogs {
        &mut self.shards
    }

    /// See `GroupMetadataManager.onLoaded`. Offsets of topics that `topics` does not know are
    /// deleted, because a topic may have been deleted while the shard had no leader.
    fn loaded(&mut self, now: Now, shard: i32, topics: &dyn TopicView) -> Decision {
        self.shards.loaded(shard);
        let mut out = Decision::default();
        let (groups, mut context) = self.context(shard, now, &mut out);

        for group in groups.values_mut() {
            group.take_over(&mut context);
            if !group.is_empty() {
                context.note(&group.id, "the coordinator has moved here, or has restarted".into());
            }

            offsets::forget_missing(&mut context, &group.id, topics);
            if group.classic.roster.members.len() > context.config.max_size {
                group.classic.prepare_rebalance(
                    &mut context,
                    "the group is larger than group.max.size allows now",
                );
            }
        }

        look_for_expired(&BTreeMap::new(), None, &mut context);
        self.shards.decided(out)
    }

    fn resign(&mut self, shard: i32) -> Vec<Answer> {
        let waiting = self.parks.leave_shard(shard);
        let mut groups = self.shards.resign(shard).groups;
        let mut answers = Vec::new();

        for (to, waiter) in waiting {
            let member = groups
                .get_mut(&waiter.group)
                .and_then(|g| g.classic.roster.members.get_mut(&waiter.member));
            let Some(member) = member else {
                panic!("{to:?} waits for a member that is not there")
            };

            let joins = member.joining.take_if(|parked| parked.to == Some(to)).is_some();
            let response = if joins {
                join_refused(&waiter.member, ErrorCode::NOT_COORDINATOR).into()
            } else {
                sync_refused(ErrorCode::NOT_COORDINATOR).into()
            };

            answers.push(Answer { to, response, after: Vec::new() });
        }

        answers
    }
}
