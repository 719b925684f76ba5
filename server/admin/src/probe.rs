//! Requests to single addresses, each with a client of its own.

use std::time::Duration;

use quipu_client::{
    Address, CallError, ClientSettings, Failure, Target, metadata_of, versions_request,
};
use quipu_protocol::wire::{Request, Response};
use quipu_transport::client::{Kafka, dial};
use quipu_transport::security::Security;
use tokio::task::JoinSet;

/// The longest wait for an answer once the command's timeout is over.
pub(crate) const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an address is watched to find out why it has not answered.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long bootstrap servers may take to show which of them answers.
const RACE_TIMEOUT: Duration = Duration::from_secs(1);

/// The most brokers that are sent the same request at once.
pub(crate) const MAX_CONCURRENT_REQUESTS: usize = 5;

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

/// Returns the address that is the first to answer, if one does so soon. A broker that can only say
/// why it has no quorum counts, too.
pub(crate) async fn first_answering(security: &Security, addresses: &[Address]) -> Option<Address> {
    first_where(addresses, |address| {
        let call = call_at(security.clone(), address, versions_request("quipu-cli"), RACE_TIMEOUT);
        async { call.await.is_ok() }
    })
    .await
}

/// Returns the first of these addresses that accepts a connection and keeps it, as a broker does
/// that cannot serve yet. Other services answer in another protocol, or close the connection.
pub(crate) async fn first_waiting(security: &Security, addresses: &[Address]) -> Option<Address> {
    first_where(addresses, |address| keeps_connection(security.clone(), address)).await
}

/// Probes several addresses at once. Returns the first one that passes.
async fn first_where<F>(addresses: &[Address], probe: impl Fn(Address) -> F) -> Option<Address>
where
    F: Future<Output = bool> + Send + 'static,
{
    let mut probes = JoinSet::new();

    for address in addresses.iter().take(MAX_CONCURRENT_REQUESTS).cloned() {
        let passes = probe(address.clone());
        probes.spawn(async move { passes.await.then_some(address) });
    }

    while let Some(Ok(passed)) = probes.join_next().await {
        if passed.is_some() {
            return passed;
        }
    }
    None
}

async fn keeps_connection(security: Security, address: Address) -> bool {
    if dial(&address, PROBE_TIMEOUT).await.is_err() {
        return false;
    }

    let settings = ClientSettings::new(vec![address]);
    let (kafka, mut events) = Kafka::open_secured(settings, security);
    tokio::select! {
        biased;
        // The only events of this client are about failed connections.
        _ = events.next() => false,
        answer = kafka.call(Target::Any, metadata_of(Some(&[])), PROBE_TIMEOUT) => {
            matches!(answer, Err(CallError::Failed(failure)) if failure.connection.is_none())
        }
    }
}
