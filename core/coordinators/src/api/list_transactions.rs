//! ListTransactions: the transactions that this broker coordinates (KIP-664).

use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse,
};

use crate::Coordinators;
use crate::runtime::listings::Listing;
use crate::runtime::node::{Node, Requester};

impl Coordinators {
    /// Handles ListTransactions. The transaction coordinator decides it in `transaction/list.rs`.
    pub(crate) fn list_transactions(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: ListTransactionsRequest,
    ) {
        if let Some(error_code) = self.why_incomplete(node, from, &request) {
            let response = ListTransactionsResponse { error_code, ..Default::default() };
            return node.reply(from.to, response);
        }

        let to = from.to;
        let mut filter = self.transactions.id_filter(&request);

        if let Ok(filter_or_none) = &mut filter
            && let Some(unfinished) = filter_or_none.take_if(|filter| !filter.advance())
        {
            if !self.listings.is_full() {
                return self.listings.push(Listing { to, request, filter: unfinished });
            }
            filter = Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }

        let outcome = self.transactions.list(node.step.now, to, &request, filter);
        self.carry_out_transactions(node, outcome);
    }

    /// Goes on with the requests whose pattern takes long to match.
    pub(crate) fn wake_listings(&mut self, node: &mut Node) {
        let Some(Listing { to, request, filter }) = self.listings.advance(node.step.now.mono)
        else {
            return;
        };

        let outcome = self.transactions.list(node.step.now, to, &request, Ok(Some(filter)));
        self.carry_out_transactions(node, outcome);
    }

    /// Tools take a producer that no coordinator lists for one whose transaction hangs, and abort it. So
    /// they get an error while a shard of this broker cannot be read. An operator also gets one where
    /// ACLs would hide a coordinator or a transaction.
    fn why_incomplete(
        &mut self,
        node: &Node,
        from: &Requester,
        request: &ListTransactionsRequest,
    ) -> Option<ErrorCode> {
        if request.producer_id_filters.is_empty() {
            return None;
        }

        let shards = &node.metadata.image().topic(TRANSACTION_STATE)?.partitions;
        let mut own = (0..).zip(shards).filter(|(_, it)| it.leader == Some(node.metadata.me()));
        if own.any(|(shard, _)| self.check_shard(StateTopic::Transactions, shard).is_err()) {
            return Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }

        let access = node.metadata.access(&from.client);
        let is_operator = [Operation::Describe, Operation::Alter, Operation::ClusterAction]
            .into_iter()
            .any(|operation| access.allows_on_cluster(operation));
        if !is_operator {
            return None;
        }

        let is_hidden = |resource, name: &str| !access.allows(Operation::Describe, resource, name);
        if is_hidden(ResourceType::Topic, TRANSACTION_STATE)
            && shards.iter().any(|it| it.leader.is_none())
        {
            return Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }

        let producers = request.producer_id_filters.iter().copied().collect();
        let mut running = self.transactions.running_ids(&producers);
        running
            .any(|id| is_hidden(ResourceType::TransactionalId, id))
            .then_some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    }
}
