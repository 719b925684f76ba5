//! The latest changes of topics, so that a pattern subscription matches only the names that have
//! changed.

use std::collections::VecDeque;

/// The most changes that are remembered. A reader that is further behind looks at all topics.
const REMEMBERED: usize = 1_024;

/// A version of the topics, their sizes and the ACLs, and what has led to it.
#[derive(Debug, Default)]
pub struct TopicChanges {
    version: u64,
    /// For each of the latest versions, the topic that was created or deleted, if any.
    latest: VecDeque<Option<String>>,
}

impl TopicChanges {
    /// Returns a number that grows with each change.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Notes a change that has created or deleted a topic, or that leaves all names as they are.
    pub(crate) fn changed(&mut self, name: Option<String>) {
        if self.latest.len() == REMEMBERED {
            self.latest.pop_front();
        }

        self.latest.push_back(name);
        self.version += 1;
    }

    /// Notes a change that may concern any topic.
    pub(crate) fn all_changed(&mut self) {
        self.latest.clear();
        self.version += 1;
    }

    /// Returns the topics that were created or deleted after a version, or `None` if others may be
    /// concerned, too.
    pub fn names_since(&self, version: u64) -> Option<Vec<&str>> {
        let changes = usize::try_from(self.version.checked_sub(version)?).ok()?;
        let first = self.latest.len().checked_sub(changes)?;

        Some(self.latest.range(first..).flatten().map(String::as_str).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_known_only_back_to_a_change_of_all_topics() {
        let mut changes = TopicChanges::default();
        changes.changed(Some("a".into()));
        changes.all_changed();
        changes.changed(None);
        changes.changed(Some("b".into()));

        assert_eq!(changes.names_since(1), None);
        assert_eq!(changes.names_since(2), Some(vec!["b"]));
        assert_eq!(changes.names_since(4), Some(vec![]));
    }

    #[test]
    fn old_changes_are_forgotten() {
        let mut changes = TopicChanges::default();
        (0..=REMEMBERED).for_each(|_| changes.changed(None));

        assert_eq!(changes.names_since(0), None);
        assert_eq!(changes.names_since(1), Some(vec![]));
    }
}
