//! The pattern of ListTransactions (KIP-1152). Ids are matched a few at a time, so that other
//! requests do not wait for all of them.

use std::collections::BTreeMap;

use quipu_base::pattern::Pattern;
use quipu_protocol::wire::ErrorCode;

use crate::transaction::Id;

/// The most comparisons for the pattern of one request, beyond those that any pattern may have.
const MAX_STEPS: usize = 1 << 28;
/// The comparisons for each byte of an id that any pattern may have.
const FREE_STEPS_PER_BYTE: usize = 64;
/// The comparisons after which a slice ends. They take about 20 ms at worst.
const SLICE_STEPS: usize = 1 << 21;
/// The most comparisons for one id, which cannot be divided.
const MAX_STEPS_PER_ID: usize = 8 * SLICE_STEPS;

/// A pattern, and how far it was matched with the ids of a broker.
#[derive(Debug)]
pub(crate) struct IdFilter {
    pattern: Pattern,
    unmatched: Vec<Id>,
    verdicts: BTreeMap<Id, bool>,
}

impl IdFilter {
    /// Compiles a pattern for these ids. Fails if it is invalid, or would take too long.
    pub(crate) fn new(text: &str, ids: Vec<Id>) -> Result<IdFilter, ErrorCode> {
        // An id may contain line breaks, and `.*` must list it too.
        let pattern = Pattern::new(&format!("(?s){text}"));
        let pattern = pattern.map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)?;

        let bytes: usize = ids.iter().map(|id| id.len()).sum();
        let longest = ids.iter().map(|id| id.len()).max().unwrap_or(0);
        let steps = pattern.steps_per_byte();

        if bytes.saturating_mul(steps.saturating_sub(FREE_STEPS_PER_BYTE)) > MAX_STEPS
            || longest.saturating_mul(steps) > MAX_STEPS_PER_ID
        {
            return Err(ErrorCode::INVALID_REGULAR_EXPRESSION);
        }
        Ok(IdFilter { pattern, unmatched: ids, verdicts: BTreeMap::new() })
    }

    /// Matches the next slice of the ids. Returns whether all are matched.
    pub(crate) fn advance(&mut self) -> bool {
        let mut steps = 0;

        while steps < SLICE_STEPS
            && let Some(id) = self.unmatched.pop()
        {
            steps += id.len() * self.pattern.steps_per_byte().max(FREE_STEPS_PER_BYTE / 4);

            let matches = self.pattern.matches(&id);
            self.verdicts.insert(id, matches);
        }
        self.unmatched.is_empty()
    }

    /// Returns whether an id matches. It may have come after the request.
    pub(crate) fn matches(&self, id: &Id) -> bool {
        self.verdicts.get(id).copied().unwrap_or_else(|| self.pattern.matches(id))
    }
}

#[test]
fn costly_pattern_is_matched_in_many_slices() {
    let ids: Vec<Id> =
        (0..3_000).map(|number| Id::from(format!("{number:040}-app{number}"))).collect();
    let pattern: Vec<String> = (0..30).map(|number| format!(".*app{number}")).collect();
    let mut filter = IdFilter::new(&pattern.join("|"), ids.clone()).unwrap();

    let slices = 1 + std::iter::repeat_with(|| filter.advance()).take_while(|done| !done).count();
    assert!(slices >= 10, "{slices}");
    assert_eq!(ids.iter().filter(|id| filter.matches(id)).count(), 30);
}
