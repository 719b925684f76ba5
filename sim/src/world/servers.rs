//! The machines of all brokers, and the questions that only all of them together can answer.

use std::ops::{Deref, DerefMut};

use quipu_core::broker::Broker;

use super::server::Server;

/// The machines of all brokers, by index.
pub(super) struct Servers(Vec<Server>);

impl Servers {
    pub(super) fn new(servers: Vec<Server>) -> Servers {
        Servers(servers)
    }

    /// Returns the machines that were not removed permanently.
    pub(super) fn staying(&self) -> impl Iterator<Item = &Server> {
        self.iter().filter(|server| !server.is_retired)
    }

    /// Returns the brokers that run.
    pub(super) fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.iter().filter_map(Server::broker)
    }

    /// Returns the broker with the newest metadata.
    pub(super) fn newest(&self) -> Option<&Broker> {
        self.brokers().max_by_key(|broker| broker.metadata_position())
    }

    /// Returns the active controller, if it is ready.
    pub(super) fn active_controller(&self) -> Option<&Broker> {
        self.brokers().find(|broker| broker.is_ready() && broker.summary().is_controller())
    }

    /// Returns the highest `min.insync.replicas` of a topic. Each broker may have another default,
    /// and any of them may lead.
    pub(super) fn min_in_sync(&self, topic: &str) -> usize {
        self.brokers()
            .flat_map(|broker| broker.partition_metrics(None, usize::MAX))
            .filter(|partition| *partition.topic.name == *topic)
            .map(|partition| partition.min_in_sync)
            .max()
            .unwrap_or(1)
    }

    /// Returns the most bytes that wait for the disk of one broker.
    pub(super) fn largest_backlog_bytes(&self) -> usize {
        self.iter().map(Server::backlog_bytes).max().unwrap_or(0)
    }
}

impl Deref for Servers {
    type Target = [Server];

    fn deref(&self) -> &[Server] {
        &self.0
    }
}

impl DerefMut for Servers {
    fn deref_mut(&mut self) -> &mut [Server] {
        &mut self.0
    }
}
