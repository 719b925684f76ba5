//! The decisions of `quipu txn abort` and `quipu txn commit`: whether a transaction hangs, and the
//! marker that ends it (KIP-664). The command line and the simulator both follow them.
//!
//! A marker names no transaction: it ends whichever its producer has open. So a transaction hangs
//! only if no coordinator runs it, and it is still open after they have said so. The answers count
//! only if all brokers name the same leaders before and after: while a coordinator changes, neither
//! the old nor the new one may list it.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::control::Outcome;
use quipu_protocol::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest,
};
use quipu_protocol::wire::messages::describe_transactions::{
    DescribeTransactionsRequest, TransactionState,
};
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::cluster::metadata_of;
use crate::interface::TopicPartition;

/// The topic whose leaders are the transaction coordinators.
const TRANSACTION_STATE: &str = "__transaction_state";

/// The leader and the leader epoch of some partitions.
type Leaders = BTreeMap<TopicPartition, (i32, i32)>;

/// Why a transaction must not be ended by an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// A coordinator runs it.
    Runs {
        /// The transactional id.
        id: String,
        /// The timeout of the transaction.
        timeout_ms: i32,
    },
    /// It has ended meanwhile.
    Ended,
    /// So many partitions of the transaction state have no leader.
    NoCoordinator(usize),
    /// A leader has changed during the check. Another check may succeed.
    LeadersChange,
    /// A broker has answered with this error.
    Refused(BrokerId, ErrorCode),
}

/// A check of one open transaction, in rounds of requests.
#[derive(Debug)]
pub struct HangingCheck {
    partition: TopicPartition,
    producer: ProducerState,
    brokers: Vec<BrokerId>,
    leaders: Leaders,
    round: Round,
}

#[derive(Debug)]
enum Round {
    LeadersBefore,
    List,
    /// The transactional ids of the producer, each with the broker that has listed it.
    Describe(Vec<(BrokerId, String)>),
    StillOpen,
    LeadersAfter,
    Done,
}

impl HangingCheck {
    /// Returns the topics whose metadata [`HangingCheck::new`] needs.
    pub fn topics(partition: &TopicPartition) -> [String; 2] {
        [TRANSACTION_STATE.into(), partition.topic.to_string()]
    }

    /// Begins the check of a producer's open transaction.
    ///
    /// # Errors
    /// Some coordinator, or the partition, has no leader.
    pub fn new(
        partition: TopicPartition,
        producer: ProducerState,
        metadata: &MetadataResponse,
    ) -> Result<HangingCheck, Objection> {
        let leaders = leaders_in(metadata, &partition);
        if leaders.get(&partition).is_none_or(|(leader, _)| *leader < 0) {
            return Err(Objection::LeadersChange);
        }

        let leaderless = leaders.values().filter(|(leader, _)| *leader < 0).count();
        if leaderless > 0 {
            return Err(Objection::NoCoordinator(leaderless));
        }

        let brokers = metadata.brokers.iter().map(|it| BrokerId(it.node_id)).collect();
        Ok(HangingCheck { partition, producer, brokers, leaders, round: Round::LeadersBefore })
    }

    /// Returns whether the check is over, and the transaction hangs.
    pub fn hangs(&self) -> bool {
        matches!(self.round, Round::Done)
    }

    /// Returns the requests of this round. They may be sent in any order.
    pub fn requests(&self) -> Vec<(BrokerId, Request)> {
        let to_all =
            |request: Request| self.brokers.iter().map(|id| (*id, request.clone())).collect();

        match &self.round {
            Round::LeadersBefore | Round::LeadersAfter => {
                to_all(metadata_of(Some(&HangingCheck::topics(&self.partition))))
            }
            Round::List => {
                let producer_id_filters = vec![self.producer.producer_id];
                to_all(ListTransactionsRequest { producer_id_filters, ..Default::default() }.into())
            }
            Round::Describe(listed) => {
                let describe = |(broker, id): &(BrokerId, String)| {
                    let transactional_ids = vec![id.clone()];
                    (*broker, DescribeTransactionsRequest { transactional_ids }.into())
                };
                listed.iter().map(describe).collect()
            }
            Round::StillOpen => {
                let (leader, _) = self.leaders[&self.partition];
                vec![(BrokerId(leader), describe_producers(&self.partition).into())]
            }
            Round::Done => Vec::new(),
        }
    }

