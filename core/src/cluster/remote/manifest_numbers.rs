//! The numbers of manifests. A restore takes the highest, so they must grow even if the metadata goes
//! back in time.

use serde::{Deserialize, Serialize};

use crate::ids::Offset;

/// How the end of the metadata gives the number of its manifest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestNumbers {
    /// What is added to the end of the metadata.
    lead: i64,
    /// The last numbers that were skipped: those after the first of these, up to the second.
    skipped: (Offset, Offset),
}

impl ManifestNumbers {
    /// Returns the number for the metadata with this end.
    pub fn at(&self, position: Offset) -> Offset {
        Offset(position.0.saturating_add(self.lead))
    }

    /// Returns whether a manifest has metadata that was lost.
    pub fn is_abandoned(&self, number: Offset) -> bool {
        self.skipped.0 < number && number <= self.skipped.1
    }

    /// Goes on above a number that the remote storage had before the record at `at` was decided. If
    /// that is ahead of the record, it can only come from lost metadata.
    pub(super) fn overtake(&mut self, at: Offset, found: Offset) {
        let own = self.at(at);

        if found > own {
            self.lead = self.lead.saturating_add(found - own);
            self.skipped = (own, found);
        }
    }
}

#[test]
fn only_a_manifest_ahead_of_the_controller_is_abandoned() {
    let mut numbers = ManifestNumbers::default();
    numbers.overtake(Offset(20), Offset(20));
    assert_eq!(numbers, ManifestNumbers::default());

    numbers.overtake(Offset(20), Offset(50));
    assert_eq!(numbers.at(Offset(21)), Offset(51));
    assert_eq!(
        [20, 21, 50, 51].map(|it| numbers.is_abandoned(Offset(it))),
        [false, true, true, false]
    );
}
