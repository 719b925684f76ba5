//! TLS and SASL, set up by Kafka's settings: for listeners, between brokers, and for the command
//! line.
//!
//! Its log lines name their targets, because operators know this logger as `quipu.security`.

mod buffered_socket;
pub mod certificate_status;
mod client;
mod client_sasl;
pub mod console_logins;
pub mod dynamic_stores;
pub mod error;
mod handshake_error;
mod jaas;
pub mod java_options;
mod jwks;
mod jwt;
mod jwt_signatures;
mod keystore;
mod listener;
mod own_certificate;
mod peers;
pub mod random;
mod realm;
mod rotation;
pub mod settings;
mod tls;
mod trust;
mod unsupported;
pub mod used_settings;
mod verifiers;
pub mod web_client;
mod x509_fields;

pub use client::of_client;
pub use listener::{
    CONSOLE_LISTENER, HTTP_LISTENER, REGISTRY_LISTENER, admits_anyone, of_http, of_listener,
};
pub use peers::of_peers;
