//! FindCoordinator: the coordinator of a group or a transactional id is the leader of the partition
//! that stores it.

use crate::broker::Broker;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::{Caller, Client};
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::Additions;
use crate::ids::BrokerId;
use crate::wire::error::ErrorCode;
use crate::wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};

/// The key types of groups and of transactional ids.
const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;

impl Broker {
    /// Handles FindCoordinator. The first request creates the topic of the coordinators.
    pub(crate) fn find_coordinator(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        from: &Client,
        request: FindCoordinatorRequest,
    ) {
        let mut additions = Additions::default();
        let topic = match request.key_type {
            GROUP_KEY => Ok(StateTopic::GroupOffsets),
            TRANSACTION_KEY => self.cluster.check_transactions().map(|()| StateTopic::Transactions),
            other => Err((
                ErrorCode::INVALID_REQUEST,
                format!("coordinators of key type {other} are not supported"),
            )),
        };
        let topic = topic
            .and_then(|topic| self.cluster.need_state_topic(topic, &mut additions).map(|()| topic));
        let coordinators = request
            .coordinator_keys
            .into_iter()
            .map(|key| self.coordinator(key, from, &topic))
            .collect();
        let response = FindCoordinatorResponse { coordinators, ..Default::default() };
        self.cluster.ask_for_topics(step);
        self.cluster.decide_and_answer(
            &mut self.logs,
            step,
            additions.into_records(),
            to,
            response.into(),
        );
    }

    fn coordinator(
        &self,
        key: String,
        from: &Client,
        topic: &Result<StateTopic, ApiError>,
    ) -> Coordinator {
        let found = topic.clone().and_then(|topic| {
            let reached = if self.cluster.is_alone() {
                self.cluster.reached_by(from).pop()
            } else {
                let leader = self.coordinator_of(topic, &key);
                self.cluster.reached_by(from).into_iter().find(|(id, ..)| Some(*id) == leader)
            };
            let name = topic.name();
            reached.ok_or_else(|| {
                let why = format!("the partition of {name} that stores it has no leader yet");
                (ErrorCode::COORDINATOR_NOT_AVAILABLE, why)
            })
        });
        match found {
            Ok((id, host, port, _)) => Coordinator {
                key,
                node_id: id.0,
                host,
                port: i32::from(port),
                error_message: None,
                ..Default::default()
            },
            Err((error_code, why)) => Coordinator {
                key,
                node_id: -1,
                port: -1,
                error_code,
                error_message: Some(why),
                ..Default::default()
            },
        }
    }

    /// Returns the broker that coordinates a group or a transactional id, or `None` while there is
    /// none.
    pub(crate) fn coordinator_of(&self, topic: StateTopic, key: &str) -> Option<BrokerId> {
        let shard = match topic {
            StateTopic::GroupOffsets => self.coordinators.groups.shard_of(key),
            StateTopic::ShareState => self.coordinators.shares.shard_of(key),
            StateTopic::Transactions => self.coordinators.transactions.shard_of(key),
        };
        self.cluster.image().partition(self.cluster.shard_log(topic, shard)?)?.leader
    }
}
