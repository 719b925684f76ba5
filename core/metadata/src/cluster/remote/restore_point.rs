//! The restore point: the time until which the store has all records.

use quipu_protocol::time::Timestamp;
use quipu_storage::remote::manifest::ManifestHead;

use crate::cluster::image::MetadataImage;

impl MetadataImage {
    /// Returns the restore point of a manifest with this metadata, if the cluster makes copies.
    pub fn restore_point(&self, head: ManifestHead) -> Option<Timestamp> {
        let store = &self.remote.store;
        if head.interval_ms == 0 {
            return None;
        }
        if store.announced.is_none() {
            return Some(Timestamp(head.written_at.0.saturating_sub(head.interval_ms)));
        }

        // A partition without a leader is copied no further than its last leader has said.
        let lacks_leader = self.partitions().any(|(.., state)| state.leader.is_none());
        let brokers = self.brokers().iter().filter(|(_, it)| !it.is_controller_only());
        let leading = brokers.filter(|(_, it)| it.is_active() || lacks_leader);

        let before = store.restore_point().unwrap_or_default();
        let reports = leading.map(|(id, _)| store.copied_until.get(id).copied().unwrap_or(before));
        Some(reports.min().unwrap_or(before).min(head.written_at))
    }
}
