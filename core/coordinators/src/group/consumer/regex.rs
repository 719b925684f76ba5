//! Finds the topics of a regular expression, a few with each heartbeat. The engine takes time
//! linear in a name. After a whole pass, only the names of new and deleted topics are matched.

use std::collections::BTreeSet;

use quipu_base::pattern::{Pattern, PatternError};

use crate::coordinator::GroupTopics;

/// The most bytes of topic names that one heartbeat matches.
const BYTES_AT_ONCE: usize = 8 << 10;
/// The most comparisons of one heartbeat, unless a single name needs more.
const STEPS_AT_ONCE: usize = 16 << 20;

/// The error for a subscription that does not compile.
#[derive(Debug, thiserror::Error)]
#[error("The subscription is not a valid regular expression: {0}.")]
pub(super) struct InvalidRegex(PatternError);

/// An expression, and the topics that it matches.
#[derive(Debug)]
pub(crate) struct RegexScan {
    regex: Pattern,
    /// The result of the last whole pass.
    pub topics: Option<BTreeSet<String>>,
    /// The version of the metadata when the newest pass began, or up to which its result was
    /// updated since.
    version: Option<u64>,
    /// The next name and the matches so far, during a pass.
    pass: Option<(String, BTreeSet<String>)>,
}

impl RegexScan {
    /// Compiles an expression that must match whole names.
    pub(super) fn new(pattern: &str) -> Result<RegexScan, InvalidRegex> {
        let regex = Pattern::new(pattern).map_err(InvalidRegex)?;
        Ok(RegexScan { regex, topics: None, version: None, pass: None })
    }

    pub(super) fn is_under_way(&self) -> bool {
        self.pass.is_some()
    }

    /// Continues a pass, or catches up with changed metadata. Returns whether the result may have
    /// changed.
    pub(super) fn advance(&mut self, topics: &dyn GroupTopics) -> bool {
        let bytes_at_once = BYTES_AT_ONCE.min(STEPS_AT_ONCE / self.regex.steps_per_byte());

        if self.pass.is_none() {
            let before = self.version.replace(topics.version());
            if before == self.version {
                return false;
            }

            let changed = before.and_then(|version| topics.changed_since(version));
            let is_few = |names: &Vec<&str>| {
                names.iter().map(|name| name.len()).sum::<usize>() <= bytes_at_once
            };
            if let Some(names) = changed.filter(is_few) {
                return self.match_again(&names, topics);
            }
        }

        let (first, mut found) = self.pass.take().unwrap_or_default();
        let mut bytes = 0;
        for name in topics.names_from(&first) {
            bytes += name.len();
            if bytes > bytes_at_once && bytes > name.len() {
                self.pass = Some((name.into(), found));
                return false;
            }

            if self.regex.matches(name) && topics.is_visible(name) {
                found.insert(name.into());
            }
        }
        self.topics = Some(found);
        true
    }

    /// Updates the result for these names. Returns whether it has changed.
    fn match_again(&mut self, names: &[&str], topics: &dyn GroupTopics) -> bool {
        let found = self.topics.get_or_insert_default();
        let mut has_changed = false;

        for name in names.iter().filter(|name| self.regex.matches(name)) {
            has_changed |= if topics.id(name).is_some() && topics.is_visible(name) {
                found.insert((*name).into())
            } else {
                found.remove(*name)
            };
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::coordinator::TopicView;
    use quipu_protocol::ids::TopicId;

    /// Topics that remember their changes, and count the passes over all of them.
    #[derive(Default)]
    struct Topics {
        names: BTreeSet<&'static str>,
        changes: Vec<&'static str>,
        passes: Cell<usize>,
    }

    impl Topics {
        /// Creates a topic, or deletes it if it exists.
        fn toggle(&mut self, name: &'static str) {
            if !self.names.remove(name) {
                self.names.insert(name);
            }
            self.changes.push(name);
        }
    }

    impl TopicView for Topics {
        fn partitions(&self, topic: &str) -> Option<i32> {
            self.names.contains(topic).then_some(1)
        }
    }

    impl GroupTopics for Topics {
        fn version(&self) -> u64 {
            self.changes.len() as u64
        }

        fn changed_since(&self, version: u64) -> Option<Vec<&str>> {
            Some(self.changes[version as usize..].to_vec())
        }

        fn id(&self, name: &str) -> Option<TopicId> {
            self.names.contains(name).then_some(TopicId([1; 16]))
        }

        fn name(&self, _: TopicId) -> Option<&str> {
            None
        }

        fn names_from<'a>(&'a self, first: &'a str) -> Box<dyn Iterator<Item = &'a str> + 'a> {
            self.passes.set(self.passes.get() + 1);
            Box::new(self.names.iter().copied().filter(move |name| *name >= first))
        }

        fn is_visible(&self, name: &str) -> bool {
            name != "a-hidden"
        }

        fn is_in_rack(&self, _: (TopicId, i32), _: &str) -> bool {
            false
        }
    }

    #[test]
    fn changes_are_matched_without_another_pass() {
        let mut topics = Topics::default();
        let mut scan = RegexScan::new("a.*").unwrap();
        topics.toggle("a1");
        assert!(scan.advance(&topics));

        topics.toggle("b");
        topics.toggle("a-hidden");
        assert!(!scan.advance(&topics));

        topics.toggle("a1");
        topics.toggle("a2");
        assert!(scan.advance(&topics));

        assert_eq!(scan.topics, Some(["a2".to_owned()].into()));
        assert_eq!(topics.passes.get(), 1);
    }
}
