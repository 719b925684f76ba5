//! What `quipu cluster health` would report: its own function, given the status of each broker that
//! would answer it. An operator acknowledges the losses in it.

use std::collections::BTreeSet;

use quipu_base::health::code::Code;
use quipu_base::health::observations::Observations;
use quipu_base::health::verdict::Health;
use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_core::broker::observations;
use quipu_metadata::cluster::image::MetadataImage;

use super::event_queue::Moment;
use super::server::Server;
use super::servers::Servers;
use super::{Phase, World};
use crate::committed_partitions::place;
use crate::workload::loss_acknowledger::{self, LossAcknowledger};

/// The problems that explain why clients fail. They can work despite all others.
const OUTAGES: [Code; 14] = [
    Code::LinkDown,
    Code::QuorumUnknown,
    Code::DiskStalled,
    Code::LogDirOffline,
    Code::DiskFull,
    Code::BrokerCutOff,
    Code::BrokerUnreachable,
    Code::LogFailing,
    Code::LogDamaged,
    Code::LeaderLacksRecords,
    Code::TooFewBrokers,
    Code::NoLeader,
    Code::UnderMinIsr,
    Code::UnderReplicated,
];

impl World {
    /// Starts one operator for the losses that brokers report, once all faults are healed.
    pub(super) fn acknowledge_losses(&mut self) {
        let is_healed = self.phase == Phase::Rest && !self.faults_last();
        if !is_healed || self.users.iter().any(|it| it.workload.kind() == loss_acknowledger::KIND) {
            return;
        }

        let reporting = self.servers.brokers().filter(|broker| broker.losses().is_some());
        let brokers = BTreeSet::from_iter(reporting.map(|broker| broker.me().id));
        if !brokers.is_empty() {
            self.start_operator(Box::new(LossAcknowledger::new(brokers)));
        }
    }
}

/// Returns a problem that health reports, and that explains an outage.
pub(super) fn problem(servers: &Servers, now: Moment) -> Option<String> {
    let observed = |server: &Server| {
        let broker = server.broker().filter(|broker| broker.is_ready())?;
        Some(broker.observations(server.clock.at(now)))
    };

    let asked = servers.active_controller().or_else(|| servers.newest());
    let asked = asked.and_then(|broker| Some((broker, observed(&servers[place(broker.me().id)])?)));
    let Some((broker, mut view)) = asked else { return Some("no broker serves clients".into()) };

    for id in view.brokers.iter().map(|broker| broker.id).collect::<Vec<i32>>() {
        match servers.get(id as usize - 1).and_then(observed) {
            Some(own) => view.reports.extend(own.reports),
            None => drop(view.silent.insert(id, "it does not answer".into())),
        }
    }

    let (metadata, expected) = observations::described(&broker.partition_metrics(None, usize::MAX));
    let health = Health::of(&view, &metadata, &expected);
    let lacks_majority = lacks_majority(&view, &health);

    let explains = |code: Code| OUTAGES.contains(&code) || lacks_majority && is_of_voter(code);
    health.findings.into_iter().find(|it| it.bad && explains(it.code)).map(|it| it.text)
}

/// Returns whether health names so many voters that the others cannot commit metadata.
fn lacks_majority(view: &Observations, health: &Health) -> bool {
    let named = health.findings.iter().filter(|it| is_of_voter(it.code)).count();

    view.quorum.view().is_some_and(|quorum| 2 * named >= quorum.state.current_voters.len())
}

fn is_of_voter(code: Code) -> bool {
    matches!(code, Code::VoterSilent | Code::VoterLags)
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
