//! Which members may commit and fetch the offsets of a group, by their member epochs.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_commit::OffsetCommitRequest;

use super::records::Kind;
use super::state::ConsumerGroup;
use crate::coordinator::GroupTopics;

impl ConsumerGroup {
    /// Checks that the group has committed offsets: a share group has none.
    pub(crate) fn check_has_offsets(&self) -> Result<(), ErrorCode> {
        if self.kind == Kind::Share { Err(ErrorCode::GROUP_ID_NOT_FOUND) } else { Ok(()) }
    }

    /// Returns whether the group has this member, and it does not use the classic protocol.
    pub(crate) fn has_own_member(&self, id: &str) -> bool {
        self.members.get(id).is_some_and(|member| member.metadata.classic.is_none())
    }

    /// Checks who commits offsets. An older epoch is enough for partitions that the member has held
    /// since then (KIP-1251).
    pub(crate) fn check_commit(
        &self,
        request: &OffsetCommitRequest,
        in_transaction: bool,
        topics: &dyn GroupTopics,
    ) -> Result<(), ErrorCode> {
        self.check_has_offsets()?;
        let id = &request.member_id;
        let epoch = request.generation_id_or_member_epoch;

        if epoch < 0
            && (self.members.is_empty()
                || in_transaction && id.is_empty() && request.group_instance_id.is_none())
        {
            return Ok(());
        }

        let member = self.members.get(id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        let has_held = |name: &str, index| {
            let topic =
                self.topology().map_or(topics.id(name), |topology| topology.reader_of(name));
            let held = topic.and_then(|topic| self.owners.get(&(topic, index)));
            held.is_some_and(|(owner, since)| {
                owner == id && (*since..member.assignment.epoch).contains(&epoch)
            })
        };

        let has_held_all = || {
            request
                .topics
                .iter()
                .all(|t| t.partitions.iter().all(|p| has_held(&t.name, p.partition_index)))
        };

        match () {
            () if epoch >= 0 && (epoch == member.assignment.epoch || has_held_all()) => Ok(()),
            () if member.metadata.classic.is_some() => Err(ErrorCode::ILLEGAL_GENERATION),
            () => Err(ErrorCode::STALE_MEMBER_EPOCH),
        }
    }

    /// Checks who fetches offsets. Administrators and classic members name no epoch.
    pub(crate) fn check_fetch(&self, id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        self.check_has_offsets()?;
        match id.and_then(|id| self.members.get(id)) {
            _ if epoch < 0 || !self.is_active() => Ok(()),
            Some(member)
                if member.assignment.epoch == epoch || member.metadata.classic.is_some() =>
            {
                Ok(())
            }
            Some(_) => Err(ErrorCode::STALE_MEMBER_EPOCH),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }
}
