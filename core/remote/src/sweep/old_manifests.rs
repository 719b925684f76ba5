//! Which manifests stay.
//!
//! Every manifest within the delete delay can be restored, so an object stays as long as one of them may
//! name it. It is enough to ask the newest manifest that is as old as the delay: the horizon.

use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::ManifestId;

/// The manifests that always stay. The older one is for a restore that cannot read the newest.
const NEWEST_KEPT: usize = 2;
/// The delay has so many slots. Once a slot is over, only its last manifest stays, and those just before
/// and after a change of topics, configs, users or ACLs.
const SLOTS: i64 = 64;

/// The manifests of a cluster's own history, the oldest first.
pub(super) struct History<'a> {
    pub(super) ids: &'a [ManifestId],
    pub(super) delay_ms: i64,
    pub(super) now: Timestamp,
}

impl History<'_> {
    /// Returns the place of the horizon, if any manifest is that old.
    pub(super) fn horizon(&self) -> Option<usize> {
        if self.delay_ms == 0 {
            return self.ids.len().checked_sub(1);
        }

        // A manifest without a time, or with one that a wrong clock has given it, is as old as the next.
        let known = self.ids.iter().enumerate().filter_map(|(at, id)| Some((at, self.age_ms(id)?)));
        known.take_while(|(_, age_ms)| *age_ms >= self.delay_ms).last().map(|(at, _)| at)
    }

    /// Returns the manifests that are not needed, given the place of the horizon.
    pub(super) fn unneeded(&self, horizon: Option<usize>) -> Vec<ManifestId> {
        let slot_ms = (self.delay_ms / SLOTS).max(1);
        let slot = |at: usize| self.ids[at].stamp.map(|stamp| stamp.at.0 / slot_ms);
        let state = |at: usize| {
            self.ids[at].stamp.map(|it| (self.ids[at].generation, it.deletions, it.changes))
        };
        let is_thinned = |at: usize| {
            self.age_ms(&self.ids[at]).is_some_and(|age_ms| age_ms > slot_ms)
                && slot(at) == slot(at + 1)
                && at.checked_sub(1).is_some_and(|before| state(before) == state(at))
                && state(at) == state(at + 1)
        };

        let older = 0..self.ids.len().saturating_sub(NEWEST_KEPT);
        let unneeded =
            older.filter(|at| Some(*at) < horizon || Some(*at) > horizon && is_thinned(*at));
        unneeded.map(|at| self.ids[at]).collect()
    }

    fn age_ms(&self, id: &ManifestId) -> Option<i64> {
        id.stamp.map(|stamp| self.now.0.saturating_sub(stamp.at.0)).filter(|age_ms| *age_ms >= 0)
    }
}

#[test]
fn manifests_around_a_change_stay_for_the_delay() {
    use quipu_protocol::ids::Offset;
    use quipu_storage::remote::keys::Stamp;

    let id = |second: i64| {
        let stamp =
            Stamp { at: Timestamp(second * 1_000), deletions: 0, changes: u64::from(second > 503) };
        ManifestId { generation: 0, number: Offset(second), stamp: Some(stamp) }
    };
    let ids: Vec<ManifestId> = (0..1_000).map(id).collect();
    let history = History { ids: &ids, delay_ms: 640_000, now: Timestamp(1_000_000) };

    let unneeded = history.unneeded(history.horizon());
    let kept: Vec<i64> = (0..1_000).filter(|second| !unneeded.contains(&id(*second))).collect();

    assert_eq!(kept[..3], [360, 369, 379]);
    assert!(
        kept.windows(4).any(|it| it == [499, 503, 504, 509]) && kept.ends_with(&[997, 998, 999])
    );
    assert_eq!(kept.len(), 76);
}
