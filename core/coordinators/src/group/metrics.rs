//! The groups and their committed offsets for metrics, page by page.

use std::ops::Bound::{Included, Unbounded};

use quipu_protocol::ids::Offset;

use super::groups::Groups;

/// The place where the next page begins. The default is the beginning.
#[derive(Clone, Debug, Default)]
pub struct GroupCursor {
    shard: i32,
    group: String,
    topic: String,
    partition: i32,
}

/// A group with some of its committed offsets. The next page may begin with more of the same group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOffsets {
    /// The group id.
    pub id: String,
    /// The number of members.
    pub members: usize,
    /// The offsets by topic and partition, in that order.
    pub offsets: Vec<(String, i32, Offset)>,
}

impl Groups {
    /// Returns about `most` groups and offsets, and moves the cursor past them. Returns nothing at
    /// the end.
    pub fn offsets_page(&self, cursor: &mut GroupCursor, most: usize) -> Vec<GroupOffsets> {
        let from =
            std::mem::replace(cursor, GroupCursor { shard: i32::MAX, ..GroupCursor::default() });
        let mut page = Vec::new();
        let mut room = most.max(1);

        for shard in self.shards.led().filter(|shard| *shard >= from.shard) {
            let state = self.shards.state(shard);
            let first = if shard == from.shard { from.group.as_str() } else { "" };
            for (id, group) in state.groups.range::<str, _>((Included(first), Unbounded)) {
                let (first_topic, first_index) =
                    if **id == *from.group { (&*from.topic, from.partition) } else { ("", 0) };
                let topics = state.offsets.of(id).into_iter();
                let topics =
                    topics.flat_map(|all| all.range::<str, _>((Included(first_topic), Unbounded)));
                let mut offsets = topics.flat_map(|(topic, of)| {
                    let rest = of.range(if topic == first_topic { first_index } else { 0 }..);
                    rest.map(|(index, committed)| (topic.clone(), *index, Offset(committed.offset)))
                });
                let taken: Vec<_> = offsets.by_ref().take(room).collect();
                let next = offsets.next().or((room == 0).then(Default::default));

                room = room.saturating_sub(taken.len().max(1));
                page.push(GroupOffsets {
                    id: id.to_string(),
                    members: group.classic.roster.members.len() + group.consumer.members.len(),
                    offsets: taken,
                });
                if let Some((topic, partition, _)) = next {
                    *cursor = GroupCursor { shard, group: id.to_string(), topic, partition };
                    return page;
                }
            }
        }

        page
    }
}
