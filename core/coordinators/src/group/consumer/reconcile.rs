//! Adds and removes the members of a consumer group, and moves each towards its target (Kafka:
//! `CurrentAssignmentBuilder`).

use quipu_base::config::group_protocols::Protocol;

use super::records::{CurrentAssignment, GroupRecord, Kind, MemberMetadata, Partition, Partitions};
use super::state::{ConsumerGroup, Target};
use crate::group::context::ShardContext;
use crate::group::streams::tasks::both;
use crate::group::timers::Alarm;

impl ConsumerGroup {
    /// Adds a record to the decision, and applies it at once.
    pub(crate) fn store(&mut self, context: &mut ShardContext<'_>, record: GroupRecord) {
        context.record(record.encode(&self.id));
        self.apply(record);
    }

    /// Stores the metadata of a new or known member. A static member takes over from its
    /// predecessor.
    pub(super) fn admit(
        &mut self,
        context: &mut ShardContext<'_>,
        id: &str,
        metadata: MemberMetadata,
    ) {
        let old = metadata
            .instance
            .as_ref()
            .and_then(|i| self.of_instance(i))
            .filter(|old| *old != id)
            .cloned();

        let before = self.members.get(old.as_deref().unwrap_or(id)).cloned();
        let differs = |a: &MemberMetadata, b: &MemberMetadata| {
            (&a.topics, &a.regex, &a.assignor, &a.rack, &a.process)
                != (&b.topics, &b.regex, &b.assignor, &b.rack, &b.process)
        };

        match &before {
            None => self.outdate(
                context,
                &format!(
                    "member {id} of client '{}' at {} joined",
                    metadata.client_id, metadata.client_host
                ),
            ),
            Some(known) if differs(&known.metadata, &metadata) => {
                self.outdate(context, &format!("member {id} changed its subscription"))
            }
            Some(_) => {}
        }

        if let Some((old, before)) = old.zip(before) {
            let target = self.target.partitions.remove(&old);
            self.target.partitions.extend(target.map(|own| (id.to_owned(), own)));
            self.forget_member(context, &old);
            self.store(context, GroupRecord::CurrentAssignment(id.into(), Some(before.assignment)));
            context.note(&self.id, format!("member {old} came back as {id}"));
        }

        self.delay_first_target(context);
        self.drop_tasks_of_process(context, id, metadata.process_id());
        self.store(context, GroupRecord::MemberMetadata(id.into(), Some(metadata)));
    }

    /// Takes from a member that joins in another process the tasks that a thread of that process
    /// holds in either role. They need no revocation: a member that joins runs no task.
    fn drop_tasks_of_process(&mut self, context: &mut ShardContext<'_>, id: &str, process: &str) {
        let Some(member) = self.members.get(id) else { return };
        if self.protocol() != Protocol::Streams {
            return;
        }

        let mut assignment = member.assignment.clone();
        let may_stay = |task: &Partition| !self.other_thread_holds(id, process, *task);
        assignment.assigned.retain(may_stay);
        assignment.revoking.retain(may_stay);

        if assignment != member.assignment {
            self.store(context, GroupRecord::CurrentAssignment(id.into(), Some(assignment)));
        }
    }

    /// Lets the first member of a streams group wait for others, since tasks with state are costly
    /// to move.
    fn delay_first_target(&mut self, context: &ShardContext<'_>) {
        if self.members.is_empty() && self.protocol() == Protocol::Streams {
            let delay_ms = context.config.consumer.number(
                &self.id,
                Protocol::Streams,
                "initial.rebalance.delay.ms",
            );
            self.target.not_before = context.now.mono.after_ms(delay_ms.into());
        }
    }

    /// Moves a member as far as it can go. `owned` is what it reports, and `known` the epoch in its
    /// request.
    pub(super) fn reconcile(
        &mut self,
        context: &mut ShardContext<'_>,
        id: &str,
        owned: Option<&Partitions>,
        known: i32,
    ) {
        let Some(next) = self.next_assignment(id, owned, known) else { return };
        context.alarms.cancel(&self.revocation_alarm(id));
        if !next.revoking.is_empty() {
            self.await_revocation(context, id);
        }

        self.store(context, GroupRecord::CurrentAssignment(id.into(), Some(next)));
        if self.is_stable() {
            context.rebalance_ends(&self.id, self.members.len());
        }
    }

