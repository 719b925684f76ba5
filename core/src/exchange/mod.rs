//! The path of requests and responses between frames and the machine, without I/O. Every shell,
//! real or simulated, uses it.

mod batch_checks;
pub mod producer_queue;
pub mod quota_meter;
pub mod records;
pub mod replies;
pub mod request_decoding;
pub mod sasl;
