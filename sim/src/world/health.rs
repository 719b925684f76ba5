//! Whether `quipu cluster health` reports a problem, given what the brokers would answer it.
//!
//! Its findings about clocks are left out, and those about voters unless the metadata cannot be
//! committed without them. Clients can work despite the others, so they explain no outage.

use quipu_core::broker::Broker;
use quipu_core::cluster::image::MetadataImage;
use quipu_core::cluster::topic_names::GROUP_OFFSETS;
use quipu_core::config::BrokerConfig;
use quipu_core::ids::{LogId, Offset};

use super::event_queue::Moment;
use super::server::Server;
use super::servers::Servers;
use crate::committed_partitions::place;
use crate::plan::settings;

/// Health reports a voter that has not caught up for this long.
const VOTER_LAGS_AFTER: Moment = 10_000_000;

/// The model of `quipu cluster health`.
#[derive(Debug, Default)]
pub(super) struct Health {
    uncommitted: Option<Uncommitted>,
}

/// Metadata that the active controller has on disk, and that a majority of the voters lacks.
#[derive(Clone, Copy, Debug)]
struct Uncommitted {
    from: Offset,
    since: Moment,
}

impl Health {
    /// Notes which metadata is not committed now, and since when.
    pub(super) fn observe(&mut self, servers: &Servers, now: Moment) {
        let log = servers
            .active_controller()
            .and_then(|controller| controller.log(LogId::METADATA))
            .filter(|log| log.high_watermark() < log.flushed());

        // The wait goes on as long as nothing more is committed.
        self.uncommitted = log.map(|log| match self.uncommitted {
            Some(before) if before.from == log.high_watermark() => before,
            _ => Uncommitted { from: log.high_watermark(), since: now },
        });
    }

    /// Returns a problem that health reports, if there is one.
    pub(super) fn problem(&self, servers: &Servers, now: Moment) -> Option<String> {
        let Some(controller) = servers.active_controller() else {
            return Some("the metadata quorum has no leader".into());
        };
        if self.uncommitted.is_some_and(|uncommitted| now > uncommitted.since + VOTER_LAGS_AFTER) {
            return Some("a voter has not caught up".into());
        }

        let image = controller.image();
        if lacks_brokers_for_groups(servers, image) {
            return Some("the topic of group offsets needs more brokers".into());
        }
        for (topic, index, state) in image.partitions() {
            if state.leader.is_none() || state.isr.len() < state.replicas.len() {
                let name = &topic.name;
                return Some(format!("{name}-{index} has no leader, or is under-replicated"));
            }
        }

        let mut brokers = image.brokers().iter().filter(|(_, node)| !node.is_controller_only());
        brokers.find_map(|(id, node)| {
            let server = servers.get(place(*id))?;
            let problem = match server.broker().filter(|broker| broker.is_ready()) {
                Some(broker) => own_problem(server, broker),
                None => (!node.fenced).then_some("does not answer"),
            };
            Some(format!("broker {id} {}", problem?))
        })
    }
}

/// Returns whether the topic of group offsets is missing, and fewer brokers have registered than its
/// configured replication factor.
pub(super) fn lacks_brokers_for_groups(servers: &Servers, image: &MetadataImage) -> bool {
    let registered = image.brokers().values().filter(|node| !node.is_controller_only()).count();
    let needs_more = |(name, value): &(String, String)| {
        name == "offsets.topic.replication.factor"
            && value.parse().is_ok_and(|factor: usize| factor > registered)
    };

    servers.len() > 1
        && image.topic(GROUP_OFFSETS).is_none()
        && servers.iter().any(|server| server.configs.iter().any(needs_more))
}

/// Returns a problem that a broker reports about itself.
fn own_problem(server: &Server, broker: &Broker) -> Option<&'static str> {
    let summary = broker.summary();
    let reserve = BrokerConfig::new(settings(&server.configs)).disk_reserve_bytes;

    match () {
        () if !summary.offline_dirs.is_empty() => Some("has an offline log directory"),
        () if summary.is_disk_stalled => Some("has a stalled disk"),
        () if summary.disk.0 < reserve => Some("has a full disk"),
        () if summary.failing_logs > 0 => Some("keeps failing to read or write"),
        () if broker.has_damaged_logs() => Some("has damaged logs"),
        () => None,
    }
}
