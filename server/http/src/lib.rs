//! The HTTP client and the HTTP server that all of Quipu uses.

pub mod body;
pub mod client;
pub mod pool;
pub mod server;
pub mod url;
