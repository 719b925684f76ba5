//! Which offsets OffsetFetch reads, and whether its answer waits for the log to commit them.
//!
//! It normally reads the newest offsets, so that a client sees a commit that it has sent just
//! before. While the log cannot commit, it reads those at the high watermark, as Kafka does.

use std::borrow::Cow;

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_fetch::OffsetFetchRequestGroup;

use super::coordinator_shard::Shard;
use super::offsets::{ByTopic, offset_removed};
use super::state::Group;
use crate::coordinator::CoordinatorRecord;

/// The result of reading the offsets of a group.
pub(super) struct OffsetRead<'a> {
    pub offsets: Result<Cow<'a, ByTopic>, ErrorCode>,
    /// Whether the result depends on uncommitted records.
    pub must_wait: bool,
}

/// Reads the offsets of a group. `can_commit` returns whether its log has enough in-sync replicas.
pub(super) fn read<'a>(
    shard: &'a Shard,
    request: &OffsetFetchRequestGroup,
    require_stable: bool,
    can_commit: impl FnOnce() -> bool,
) -> OffsetRead<'a> {
    let id = request.group_id.as_str();
    let checked = shard.groups.get(id).map_or(Ok(()), |group| {
        group.consumer.check_fetch(request.member_id.as_deref(), request.member_epoch)
    });

    let depends_on_members = request.member_epoch >= 0 || checked.is_err();
    let is_settled = shard.offsets.is_settled(id) && (!depends_on_members || shard.is_settled(id));
    let takes_earlier = !is_settled && !depends_on_members && !require_stable && !can_commit();

    if takes_earlier && let Some(earlier) = shard.offsets.at_high_watermark(id) {
        return OffsetRead { offsets: Ok(earlier), must_wait: false };
    }

    let newest = shard.offsets.of(id).map_or_else(Cow::default, Cow::Borrowed);
    OffsetRead { offsets: checked.map(|()| newest), must_wait: !is_settled }
}

/// Returns whether a read with `require_stable` must prove that this coordinator still leads. A
/// transaction that begins at an older offset would process records twice. The generation fences
/// such a transaction of a member, but nothing does in a group without members.
pub(super) fn needs_barrier(shard: &Shard, group: &str) -> bool {
    shard.groups.get(group).is_none_or(Group::is_empty)
}

/// Returns a record that changes nothing. Only the current leader can commit it.
pub(super) fn barrier() -> CoordinatorRecord {
    offset_removed("", "", -1)
}
