//! Work that waits until a coordinator's log is committed up to an offset.

use std::collections::{BTreeMap, VecDeque};

use quipu_protocol::ids::{LogId, Offset};

/// The items that wait for each log, oldest first, each with the log end offset that it needs.
#[derive(Debug)]
pub(crate) struct CommitQueues<T>(BTreeMap<LogId, VecDeque<(Offset, T)>>);

impl<T> CommitQueues<T> {
    pub(crate) fn new() -> CommitQueues<T> {
        CommitQueues(BTreeMap::new())
    }

    pub(crate) fn push(&mut self, log: LogId, end: Offset, item: T) {
        self.0.entry(log).or_default().push_back((end, item));
    }

    pub(crate) fn len(&self, log: LogId) -> usize {
        self.0.get(&log).map_or(0, VecDeque::len)
    }

    /// Takes the oldest item of a log, if the high watermark has reached it.
    pub(crate) fn next_committed(&mut self, log: LogId, high: Offset) -> Option<T> {
        let (_, item) = self.0.get_mut(&log)?.pop_front_if(|(end, _)| *end <= high)?;
        Some(item)
    }

    /// Takes all items of a log that this broker no longer leads.
    pub(crate) fn remove(&mut self, log: LogId) -> Vec<T> {
        self.0.remove(&log).into_iter().flatten().map(|(_, item)| item).collect()
    }
}
