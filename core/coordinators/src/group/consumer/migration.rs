//! Changes the kind of a group. Between classic and consumer, its members keep their partitions;
//! otherwise it must be empty.
//!
//! A failover may keep only the first records of a decision. So the record with the epoch says
//! which kind a group is, and is written after all that the new kind needs, and before the
//! tombstones of the old one.

use quipu_base::config::group_protocols::Protocol;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::consumer_protocol::decode_assignment;

use super::classic_members::{encoded, member_metadata, with_ids};
use super::records::{CurrentAssignment, GroupRecord, Kind, Partitions};
use super::state::{ConsumerMember, Target};
use crate::coordinator::GroupTopics;
use crate::group::classic::state::State;
use crate::group::classic::subscription::CONSUMER;
use crate::group::context::ShardContext;
use crate::group::records::{Id, StoredGroup, StoredMember, group_removed, group_stored};
use crate::group::state::Group;

impl Group {
    /// Checks that a member of this protocol fits the group. An empty group changes its kind,
    /// unless a share group is involved.
    pub(super) fn check_kind(
        &self,
        context: &ShardContext<'_>,
        protocol: Protocol,
        kind: Option<&Kind>,
    ) -> Result<(), ApiError> {
        let own = self.consumer.protocol();
        let is_new = self.is_nothing() && !context.offsets.has_any(&self.id);
        let name = if self.consumer.is_active() { own.name() } else { "classic" };
        let refused = |advice| {
            Err((
                ErrorCode::GROUP_ID_NOT_FOUND,
                format!("This is a {name} group, not a {} group; {advice}.", protocol.name()),
            ))
        };

        let invalid = |why: &str| Err((ErrorCode::STREAMS_INVALID_TOPOLOGY, why.into()));
        match kind.filter(|kind| **kind != self.consumer.kind) {
            _ if own != protocol && !is_new && [own, protocol].contains(&Protocol::Share) => {
                refused("take another group.id")
            }
            _ if own != protocol && !self.is_empty() => refused("stop its members first"),
            Some(_) if !self.is_empty() => {
                invalid("The group runs another topology; stop all its members first.")
            }
            Some(kind)
                if GroupRecord::Kind(kind.clone()).encode(&self.id).bytes()
                    > context.config.max_record_bytes() =>
            {
                invalid("The topology exceeds max.message.bytes of __consumer_offsets.")
            }
            _ => Ok(()),
        }
    }

    /// Makes this a group of a kind that fits, unless it is one.
    pub(super) fn upgrade(
        &mut self,
        context: &mut ShardContext<'_>,
        kind: Kind,
        topics: &dyn GroupTopics,
    ) -> Result<(), ApiError> {
        let members = match self.classic.state {
            State::Empty => Vec::new(),
            _ if !context.config.consumer.upgrades => {
                let why = "This is a classic group, and group.consumer.migration.policy forbids its \
                           upgrade; stop its members first.";
                return Err((ErrorCode::GROUP_ID_NOT_FOUND, why.into()));
            }
            State::Stable => self.as_consumers(topics).ok_or_else(|| {
                let why = format!(
                    "Cannot upgrade classic group {} to consumer group because an unsupported custom \
                     assignor is in use. Please refer to the documentation or switch to a default \
                     assignor before re-attempting the upgrade.",
                    quoted(&self.id)
                );
                (ErrorCode::GROUP_ID_NOT_FOUND, why)
            })?,
            _ => {
                return Err((
                    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                    "The classic members are rebalancing; try again.".into(),
                ));
            }
        };

        self.become_kind(context, kind, members);
        Ok(())
    }

    /// Stores the kind. A classic group is replaced by one with these members.
    pub(crate) fn become_kind(
        &mut self,
        context: &mut ShardContext<'_>,
        kind: Kind,
        members: Vec<(String, ConsumerMember)>,
    ) {
        if kind != self.consumer.kind {
            self.consumer.store(context, GroupRecord::Kind(kind));
        }

        if self.consumer.is_active() {
            return;
        }

        for (id, ConsumerMember { metadata, assignment }) in members {
            self.consumer.store(context, GroupRecord::MemberMetadata(id.clone(), Some(metadata)));
            self.consumer.store(context, GroupRecord::CurrentAssignment(id, Some(assignment)));
        }

        self.consumer.store(context, GroupRecord::Epoch(Some(self.classic.generation.max(1))));
        if self.classic.stored.is_some() {
            context.record(group_removed(&self.id));
            context.note(
                &self.id,
                format!("the group uses the {} protocol now", self.consumer.protocol().name()),
            );
        }

        context.alarms.cancel(&self.classic.sync_alarm());
        self.classic.start_over();
    }

