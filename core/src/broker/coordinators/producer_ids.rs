//! InitProducerId: producer ids come in blocks from the metadata log, and no id is given out twice.

use std::collections::VecDeque;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::step_context::StepContext;
use crate::cluster::producer_ids::{BLOCK, lowest_id};
use crate::cluster::records::MetadataRecord;
use crate::ids::ConnId;
use crate::peer::message::ToController;
use crate::wire::error::ErrorCode;
use crate::wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use crate::wire::version_flags::VersionFlags;

/// The current block of producer ids, and the requests that wait for the next one.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    next: i64,
    end: i64,
    asked: bool,
    waiting: VecDeque<Caller>,
}

impl ProducerIds {
    /// Takes the next id, or `None` if the block is used up.
    pub(crate) fn take(&mut self) -> Option<i64> {
        let id = (self.next < self.end).then_some(self.next)?;
        self.next += 1;
        Some(id)
    }

    /// Returns whether a block was requested that has not arrived yet.
    pub(crate) fn is_asked(&self) -> bool {
        self.asked
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|to| to.conn != conn);
    }

    /// Refuses the requests that wait for ids, since the requested block will not arrive.
    pub(crate) fn give_up(&mut self, step: &mut StepContext) {
        self.asked = false;
        for to in self.waiting.drain(..) {
            step.reply(to, failed(ErrorCode::COORDINATOR_NOT_AVAILABLE).into());
        }
    }
}

impl Cluster {
    /// Returns the lowest producer id that this controller may allocate now.
    pub(crate) fn lowest_producer_id(&self, step: &StepContext) -> i64 {
        self.quorum.as_ref().map_or(0, |quorum| lowest_id(quorum.epoch(), step.now.wall))
    }
}

impl Broker {
    /// Handles InitProducerId. The transaction coordinator answers requests with a transactional
    /// id.
    pub(crate) fn init_producer_id(
        &mut self,
        step: &mut StepContext,
        (to, version_flags): (Caller, VersionFlags),
        request: InitProducerIdRequest,
    ) {
        if request.transactional_id.as_ref().is_some_and(|id| !id.is_empty()) {
            return match self.cluster.check_transactions() {
                Ok(()) => self.transaction_request(step, to, version_flags, request.into()),
                Err((code, why)) => {
                    step.warn(format!("InitProducerId with a transactional id refused: {why}"));
                    step.reply(to, failed(code).into());
                }
            };
        }
        if request.transactional_id.is_some() {
            return step.reply(to, failed(ErrorCode::INVALID_REQUEST).into());
        }
        // A producer that continues sends both its id and its epoch.
        if (request.producer_id < 0) != (request.producer_epoch < 0) {
            return step.reply(to, failed(ErrorCode::INVALID_REQUEST).into());
        }
        match self.coordinators.producer_ids.take() {
            Some(id) => step.reply(to, granted(id).into()),
            None => {
                self.coordinators.producer_ids.waiting.push_back(to);
                self.ask_for_producer_ids(step);
            }
        }
    }

    /// Requests the next block, unless that has happened already.
    pub(crate) fn ask_for_producer_ids(&mut self, step: &mut StepContext) {
        if !std::mem::replace(&mut self.coordinators.producer_ids.asked, true) {
            if !self.cluster.is_alone() {
                return self
                    .cluster
                    .tell_controller(step, ToController::ProducerIds(self.cluster.member.run));
            }
            let lowest = self.cluster.lowest_producer_id(step);
            let next = self.cluster.controller.draft().next_producer_id().max(lowest) + BLOCK;
            self.cluster.decide(
                &mut self.logs,
                step,
                vec![MetadataRecord::ProducerIdsAllocated { next }],
            );
        }
    }

    /// Takes the committed block that this broker requested, and answers the waiting requests.
    pub(crate) fn producer_ids_granted(&mut self, step: &mut StepContext, first: i64, end: i64) {
        self.coordinators.producer_ids.asked = false;
        (self.coordinators.producer_ids.next, self.coordinators.producer_ids.end) = (first, end);
        while let Some(to) = self.coordinators.producer_ids.waiting.pop_front() {
            match self.coordinators.producer_ids.take() {
                Some(id) => step.reply(to, granted(id).into()),
                None => {
                    self.coordinators.producer_ids.waiting.push_front(to);
                    return self.ask_for_producer_ids(step);
                }
            }
        }
        self.give_producer_ids(step);
    }
}

fn granted(producer_id: i64) -> InitProducerIdResponse {
    InitProducerIdResponse { producer_id, ..Default::default() }
}

fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() }
}
