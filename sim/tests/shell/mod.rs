//! The real shell on madsim's network, clock and scheduler.

mod nodes;
mod peers;
mod smoke;
