//! The coordinators of groups, transactions, share state and producer ids.

pub(super) mod concurrent_transactions;
mod group_topics;
pub(super) mod groups;
pub(super) mod loads;
pub(super) mod markers;
pub(super) mod producer_ids;
pub(super) mod shards;
mod share_state;
pub(super) mod state_topics;
mod streams_topics;
pub(super) mod transactions;

use std::collections::{BTreeMap, VecDeque};

use crate::broker::coordinators::concurrent_transactions::ConcurrentTransactions;
use crate::broker::coordinators::loads::Loads;
use crate::broker::coordinators::markers::UndecidedMarkers;
use crate::broker::coordinators::producer_ids::ProducerIds;
use crate::broker::membership::pending_requests::Served;
use crate::broker::step_context::StepContext;
use crate::config::BrokerConfig;
use crate::group::Groups;
use crate::ids::{LogId, Offset};
use crate::share::coordinator::{ShareCoordinator, Verdict};
use crate::transaction::Transactions;
use crate::wire::messages::write_txn_markers::WriteTxnMarkersResponse;
use crate::wire::{ErrorCode, Response};

/// The coordinators on this broker.
pub(crate) struct Coordinators {
    /// The shards led here whose logs were not completely on disk when this broker began to lead,
    /// with their log end offsets at that time.
    pub(crate) shards_behind: BTreeMap<LogId, Offset>,
    pub(crate) groups: Groups,
    pub(crate) transactions: Transactions,
    pub(crate) concurrent_transactions: ConcurrentTransactions,
    pub(crate) undecided_markers: UndecidedMarkers,
    pub(crate) shares: ShareCoordinator,
    /// Its answers that wait until a log is committed up to an offset.
    pub(crate) share_verdicts: BTreeMap<LogId, VecDeque<(Offset, Served, Verdict)>>,
    /// The requests that waited for a shard that this broker has resigned from in this step.
    pub(crate) share_askers_left: Vec<Served>,
    /// The streams groups whose topics are being created, by the number of the request, and the
    /// last such number.
    pub(crate) creations: (BTreeMap<u64, String>, u64),
    pub(crate) loads: Loads,
    pub(crate) producer_ids: ProducerIds,
}

impl Coordinators {
    /// Creates the coordinators of a broker that has read nothing yet.
    pub(crate) fn new(config: &BrokerConfig, seed: u64) -> Coordinators {
        Coordinators {
            groups: Groups::new(groups::config(config, seed), config.groups.offsets_partitions),
            transactions: Transactions::new(
                transactions::config(config),
                config.transactions.partitions,
            ),
            concurrent_transactions: ConcurrentTransactions::default(),
            undecided_markers: UndecidedMarkers::default(),
            shares: ShareCoordinator::new(config.groups.share.partitions),
            share_verdicts: BTreeMap::new(),
            share_askers_left: Vec::new(),
            creations: Default::default(),
            loads: Loads::default(),
            shards_behind: BTreeMap::new(),
            producer_ids: ProducerIds::default(),
        }
    }

    /// Refuses the requests that wait for producer ids, since the requested block will not arrive.
    pub(crate) fn give_up_producer_ids(&mut self, step: &mut StepContext) {
        self.producer_ids.give_up(step);
        let refused = self.transactions.no_producer_ids();
        refused.into_iter().for_each(|answer| step.reply(answer.to, answer.response));
    }
}

/// Replaces a response that reports something that was not committed. Returns `None` if it is not
/// from a coordinator, and not about markers.
pub(super) fn taken_back(response: Response, error: ErrorCode) -> Option<Response> {
    match response {
        Response::InitProducerId(_)
        | Response::AddPartitionsToTxn(_)
        | Response::AddOffsetsToTxn(_)
        | Response::EndTxn(_)
        | Response::DescribeTransactions(_)
        | Response::ListTransactions(_) => crate::transaction::taken_back(response, error),
        Response::WriteTxnMarkers(markers) => Some(markers_not_written(markers).into()),
        of_groups => crate::group::taken_back(of_groups, error),
    }
}

/// The coordinator of the transaction sends all markers again. Those that were written are not
/// written twice.
fn markers_not_written(mut response: WriteTxnMarkersResponse) -> WriteTxnMarkersResponse {
    let topics = response.markers.iter_mut().flat_map(|marker| &mut marker.topics);
    for partition in topics.flat_map(|topic| &mut topic.partitions) {
        partition.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    }
    response
}
