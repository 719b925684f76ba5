//! The machine's end of its disks: the log directories, and the lanes that execute operations in order.
//!
//! It knows no replica, topic or role. Whoever waits for an operation is a value of the caller's own
//! type, which comes back when the operation has ended.

#![forbid(unsafe_code)]

pub mod backlogs;
mod barriers;
pub mod disk_speed;
pub mod lane;
pub mod lanes;
pub mod log_dirs;
pub mod order;
pub mod placements;
pub mod stall;

#[cfg(test)]
mod tests;
