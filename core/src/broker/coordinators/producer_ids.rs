//! Blocks of producer ids: they come from the metadata log, so that no id is given out twice.

use crate::broker::controller::decide::decide;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::to_controller;
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::cluster::producer_ids::{BLOCK, lowest_id};
use crate::cluster::records::MetadataRecord;
use crate::peer::message::ToController;
use crate::wire::ErrorCode;
use crate::wire::messages::init_producer_id::InitProducerIdResponse;

impl Coordinators {
    /// Refuses the requests that wait for producer ids, since the requested block will not arrive.
    pub(crate) fn give_up_producer_ids(&mut self, metadata: &Metadata, step: &mut StepContext) {
        for to in self.producer_ids.give_up() {
            reply(metadata, step, to, failed(ErrorCode::COORDINATOR_NOT_AVAILABLE).into());
        }

        let refused = self.transactions.no_producer_ids();
        refused.into_iter().for_each(|answer| reply(metadata, step, answer.to, answer.response));
    }
}

/// Returns the lowest producer id that this controller may allocate now.
pub(crate) fn lowest_producer_id(metadata_log: &MetadataLog, step: &StepContext) -> i64 {
    metadata_log.quorum().map_or(0, |quorum| lowest_id(quorum.epoch(), step.now.wall))
}

/// Requests the next block, unless that has happened already.
pub(crate) fn ask_for_producer_ids(
    metadata: &mut Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &mut Logs,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    if !std::mem::replace(&mut coordinators.producer_ids.asked, true) {
        if !metadata.is_alone() {
            return to_controller::send(
                metadata_log,
                step,
                ToController::ProducerIds(lifecycle.run()),
            );
        }

        let lowest = lowest_producer_id(metadata_log, step);
        let next = metadata.draft().next_producer_id().max(lowest) + BLOCK;
        decide(metadata, logs, step, vec![MetadataRecord::ProducerIdsAllocated { next }]);
    }
}

pub(crate) fn granted(producer_id: i64) -> InitProducerIdResponse {
    InitProducerIdResponse { producer_id, ..Default::default() }
}

pub(crate) fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() }
}
