//! Kafka's tools with `--bootstrap-controller`: they get an error that they do not retry.

use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::messages::describe_cluster::DescribeClusterRequest;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::peer::kafka_clients::MAX_REQUESTS;

use super::peer::Broker;
use crate::client::Client;

#[test]
fn tool_is_told_to_use_a_broker() {
    let broker = Broker::start(1, "A");
    let mut tool = Client::connect(broker.address);

    let Response::ApiVersions(versions) = tool.call(ApiVersionsRequest::default(), 0) else {
        panic!("another response")
    };
    let offers = |key: ApiKey| versions.api_keys.iter().any(|api| api.api_key == key.number());
    assert!(offers(ApiKey::DescribeCluster) && !offers(ApiKey::Metadata), "{versions:?}");

    let controllers = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    let Response::DescribeCluster(cluster) = tool.call(controllers, 2) else {
        panic!("another response")
    };
    assert_eq!(cluster.error_code, ErrorCode::UNSUPPORTED_ENDPOINT_TYPE);
    assert!(cluster.error_message.unwrap().contains("use --bootstrap-server"));
    assert_eq!((cluster.cluster_id.as_str(), cluster.brokers.len()), ("", 0));
}

#[test]
fn tool_with_a_login_is_told_the_same() {
    let broker = Broker::start(1, "A");
    let mut tool = Client::connect(broker.address);

    tool.call(SaslHandshakeRequest { mechanism: "PLAIN".into() }, 1);
    let Response::SaslAuthenticate(login) = tool.call(SaslAuthenticateRequest::default(), 2) else {
        panic!("another response")
    };

    assert_eq!(login.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert!(login.error_message.unwrap().contains("use --bootstrap-server"));
}

#[test]
fn tool_that_keeps_asking_is_disconnected() {
    let broker = Broker::start(1, "A");
    let mut tool = Client::connect(broker.address);

    for _ in 0..MAX_REQUESTS {
        tool.call(ApiVersionsRequest::default(), 0);
    }

    tool.send(ApiVersionsRequest::default(), 0);
    assert!(tool.is_closed());
}
