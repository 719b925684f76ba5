//! How far a member has restored the state of tasks, as it reports for StreamsGroupDescribe.

use std::collections::BTreeMap;

use quipu_protocol::wire::messages::streams_group_heartbeat::TaskOffset;

use super::layout::Layout;
use super::topology::Topology;

/// The last report of a member. It is not stored: members repeat it.
#[derive(Debug, Default)]
pub(crate) struct TaskOffsets {
    /// The offsets that it has reached in the changelogs.
    pub reached: Vec<TaskOffset>,
    /// The ends of the changelogs.
    pub ends: Vec<TaskOffset>,
}

/// Returns one offset for each task that exists, so that the topology bounds a report's memory.
pub(super) fn of_known_tasks(
    reported: Vec<TaskOffset>,
    topology: &Topology,
    layout: &Layout,
) -> Vec<TaskOffset> {
    let known = reported.into_iter().filter_map(|task| {
        let at = topology.parts.binary_search_by(|part| part.id.cmp(&task.subtopology_id)).ok()?;
        let (count, _) = layout.tasks.get(at)?;

        (0..*count).contains(&task.partition).then_some(((at, task.partition), task))
    });

    known.collect::<BTreeMap<_, _>>().into_values().collect()
}
