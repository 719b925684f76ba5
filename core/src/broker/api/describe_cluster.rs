//! DescribeCluster: the cluster id and the brokers.

use quipu_membership::Membership;
use quipu_metadata::Metadata;
use quipu_metadata::cache::endpoints::Reached;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use quipu_step::request_context::RequestContext;

use crate::broker::api::metadata::{CLUSTER_OPERATIONS, granted};

/// DescribeCluster's endpoint type for brokers.
const BROKERS: i8 = 1;

/// Handles DescribeCluster.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    membership: &Membership,
    request: DescribeClusterRequest,
) {
    let mut response = DescribeClusterResponse {
        endpoint_type: request.endpoint_type,
        cluster_id: membership.lifecycle().identity().cluster_id.clone(),
        controller_id: membership.advertised_controller(metadata).0,
        cluster_authorized_operations: granted(
            request.include_cluster_authorized_operations,
            CLUSTER_OPERATIONS,
        ),
        ..Default::default()
    };

    if request.endpoint_type == BROKERS {
        response.brokers = metadata
            .reached_by(context.client)
            .into_iter()
            .map(|at| described(at, false))
            .collect();

        if request.include_fenced_brokers {
            response
                .brokers
                .extend(metadata.fenced(context.client).into_iter().map(|at| described(at, true)));
        }
    } else {
        response.error_code = ErrorCode::MISMATCHED_ENDPOINT_TYPE;
        response.error_message = Some(
            "this listener belongs to a broker, which also takes the requests for the controller; \
             use --bootstrap-server (bootstrap.servers)"
                .into(),
        );
    }

    context.reply(metadata, response.into());
}

fn described(broker: Reached, is_fenced: bool) -> DescribeClusterBroker {
    let (id, host, port, rack) = broker;

    DescribeClusterBroker { broker_id: id.0, host, port: i32::from(port), rack, is_fenced }
}
