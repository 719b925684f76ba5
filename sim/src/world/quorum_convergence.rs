//! L5: once all faults are healed, the brokers soon agree on one controller and their metadata logs
//! become equal.

use quipu_core::broker::view::QuorumView;
use quipu_core::ids::LogId;

use super::address::{LinkId, Place, Way};
use super::event_queue::Moment;
use super::{LOOK, Phase, World};
use crate::committed_partitions::place;

/// The time in which a leader must be elected and all metadata logs must be equal, once all faults
/// are healed. It is a few dozen times the longest election timeout, because a wiped or restarted
/// broker may have to wait for several of them.
const ELECTS_IN: Moment = 40_000_000;
/// The time after which the brokers count as agreed: longer than every timeout of the quorum.
const SETTLES: Moment = 6_000_000;
/// How long there must be no election after that.
const STAYS_FOR: Moment = 10_000_000;

impl World {
    /// Returns until when a packet waits because its broker is paused. A single broker does not
    /// wait, since its plans are older than this rule.
    pub(super) fn held_until(&self, link: LinkId, way: Way) -> Option<Moment> {
        let Some(Place::Server(server)) = self.network.destination(link, way) else { return None };
        let (until, now) = (self.servers[server].paused_until, self.queue.now());
        // Healing may end the wait earlier.
        (self.servers.len() > 1 && until > now).then(|| until.min(now + LOOK))
    }

    /// Returns whether the brokers have agreed on their metadata for long enough. Checks claim L5.
    pub(super) fn quorum_rests(&mut self) -> bool {
        if self.servers.len() < 2 || self.phase == Phase::Load || self.watch.metadata.torn {
            return true;
        }
        let now = self.queue.now();
        let has_restarted = |since: Moment| since < self.last_start;
        match (self.agreed_epoch(), self.calm_since) {
            // Earlier faults may still have an effect: a broker that was cut off for a while may
            // give up its leader just now.
            (Some(_), None) if now < self.whole_since() + SETTLES => {}
            (Some(epoch), None) => self.calm_since = Some((now, epoch)),
            (Some(epoch), Some((since, before))) if epoch == before => {
                return now >= since + STAYS_FOR;
            }
            // More metadata may be written, as long as the same broker leads.
            (None, Some((_, before))) if self.led_epoch() == Some(before) => {}
            // A broker that refused its damaged disk was given an empty one, and joins as a new
            // broker.
            (_, Some((since, _))) if self.watch.damaged.contains(&true) && has_restarted(since) => {
                self.calm_since = None
            }
            (_, Some((since, before))) if now > since => {
                let story = format!(
                    "they agreed on a leader in epoch {before}, but do not any more: {}",
                    self.told()
                );
                self.watch.breaks(
                    "L5",
                    "after all faults are healed, one quorum leader is elected, and stays",
                    story,
                );
            }
            (None, None) if now > self.whole_since() + ELECTS_IN => {
                let seconds = (now - self.whole_since()) / 1_000_000;
                let story = format!(
                    "{seconds} s after all was healed and every broker ran: {}",
                    self.told()
                );
                self.watch.breaks(
                    "L5",
                    "after all faults are healed, one quorum leader is elected, and stays",
                    story,
                );
            }
            _ => {}
        }
        false
    }

    /// Returns the moment since which no fault is active and every broker runs.
    pub(super) fn whole_since(&self) -> Moment {
        self.since.max(self.last_start)
    }

    /// Returns the brokers that were not removed permanently.
    pub(super) fn staying(&self) -> impl Iterator<Item = &super::Server> {
        self.servers.iter().filter(|server| !server.is_retired)
    }

    /// Returns the leader and its epoch, if exactly one broker leads and all others know it.
    fn led(&self) -> Option<(usize, i32)> {
        let views: Option<Vec<_>> = self.staying().map(|s| s.broker()?.quorum()).collect();
        let views = views?;
        let first = *views.iter().find(|view| view.leads)?;
        let leader = place(first.leader?);
        let same = |v: &QuorumView| (v.epoch, v.leader) == (first.epoch, first.leader);
        let one = views.iter().filter(|view| view.leads).count() == 1 && views.iter().all(same);
        one.then_some((leader, first.epoch.0))
    }

    fn led_epoch(&self) -> Option<i32> {
        self.led().map(|(_, epoch)| epoch)
    }

    /// Returns the epoch in which exactly one broker leads and all others know it, if all metadata
    /// logs are also equal, and flushed and committed to their end.
    fn agreed_epoch(&self) -> Option<i32> {
        let (leader, epoch) = self.led()?;
        let marks = |server: usize| {
            let log = self.servers[server].broker()?.log(LogId::METADATA)?;
            Some((log.end(), log.high_watermark(), log.flushed()))
        };
        let (end, high, flushed) = marks(leader)?;
        let same = self.staying().all(|server| marks(server.id) == marks(leader));
        // A controlled shutdown may outlast the faults, and ends with an election if its broker
        // leads.
        let stays = !self.staying().any(super::Server::is_stopping);
        (end == high && high == flushed && same && stays).then_some(epoch)
    }

    /// Describes each broker's view of the quorum.
    fn told(&self) -> String {
        let of = |server: &super::Server| {
            let Some(broker) = server.broker() else { return format!("{} is down", server.id + 1) };
            let log = broker.log(LogId::METADATA);
            let marks = log.map(|log| (log.end().0, log.high_watermark().0, log.flushed().0));
            format!(
                "{} sees {:?}, with end, high watermark and flushed {marks:?}",
                server.id + 1,
                broker.quorum()
            )
        };
        self.servers.iter().map(of).collect::<Vec<_>>().join("; ")
    }

    /// Describes the same if there are several brokers, for reports about clusters that do not
    /// settle.
    pub(super) fn quorum_story(&self) -> Option<String> {
        (self.servers.len() > 1).then(|| self.told())
    }
}
