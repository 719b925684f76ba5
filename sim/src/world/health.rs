//! Whether `quipu cluster health` reports a problem, by the facts that it asks the brokers for.
//!
//! Its findings about clocks and single voters are left out. Clients can work despite them, so they explain no outage.

use quipu_core::broker::Broker;
use quipu_core::config::BrokerConfig;

use super::World;
use super::server::Server;
use crate::committed_partitions::place;
use crate::plan::settings;

impl World {
    /// Returns a problem that health reports, if there is one.
    pub(super) fn reported_problem(&self) -> Option<String> {
        let leads = |broker: &Broker| broker.is_ready() && broker.summary().is_controller();
        let Some(controller) = self.servers.iter().filter_map(Server::broker).find(|broker| leads(broker))
        else {
            return Some("the metadata quorum has no leader".into());
        };

        let image = controller.image();
        for (topic, index, state) in image.partitions() {
            if state.leader.is_none() || state.isr.len() < state.replicas.len() {
                return Some(format!("{}-{index} has no leader, or is under-replicated", topic.name));
            }
        }

        let mut brokers = image.brokers().iter().filter(|(_, node)| !node.is_controller_only());
        brokers.find_map(|(id, node)| {
            let server = self.servers.get(place(*id))?;
            let problem = match server.broker().filter(|broker| broker.is_ready()) {
                Some(broker) => own_problem(server, broker),
                None => (!node.fenced).then_some("does not answer"),
            };
            Some(format!("broker {id} {}", problem?))
        })
    }
}

/// Returns a problem that a broker reports about itself.
fn own_problem(server: &Server, broker: &Broker) -> Option<&'static str> {
    let summary = broker.summary();
    let reserve = BrokerConfig::new(settings(&server.configs)).disk_reserve_bytes;
    match () {
        () if summary.is_disk_stalled => Some("has a stalled disk"),
        () if summary.disk.0 < reserve => Some("has a full disk"),
        () if summary.failing_logs > 0 => Some("keeps failing to read or write"),
        () if broker.has_damaged_logs() => Some("has damaged logs"),
        () => None,
    }
}