    pub(super) fn revocation_alarm(&self, id: &str) -> Alarm {
        Alarm::Revocation { group: self.id.clone(), member: id.into() }
    }

    /// Gives a member its rebalance timeout, unless that is running.
    pub(super) fn await_revocation(&self, context: &mut ShardContext<'_>, id: &str) {
        if !context.alarms.is_set(&self.revocation_alarm(id)) {
            context
                .alarm(self.revocation_alarm(id), self.members[id].metadata.rebalance_timeout_ms);
        }
    }

    fn session_ms(&self, context: &ShardContext<'_>, id: &str) -> i32 {
        let classic = self.members.get(id).and_then(|member| member.metadata.classic.as_ref());
        classic.map_or_else(
            || context.config.consumer.times_of(&self.id, self.protocol()).session_ms,
            |classic| classic.session_timeout_ms,
        )
    }

    pub(super) fn renew_session(&self, context: &mut ShardContext<'_>, id: &str) {
        context.alarm(
            Alarm::Session { group: self.id.clone(), member: id.into() },
            self.session_ms(context, id),
        );
    }

    pub(crate) fn session_ended(&mut self, context: &mut ShardContext<'_>, id: &str) {
        self.dismiss(
            context,
            id,
            &format!("session timeout of {} ms", self.session_ms(context, id)),
        );
    }

    /// Removes a member, if it is one.
    pub(crate) fn dismiss(&mut self, context: &mut ShardContext<'_>, id: &str, reason: &str) {
        if self.members.contains_key(id) {
            self.forget_member(context, id);
            self.outdate(context, &format!("member {id} left: {reason}"));
            if self.members.is_empty() {
                self.target = Target::default();
                self.emptied = Some(context.now.wall);
                context.rebalance_ends(&self.id, 0);
            }
        }
    }

    pub(super) fn forget_member(&mut self, context: &mut ShardContext<'_>, id: &str) {
        context.alarms.cancel(&Alarm::Session { group: self.id.clone(), member: id.into() });
        context.alarms.cancel(&self.revocation_alarm(id));
        self.target.partitions.remove(id);
        self.store(context, GroupRecord::CurrentAssignment(id.into(), None));
        self.store(context, GroupRecord::MemberMetadata(id.into(), None));
    }

    /// Returns what a member holds next, or `None` if that stays.
    pub(super) fn next_assignment(
        &self,
        id: &str,
        owned: Option<&Partitions>,
        known: i32,
    ) -> Option<CurrentAssignment> {
        let now = &self.members[id].assignment;
        let target = self.target_of(id);
        let still_has = |some: &Partitions| {
            !some.is_empty() && owned.is_none_or(|owned| !owned.is_disjoint(some))
        };
        if still_has(&now.revoking) || Some(now.epoch) == self.epoch && self.has_arrived(id) {
            return None;
        }

        let revoking = &now.assigned - target;
        if still_has(&revoking) && now.epoch > 0 {
            return Some(CurrentAssignment { assigned: &now.assigned & target, revoking, ..*now });
        }

        let is_free =
            |partition: &_| now.assigned.contains(partition) || self.is_free(id, *partition);
        let epoch = self.epoch?;
        let assigned = target.iter().copied().filter(is_free).collect();
        let previous_epoch = if epoch == now.epoch { now.previous_epoch } else { known };

        Some(CurrentAssignment { epoch, previous_epoch, assigned, revoking: Partitions::new() })
            .filter(|next| next != now)
    }

    /// Returns whether no other member keeps this one from taking a partition or a task.
    fn is_free(&self, id: &str, partition: Partition) -> bool {
        let has_no_owner = self.owners.get(&partition).is_none_or(|(owner, _)| owner == id);
        match self.kind {
            Kind::Consumer => has_no_owner,
            Kind::Share => true,
            Kind::Streams(_) => {
                let [_, standby] = both(partition);
                let process = self.members[id].metadata.process_id();
                (has_no_owner || partition == standby)
                    && !self.other_thread_holds(id, process, partition)
            }
        }
    }

    /// Returns whether a member of `process` other than `id` holds a task in either role. The
    /// threads of a process have one directory for the state of a task.
    fn other_thread_holds(&self, id: &str, process: &str, task: Partition) -> bool {
        let roles = both(task);
        self.members
            .iter()
            .filter(|(other, member)| member.metadata.process_id() == process && *other != id)
            .any(|(_, member)| roles.iter().any(|task| member.assignment.has(task)))
    }
}
