//! Refuses a listener's settings that ask for a protection which this version lacks.

use crate::error::SecurityError;
use crate::settings::{Protocol, SecuritySettings};
use crate::tls;

/// Settings that choose Java's implementation of TLS, with the values that mean the usual one.
const TLS_IMPLEMENTATIONS: [(&str, &[&str]); 3] = [
    ("security.providers", &[]),
    ("ssl.provider", &["SunJSSE"]),
    ("ssl.trustmanager.algorithm", &["PKIX", "SunPKIX", "SunX509", "X509", "X.509"]),
];

/// Limits that Kafka can set for one listener, and what to use instead.
const LISTENER_LIMITS: [(&str, &str); 2] = [
    ("max.connections", "set it without the listener's prefix"),
    ("max.connection.creation.rate", "use the quota connection_creation_rate"),
];

/// System properties that narrow the cryptography of TLS.
const JAVA_RESTRICTIONS: [&str; 2] = ["jdk.tls.namedGroups", "jdk.tls.server.SignatureSchemes"];
const JAVA_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// Checks the settings of a listener for clients.
pub(crate) fn check_listener(
    settings: &SecuritySettings,
    protocol: Protocol,
) -> Result<(), SecurityError> {
    for (name, remedy) in LISTENER_LIMITS {
        if settings
            .own(name)
            .is_some_and(|limit| !limit.is_empty() && limit.parse() != Ok(i32::MAX))
        {
            return Err(SecurityError::ListenerLimit { name, remedy });
        }
    }

    if protocol.is_plain() {
        return settings.refuse_plugin("principal.builder.class");
    }
    if protocol.tls { check_tls(settings) } else { settings.refuse_plugins() }
}

/// Checks the settings of TLS, for clients or between nodes.
pub(crate) fn check_tls(settings: &SecuritySettings) -> Result<(), SecurityError> {
    settings.refuse_plugins()?;
    tls::provider(settings)?;

    for (name, usual) in TLS_IMPLEMENTATIONS {
        if let Some(value) = settings.get(name)
            && !usual.iter().any(|usual| usual.eq_ignore_ascii_case(value))
        {
            return Err(SecurityError::TlsImplementation { name, value: value.to_string() });
        }
    }

    for name in JAVA_RESTRICTIONS {
        if let Some(property) = settings.java.get(name) {
            return Err(SecurityError::JavaRestriction { name, variable: property.variable });
        }
    }

    match settings.java.get(JAVA_REVOCATION) {
        Some(property) if property.value.eq_ignore_ascii_case("true") => {
            Err(SecurityError::JavaRevocation { variable: property.variable })
        }
        _ => Ok(()),
    }
}
