//! Whether `quipu cluster health` reports a problem, by the facts that it asks the brokers for.
//!
//! Its findings about clocks are left out, and those about voters unless the metadata cannot be
//! committed without them. Clients can work despite the others, so they explain no outage.

use quipu_core::broker::Broker;
use quipu_core::config::BrokerConfig;
use quipu_core::ids::{LogId, Offset};

use super::World;
use super::event_queue::Moment;
use super::server::Server;
use crate::committed_partitions::place;
use crate::plan::settings;

/// Health reports a voter that has not caught up for this long.
const VOTER_LAGS_AFTER: Moment = 10_000_000;

/// Metadata that the active controller has on disk, and that a majority of the voters lacks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Uncommitted {
    from: Offset,
    since: Moment,
}

impl World {
    /// Returns the metadata that is not committed now. It keeps the moment of `before` if nothing
    /// was committed since.
    pub(super) fn uncommitted(&self, before: Option<Uncommitted>) -> Option<Uncommitted> {
        let log = self
            .active_controller()?
            .log(LogId::METADATA)
            .filter(|log| log.high_watermark() < log.flushed())?;
        let now = Uncommitted { from: log.high_watermark(), since: self.queue.now() };

        Some(before.filter(|before| before.from == now.from).unwrap_or(now))
    }

    fn active_controller(&self) -> Option<&Broker> {
        let mut brokers = self.servers.iter().filter_map(Server::broker);

        brokers.find(|broker| broker.is_ready() && broker.summary().is_controller())
    }

    /// Returns a problem that health reports, if there is one.
    pub(super) fn reported_problem(&self) -> Option<String> {
        let Some(controller) = self.active_controller() else {
            return Some("the metadata quorum has no leader".into());
        };
        if self
            .progress
            .uncommitted
            .is_some_and(|it| self.queue.now() > it.since + VOTER_LAGS_AFTER)
        {
            return Some("a voter has not caught up".into());
        }

        let image = controller.image();
        for (topic, index, state) in image.partitions() {
            if state.leader.is_none() || state.isr.len() < state.replicas.len() {
                return Some(format!(
                    "{}-{index} has no leader, or is under-replicated",
                    topic.name
                ));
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
