//! The users of the registry are those of the cluster. A Kafka client logs in with the credentials
//! of a request, and asks a broker what the ACLs allow it. The registry checks no password itself.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64ct::{Base64, Encoding};
use quipu_client::{Address, CallError, ClientSettings, ConnectionFailure, Target};
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_registry::error::ApiError;
use quipu_registry::interface::client_settings;
use quipu_registry::rights::Rights;
use quipu_transport::client::Kafka;
use quipu_transport::security::Security;
use ring::digest::{SHA256, digest};
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::options::ClusterLogins;

/// How long a login and its rights count before the cluster is asked again.
const LIFE: Duration = Duration::from_secs(10);
/// The most logins that are remembered, and the most topics in the rights of all of them.
const LOGINS: usize = 4_096;
const KNOWN_TOPICS: usize = 500_000;
/// The most logins that are tried at once, and the time limit of one with its wait.
const LOGINS_AT_ONCE: usize = 16;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The most topics in one request to a broker.
const TOPICS_AT_ONCE: usize = 1_000;

/// The hash of a header `Authorization`.
type Key = Vec<u8>;

/// The users who have logged in lately.
pub(crate) struct Users {
    cluster: Box<dyn ClusterLogins>,
    bootstrap: Vec<Address>,
    known: RefCell<BTreeMap<Key, Known>>,
    logins: Semaphore,
}

#[derive(Clone)]
struct Known {
    rights: Arc<Rights>,
    since: Instant,
    /// The place of the mechanism that the cluster has accepted, among those that are tried.
    mechanism: usize,
}

impl Users {
    pub(crate) fn new(cluster: Box<dyn ClusterLogins>, bootstrap: Vec<Address>) -> Users {
        let logins = Semaphore::new(LOGINS_AT_ONCE);

        Users { cluster, bootstrap, known: RefCell::default(), logins }
    }

    /// Returns the rights that a user is known to have, if the cluster has accepted its login lately.
    pub(crate) fn known_rights(&self, authorization: &str) -> Option<Arc<Rights>> {
        let known = self.known.borrow();

        known.get(&key(authorization)).filter(|it| it.is_current()).map(|it| it.rights.clone())
    }

    /// Logs in, and returns the rights `so_far` with those on more topics.
    pub(crate) async fn ask(
        &self,
        authorization: &str,
        so_far: Arc<Rights>,
        topics: &[String],
    ) -> Result<Arc<Rights>, ApiError> {
        let key = key(authorization);
        let last = self.known.borrow().get(&key).cloned();
        let first_mechanism = last.as_ref().map_or(0, |it| it.mechanism);

        let asked = timeout(LOGIN_TIMEOUT, self.log_in(authorization, first_mechanism, topics));
        let (mechanism, operations) = asked.await.map_err(|_| cannot_check("it is too slow"))??;
        let extended = |mut rights: Arc<Rights>| {
            let known = Arc::make_mut(&mut rights);
            operations.iter().for_each(|(topic, bits)| known.insert(topic.clone(), *bits));
            rights
        };

        let current = self.known.borrow_mut().remove(&key).filter(Known::is_current);
        let (rights, since) =
            current.map_or((Arc::default(), Instant::now()), |it| (it.rights, it.since));
        self.remember(key, Known { rights: extended(rights), since, mechanism });
        Ok(extended(so_far))
    }

    fn remember(&self, key: Key, user: Known) {
        let mut known = self.known.borrow_mut();
        let is_full = |known: &BTreeMap<Key, Known>| {
            let topics: usize = known.values().map(|it| it.rights.topics()).sum();
            known.len() >= LOGINS || topics > KNOWN_TOPICS
        };

        if is_full(&known) {
            known.retain(|_, it| it.is_current());
        }
        if is_full(&known) {
            known.clear();
        }
        known.insert(key, user);
    }

    /// Returns the mechanism that the cluster accepts, and the operations on each topic.
    async fn log_in(
        &self,
        authorization: &str,
        first_mechanism: usize,
        topics: &[String],
    ) -> Result<(usize, Vec<(String, i32)>), ApiError> {
        let (user, secret) = credentials(authorization).ok_or_else(|| {
            unauthorized(
                "Log in with a user and a password of the cluster (Basic), or a token (Bearer)",
            )
        })?;
        let securities = self.cluster.securities(user.as_deref(), &secret);
        let mut mechanisms = Vec::from_iter(securities.into_iter().enumerate());
        mechanisms.sort_by_key(|(place, _)| *place != first_mechanism);

        let _trying = self.logins.acquire().await;
        for (mechanism, security) in mechanisms {
            match self.operations(security, topics).await {
                Ok(operations) => return Ok((mechanism, operations)),
                Err(CallError::Failed(why))
                    if why.connection == Some(ConnectionFailure::LoginRefused) => {}
                Err(why) => return Err(cannot_check(why)),
            }
        }
        Err(unauthorized(
            "The cluster has refused this login; check the user and the password, or the token",
        ))
    }

    async fn operations(
        &self,
        security: Security,
        topics: &[String],
    ) -> Result<Vec<(String, i32)>, CallError> {
        let settings =
            ClientSettings { retry_backoff_ms: 100, ..client_settings(self.bootstrap.clone()) };
        let (kafka, mut events) = Kafka::open_secured(settings, security);
        spawn_local(async move { while events.next().await.is_some() {} });

        // A login without topics needs a request too.
        let pages = topics.chunks(TOPICS_AT_ONCE).chain(topics.is_empty().then_some(topics));
        let mut operations = Vec::new();
        for page in pages {
            let response = kafka.call(Target::Any, rights_request(page), LOGIN_TIMEOUT / 2).await?;

            if let Response::Metadata(metadata) = response {
                let named = metadata.topics.into_iter();
                operations.extend(
                    named.filter_map(|it| Some((it.name?, it.topic_authorized_operations))),
                );
            }
        }
        Ok(operations)
    }
}

impl Known {
    fn is_current(&self) -> bool {
        self.since.elapsed() < LIFE
    }
}

fn rights_request(topics: &[String]) -> MetadataRequest {
    let named =
        |name: &String| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };

    MetadataRequest {
        topics: Some(topics.iter().map(named).collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    }
}

fn key(authorization: &str) -> Key {
    digest(&SHA256, authorization.as_bytes()).as_ref().to_vec()
}

/// Returns the user and the password in a header `Authorization`, or its token.
fn credentials(authorization: &str) -> Option<(Option<String>, String)> {
    let (scheme, rest) = authorization.split_once(' ')?;

    if scheme.eq_ignore_ascii_case("Bearer") {
        return Some((None, rest.trim().into()));
    }
    let login =
        Base64::decode_vec(rest.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("Basic"))?;
    let (user, password) = str::from_utf8(&login).ok()?.split_once(':')?;

    // In SASL/PLAIN, a zero would begin another field.
    (!login.contains(&0)).then(|| (Some(user.into()), password.into()))
}

fn unauthorized(why: &str) -> ApiError {
    ApiError::new(401, why)
}

fn cannot_check(why: impl std::fmt::Display) -> ApiError {
    ApiError::unavailable(format!("The cluster cannot check this login: {why}"))
}

#[test]
fn header_has_a_password_or_a_token() {
    assert_eq!(credentials("basic YTpiOmM="), Some((Some("a".into()), "b:c".into())));
    assert_eq!(credentials("Bearer x.y.z"), Some((None, "x.y.z".into())));

    for invalid in ["", "Basic", "Basic YQ==", "Basic YQBiOmM=", "Digest YTpi"] {
        assert_eq!(credentials(invalid), None, "{invalid}");
    }
}