    /// Takes the responses to all requests of this round, and begins the next one.
    ///
    /// # Errors
    /// The transaction does not hang, or that is not known.
    pub fn answered(&mut self, responses: Vec<(BrokerId, Response)>) -> Result<(), Objection> {
        let mut listed = Vec::new();

        for (broker, response) in responses {
            match response {
                Response::Metadata(it) if leaders_in(&it, &self.partition) == self.leaders => {}
                Response::Metadata(_) => return Err(Objection::LeadersChange),
                Response::ListTransactions(it) => {
                    check_code(broker, it.error_code)?;

                    let states = it.transaction_states.into_iter();
                    listed.extend(states.map(|state| (broker, state.transactional_id)));
                }
                Response::DescribeTransactions(it) => {
                    for state in it.transaction_states {
                        self.check_not_running(broker, state)?;
                    }
                }
                Response::DescribeProducers(it) => self.check_still_open(broker, it)?,
                _ => return Err(Objection::Refused(broker, ErrorCode::UNKNOWN_SERVER_ERROR)),
            }
        }

        self.round = match self.round {
            Round::LeadersBefore => Round::List,
            Round::List if !listed.is_empty() => Round::Describe(listed),
            Round::List | Round::Describe(_) => Round::StillOpen,
            Round::StillOpen => Round::LeadersAfter,
            Round::LeadersAfter | Round::Done => Round::Done,
        };
        Ok(())
    }

    fn check_not_running(
        &self,
        broker: BrokerId,
        state: TransactionState,
    ) -> Result<(), Objection> {
        check_code(broker, state.error_code)?;

        let TopicPartition { topic, partition } = &self.partition;
        let has_partition =
            state.topics.iter().any(|it| it.topic == **topic && it.partitions.contains(partition));

        if has_partition && state.producer_id == self.producer.producer_id {
            return Err(Objection::Runs {
                id: state.transactional_id,
                timeout_ms: state.transaction_timeout_ms,
            });
        }
        Ok(())
    }

    fn check_still_open(
        &self,
        broker: BrokerId,
        response: DescribeProducersResponse,
    ) -> Result<(), Objection> {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.clone().try_for_each(|it| check_code(broker, it.error_code))?;

        let transaction = |it: &ProducerState| (it.producer_id, it.current_txn_start_offset);
        let mut open = partitions.flat_map(|it| &it.active_producers).map(transaction);

        if open.any(|it| it == transaction(&self.producer)) {
            Ok(())
        } else {
            Err(Objection::Ended)
        }
    }
}

/// Returns the request for the producers of a partition, with their open transactions.
pub fn describe_producers(of: &TopicPartition) -> DescribeProducersRequest {
    let topic = TopicRequest { name: of.topic.to_string(), partition_indexes: vec![of.partition] };

    DescribeProducersRequest { topics: vec![topic] }
}

/// Returns the request that ends a producer's transaction in one partition, or `None` if its epoch is
/// invalid.
pub fn end_marker(
    of: &TopicPartition,
    by: &ProducerState,
    outcome: Outcome,
) -> Option<WriteTxnMarkersRequest> {
    let topic = WritableTxnMarkerTopic {
        name: of.topic.to_string(),
        partition_indexes: vec![of.partition],
    };
    let marker = WritableTxnMarker {
        producer_id: by.producer_id,
        producer_epoch: i16::try_from(by.producer_epoch).ok()?,
        transaction_result: outcome == Outcome::Commit,
        topics: vec![topic],
        // It is -1 if no coordinator has written a marker for this producer yet.
        coordinator_epoch: by.coordinator_epoch.max(0),
        ..Default::default()
    };

    Some(WriteTxnMarkersRequest { markers: vec![marker] })
}

