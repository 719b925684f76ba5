//! What the console and the schema registry share: an HTTP server on one thread, and URLs.

pub mod server;
pub mod url;
