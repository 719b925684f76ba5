//! One group, which has the classic protocol or the consumer protocol at any time.

use super::classic::state::{ClassicGroup, State};
use super::consumer::records::Kind;
use super::consumer::state::ConsumerGroup;
use super::records::Id;

/// A group. Each protocol has a part with its own state. The methods of `Group` are those that
/// need both parts, because they may change the protocol or apply to either.
#[derive(Debug)]
pub(crate) struct Group {
    pub id: Id,
    pub classic: ClassicGroup,
    /// If this is active, `classic` is empty.
    pub consumer: ConsumerGroup,
}

impl Group {
    pub(crate) fn new(id: Id) -> Group {
        Group {
            classic: ClassicGroup::new(id.clone()),
            consumer: ConsumerGroup::new(id.clone()),
            id,
        }
    }

    /// Returns whether the group has no state that is worth keeping, apart from committed offsets.
    pub(crate) fn is_nothing(&self) -> bool {
        self.classic.stored.is_none()
            && !self.consumer.is_active()
            && self.consumer.kind == Kind::Consumer
            && self.is_empty()
            && self.classic.roster.pending.is_empty()
    }

    /// Returns whether the group has no members of either protocol.
    pub(crate) fn is_empty(&self) -> bool {
        self.classic.state == State::Empty && self.consumer.members.is_empty()
    }
}
