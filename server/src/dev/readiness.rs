//! The clients with which `quipu dev` talks to its own brokers, and the wait until they all serve.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use quipu_admin::cluster_view::quorum_at;
use quipu_admin::connection::Connection;
use quipu_client::{Address, ClientSettings};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_transport::security::Security;
use tokio::time::{Instant, sleep};

/// The client id of `quipu dev`. No fault strikes its requests.
pub(super) const CLIENT_ID: &str = "quipu-dev";

/// How long a cluster may take until it is whole, on a machine that many tests share.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// The longest pause between two looks at the cluster.
const LONGEST_PAUSE: Duration = Duration::from_millis(50);

/// Opens a client whose calls take this time at most.
pub(super) fn connect(brokers: &[SocketAddr], timeout: Duration) -> Connection {
    let address = |at: &SocketAddr| Address { host: at.ip().to_string(), port: at.port() };
    let settings = ClientSettings {
        client_id: CLIENT_ID.into(),
        request_timeout_ms: timeout.as_millis() as i64,
        retry_backoff_ms: 5,
        retry_backoff_max_ms: 200,
        auto_create_topics: false,
        ..ClientSettings::new(brokers.iter().map(address).collect())
    };

    let (connection, mut events) = Connection::open(settings, Security::default(), timeout);
    tokio::spawn(async move { while events.next().await.is_some() {} });
    connection
}

/// Repeats a check until it passes. After [`PATIENCE`], returns why it still fails.
pub(super) async fn until<E>(mut check: impl AsyncFnMut() -> Result<(), E>) -> Result<(), E> {
    let begun = Instant::now();
    loop {
        match check().await {
            Err(_) if begun.elapsed() < PATIENCE => {}
            outcome => return outcome,
        }
        sleep((begun.elapsed() / 20).min(LONGEST_PAUSE)).await;
    }
}

/// A client of each broker. Each broker has its own copy of the metadata, and any may be asked.
pub(super) struct AllBrokers(pub(super) Vec<Connection>);

impl AllBrokers {
    pub(super) fn connect(brokers: &[SocketAddr]) -> AllBrokers {
        AllBrokers(brokers.iter().map(|broker| connect(&[*broker], PATIENCE)).collect())
    }

    /// Waits until the metadata of every broker passes a check.
    pub(super) async fn until_all_see(
        &self,
        check: impl Fn(&MetadataResponse) -> Result<(), String>,
    ) -> Result<(), String> {
        until(async || {
            let answers = join_all(self.0.iter().map(|broker| broker.metadata(None))).await;
            answers.into_iter().try_for_each(|it| check(&it.map_err(|why| why.to_string())?))
        })
        .await
    }

    pub(super) async fn until_all_serve(&self) -> Result<(), String> {
        self.until_all_see(|metadata| check_serving(metadata, self.0.len())).await
    }

    /// Waits until all brokers serve, these topics exist, and all replicas are in sync.
    pub(super) async fn until_whole(&self, topics: &[&str]) -> Result<(), String> {
        self.until_all_see(|metadata| check_whole(metadata, self.0.len(), topics)).await
    }

    /// Waits until all brokers have a vote, so that the cluster outlasts the loss of any.
    pub(super) async fn until_all_vote(&self) -> Result<(), String> {
        let [first, _, ..] = &self.0[..] else { return Ok(()) };

        until(async || {
            let quorum = quorum_at(first, 1).await.map_err(|why| why.to_string())?.state;
            match quorum.current_voters.len() {
                voters if voters >= self.0.len() => Ok(()),
                voters => Err(format!("only {voters} brokers have a vote")),
            }
        })
        .await
    }
}

fn check_serving(metadata: &MetadataResponse, brokers: usize) -> Result<(), String> {
    match metadata.brokers.len() {
        serving if serving < brokers => Err(format!("only {serving} brokers serve")),
        _ => Ok(()),
    }
}

fn check_whole(metadata: &MetadataResponse, brokers: usize, topics: &[&str]) -> Result<(), String> {
    check_serving(metadata, brokers)?;

    let exists = |name: &&str| metadata.topics.iter().any(|it| it.name.as_deref() == Some(name));
    if let Some(missing) = topics.iter().find(|name| !exists(name)) {
        return Err(format!("the topic {missing} is missing"));
    }

    for topic in &metadata.topics {
        let mut partitions = topic.partitions.iter();
        if partitions.any(|it| it.leader_id < 0 || it.isr_nodes.len() < it.replica_nodes.len()) {
            let name = topic.name.as_deref().unwrap_or_default();
            return Err(format!("not all replicas of {name} are in sync"));
        }
    }
    Ok(())
}
