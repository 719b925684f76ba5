//! The coordinators of groups, transactions, share state and producer ids.

use std::collections::{BTreeMap, VecDeque};

use crate::broker::coordinators::concurrent_transactions::ConcurrentTransactions;
use crate::broker::coordinators::configs;
use crate::broker::coordinators::listings::Listings;
use crate::broker::coordinators::producer_id_block::ProducerIds;
use crate::broker::coordinators::streams_topics::TopicCreations;
use crate::broker::coordinators::undecided_markers::UndecidedMarkers;
use crate::broker::peers::pending_requests::ReceivedRequest;
use crate::config::BrokerConfig;
use crate::group::Groups;
use crate::ids::{LogId, Offset};
use crate::share::coordinator::{ShareCoordinator, Verdict};
use crate::transaction::Transactions;

/// The coordinators on this broker.
pub(crate) struct Coordinators {
    /// The shards led here whose logs were not completely on disk when this broker began to lead,
    /// with their log end offsets at that time.
    pub(crate) shards_behind: BTreeMap<LogId, Offset>,
    pub(crate) groups: Groups,
    pub(crate) transactions: Transactions,
    pub(crate) concurrent_transactions: ConcurrentTransactions,
    pub(crate) listings: Listings,
    pub(crate) undecided_markers: UndecidedMarkers,
    pub(crate) shares: ShareCoordinator,
    /// Its answers that wait until a log is committed up to an offset.
    pub(crate) share_verdicts: BTreeMap<LogId, VecDeque<(Offset, ReceivedRequest, Verdict)>>,
    /// The requests that waited for a shard that this broker has resigned from in this step.
    pub(crate) share_askers_left: Vec<ReceivedRequest>,
    pub(crate) topic_creations: TopicCreations,
    /// The seed of the ids that the group coordinator draws.
    pub(super) seed: u64,
    pub(crate) producer_ids: ProducerIds,
}

impl Coordinators {
    /// Creates the coordinators of a broker that has read nothing yet.
    pub(crate) fn new(config: &BrokerConfig, seed: u64) -> Coordinators {
        Coordinators {
            groups: Groups::new(
                configs::group_config(config, seed),
                config.groups.offsets_partitions,
            ),
            transactions: Transactions::new(
                configs::transaction_config(config),
                config.transactions.partitions,
            ),
            concurrent_transactions: ConcurrentTransactions::default(),
            listings: Listings::default(),
            undecided_markers: UndecidedMarkers::default(),
            shares: ShareCoordinator::new(config.groups.share.partitions),
            share_verdicts: BTreeMap::new(),
            share_askers_left: Vec::new(),
            topic_creations: TopicCreations::default(),
            seed,
            shards_behind: BTreeMap::new(),
            producer_ids: ProducerIds::default(),
        }
    }
}
