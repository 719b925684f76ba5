//! The configs of TLS and SASL that the binary reads at its start. The machine does not, so the tables list them as ignored.

/// The settings that a secured listener acts on, or the beginnings of their names.
const READ: [&str; 20] = [
    "connection.failed.authentication.delay.ms",
    "connections.max.reauth.ms",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.oauthbearer.allow.",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.sub.claim.name",
    "sasl.server.callback.handler.class",
    "security.inter.broker.protocol",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.",
    "ssl.principal.mapping.rules",
    "ssl.truststore.",
];

/// Returns whether a secured listener acts on a config. The name has no prefix.
pub fn is_read_by_listeners(name: &str) -> bool {
    READ.iter().any(|read| name == *read || read.ends_with('.') && name.starts_with(read))
}
