//! The configs of the authorizer, of quotas and of delegation tokens as typed values.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use super::settings::Settings;

/// The config that switches ACLs on. An empty value switches them off.
pub const AUTHORIZER: &str = "authorizer.class.name";

/// The values of `authorizer.class.name` that enable ACLs. The second is from Kafka with ZooKeeper.
pub const AUTHORIZERS: [&str; 2] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
];

/// Text that debug output does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// The security configs that the machine needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecurityConfig {
    /// Whether `authorizer.class.name` names one.
    pub has_authorizer: bool,
    /// `super.users`, without `User:`.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`.
    pub allows_without_acl: bool,
    /// `quipu.acl.max.staleness.ms`.
    pub staleness_ms: i64,
    /// `quipu.scram.initial.users`.
    pub initial_users: Option<Secret>,
    /// `delegation.token.secret.key`.
    pub token_key: Option<Secret>,
    /// `delegation.token.expiry.time.ms`.
    pub token_expiry_ms: i64,
    /// `delegation.token.max.lifetime.ms`.
    pub token_lifetime_ms: i64,
    /// `quota.window.num` times `quota.window.size.seconds`.
    pub quota_window: Duration,
    /// The same for `controller.quota.window.*`.
    pub mutation_window: Duration,
}

impl SecurityConfig {
    /// Returns whether ACLs apply to a user.
    pub fn restricts(&self, user: &str) -> bool {
        self.has_authorizer && !self.super_users.contains(user)
    }

    pub(super) fn new(s: &Settings) -> SecurityConfig {
        let given = |name| s.get(name).filter(|value| !value.is_empty());
        let secret = |name| given(name).map(|value| Secret(value.to_owned()));
        let window = |of: &str| {
            let factors =
                ["num", "size.seconds"].map(|name| s.number::<i64>(&format!("{of}.window.{name}")));
            Duration::from_secs((factors[0] * factors[1]).clamp(1, 86_400).unsigned_abs())
        };

        let super_users = given("super.users").unwrap_or_default().split(';');
        SecurityConfig {
            has_authorizer: given(AUTHORIZER).is_some(),
            super_users: super_users
                .filter_map(|user| Some(user.trim().strip_prefix("User:")?.into()))
                .collect(),
            allows_without_acl: s.flag("allow.everyone.if.no.acl.found"),
            staleness_ms: s.number("quipu.acl.max.staleness.ms"),
            initial_users: secret("quipu.scram.initial.users"),
            token_key: secret("delegation.token.secret.key"),
            token_expiry_ms: s.number("delegation.token.expiry.time.ms"),
            token_lifetime_ms: s.number("delegation.token.max.lifetime.ms"),
            quota_window: window("quota"),
            mutation_window: window("controller.quota"),
        }
    }
}
