//! The ages of the tombstones of a single broker, by its own wall clock.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;

use super::keyed_records::Change;
use crate::claims::Verdict;

/// When tombstones were appended.
#[derive(Default)]
pub(super) struct TombstoneAges {
    appended_at_ms: BTreeMap<(LogId, i64), i64>,
    now_ms: i64,
    /// Whether the clock has ever gone back. Ages mean nothing then.
    has_gone_back: bool,
}

impl TombstoneAges {
    pub(super) fn set_time(&mut self, now_ms: i64) {
        self.has_gone_back |= now_ms < self.now_ms;
        self.now_ms = now_ms;
    }

    /// Notes the tombstones among these changes. If an offset is used again, the first time counts.
    pub(super) fn note_appended(&mut self, log: LogId, changes: &[Change]) {
        for tombstone in changes.iter().filter(|change| change.deletes) {
            self.appended_at_ms.entry((log, tombstone.offset)).or_insert(self.now_ms);
        }
    }

    /// Checks that the tombstone at an offset is at least `kept_ms` old.
    pub(super) fn may_be_removed(&self, log: LogId, offset: i64, kept_ms: i64) -> Verdict {
        let age_ms = self.appended_at_ms.get(&(log, offset)).map(|at| self.now_ms - at);

        match age_ms.filter(|age_ms| *age_ms < kept_ms && !self.has_gone_back) {
            Some(age_ms) => Err(format!(
                "the tombstone at offset {offset} is removed after {age_ms} of {kept_ms} ms"
            )),
            None => Ok(()),
        }
    }
}

#[test]
fn tombstone_stays_for_its_time_unless_the_clock_went_back() {
    let log = LogId::METADATA;
    let mut ages = TombstoneAges::default();
    ages.set_time(100);
    ages.note_appended(log, &[Change { offset: 4, key: 1, deletes: true }]);

    ages.set_time(150);
    assert!(ages.may_be_removed(log, 4, 51).is_err());
    assert!(ages.may_be_removed(log, 4, 50).is_ok());

    ages.set_time(149);
    assert!(ages.may_be_removed(log, 4, 51).is_ok());
}
