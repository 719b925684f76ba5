//! Tests of the shell with real sockets, in one process: order of responses, invalid input, limits,
//! links between brokers.

mod ahead;
mod bad_input;
mod bounds;
mod cluster;
mod controller_port;
mod leaving;
mod order;
mod peer;
mod peers;
mod quotas;
mod releases;
mod slow_disk;
mod slow_links;
mod slow_readers;
