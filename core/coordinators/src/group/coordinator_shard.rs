//! A shard: one partition of `__consumer_offsets`, with the groups that are stored there.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::list_groups::ListedGroup;

use super::classic::state::State;
use super::consumer::records::GroupRecord;
use super::context::{History, ShardContext};
use super::offsets::{Offsets, read_committed};
use super::records::{Id, Key};
use super::state::Group;
use super::timers::{Alarm, Alarms};
use super::{describe_list_delete, records};
use crate::coordinator::uncommitted::Uncommitted;
use crate::coordinator::{CoordinatorRecord, Replicated, Unreadable};

/// How many groups are checked for expired offsets at once.
const GROUPS_PER_LOOK: usize = 100;

/// The state of one shard.
#[derive(Debug, Default)]
pub(crate) struct Shard {
    /// All groups, also those that only have committed offsets.
    pub groups: BTreeMap<Id, Group>,
    pub offsets: Offsets,
    /// The last events of the groups.
    pub histories: BTreeMap<Id, History>,
    /// The groups that uncommitted records have created, changed or removed, as they were listed
    /// before.
    uncommitted: Uncommitted<Id, Option<ListedGroup>>,
    pub alarms: Alarms,
    /// The group after which the check for expired offsets continues.
    pub cursor: Option<Id>,
}

impl Shard {
    /// Returns the entries of all groups in ListGroups, and whether they are committed.
    pub(crate) fn list(&self) -> (Vec<ListedGroup>, bool) {
        let committed = self.uncommitted.committed_values(&Id::default(), |_| true);
        let is_committed = committed.is_some();
        let changed = committed.unwrap_or_default();

        let unchanged = self.groups.values().filter(|group| !changed.contains_key(&group.id));
        let entries = unchanged.map(describe_list_delete::entry);
        let before = changed.values().filter_map(|before| (*before).clone());

        (entries.chain(before).collect(), is_committed)
    }

    /// Returns whether all records about a group are committed, apart from its offsets.
    pub(crate) fn is_settled(&self, group: &str) -> bool {
        self.uncommitted.has_none(&Id::from(group), |changed| **changed == *group)
    }

    /// Notes that the record which is applied next changes a group.
    fn note_change(&mut self, group: &str) {
        let before = || self.groups.get(group).map(describe_list_delete::entry);
        self.uncommitted.change(Id::from(group), before);
    }

    fn forget_group(&mut self, group: &str) {
        let Some(known) = self.groups.get_mut(group) else { return };
        known.classic.stored = None;
        if known.classic.state == State::Empty {
            for member in &known.classic.roster.pending {
                let member = member.clone();
                self.alarms.cancel(&Alarm::Session { group: known.id.clone(), member });
            }
            known.classic.start_over();
        }

        self.tidy(group);
    }

    /// Drops a group that has no state left.
    pub(crate) fn tidy(&mut self, group: &str) {
        if !self.offsets.has_any(group) && self.groups.get(group).is_some_and(Group::is_nothing) {
            self.groups.remove(group);
            self.histories.remove(group);
        }
    }
}

impl Replicated for Shard {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        transaction: Option<ProducerId>,
    ) -> Result<(), Unreadable> {
        if let Some((group, change)) = GroupRecord::read(record)? {
            self.note_change(&group);
            entry(&mut self.groups, &group).consumer.apply(change);
            self.tidy(&group);
            return Ok(());
        }

        match records::read_key(&record.key)? {
            Key::Offset { group, topic, partition } => match &record.value {
                Some(value) => {
                    let committed = read_committed(value)?;
                    if !self.groups.contains_key(group.as_str()) {
                        self.note_change(&group);
                    }

                    let id = &entry(&mut self.groups, &group).id;
                    match transaction {
                        Some(producer) => {
                            self.offsets.insert_pending(producer, id, topic, partition, committed);
                        }
                        None => self.offsets.insert(id, topic, partition, committed),
                    }
                }
                None => {
                    self.note_change(&group);
                    self.offsets.remove(&group, &topic, partition);
                    self.tidy(&group);
                }
            },
            Key::Group { group } => match &record.value {
                Some(value) => {
                    let stored = records::read_group(value)?;
                    self.note_change(&group);
                    entry(&mut self.groups, &group).classic.stored = Some(stored);
                }
                None => {
                    self.note_change(&group);
                    self.forget_group(&group);
                }
            },
        }

        Ok(())
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        for group in self.offsets.end_transaction(producer, is_committed) {
            if !self.offsets.has_any(&group) {
                self.note_change(&group);
            }
            self.tidy(&group);
        }
    }

    fn appended(&mut self, end: Offset) {
        self.uncommitted.appended(end);
        self.offsets.uncommitted.appended(end);
    }

    fn committed(&mut self, high_watermark: Offset) {
        self.uncommitted.committed(high_watermark);
        self.offsets.uncommitted.committed(high_watermark);
    }
}

fn entry<'a>(groups: &'a mut BTreeMap<Id, Group>, group: &str) -> &'a mut Group {
    let id = Id::from(group);
    groups.entry(id.clone()).or_insert_with(|| Group::new(id))
}

/// Checks the next groups for expired offsets, and sets the timer for the next check.
pub(crate) fn look_for_expired(
    groups: &BTreeMap<Id, Group>,
    cursor: Option<Id>,
    context: &mut ShardContext<'_>,
) -> Option<Id> {
    let from = cursor.as_deref().map_or(Unbounded, Excluded);
    let mut last = None;
    for (id, group) in groups.range::<str, _>((from, Unbounded)).take(GROUPS_PER_LOOK) {
        group.expire(context);
        last = Some(id);
    }

    let more =
        last.filter(|id| groups.range::<str, _>((Excluded(&***id), Unbounded)).next().is_some());
    let next = if more.is_some() {
        a_moment_later(context)
    } else {
        context.now.mono.after_ms(context.config.offsets_retention_check_interval_ms.max(1))
    };

    context.alarms.set(Alarm::Expiry, next);
    more.cloned()
}

/// Returns a time just after now, so that the same wake does not continue with the timer.
fn a_moment_later(context: &ShardContext<'_>) -> Instant {
    context.now.mono + Duration::from_micros(1)
}

/// Handles an expired timer.
pub(crate) fn on_alarm(
    groups: &mut BTreeMap<Id, Group>,
    cursor: &mut Option<Id>,
    alarm: Alarm,
    context: &mut ShardContext<'_>,
) {
    let group = alarm.group().and_then(|id| groups.get_mut(id));

    match (alarm, group) {
        // The decisions of this wake are not applied yet. A group that has just become empty would
        // still have the time at which it was empty before.
        (Alarm::Expiry, _) if context.has_decided() => {
            context.alarms.set(Alarm::Expiry, a_moment_later(context))
        }
        (Alarm::Expiry, _) => *cursor = look_for_expired(groups, cursor.take(), context),
        (_, None) => {}
        (Alarm::Join { .. }, Some(g)) => g.classic.on_join_alarm(context),
        (Alarm::Sync { .. }, Some(g)) => g.classic.on_sync_alarm(context),
        (Alarm::Session { member, .. }, Some(g)) if g.consumer.is_active() => {
            g.consumer.session_ended(context, &member)
        }
        (Alarm::Session { member, .. }, Some(g)) => g.classic.on_session_alarm(context, &member),
        (Alarm::Revocation { member, .. }, Some(g)) => {
            let reason = "it kept partitions beyond its rebalance timeout";
            g.consumer.dismiss(context, &member, reason)
        }
    }
}
