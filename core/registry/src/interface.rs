//! The interface of the registry's machine: its settings, all inputs and all effects.

use quipu_client::{Address, CallError, ClientSettings, Target};
use quipu_protocol::wire::{self, ApiKey};

use crate::error::ApiError;
pub use crate::levels::Level;
use crate::request::Request;

/// The client id of the registry's requests to brokers.
pub const CLIENT_ID: &str = "quipu-schema-registry";

/// What a registry is started with. All instances of one topic need the same, but for the seed.
#[derive(Clone, Debug)]
pub struct RegistrySettings {
    /// The topic with the schemas (`kafkastore.topic`).
    pub topic: String,
    /// The group in which registries of other makes elect their writer (`schema.registry.group.id`).
    pub foreign_group: String,
    /// The level that holds until the topic has another.
    pub default_level: Level,
    /// The seed for the jitter of retries.
    pub seed: u64,
}

/// The number that the shell has given a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// The JSON of a response, or the refusal.
pub type Answer = Result<String, ApiError>;

/// An input of the registry.
#[derive(Debug)]
pub enum Input {
    /// A client's request. It is answered exactly once.
    Request(RequestId, Request),
    /// The result of an [`Effect::Call`].
    Answered {
        /// The tag of the call.
        tag: u64,
        /// The broker's response, or why there is none.
        result: Result<wire::Response, CallError>,
    },
    /// The time returned by `next_wake` has come.
    Wake,
}

/// An effect that the shell must carry out.
#[derive(Debug)]
pub enum Effect {
    /// Answer a client.
    Reply(RequestId, Answer),
    /// Send a request with a Kafka client of [`client_settings`], and pass its result back.
    Call {
        /// The tag of the result.
        tag: u64,
        /// The broker that must answer.
        target: Target,
        /// The request.
        request: wire::Request,
        /// The time limit in milliseconds.
        timeout_ms: i64,
    },
    /// Log a warning.
    Warn(String),
}

impl RegistrySettings {
    /// Returns the topic with a copy of the highest id. No pattern that begins with the name of the
    /// schemas' topic matches it, so one slip does not delete both.
    pub fn ids_topic(&self) -> String {
        format!("_{}_ids", self.topic)
    }
}

impl Default for RegistrySettings {
    fn default() -> RegistrySettings {
        RegistrySettings {
            topic: "_schemas".into(),
            foreign_group: "schema-registry".into(),
            default_level: Level::BACKWARD,
            seed: 0,
        }
    }
}

/// Returns the settings of the registry's Kafka client.
pub fn client_settings(bootstrap: Vec<Address>) -> ClientSettings {
    // The first protocol of transactions, which every broker has. The second (KIP-890) would gain
    // nothing, because each transaction has an epoch of its own.
    let versions = [(ApiKey::Produce, 11), (ApiKey::AddPartitionsToTxn, 3), (ApiKey::EndTxn, 4)];

    ClientSettings {
        client_id: CLIENT_ID.into(),
        auto_create_topics: false,
        retry_backoff_ms: 10,
        connect_timeout_ms: 2_500,
        newest_versions: versions.into(),
        ..ClientSettings::new(bootstrap)
    }
}
