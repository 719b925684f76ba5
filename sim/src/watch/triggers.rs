//! Recognizes the triggers of faults in the effects of a broker.

use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_step::interface::Effect;
use quipu_step::peer::message::{PeerMessage, ToController};
use quipu_storage::ops::StoreOp;
use quipu_storage::remote::orders::RemoteWork;

use crate::committed_metadata::CommittedMetadata;
use crate::plan::trigger::Trigger;
use crate::scene::Scene;

/// Returns the trigger that an effect is, if any. `metadata` must have seen the effect.
pub(super) fn of_effect(
    scene: &Scene<'_>,
    metadata: &CommittedMetadata,
    effect: &Effect,
) -> Option<Trigger> {
    match effect {
        Effect::Store { op: StoreOp::Append { log: LogId::METADATA, .. }, .. } => {
            scene.broker.quorum().filter(|quorum| quorum.leads)?;

            let records = scene.written.iter().flat_map(|batch| metadata.records(batch));
            records.filter_map(|(_, record)| of_record(record)).min()
        }
        Effect::Store { op, .. } => of_write(scene, op),
        Effect::Send { message: PeerMessage::ToController(ToController::Isr(..)), .. } => {
            Some(Trigger::IsrProposal)
        }
        Effect::Reply { response: Response::Produce(_), .. } => Some(Trigger::Acknowledgement),
        Effect::Remote { order, .. } => matches!(
            order.work,
            RemoteWork::Upload(_) | RemoteWork::UploadShared { .. } | RemoteWork::PutManifest(..)
        )
        .then_some(Trigger::Upload),
        _ => None,
    }
}

fn of_record(record: &MetadataRecord) -> Option<Trigger> {
    match record {
        MetadataRecord::BrokerFenced { .. } => Some(Trigger::Fence),
        MetadataRecord::PartitionChanged { .. } => Some(Trigger::PartitionChange),
        MetadataRecord::QuorumFormed { .. } => Some(Trigger::VoterChange),
        _ => None,
    }
}

fn of_write(scene: &Scene<'_>, op: &StoreOp) -> Option<Trigger> {
    match op {
        StoreOp::Append { .. } if scene.written.iter().any(|batch| batch.is_marker) => {
            Some(Trigger::Marker)
        }
        StoreOp::Append { roll: true, .. } => Some(Trigger::Roll),
        StoreOp::Append { .. } => Some(Trigger::Append),
        StoreOp::Election { .. } => Some(Trigger::Vote),
        StoreOp::Truncate { .. } | StoreOp::Restart { .. } | StoreOp::Trim { .. } => {
            Some(Trigger::Truncation)
        }
        StoreOp::Replace { .. } => Some(Trigger::Compaction),
        StoreOp::Snapshot { .. } | StoreOp::Producers { .. } => Some(Trigger::Snapshot),
        StoreOp::Place(_) | StoreOp::Vacate { .. } | StoreOp::Remove { .. } => {
            Some(Trigger::Placement)
        }
        _ => None,
    }
}
