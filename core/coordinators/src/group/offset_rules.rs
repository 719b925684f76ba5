//! The committed offsets of a group of either protocol: which must stay, and when they expire.

use quipu_protocol::wire::ErrorCode;

use super::consumer::records::{GroupRecord, Kind};
use super::context::ShardContext;
use super::offsets;
use super::offsets::{InUse, Since};
use super::records::group_removed;
use super::state::Group;

impl Group {
    /// Returns the topics whose committed offsets cannot be deleted, because members read them.
    /// Fails if members may read any topic.
    pub(crate) fn topics_in_use(&self) -> Result<InUse<'_>, ErrorCode> {
        self.consumer.check_has_offsets()?;
        if self.consumer.is_active() {
            return Ok(self.consumer.subscribed().map_or(InUse::All, InUse::Topics));
        }
        self.classic.topics_in_use()
    }

    /// Returns from when on the group's offsets are kept for the retention time.
    pub(crate) fn retention_since(&self) -> Since<'_> {
        if self.consumer.is_active() {
            let emptied = self.consumer.emptied.filter(|_| self.is_empty());
            return emptied.map_or_else(
                || self.consumer.subscribed().map_or(Since::Never, Since::Commit),
                Since::Moment,
            );
        }

        self.classic.retention_since()
    }

    /// Deletes expired offsets, and the group if nothing else is left of it. A share group stays
    /// until it is deleted.
    pub(crate) fn expire(&self, context: &mut ShardContext<'_>) {
        if !context.config.clock_is_trusted || self.consumer.kind == Kind::Share {
            return;
        }

        let left = offsets::expire(context, &self.id, &self.retention_since());
        let idle = self.is_empty() && self.classic.roster.pending.is_empty();
        if !left && idle && !self.is_nothing() {
            self.delete(context);
        }
    }

    /// Deletes an empty group.
    pub(crate) fn delete(&self, context: &mut ShardContext<'_>) {
        context.record(if self.consumer.is_active() {
            GroupRecord::Epoch(None).encode(&self.id)
        } else {
            group_removed(&self.id)
        });

        if self.consumer.kind != Kind::Consumer {
            context.record(GroupRecord::Kind(Kind::Consumer).encode(&self.id));
        }
    }
}