/// Returns the leaders of a partition and of the transaction state.
fn leaders_in(metadata: &MetadataResponse, own: &TopicPartition) -> Leaders {
    let mut leaders = Leaders::new();

    for topic in &metadata.topics {
        let name = topic.name.as_deref().unwrap_or_default();

        for state in &topic.partitions {
            let partition = TopicPartition::new(name, state.partition_index);
            if name == TRANSACTION_STATE || partition == *own {
                leaders.insert(partition, (state.leader_id, state.leader_epoch));
            }
        }
    }
    leaders
}

fn check_code(broker: BrokerId, code: ErrorCode) -> Result<(), Objection> {
    if code.is_none() { Ok(()) } else { Err(Objection::Refused(broker, code)) }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::describe_producers::{PartitionResponse, TopicResponse};
    use quipu_protocol::wire::messages::list_transactions::ListTransactionsResponse;
    use quipu_protocol::wire::messages::metadata::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    fn open_at(current_txn_start_offset: i64) -> ProducerState {
        ProducerState { producer_id: 7, current_txn_start_offset, ..Default::default() }
    }

    /// Returns the metadata of two brokers. The first one leads the topic `t`.
    fn metadata(coordinator: i32) -> MetadataResponse {
        let topic = |name: &str, leader_id| MetadataResponseTopic {
            name: Some(name.into()),
            partitions: vec![MetadataResponsePartition { leader_id, ..Default::default() }],
            ..Default::default()
        };
        let broker = |node_id| MetadataResponseBroker { node_id, ..Default::default() };

        MetadataResponse {
            brokers: vec![broker(1), broker(2)],
            topics: vec![topic(TRANSACTION_STATE, coordinator), topic("t", 1)],
            ..Default::default()
        }
    }

    /// Checks the transaction at offset 3, which no coordinator lists. Once they have answered, the
    /// producer's transaction begins at `later_start`, and broker 2 names `later_coordinator`.
    fn check(later_start: i64, later_coordinator: i32) -> Result<(), Objection> {
        let mut check = HangingCheck::new(TopicPartition::new("t", 0), open_at(3), &metadata(1))?;
        let mut has_listed = false;

        while !check.hangs() {
            let respond = |(broker, request): (BrokerId, Request)| match request {
                Request::Metadata(_) if has_listed && broker == BrokerId(2) => {
                    (broker, metadata(later_coordinator).into())
                }
                Request::Metadata(_) => (broker, metadata(1).into()),
                Request::ListTransactions(_) => {
                    has_listed = true;
                    (broker, ListTransactionsResponse::default().into())
                }
                _ => (broker, producers(open_at(later_start))),
            };

            let responses = check.requests().into_iter().map(respond).collect();
            check.answered(responses)?;
        }
        Ok(())
    }

    fn producers(producer: ProducerState) -> Response {
        let partition =
            PartitionResponse { active_producers: vec![producer], ..Default::default() };
        let topic = TopicResponse { name: "t".into(), partitions: vec![partition] };

        DescribeProducersResponse { topics: vec![topic], ..Default::default() }.into()
    }

    #[test]
    fn unlisted_transaction_that_stays_open_hangs() {
        assert_eq!(check(3, 1), Ok(()));
    }

    #[test]
    fn next_transaction_of_the_producer_is_not_aborted() {
        assert_eq!(check(9, 1), Err(Objection::Ended));
    }

    #[test]
    fn lists_do_not_count_while_a_coordinator_changes() {
        assert_eq!(check(3, 2), Err(Objection::LeadersChange));
    }
}
