//! TLS and SASL, set up by Kafka's settings: for listeners, between brokers, and for the command
//! line.

pub(crate) mod certificate_status;
mod client;
mod client_sasl;
pub(crate) mod console_logins;
pub(crate) mod dynamic_stores;
pub(crate) mod error;
pub(crate) mod file_modes;
mod handshake_error;
pub(crate) mod initial_users;
mod jaas;
pub(crate) mod java_options;
mod jwks;
mod jwt;
mod jwt_signatures;
mod keystore;
mod listener;
mod own_certificate;
mod peers;
mod random;
mod realm;
mod rotation;
pub(crate) mod settings;
mod tls;
mod trust;
mod unsupported;
pub(crate) mod used_settings;
mod verifiers;
pub(crate) mod web_client;
mod x509_fields;

pub(crate) use client::of_client;
pub(crate) use listener::{CONSOLE_LISTENER, HTTP_LISTENER, admits_anyone, of_http, of_listener};
pub(crate) use peers::of_peers;
