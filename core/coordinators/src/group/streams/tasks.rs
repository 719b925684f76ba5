//! Tasks as partitions. Each subtopology has two ids in place of a topic's: for its active tasks,
//! and for its standby tasks.

use quipu_protocol::ids::TopicId;

/// A task in one of its roles.
pub(crate) type Task = (TopicId, i32);

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It processes the records.
    Active = 0,
    /// It keeps a copy of the state.
    Standby = 1,
}

impl Role {
    /// Returns the id of the subtopology at this place in the topology.
    pub(crate) fn of(self, at: usize) -> TopicId {
        TopicId(((at as u128) << 1 | self as u128).to_be_bytes())
    }
}

/// Returns the role and the place of the subtopology.
pub(crate) fn split(id: TopicId) -> (Role, usize) {
    let number = u128::from_be_bytes(id.0);
    (if number & 1 == 0 { Role::Active } else { Role::Standby }, (number >> 1) as usize)
}

/// Returns a task in both roles.
pub(crate) fn both(task: Task) -> [Task; 2] {
    let (id, index) = task;
    [Role::Active, Role::Standby].map(|role| (role.of(split(id).1), index))
}
