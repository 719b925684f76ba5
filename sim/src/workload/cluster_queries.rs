//! The requests with which operators read the state of the balancer and of the metadata quorum.

use quipu_base::balancer::status::{BalancerStatus, STATUS};
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartition, DescribeQuorumRequestTopic,
    DescribeQuorumResponsePartition,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{Request, Response};

pub(super) fn describe_balancer() -> Request {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: String::new(),
        configuration_keys: Some(vec![STATUS.into()]),
    };

    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }.into()
}

pub(super) fn describe_quorum() -> Request {
    let topic = DescribeQuorumRequestTopic {
        topic_name: CLUSTER_METADATA.into(),
        partitions: vec![DescribeQuorumRequestPartition { partition_index: 0 }],
    };

    DescribeQuorumRequest { topics: vec![topic] }.into()
}

/// Returns the status in a response to [`describe_balancer`].
pub(super) fn balancer_status(response: &Response) -> Option<BalancerStatus> {
    let Response::DescribeConfigs(response) = response else { return None };
    let configs = response.results.first()?.configs.iter();

    BalancerStatus::decode(configs.filter_map(|it| it.value.as_deref()))
}

/// Returns the state in a response to [`describe_quorum`].
pub(super) fn quorum_state(response: &Response) -> Option<&DescribeQuorumResponsePartition> {
    let Response::DescribeQuorum(response) = response else { return None };

    response.topics.first()?.partitions.first().filter(|it| it.error_code.is_none())
}
