//! Where the transactions of the compacted ledger end. Clients never see a marker, and the cleaner
//! removes the evidence.

use quipu_client::TopicPartition;
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use super::Watch;
use crate::scene::Scene;
use crate::workload::transactional_processor::COMPACTED_LEDGER;

impl Watch {
    /// Notes the records that the markers of an append end. The model must have the append already.
    pub(super) fn note_markers(&mut self, scene: &Scene<'_>, effect: &Effect) {
        let Effect::Store { op: StoreOp::Append { log, .. }, .. } = effect else { return };
        let is_ledger = || {
            scene
                .broker
                .image()
                .topic_by_id(log.topic)
                .is_some_and(|topic| topic.name == COMPACTED_LEDGER)
        };

        for marker in scene.written.iter().filter(|batch| batch.is_marker && is_ledger()) {
            let partition = TopicPartition::new(COMPACTED_LEDGER, log.partition);
            let markers = self.markers.entry(partition).or_default();

            let batches = self.models[scene.server].logs[log].batches.iter().rev();
            let earlier = batches
                .filter(|batch| batch.base < marker.base && batch.producer == marker.producer);

            for offset in earlier
                .take_while(|batch| !batch.is_marker)
                .flat_map(|batch| batch.base..batch.next)
            {
                let newest = markers.entry(offset).or_insert(marker.base);
                *newest = marker.base.max(*newest);
            }
        }
    }
}
