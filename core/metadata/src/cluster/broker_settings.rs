//! The settings of one broker that protect the cluster's data.

use std::collections::BTreeMap;

use quipu_base::config::remote::{DEFAULT_DELETE_DELAY_MS, DELETE_DELAY, OF_THE_CLUSTER};
use quipu_base::config::security::AUTHORIZER;
use quipu_base::config::topic_defaults::{NOT_SET, Safer};
use quipu_base::config::{BrokerConfig, topic_defaults};
use serde::{Deserialize, Serialize};

use crate::cluster::registered_broker::Endpoint;

/// What a broker's file, environment and flags say about the protection of data. In the metadata, that
/// includes [what they have said before](BrokerSettings::remembering).
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BrokerSettings {
    /// Its defaults for topics, as far as it sets them.
    pub defaults: BTreeMap<String, String>,
    /// Whether it has joined an existing cluster, and takes the other defaults from there.
    pub inherits: bool,
    /// Who may use a resource without ACLs.
    pub authorizer: AuthorizerMode,
    /// The security protocol of each listener for clients.
    pub listeners: BTreeMap<String, String>,
    /// `quipu.remote.storage.url`.
    pub remote_storage: Option<String>,
    /// Its upload interval and delete delay, as far as it sets them. One that it has removed or switched off
    /// has no value.
    pub copies: BTreeMap<String, Option<i64>>,
}

/// What an authorizer checks, from the least to the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AuthorizerMode {
    /// There is none.
    #[default]
    Off,
    /// It allows everything on a resource without ACLs.
    AllowsWithoutAcl,
    /// It allows only what an ACL allows.
    On,
    /// It is switched off by an empty value. Only a report has this, from feature level 15 on; the
    /// metadata has `Off`.
    Removed,
}

impl BrokerSettings {
    /// Reads the settings of a broker with these listeners.
    pub fn new(config: &BrokerConfig, endpoints: &[Endpoint]) -> BrokerSettings {
        let settings = config.settings();
        let with_protocol = |Endpoint { listener, .. }: &Endpoint| {
            let protocol = settings.mapped_protocol(listener).unwrap_or(listener);
            (listener.to_uppercase(), protocol.to_uppercase())
        };
        let authorizer = match settings.given(AUTHORIZER) {
            None => AuthorizerMode::Off,
            Some("") => AuthorizerMode::Removed,
            Some(_) if config.security.allows_without_acl => AuthorizerMode::AllowsWithoutAcl,
            Some(_) => AuthorizerMode::On,
        };

        let as_number = |name: &str| {
            let ms: i64 = settings.given(name)?.parse().ok()?;
            Some((name.to_owned(), (ms >= 0).then_some(ms)))
        };

        BrokerSettings {
            defaults: topic_defaults::fixed(settings),
            inherits: false,
            authorizer,
            listeners: endpoints.iter().map(with_protocol).collect(),
            remote_storage: settings.get("quipu.remote.storage.url").map(str::to_owned),
            copies: OF_THE_CLUSTER.into_iter().filter_map(as_number).collect(),
        }
    }

    /// Returns these settings as they replace earlier ones of the same broker. A default that it
    /// has once set is not inherited again: if it is not remembered, the built-in value applies.
    pub fn after(mut self, earlier: &BrokerSettings) -> BrokerSettings {
        self.inherits = earlier.inherits;

        for name in earlier.defaults.keys().filter(|_| earlier.inherits) {
            if let Some(value) = topic_defaults::if_unset(name).filter(|it| it != NOT_SET) {
                self.defaults.entry(name.clone()).or_insert(value);
            }
        }
        for name in earlier.copies.keys().filter(|_| earlier.inherits) {
            self.copies.entry(name.clone()).or_default();
        }
        self
    }

    /// Returns its value of a default, unless it inherits that.
    pub fn default_of(&self, name: &str) -> Option<String> {
        match self.defaults.get(name) {
            None if !self.inherits => topic_defaults::built_in(name),
            set => set.cloned(),
        }
    }

    /// Returns the settings beside the defaults, each with its name.
    pub fn protections(&self) -> [(&'static str, String); 3] {
        let authorizer = match self.authorizer {
            AuthorizerMode::Off | AuthorizerMode::Removed => NOT_SET,
            AuthorizerMode::AllowsWithoutAcl => "set with allow.everyone.if.no.acl.found",
            AuthorizerMode::On => "set",
        };
        let listeners = self.listeners.iter().map(|(name, protocol)| format!("{name}:{protocol}"));
        let remote = self.remote_storage.as_deref().unwrap_or(NOT_SET);

        [
            (AUTHORIZER, authorizer.to_owned()),
            ("listeners", listeners.collect::<Vec<_>>().join(",")),
            ("quipu.remote.storage.url", remote.to_owned()),
        ]
    }

    /// Describes where these settings protect less than those of another broker, but for the
    /// defaults.
    pub fn weaker_than(&self, other: &BrokerSettings) -> Vec<String> {
        let are_weaker = [
            self.authorizer < other.authorizer,
            self.listeners.iter().any(|(name, protocol)| !other.is_as_open(name, protocol)),
            self.remote_storage.is_none() && other.remote_storage.is_some(),
        ];
        let pairs = self.protections().into_iter().zip(other.protections()).zip(are_weaker);

        pairs
            .filter(|(_, is_weaker)| *is_weaker)
            .map(|(((name, own), (_, theirs)), _)| contrast(name, &own, &theirs))
            .collect()
    }

    /// Describes the defaults that it sets to keep fewer records than `theirs` do.
    pub fn shorter_than(&self, theirs: impl Fn(&str) -> Option<String>) -> Vec<String> {
        let shorter = self.defaults.iter().filter_map(|(name, own)| {
            let theirs = theirs(name).filter(|it| it != NOT_SET)?;
            (Safer::of(name)?.choose(own, &theirs) != *own).then(|| contrast(name, own, &theirs))
        });
        shorter.collect()
    }

    /// Returns whether its listener of this name, or else any, asks for no more than a protocol.
    fn is_as_open(&self, name: &str, protocol: &str) -> bool {
        let asks_no_more = |own: &String| {
            ["SASL", "SSL"].iter().all(|layer| protocol.contains(layer) || !own.contains(layer))
        };

        match self.listeners.get(name) {
            Some(own) => asks_no_more(own),
            None => self.listeners.values().any(asks_no_more),
        }
    }
}

/// Returns whether an upload interval or a delete delay protects more than none.
pub(super) fn copies_protect_more(name: &str, ms: i64) -> bool {
    name != DELETE_DELAY || ms > DEFAULT_DELETE_DELAY_MS
}

fn contrast(name: &str, own: &str, theirs: &str) -> String {
    format!("{name} is {own} here, and {theirs} in the cluster")
}
