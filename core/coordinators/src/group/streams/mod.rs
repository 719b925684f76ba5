//! Groups of Kafka Streams (KIP-1071). The coordinator knows the topology, has its internal topics
//! created, and assigns tasks.
//!
//! Members join, leave and hand over as in `consumer/`. There, a task takes the place of a
//! partition: see `tasks.rs`.

pub(super) mod assignor;
mod describe;
mod description;
mod heartbeat;
pub(super) mod layout;
pub(super) mod task_offsets;
pub(super) mod tasks;
pub(super) mod topology;
