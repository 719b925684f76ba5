//! A client of one cluster, with its credentials and its timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures::future::join_all;
use quipu_client::{Address, CallError, ClientSettings, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_protocol::wire::{ErrorCode, Request, Response};
use quipu_transport::client::{Events, Kafka};
use quipu_transport::security::Security;

use crate::error::{AdminError, BrokerError, Partial};
use crate::probe::{first_answering, first_waiting};

/// A client of a cluster, logged in as one user. Clones share its sockets.
#[derive(Clone, Debug)]
pub struct Connection {
    /// The client, which can also produce and consume.
    pub kafka: Kafka,
    /// How long each request is tried.
    pub timeout: Duration,
    /// TLS and the login, for the requests that need a client of their own.
    pub(crate) security: Security,
    bootstrap: Vec<Address>,
    /// Whether any request was answered, which shows that the bootstrap servers are right.
    was_answered: Arc<AtomicBool>,
}

impl Connection {
    /// Opens a client. The events report unreachable brokers, and the records of a consumer.
    ///
    /// # Panics
    /// Panics outside a tokio runtime, and if `settings` name no bootstrap server.
    pub fn open(
        settings: ClientSettings,
        security: Security,
        timeout: Duration,
    ) -> (Connection, Events) {
        let bootstrap = settings.bootstrap.clone();
        let (kafka, events) = Kafka::open_secured(settings, security.clone());
        let was_answered = Arc::default();

        (Connection { kafka, timeout, security, bootstrap, was_answered }, events)
    }

    /// Returns the same client with another time limit for each request.
    pub fn with_timeout(&self, timeout: Duration) -> Connection {
        Connection { timeout, ..self.clone() }
    }

    /// Makes this client share with another one of the same cluster what its errors rely on: whether
    /// the bootstrap servers are right.
    pub fn beside(self, other: &Connection) -> Connection {
        Connection { was_answered: other.was_answered.clone(), ..self }
    }

    /// Sends a request, and returns its response.
    pub async fn send<R>(
        &self,
        target: Target,
        request: impl Into<Request>,
    ) -> Result<R, AdminError>
    where
        R: TryFrom<Response>,
    {
        let request = request.into();
        let is_for_controller = target == Target::Controller;
        let needs_quorum =
            is_for_controller || matches!(request, Request::ApiVersions(_) | Request::Metadata(_));
        let response = match self.kafka.call(target, request, self.timeout).await {
            Ok(response) => response,
            Err(error) if !is_silence(&error) => return Err(error.into()),
            Err(error) if needs_quorum => return Err(self.explain(error, is_for_controller).await),
            Err(error) => return Err(self.unanswered(error)),
        };
        self.was_answered.store(true, Relaxed);

        let api = response.key();
        response.try_into().map_err(|_| AdminError::UnexpectedResponse { api })
    }

    /// Tells a broker that holds requests back from a wrong address.
    async fn explain(&self, error: CallError, is_for_controller: bool) -> AdminError {
        match first_waiting(&self.security, &self.bootstrap).await {
            Some(address) => AdminError::NotServing { address },
            None if is_for_controller && self.was_answered.load(Relaxed) => {
                AdminError::NoController(error)
            }
            None => self.unanswered(error),
        }
    }

    fn unanswered(&self, error: CallError) -> AdminError {
        if self.was_answered.load(Relaxed) { AdminError::BrokerDown(error) } else { error.into() }
    }

    /// Requests the metadata of these topics, or of all topics.
    pub async fn metadata(
        &self,
        topics: Option<&[String]>,
    ) -> Result<MetadataResponse, AdminError> {
        let response: MetadataResponse =
            self.send(Target::Any, quipu_client::metadata_of(topics)).await?;
        match response.error_code {
            ErrorCode::NONE => Ok(response),
            code => Err(AdminError::Metadata(BrokerError::new(code, None))),
        }
    }

    /// Sends a request to all of these brokers at once. Returns the responses with the brokers' ids.
    pub(crate) async fn send_to_each<R>(
        &self,
        brokers: &[MetadataResponseBroker],
        request: &Request,
        error_code: fn(&R) -> ErrorCode,
    ) -> Partial<(i32, R)>
    where
        R: TryFrom<Response>,
    {
        let ids = brokers.iter().map(|broker| broker.node_id);
        let send = |id| self.send::<R>(Target::Broker(BrokerId(id)), request.clone());
        let outcomes = join_all(ids.clone().map(send)).await;

        let mut responses = Partial::default();
        for (broker, outcome) in ids.zip(outcomes) {
            let cause = match outcome {
                Ok(response) if error_code(&response).is_none() => {
                    responses.values.push((broker, response));
                    continue;
                }
                Ok(response) => BrokerError::new(error_code(&response), None).into(),
                Err(error) => error,
            };

            responses.failures.push(AdminError::AtBroker { broker, cause: Box::new(cause) });
        }

        responses
    }

    /// Returns the timeout as requests carry it.
    pub(crate) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX)
    }
}

/// Returns whether neither a broker nor its connection has told why a request failed.
fn is_silence(error: &CallError) -> bool {
    matches!(
        error,
        CallError::Failed(failure) if failure.code.is_none() && failure.connection.is_none()
    )
}

/// Returns the index of the bootstrap server that answers first, if there are several. One that
/// hangs would take all of a client's time.
pub async fn responsive(security: &Security, bootstrap: &[Address]) -> Option<usize> {
    if bootstrap.len() == 1 {
        return None;
    }

    let first = first_answering(security, bootstrap).await?;
    bootstrap.iter().position(|address| *address == first)
}
