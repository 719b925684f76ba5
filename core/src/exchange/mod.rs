//! The path of requests and responses between frames and the machine, without I/O. Every shell,
//! real or simulated, uses it.

mod batch_check_queue;
pub mod downloads;
pub mod producer_queue;
pub mod quota_charges;
pub mod records;
pub mod replies;
pub mod request_decoding;
mod telemetry;
