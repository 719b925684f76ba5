//! Requests to brokers at their advertised addresses, each with a client of its own, so that a
//! broker that hangs does not delay the others.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_client::{Address, CallError, Failure};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_protocol::wire::{Request, Response};
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::probe::{MAX_CONCURRENT_REQUESTS, call_at};

/// The longest wait for an answer once any broker has answered. A quorum without a leader sends
/// none.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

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
