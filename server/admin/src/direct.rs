//! Requests to brokers at their advertised addresses, each with a client of its own, so that a
//! broker that hangs does not delay the others.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_client::{Address, CallError, ClientSettings, Failure, Target};
use quipu_core::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_core::wire::{Request, Response};
use quipu_net::client::{Kafka, dial};
use quipu_net::security::Security;
use tokio::task::JoinSet;

use crate::connection::Connection;

/// The longest wait for an answer once any broker has answered. A quorum without a leader sends
/// none.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// The most brokers that are sent the same request at once.
pub(crate) const MAX_CONCURRENT_REQUESTS: usize = 5;

/// Sends a request to several brokers at once, so that one that hangs does not delay the others.
/// Returns the first good response. Without one, it prefers a response with an error to none.
pub(crate) async fn call_any(
    cluster: &Connection,
    metadata: &MetadataResponse,
    request: impl Into<Request>,
) -> Result<Response, CallError> {
    let request = request.into();
    let limit = cluster.timeout.min(PATIENCE);
    let mut calls = JoinSet::new();

    for broker in metadata.brokers.iter().take(MAX_CONCURRENT_REQUESTS) {
        let Ok(port) = u16::try_from(broker.port) else { continue };
        calls.spawn(call_at(
            cluster.security.clone(),
            Address { host: broker.host.clone(), port },
            request.clone(),
            limit,
        ));
    }

    let mut best = Err(CallError::Failed(Failure::local("no broker answered")));
    while let Some(Ok(answer)) = calls.join_next().await {
        match &answer {
            Ok(Response::DescribeQuorum(r)) if r.error_code.is_err() => best = answer,
            Ok(_) => return answer,
            Err(_) if matches!(best, Ok(_) | Err(CallError::Unsupported(_))) => {}
            Err(_) => best = answer,
        }
    }

    best
}

/// Sends a request to the broker at this address only. The client is new, so it knows no other
/// broker that might hang. If the address does not accept connections, it does not retry.
pub(crate) async fn call_at(
    security: Security,
    addr: Address,
    request: Request,
    limit: Duration,
) -> Result<Response, CallError> {
    dial(&addr, limit).await.map_err(|why| CallError::Failed(Failure::local(why.to_string())))?;
    let usual = ClientSettings::new(vec![addr]);
    let settings =
        ClientSettings { client_id: "quipu-cli".into(), auto_create_topics: false, ..usual };
    let (kafka, _events) = Kafka::open_secured(settings, security);
    kafka.call(Target::Any, request, limit).await
}

/// A request for one broker.
pub(crate) struct Call {
    pub(crate) broker: i32,
    pub(crate) host: String,
    pub(crate) port: i32,
    pub(crate) request: Request,
}

impl Call {
    pub(crate) fn new(broker: &MetadataResponseBroker, request: impl Into<Request>) -> Call {
        Call {
            broker: broker.node_id,
            host: broker.host.clone(),
            port: broker.port,
            request: request.into(),
        }
    }
}

/// Sends the requests, a few at a time. Returns the outcomes by broker. A broker with an invalid
/// port is left out.
pub(crate) async fn call_each(
    cluster: &Connection,
    calls: impl IntoIterator<Item = Call>,
) -> BTreeMap<i32, Result<Response, CallError>> {
    let limit = cluster.timeout.min(PATIENCE);
    let mut calls = calls.into_iter().peekable();
    let mut outcomes = BTreeMap::new();

    while calls.peek().is_some() {
        let mut running = JoinSet::new();
        for Call { broker, host, port, request } in calls.by_ref().take(MAX_CONCURRENT_REQUESTS) {
            let Ok(port) = u16::try_from(port) else { continue };
            let call = call_at(cluster.security.clone(), Address { host, port }, request, limit);
            running.spawn(async move { (broker, call.await) });
        }

        while let Some(Ok((broker, outcome))) = running.join_next().await {
            outcomes.insert(broker, outcome);
        }
    }

    outcomes
}
