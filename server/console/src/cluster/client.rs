//! The Kafka client of one login. One broker that hangs does not keep it from asking the others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::select_ok;
use quipu_admin::connection::Connection;
use quipu_admin::error::{AdminError, BrokerError};
use quipu_admin::paged_metadata;
use quipu_admin::topics::topic_of;
use quipu_client::{ClientSettings, Target, metadata_of};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use quipu_transport::security::Security;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// The time limit of a request that a page depends on.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The time limit of a request for figures that a page can do without.
const QUICK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time limit of a change, and of a list of everything.
const LONG_TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit for connecting. It leaves a request the time to try another broker.
const CONNECT_TIMEOUT_MS: i64 = 2_500;
/// The most other brokers that are asked for metadata when the first does not answer.
const SUBSTITUTES: usize = 4;

/// The connections of a login. A broker answers the requests of a connection in order, so those that
/// may wait for a slow disk, or that are large, have connections of their own.
pub(crate) struct Client {
    pub(crate) admin: Connection,
    /// The same connection, with a short time limit.
    pub(crate) quick: Connection,
    /// The connection for records.
    pub(crate) reader: Connection,
    /// The connection for the metadata of all topics.
    patient: Connection,
    settings: ClientSettings,
    security: Security,
    /// The brokers of the last metadata.
    brokers: RefCell<BTreeSet<i32>>,
    /// The broker that is asked for metadata first.
    preferred: Cell<Option<i32>>,
    /// Whether a broker has ever refused the login, as after a change of the password.
    is_refused: Cell<bool>,
}

impl Client {
    pub(crate) fn open(settings: ClientSettings, security: Security) -> Client {
        let admin = connect(&settings, &security);
        Client {
            quick: admin.with_timeout(QUICK_TIMEOUT),
            reader: connect(&settings, &security).beside(&admin),
            patient: connect(&settings, &security).with_timeout(LONG_TIMEOUT).beside(&admin),
            admin,
            settings,
            security,
            brokers: RefCell::default(),
            preferred: Cell::new(None),
            is_refused: Cell::new(false),
        }
    }

    /// Opens a connection for one change.
    pub(crate) async fn for_change(&self) -> Connection {
        let bootstrap = &self.settings.bootstrap;
        let first_bootstrap = quipu_admin::connection::responsive(&self.security, bootstrap).await;
        let settings = ClientSettings { first_bootstrap, ..self.settings.clone() };

        connect(&settings, &self.security).with_timeout(LONG_TIMEOUT).beside(&self.admin)
    }

    /// Logs in again, since brokers check a password only on a new connection.
    pub(crate) async fn repeat_login(&self) {
        let connection = self.for_change().await.with_timeout(TIMEOUT);

        self.note_refusal(connection.metadata(Some(&[])).await.as_ref().err());
    }

    fn note_refusal(&self, error: Option<&AdminError>) {
        if error.is_some_and(AdminError::is_login_refused) {
            self.is_refused.set(true);
        }
    }

    pub(crate) fn broker_ids(&self) -> BTreeSet<i32> {
        self.brokers.borrow().clone()
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.get()
    }

    /// Returns the broker that has last sent metadata.
    pub(crate) fn preferred(&self) -> Option<i32> {
        self.preferred.get()
    }

    /// Returns the metadata of one topic. Fails if it does not exist.
    pub(crate) async fn topic(&self, name: &str) -> Result<MetadataResponseTopic, AdminError> {
        let metadata = self.metadata(Some(&[name.to_owned()])).await?;
        let mut topic = topic_of(&metadata, name)?.clone();

        topic.partitions.sort_by_key(|partition| partition.partition_index);
        Ok(topic)
    }

    /// Requests the metadata of all topics in pages, which takes seconds but holds up no producer.
    pub(crate) async fn paged_metadata(&self) -> Result<MetadataResponse, AdminError> {
        let metadata = self.metadata(Some(&[])).await?;
        let broker = self.preferred().map_or(Target::Any, |id| Target::Broker(BrokerId(id)));
        let topics = paged_metadata::topics(&self.quick, broker).await?;

        Ok(MetadataResponse { topics, ..metadata })
    }

    /// Requests the metadata of these topics, or of all. If the first broker takes a tenth of the
    /// time limit, others are asked too.
    pub(crate) async fn metadata(
        &self,
        topics: Option<&[String]>,
    ) -> Result<MetadataResponse, AdminError> {
        let connection = if topics.is_some() { &self.admin } else { &self.patient };
        let first = self.preferred.get();
        let mut candidates = vec![first];
        let others = self.broker_ids().into_iter().map(Some).filter(|id| *id != first);
        candidates.extend(others.take(SUBSTITUTES));

        // All brokers that were known may be gone, while a bootstrap server is back.
        candidates.extend(first.map(|_| None));

        let ask = |broker: Option<i32>| async move {
            if broker != first {
                sleep(connection.timeout / 10).await;
            }

            let target = broker.map_or(Target::Any, |id| Target::Broker(BrokerId(id)));
            let metadata: MetadataResponse = connection.send(target, metadata_of(topics)).await?;
            BrokerError::check(metadata.error_code, None).map_err(AdminError::Metadata)?;
            Ok::<_, AdminError>((broker, metadata))
        };
        let asked = candidates.into_iter().map(|broker| Box::pin(ask(broker)));
        let answer = select_ok(asked).await;
        self.note_refusal(answer.as_ref().err());
        let ((broker, mut metadata), _) = answer?;

        metadata.brokers.sort_by_key(|broker| broker.node_id);
        self.brokers.replace(metadata.brokers.iter().map(|broker| broker.node_id).collect());

        let ids = self.broker_ids();
        self.preferred.set(broker.filter(|id| ids.contains(id)).or(ids.first().copied()));
        Ok(metadata)
    }
}

fn connect(settings: &ClientSettings, security: &Security) -> Connection {
    let settings = ClientSettings {
        request_timeout_ms: LONG_TIMEOUT.as_millis() as i64,
        connect_timeout_ms: CONNECT_TIMEOUT_MS,
        ..settings.clone()
    };
    let (connection, mut events) = Connection::open(settings, security.clone(), TIMEOUT);

    // Each failure also reaches the request that it affects.
    spawn_local(async move { while events.next().await.is_some() {} });
    connection
}
