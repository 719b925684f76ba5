//! What the console and the schema registry share: their settings, their port with the rule for
//! logins, and their way to the brokers.

pub(crate) mod error;
pub(crate) mod own_listener;
pub(crate) mod port;
pub(crate) mod service;
pub(crate) mod tls;
