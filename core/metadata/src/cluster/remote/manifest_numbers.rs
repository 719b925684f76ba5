//! The numbers of manifests. Before feature level 14, metadata that went back in time made them skip
//! those of the manifests that it had lost. Since then, such a cluster begins a new generation.

use std::ops::RangeInclusive;

use quipu_protocol::ids::Offset;
use serde::{Deserialize, Serialize};

/// The most losses of metadata that are told apart. The oldest ones count as one.
const MAX_LOSSES: usize = 16;

/// How the end of the metadata gives the number of its manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestNumbers {
    /// What is added to the end of the metadata.
    lead: i64,
    /// The numbers that were skipped after each loss, the oldest first.
    skipped: Vec<RangeInclusive<Offset>>,
}

impl ManifestNumbers {
    /// Returns the number for the metadata with this end.
    pub fn at(&self, position: Offset) -> Offset {
        Offset(position.0.saturating_add(self.lead))
    }

    /// Returns the end of the metadata that a manifest with this number has at least.
    pub fn position_of(&self, number: Offset) -> Offset {
        Offset(number.0.saturating_sub(self.lead))
    }

    pub(super) fn forget_abandoned(&mut self) {
        self.skipped.clear();
    }

    /// Returns whether a manifest has metadata that was lost.
    pub fn is_abandoned(&self, number: Offset) -> bool {
        self.skipped.iter().any(|skipped| skipped.contains(&number))
    }

    /// Goes on above a number that is ahead of the record at `at`. It can only come from lost metadata.
    pub(super) fn overtake(&mut self, at: Offset, found: Offset) {
        let own = self.at(at);
        self.lead = self.lead.saturating_add(found - own);
        self.skipped.push(Offset(own.0 + 1)..=found);

        if self.skipped.len() > MAX_LOSSES {
            let oldest = self.skipped.remove(0);
            self.skipped[0] = *oldest.start()..=*self.skipped[0].end();
        }
    }
}

#[test]
fn only_a_manifest_ahead_of_the_controller_is_abandoned() {
    let mut numbers = ManifestNumbers::default();
    numbers.overtake(Offset(20), Offset(50));

    assert_eq!(numbers.at(Offset(21)), Offset(51));
    assert_eq!(
        [20, 21, 50, 51].map(|it| numbers.is_abandoned(Offset(it))),
        [false, true, true, false]
    );
}

#[test]
fn manifests_stay_abandoned_after_further_losses() {
    let mut numbers = ManifestNumbers::default();
    let mut abandoned = Vec::new();

    for at in (1..40).map(|loss| Offset(loss * 10)) {
        let own = numbers.at(at);
        abandoned.push(Offset(own.0 + 5));
        numbers.overtake(at, Offset(own.0 + 5));

        assert!(abandoned.iter().all(|number| numbers.is_abandoned(*number)));
        assert!(!numbers.is_abandoned(own));
    }
    assert_eq!(numbers.skipped.len(), MAX_LOSSES);
}