    /// Returns the members of a stable classic group, or `None` if the coordinator cannot take over
    /// from their assignor.
    fn as_consumers(&self, topics: &dyn GroupTopics) -> Option<Vec<(String, ConsumerMember)>> {
        self.classic.roster.protocol_type.as_ref().filter(|kind| *kind == CONSUMER)?;
        let mut all = Vec::new();
        let mut taken = Partitions::new();

        for (id, member) in &self.classic.roster.members {
            let (metadata, revoking) = member_metadata(member, topics)?;
            let bytes = self.classic.assignment(id);
            let given = if bytes.is_empty() {
                Default::default()
            } else {
                decode_assignment(&bytes).ok()?.1
            };

            let assigned = with_ids(
                given.assigned_partitions.into_iter().map(|t| (t.topic, t.partitions)),
                topics,
            );
            if given.user_data.is_some_and(|bytes| !bytes.is_empty())
                || !assigned.iter().all(|p| taken.insert(*p))
            {
                return None;
            }

            let assignment = CurrentAssignment {
                epoch: self.classic.generation,
                previous_epoch: 0,
                assigned,
                revoking,
            };

            all.push((id.to_string(), ConsumerMember { metadata, assignment }));
        }

        // A cooperative member may still have what it reported, if its leader gave that to nobody.
        all.iter_mut()
            .for_each(|(_, member)| member.assignment.revoking.retain(|p| taken.insert(*p)));
        Some(all)
    }

    /// Makes this a classic group if it is stable and has no other members. Returns whether it did.
    pub(crate) fn downgrade(
        &mut self,
        context: &mut ShardContext<'_>,
        topics: &dyn GroupTopics,
    ) -> bool {
        let is_due = self.consumer.members.values().all(|m| m.metadata.classic.is_some())
            && self.consumer.is_stable()
            && self.consumer.kind != Kind::Share;
        let Some(stored) = is_due.then(|| self.as_classic(context, topics)).flatten() else {
            return false;
        };

        let record = group_stored(&self.id, &stored);
        if record.bytes() > context.config.max_record_bytes() {
            return false;
        }

        context.record(record);
        self.consumer.store(context, GroupRecord::Epoch(None));
        self.classic.stored = Some(stored);
        self.consumer.target = Target::default();
        self.take_over(context);

        if self.classic.state == State::Stable {
            self.classic.prepare_rebalance(
                context,
                "only classic members are left, and their assignor takes over",
            );
        }

        true
    }

    fn as_classic(
        &self,
        context: &ShardContext<'_>,
        topics: &dyn GroupTopics,
    ) -> Option<StoredGroup> {
        let offered = self
            .consumer
            .members
            .values()
            .take(1)
            .flat_map(|m| &m.metadata.classic)
            .flat_map(|c| &c.protocols);

        let protocol = offered.map(|(name, _)| name).find(|name| self.consumer.all_speak(name));
        let members =
            self.consumer.members.iter().map(|(id, ConsumerMember { metadata, assignment })| {
                let classic = metadata.classic.as_ref()?;
                let member = StoredMember {
                    instance: metadata.instance.as_deref().map(Id::from),
                    client_id: metadata.client_id.clone(),
                    client_host: metadata.client_host.clone(),
                    rebalance_timeout_ms: metadata.rebalance_timeout_ms,
                    session_timeout_ms: classic.session_timeout_ms,
                    subscription: classic
                        .protocols
                        .iter()
                        .find(|(name, _)| Some(name) == protocol)?
                        .1
                        .clone(),
                    assignment: encoded(&assignment.assigned, |id| topics.name(id).map(Into::into)),
                };

                Some((Id::from(id.as_str()), member))
            });

        let generation = self.consumer.epoch?;
        let members = members.collect::<Option<_>>()?;
        let protocol_type = Some(CONSUMER.into());
        let protocol = protocol.cloned();
        Some(StoredGroup {
            protocol_type,
            generation,
            protocol,
            leader: None,
            since: Some(context.now.wall),
            members,
        })
    }

    /// Starts the timers of a group of either kind from its records, and removes what is left of
    /// the other kind.
    pub(crate) fn take_over(&mut self, context: &mut ShardContext<'_>) {
        if !self.consumer.is_active() {
            while let Some(id) = self.consumer.members.keys().next().cloned() {
                self.consumer.forget_member(context, &id);
            }
            if self.consumer.kind != Kind::Consumer {
                self.consumer.store(context, GroupRecord::Kind(Kind::Consumer));
            }
            return self.classic.resume(context);
        }

        if self.classic.stored.is_some() {
            context.record(group_removed(&self.id));
        }

        for (id, member) in &self.consumer.members {
            self.consumer.renew_session(context, id);
            if !member.assignment.revoking.is_empty() {
                self.consumer.await_revocation(context, id);
            }
        }
    }
}
