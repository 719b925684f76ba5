//! L5: once all faults are healed, the brokers soon agree on one controller and their metadata logs
//! become equal.

use quipu_core::broker::view::QuorumView;
use quipu_protocol::ids::LogId;

use super::event_queue::Moment;
use super::healed_cluster::HealedCluster;
use super::server::Server;
use super::servers::Servers;
use crate::claims::of_runs::ONE_LEADER_STAYS;
use crate::committed_partitions::place;

/// The time in which a leader must be elected and all metadata logs must be equal, once all faults
/// are healed. It is a few dozen times the longest election timeout, because a wiped or restarted
/// broker may have to wait for several of them.
const ELECTS_IN: Moment = 40_000_000;
/// The time after which the brokers count as agreed: longer than every timeout of the quorum.
const SETTLES: Moment = 6_000_000;
/// How long there must be no election after that.
const STAYS_FOR: Moment = 10_000_000;

/// The check that the metadata quorum converges.
#[derive(Default)]
pub(super) struct QuorumConvergence {
    agreement: Option<Agreement>,
}

/// A time in which the brokers agree on the metadata.
#[derive(Clone, Copy)]
struct Agreement {
    since: Moment,
    /// The epoch of their leader.
    epoch: i32,
}

impl QuorumConvergence {
    /// Returns whether the brokers have agreed on their metadata for long enough. Checks claim L5.
    pub(super) fn check(&mut self, cluster: &mut HealedCluster<'_>) -> bool {
        if cluster.servers.len() < 2 || cluster.watch.metadata.torn {
            return true;
        }

        match self.agreement {
            None => {
                self.await_agreement(cluster);
                false
            }
            Some(_) if cluster.plan.ends_early => true,
            Some(agreement) => self.check_agreement(cluster, agreement),
        }
    }

    fn await_agreement(&mut self, cluster: &mut HealedCluster<'_>) {
        let now = cluster.now;
        let whole_since = cluster.whole_since();

        match agreed_epoch(cluster.servers) {
            // Earlier faults may still have an effect: a broker that was cut off for a while may
            // give up its leader just now.
            Some(_) if now < whole_since + SETTLES && !cluster.plan.ends_early => {}
            Some(epoch) => self.agreement = Some(Agreement { since: now, epoch }),
            None if now > whole_since + ELECTS_IN => {
                let seconds = (now - whole_since) / 1_000_000;
                let views = describe_views(cluster.servers);
                let story =
                    format!("{seconds} s after all was healed and every broker ran: {views}");

                cluster.watch.check(ONE_LEADER_STAYS, Err(story));
            }
            None => {}
        }
    }

    /// Checks that an agreement still holds, and returns whether it has lasted long enough.
    fn check_agreement(&mut self, cluster: &mut HealedCluster<'_>, agreement: Agreement) -> bool {
        let Agreement { since, epoch } = agreement;
        let is_still_led = || sole_leader(cluster.servers).is_some_and(|(_, led)| led == epoch);

        match agreed_epoch(cluster.servers) {
            Some(agreed) if agreed == epoch => return cluster.now >= since + STAYS_FOR,
            // More metadata may be written, as long as the same broker leads.
            None if is_still_led() => {}
            // A broker that refused its damaged disk was given an empty one, and joins as a new
            // broker.
            _ if cluster.watch.damaged.contains(&true) && since < cluster.last_start => {
                self.agreement = None;
            }
            _ if cluster.now > since => {
                let views = describe_views(cluster.servers);
                let story = format!(
                    "they agreed on a leader in epoch {epoch}, but do not any more: {views}"
                );

                cluster.watch.check(ONE_LEADER_STAYS, Err(story));
            }
            _ => {}
        }

        false
    }
}

/// Returns the leader and its epoch, if exactly one broker leads and all others know it.
fn sole_leader(servers: &Servers) -> Option<(usize, i32)> {
    let views: Vec<QuorumView> =
        servers.staying().map(|server| server.broker()?.quorum()).collect::<Option<_>>()?;
    let first = *views.iter().find(|view| view.leads)?;
    let leader = place(first.leader?);

    let agrees = |view: &QuorumView| (view.epoch, view.leader) == (first.epoch, first.leader);
    let leaders = views.iter().filter(|view| view.leads).count();

    (leaders == 1 && views.iter().all(agrees)).then_some((leader, first.epoch.0))
}

/// Returns the epoch in which exactly one broker leads and all others know it, if all metadata
/// logs are also equal, and flushed and committed to their end.
fn agreed_epoch(servers: &Servers) -> Option<i32> {
    let (leader, epoch) = sole_leader(servers)?;
    let offsets = |server: usize| {
        let log = servers[server].broker()?.log(LogId::METADATA)?;
        Some((log.end(), log.high_watermark(), log.flushed()))
    };

    let (end, high_watermark, flushed) = offsets(leader)?;
    let is_complete = end == high_watermark && high_watermark == flushed;
    let are_equal = servers.staying().all(|server| offsets(server.id) == offsets(leader));

    // A controlled shutdown may outlast the faults, and ends with an election if its broker leads.
    let is_stopping = servers.staying().any(Server::is_stopping);

    (is_complete && are_equal && !is_stopping).then_some(epoch)
}

/// Describes each broker's view of the quorum.
pub(super) fn describe_views(servers: &Servers) -> String {
    let describe = |server: &Server| {
        let id = server.id + 1;
        let Some(broker) = server.broker() else { return format!("{id} is down") };

        let view = broker.quorum();
        let log = broker.log(LogId::METADATA);
        let offsets = log.map(|log| (log.end().0, log.high_watermark().0, log.flushed().0));

        format!("{id} sees {view:?}, with end, high watermark and flushed {offsets:?}")
    };

    servers.iter().map(describe).collect::<Vec<_>>().join("; ")
}
