//! The assignor of share groups, in which several members may get the same partition.

use super::records::Partitions;
use crate::group::consumer::assignors::Subscribed;

/// Gives each partition a member, and each member a partition of each of its topics.
pub(super) fn shared(topics: &[Subscribed], members: usize) -> Vec<Partitions> {
    let mut out = vec![Partitions::new(); members];
    let mut context = 0;
    for Subscribed { id, partitions, members } in topics {
        for index in (0..*partitions).cycle().take(members.len().max(*partitions as usize)) {
            out[members[context % members.len()]].insert((*id, index));
            context += 1;
        }
    }

    out
}
