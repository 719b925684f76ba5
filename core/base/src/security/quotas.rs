//! The client quotas that are set, and which of them applies to a client (KIP-546).

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::fmt;

use quipu_protocol::quoted::quoted;
use serde::{Deserialize, Serialize};

/// The types of entities, in the order of [`Entity`].
pub const ENTITY_TYPES: [&str; 3] = ["user", "client-id", "ip"];
/// The most bytes of a name in an entity.
const MAX_BYTES: usize = 500;

/// The reason why a quota or its entity is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// The value is out of range, or has a fraction that it must not have.
    #[error(
        "{} must be a {}number greater than 0, up to {max}",
        .quota.name(),
        if *.is_whole { "whole " } else { "" }
    )]
    InvalidRate {
        /// The type of the quota.
        quota: QuotaType,
        /// Whether its values are whole numbers.
        is_whole: bool,
        /// Its largest value.
        max: i64,
    },
    /// This entity type is unknown or repeated.
    #[error("the entity type '{}' is repeated, or none of {ENTITY_TYPES:?}", quoted(.0))]
    EntityType(String),
    /// This name of an `ip` entity is not an address.
    #[error("'{}' is no IP address", quoted(.0))]
    InvalidAddress(String),
    /// A name in the entity is too long.
    #[error("the name of an entity may have {MAX_BYTES} bytes")]
    NameTooLong,
    /// The entity is empty, or has an address together with a user or a client id.
    #[error("a quota is for a user, a client-id or both, or else for an ip")]
    InvalidCombination,
    /// The entity cannot have a quota of this name.
    #[error("'{}' is no quota for {entity}; it can have {}", quoted(.name), .allowed.join(", "))]
    UnknownQuota {
        /// The name.
        name: String,
        /// The entity.
        entity: Entity,
        /// The names of the quotas that it can have.
        allowed: Vec<&'static str>,
    },
}

/// What a quota limits, for each second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QuotaType {
    /// Bytes of produce requests.
    Produce,
    /// Bytes of fetched records.
    Fetch,
    /// Hundredths of a second in which a thread handles requests.
    Request,
    /// Partitions that are created or deleted.
    Mutation,
    /// New connections.
    Connection,
}

impl QuotaType {
    /// All types.
    pub const ALL: [QuotaType; 5] =
        [Self::Produce, Self::Fetch, Self::Request, Self::Mutation, Self::Connection];

    /// Returns Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::Mutation => "controller_mutation_rate",
            Self::Connection => "connection_creation_rate",
        }
    }

    /// Checks a value.
    pub fn rate(self, value: f64) -> Result<Rate, QuotaError> {
        let is_whole = !matches!(self, Self::Request | Self::Mutation);
        let most = if self == Self::Connection { i32::MAX.into() } else { i64::MAX };
        if value <= most as f64 && value > 0.0 && !(is_whole && value.fract() != 0.0) {
            return Ok(Rate(value));
        }
        Err(QuotaError::InvalidRate { quota: self, is_whole, max: most })
    }
}

/// The value of a quota: a finite number greater than 0.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rate(pub f64);

impl Eq for Rate {}

/// One part of an entity.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Name {
    /// The entity has no such part: all names share the quota.
    #[default]
    Absent,
    /// Each name without a quota of its own gets this one.
    Default,
    /// One name.
    Exact(String),
}

/// Whom a quota is for: a user, a client id and an address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entity(pub [Name; 3]);

impl Entity {
    /// Reads pairs of a type and a name. No name means the default.
    pub fn parse<'a>(
        parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<Entity, QuotaError> {
        let mut names: [Name; 3] = Default::default();
        for (kind, name) in parts {
            let at = ENTITY_TYPES
                .iter()
                .position(|known| *known == kind)
                .filter(|at| names[*at] == Name::Absent);
            let at = at.ok_or_else(|| QuotaError::EntityType(kind.to_owned()))?;

            names[at] = match name {
                None => Name::Default,
                Some(name) if kind == "ip" => {
                    let address: IpAddr =
                        name.parse().map_err(|_| QuotaError::InvalidAddress(name.to_owned()))?;
                    Name::Exact(address.to_canonical().to_string())
                }
                Some(name) if name.len() <= MAX_BYTES => Name::Exact(name.to_owned()),
                Some(_) => {
                    return Err(QuotaError::NameTooLong);
                }
            };
        }

        match names.each_ref().map(|name| *name != Name::Absent) {
            [user, client, ip] if (user || client) != ip => Ok(Entity(names)),
            _ => Err(QuotaError::InvalidCombination),
        }
    }

    /// Returns the pairs that [`Entity::parse`] reads.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        ENTITY_TYPES.into_iter().zip(&self.0).filter_map(|(kind, name)| match name {
            Name::Absent => None,
            Name::Default => Some((kind, None)),
            Name::Exact(name) => Some((kind, Some(name.as_str()))),
        })
    }

    /// Returns the type of quota with this name, if this entity can have it.
    pub fn quota_type(&self, name: &str) -> Result<QuotaType, QuotaError> {
        let is_address = self.0[2] != Name::Absent;
        let own = QuotaType::ALL
            .into_iter()
            .filter(|kind| (*kind == QuotaType::Connection) == is_address);
        own.clone().find(|kind| kind.name() == name).ok_or_else(|| {
            let allowed = own.map(QuotaType::name).collect();
            QuotaError::UnknownQuota { name: name.to_owned(), entity: self.clone(), allowed }
        })
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.parts().map(|(kind, name)| match name {
            Some(name) => format!("{kind} '{}'", quoted(name)),
            None => format!("the default {kind}"),
        });
        f.write_str(&words.collect::<Vec<_>>().join(" with "))
    }
}

/// All quotas. No inner map is empty.
pub type Quotas = BTreeMap<QuotaType, BTreeMap<Entity, Rate>>;

/// Returns the most specific quota for a user, client id and address, and the entity that shares it
/// (Kafka: `ClientQuotaManager`). The user is more significant than the client id.
pub(super) fn find(quotas: &Quotas, kind: QuotaType, names: [&str; 3]) -> Option<(Entity, Rate)> {
    let set = quotas.get(&kind)?;
    // The rest of a longer name cannot match, and would only take memory.
    let exact = |at: usize| Name::Exact(names[at].chars().take(MAX_BYTES + 1).collect());
    let choices = |at| [exact(at), Name::Default, Name::Absent].into_iter();
    let get = |names| set.get_key_value(&Entity(names));
    let (entity, rate) = match kind {
        QuotaType::Connection => choices(2).find_map(|ip| get([Name::Absent, Name::Absent, ip])),
        _ => choices(0).find_map(|user| {
            choices(1).find_map(|client| get([user.clone(), client, Name::Absent]))
        }),
    }?;

    let shared =
        [0, 1, 2].map(|at| if entity.0[at] == Name::Absent { Name::Absent } else { exact(at) });
    Some((Entity(shared), *rate))
}

/// Returns whether a quota that names this user applies to its client.
pub(super) fn is_set_for(quotas: &Quotas, kind: QuotaType, user: &str, client_id: &str) -> bool {
    let Some(set) = quotas.get(&kind) else { return false };

    [Name::Exact(client_id.into()), Name::Default, Name::Absent]
        .into_iter()
        .any(|client| set.contains_key(&Entity([Name::Exact(user.into()), client, Name::Absent])))
}
