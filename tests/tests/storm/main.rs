//! Many invalid requests. This test is alone in its process, because it measures the memory of the
//! process.

#[allow(dead_code, reason = "shared with the tests beside it, which use all of it")]
#[path = "../net/client.rs"]
mod client;
mod frames;
#[allow(dead_code, reason = "shared with the tests beside it, which use all of it")]
#[path = "../net/server.rs"]
mod server;
