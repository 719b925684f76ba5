//! One ACL, and filters for ACLs, with Kafka's numbers (Kafka: `AclBinding`, `AclBindingFilter`).

use std::fmt;

use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::messages::create_acls::AclCreation;
use quipu_protocol::wire::messages::delete_acls::DeleteAclsFilter;
use serde::{Deserialize, Serialize};

use crate::security::host;

/// The name of the only resource of the type `Cluster`.
pub const CLUSTER: &str = "kafka-cluster";
/// As a literal resource name or as a host, it matches all.
pub const WILDCARD: &str = "*";
/// In a filter, the number that matches every resource type, pattern type, operation or permission.
pub const ANY: i8 = 1;
/// The pattern type of a filter for all ACLs that apply to a resource.
pub const MATCH: i8 = 2;
/// The most bytes in the resource name, principal and host of one ACL together.
const MAX_BYTES: usize = 1_000;

/// The reason why an ACL or a filter is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    /// A number has no meaning in its field.
    #[error("{code} is not a valid {field} of an ACL")]
    UnknownCode {
        /// The number.
        code: i8,
        /// The type of the field.
        field: &'static str,
    },
    /// The names are too long together.
    #[error("the resource name, principal and host of an ACL may have {MAX_BYTES} bytes together")]
    TooLarge,
    /// The resource has no name.
    #[error("the resource name is empty; the literal name {WILDCARD} stands for all")]
    EmptyName,
    /// The cluster resource has another name than [`CLUSTER`].
    #[error("the name of the cluster resource is {CLUSTER}")]
    ClusterName,
    /// This principal lacks a type such as `User:`.
    #[error("the principal '{name}' has no type; write User:{name}", name = quoted(.0))]
    UntypedPrincipal(String),
    /// This host has a slash, and is not in CIDR notation.
    #[error("the host '{}' is no network; write it like 10.0.0.0/8", quoted(.0))]
    InvalidNetwork(String),
}

/// Defines enums whose values have numbers in the protocol. The metadata stores their positions:
/// add only at the end.
macro_rules! numbered {
    ($($(#[$doc:meta])* $name:ident { $($value:ident = $code:literal),* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $name {
            $(#[doc = concat!("Number ", $code, " in the protocol.")] $value = $code,)*
        }

        impl $name {
            /// All values.
            pub const VALUES: &[$name] = &[$($name::$value),*];

            /// Returns the value with this number.
            pub fn from_code(code: i8) -> Result<$name, AclError> {
                let found = Self::VALUES.iter().copied().find(|value| *value as i8 == code);
                found.ok_or(AclError::UnknownCode { code, field: stringify!($name) })
            }
        }
    )*};
}

numbered! {
    /// What an ACL protects.
    ResourceType {
        Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, DelegationToken = 6, User = 7
    }
    /// Whether an ACL has a whole name or the beginning of names.
    PatternType { Literal = 3, Prefixed = 4 }
    /// What an ACL says. `Deny` takes precedence.
    Permission { Deny = 2, Allow = 3 }
    /// What a principal does with a resource.
    Operation {
        All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8,
        ClusterAction = 9, DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12,
        CreateTokens = 13, DescribeTokens = 14, TwoPhaseCommit = 15
    }
}

/// An ACL. `S` is `&str` for one that is borrowed from the index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl<S = String> {
    /// The type of its resources.
    pub resource: ResourceType,
    /// How `name` is compared.
    pub pattern: PatternType,
    /// The name of a resource, a prefix, or [`WILDCARD`].
    pub name: S,
    /// `User:alice`, or `User:*`.
    pub principal: S,
    /// An address, a network such as `10.0.0.0/8`, or [`WILDCARD`].
    pub host: S,
    /// The operation.
    pub operation: Operation,
    /// Whether it allows or denies.
    pub permission: Permission,
}

impl Acl {
    /// Checks an ACL of a request.
    pub fn parse(asked: AclCreation) -> Result<Acl, AclError> {
        let acl = Acl {
            resource: ResourceType::from_code(asked.resource_type)?,
            pattern: PatternType::from_code(asked.resource_pattern_type)?,
            name: asked.resource_name,
            principal: asked.principal,
            host: asked.host,
            operation: Operation::from_code(asked.operation)?,
            permission: Permission::from_code(asked.permission_type)?,
        };
        if acl.name.len() + acl.principal.len() + acl.host.len() > MAX_BYTES {
            return Err(AclError::TooLarge);
        }
        if acl.name.is_empty() {
            return Err(AclError::EmptyName);
        }
        if acl.resource == ResourceType::Cluster && acl.name != CLUSTER {
            return Err(AclError::ClusterName);
        }
        if !acl.principal.contains(':') {
            return Err(AclError::UntypedPrincipal(acl.principal));
        }
        if !host::is_valid(&acl.host) {
            return Err(AclError::InvalidNetwork(acl.host));
        }

        Ok(acl)
    }
}

impl Acl<&str> {
    /// Copies the names.
    pub fn into_owned(self) -> Acl {
        let Acl { resource, pattern, name, principal, host, operation, permission } = self;
        let [name, principal, host] = [name, principal, host].map(str::to_owned);
        Acl { resource, pattern, name, principal, host, operation, permission }
    }

    /// Returns whether a filter selects this ACL.
    pub fn matches(&self, filter: &DeleteAclsFilter) -> bool {
        let code = |wanted: i8, own: i8| wanted == ANY || wanted == own;
        let text =
            |wanted: &Option<String>, own: &str| wanted.as_ref().is_none_or(|wanted| wanted == own);
        let names = match (filter.pattern_type_filter, &filter.resource_name_filter, self.pattern) {
            (MATCH, None, _) => true,
            (MATCH, Some(name), PatternType::Literal) => self.name == name || self.name == WILDCARD,
            (MATCH, Some(name), PatternType::Prefixed) => name.starts_with(self.name),
            (wanted, name, own) => code(wanted, own as i8) && text(name, self.name),
        };

        names
            && code(filter.resource_type_filter, self.resource as i8)
            && text(&filter.principal_filter, self.principal)
            && text(&filter.host_filter, self.host)
            && code(filter.operation, self.operation as i8)
            && code(filter.permission_type, self.permission as i8)
    }
}

/// Checks the numbers in a filter.
pub fn check_filter(filter: &DeleteAclsFilter) -> Result<(), AclError> {
    let exact = |code: i8| Some(code).filter(|code| *code != ANY);
    exact(filter.resource_type_filter).map(ResourceType::from_code).transpose()?;
    exact(filter.pattern_type_filter)
        .filter(|code| *code != MATCH)
        .map(PatternType::from_code)
        .transpose()?;
    exact(filter.operation).map(Operation::from_code).transpose()?;
    exact(filter.permission_type).map(Permission::from_code).transpose().map(drop)
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource, pattern, operation, permission, .. } = self;
        let [name, principal, host] =
            [&self.name, &self.principal, &self.host].map(|text| quoted(text));
        write!(
            f,
            "{permission:?} '{principal}' at '{host}' to {operation:?} {resource:?} '{name}' \
             ({pattern:?})"
        )
    }
}
