//! Blocks of producer ids: they come from the metadata log, so that no id is given out twice.

use std::collections::VecDeque;

use quipu_base::caller::ReplyTo;
use quipu_metadata::Metadata;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdResponse;
use quipu_step::peer::message::ToController;
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::transaction::init_failed;

/// The current block of producer ids, and the requests that wait for the next one.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    pub(crate) next: i64,
    pub(crate) end: i64,
    pub(crate) asked: bool,
    pub(crate) waiting: VecDeque<ReplyTo>,
}

impl ProducerIds {
    /// Takes the next id, or `None` if the block is used up.
    pub(crate) fn take(&mut self) -> Option<i64> {
        let id = (self.next < self.end).then_some(self.next)?;
        self.next += 1;
        Some(id)
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|to| !to.is_on(conn));
    }
}

impl Coordinators {
    /// Asks for the block again that was requested and has not arrived, if there is one.
    pub fn repeat_producer_id_request(&mut self, metadata: &Metadata) {
        if self.producer_ids.asked {
            self.ask_controller(ToController::ProducerIds(metadata.run()));
        }
    }

    /// Refuses the requests that wait for producer ids, since the requested block will not arrive.
    pub fn give_up_producer_ids(&mut self, metadata: &Metadata, step: &mut StepContext) {
        self.producer_ids.asked = false;
        for to in self.producer_ids.waiting.drain(..) {
            reply(metadata, step, to, init_failed(ErrorCode::COORDINATOR_NOT_AVAILABLE).into());
        }

        let refused = self.transactions.no_producer_ids();
        refused.into_iter().for_each(|answer| reply(metadata, step, answer.to, answer.response));
    }

    /// Requests the next block, unless that has happened already.
    pub(crate) fn ask_for_producer_ids(&mut self, metadata: &Metadata) {
        if !std::mem::replace(&mut self.producer_ids.asked, true) {
            self.repeat_producer_id_request(metadata);
        }
    }
}

pub(crate) fn granted(producer_id: i64) -> InitProducerIdResponse {
    InitProducerIdResponse { producer_id, ..Default::default() }
}
