//! The machine's end of its disks: the log directories, and the lanes that execute operations in order.
//!
//! It knows no replica or role. A caller that waits for an operation passes a value of its own type,
//! and gets it back when the operation has ended.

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
