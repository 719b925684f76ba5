//! The reasons why the console or the schema registry gets no port, or no way to the brokers.

use std::io;

use quipu_security::error::SecurityError;

use super::service::Service;
use crate::addresses::ResolveError;
use crate::endpoint::{Endpoint, EndpointError};

#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceError {
    #[error("the {}'s address '{address}' has no port; write {address}:{}", .of.name, .of.usual_port)]
    WithoutPort { of: &'static Service, address: String },
    #[error("the {}'s address: {cause}", .of.name)]
    Address { of: &'static Service, cause: EndpointError },
    #[error(
        "the {} has no logins, so whoever reaches {endpoint} could read and change all that it may. \
         Use 127.0.0.1 or a listener with SASL, or accept that with {}=true (--allow-anonymous of \
         `quipu {}`)",
        .of.name, .of.configs.allow_anonymous, .of.command
    )]
    Anonymous { of: &'static Service, endpoint: Endpoint },
    #[error(
        "cannot serve the {} at {endpoint}: {cause}; choose another address ({})",
        .of.name, .of.configs.listen
    )]
    Listen { of: &'static Service, endpoint: Endpoint, cause: io::Error },
    #[error("the {}'s TLS: {cause}", .of.name)]
    Tls { of: &'static Service, cause: SecurityError },
    #[error("{setting} is for the {}, which has no TLS: set {}=true", .of.name, .of.configs.tls)]
    WithoutTls { of: &'static Service, setting: String },
    #[error("{config}: this broker has no listener {listener}")]
    UnknownListener { config: &'static str, listener: String },
    #[error(
        "the {} needs a listener for clients, which this node lacks; name other brokers as \
         bootstrap.servers in {}",
        .of.name, .of.configs.client_config
    )]
    NoListener { of: &'static Service },
    #[error(
        "listener {listener} requires a certificate, and the {} does not use the broker's own. Give \
         it one in {}{}",
        .of.name,
        .of.configs.client_config,
        .of.configs.listener.map_or(String::new(), |it| format!(", or choose another listener with {it}"))
    )]
    NeedsCertificate { of: &'static Service, listener: String },
    #[error("{}: {why}", .of.configs.client_config)]
    ClientConfig { of: &'static Service, why: String },
    #[error(transparent)]
    Resolve(#[from] ResolveError),
}
