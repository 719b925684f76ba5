//! The configs of TLS and SASL that the binary reads. The machine does not, so the tables list them
//! as ignored.

use std::collections::BTreeMap;

/// The further configs of TLS that a port can act on.
const OF_TLS: [&str; 8] = [
    "quipu.ssl.crl.location",
    "ssl.allow.dn.changes",
    "ssl.allow.san.changes",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.principal.mapping.rules",
];

/// The configs of a listener with SASL.
const OF_SASL: [&str; 3] = [
    "connection.failed.authentication.delay.ms",
    "sasl.enabled.mechanisms",
    "sasl.server.max.receive.size",
];

/// The configs that can also differ between its mechanisms.
const OF_MECHANISMS: [&str; 11] = [
    "connections.max.reauth.ms",
    "sasl.jaas.config",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.sub.claim.name",
    "sasl.server.callback.handler.class",
];

/// The beginnings of the names of all configs that are about security.
const OF_SECURITY: [&str; 14] = [
    "allow.everyone.",
    "authorizer.",
    "connection.failed.",
    "connections.max.reauth.",
    "delegation.token.",
    "principal.",
    "quipu.acl.",
    "quipu.http.tls",
    "quipu.peer.tls",
    "quipu.scram.",
    "sasl.",
    "security.",
    "ssl.",
    "super.users",
];

/// The part of a listener that reads a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// Its TLS.
    Tls,
    /// Its SASL.
    Sasl,
    /// Each of its SASL mechanisms.
    Mechanism,
}

/// Returns the part of a listener that reads a config, if any does. The name has no prefix.
pub fn reader(name: &str) -> Option<Reader> {
    if is_of_stores(name) || OF_TLS.contains(&name) {
        Some(Reader::Tls)
    } else if OF_SASL.contains(&name) {
        Some(Reader::Sasl)
    } else {
        OF_MECHANISMS.contains(&name).then_some(Reader::Mechanism)
    }
}

/// Returns whether a secured listener acts on a config. The name has no prefix.
pub fn is_read_by_listeners(name: &str) -> bool {
    reader(name).is_some() || name == "security.inter.broker.protocol"
}

/// Returns whether a name is about security. It may have any prefix, and need not be in a table.
pub fn is_of_security(name: &str) -> bool {
    endings(name).any(|ending| OF_SECURITY.iter().any(|beginning| ending.starts_with(beginning)))
}

/// Returns a name, and what follows each of its dots.
pub(super) fn endings(name: &str) -> impl Iterator<Item = &str> {
    [name].into_iter().chain(name.match_indices('.').map(|(at, _)| &name[at + 1..]))
}

/// The configs of a listener's keystore and truststore, which can be altered for one broker while
/// it runs (KIP-226).
const OF_STORES: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// The dynamic configs of one broker's keystores and truststores, by their names with prefixes.
pub type StoreConfigs = BTreeMap<String, String>;

/// Returns whether a config is about a keystore or a truststore. The name has no prefix.
pub fn is_of_stores(name: &str) -> bool {
    OF_STORES.contains(&name)
}

/// Splits the name of a config of a listener's keystore or truststore into the listener and the
/// rest.
pub fn split_store_config(name: &str) -> Option<(&str, &str)> {
    let (listener, rest) = name.strip_prefix("listener.name.")?.split_once('.')?;

    is_of_stores(rest).then_some((listener, rest))
}
