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

    /// Lets a request wait for the next block.
    pub(crate) fn wait(&mut self, to: ReplyTo) {
        self.waiting.push_back(to);
    }

    /// Returns the requests that wait for ids, since the requested block will not arrive.
    pub(crate) fn give_up(&mut self) -> VecDeque<ReplyTo> {
        self.asked = false;
        std::mem::take(&mut self.waiting)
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
        for to in self.producer_ids.give_up() {
            reply(metadata, step, to, failed(ErrorCode::COORDINATOR_NOT_AVAILABLE).into());
        }

        let refused = self.transactions.no_producer_ids();
        refused.into_iter().for_each(|answer| reply(metadata, step, answer.to, answer.response));
    }
}

/// Requests the next block, unless that has happened already.
pub(crate) fn ask_for_producer_ids(metadata: &Metadata, coordinators: &mut Coordinators) {
    if !std::mem::replace(&mut coordinators.producer_ids.asked, true) {
        coordinators.repeat_producer_id_request(metadata);
    }
}

pub(crate) fn granted(producer_id: i64) -> InitProducerIdResponse {
    InitProducerIdResponse { producer_id, ..Default::default() }
}

pub(crate) fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() }
}
