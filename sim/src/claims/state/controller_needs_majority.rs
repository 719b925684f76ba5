//! M8: a leader of the metadata quorum resigns when no majority of the voters has fetched from it
//! for a long time (check-quorum).

use std::collections::BTreeMap;

use quipu_core::broker::Broker;
use quipu_metadata::quorum::messages::{Body, QuorumRequest};
use quipu_protocol::ids::BrokerId;
use quipu_step::interface::Input;
use quipu_step::peer::message::PeerMessage;

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// The longest time without a majority, in microseconds: twice 1.5 times the longest fetch timeout
/// that plans draw.
const MOST: u64 = 6_000_000;
/// The time that a broker which was paused has to notice it, in microseconds.
const SLACK: u64 = 500_000;

/// The claim.
pub struct ControllerNeedsMajority {
    brokers: Vec<Heard>,
}

/// Which brokers have fetched from one broker, and when.
#[derive(Clone, Debug, Default)]
struct Heard {
    now: Option<BrokerId>,
    last: BTreeMap<BrokerId, u64>,
    /// The epoch in which the broker leads, and since when.
    leads: Option<(i32, u64)>,
    /// Since when the broker leads without a majority, and whether it was woken since. A paused
    /// broker cannot notice anything.
    alone: Option<(u64, bool)>,
    woken: bool,
}

impl ControllerNeedsMajority {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> ControllerNeedsMajority {
        ControllerNeedsMajority { brokers: vec![Heard::default(); servers] }
    }
}

impl Claim for ControllerNeedsMajority {
    fn id(&self) -> &'static str {
        "M8"
    }

    fn says(&self) -> &'static str {
        "a majority of the voters fetches from the quorum leader"
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        self.brokers[server].woken = matches!(input, Input::Wake);
        self.brokers[server].now = match input {
            Input::Peer { from, message: PeerMessage::Quorum(message) }
                if matches!(message.body, Body::Question(QuorumRequest::Fetch(_))) =>
            {
                Some(*from)
            }
            _ => None,
        };
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        let leads = scene.broker.quorum().filter(|q| q.leads).map(|q| q.epoch.0);
        // The voters matter only if this broker leads.
        let voters = leads.map(|_| cluster.metadata.voters()).unwrap_or_default();
        self.brokers[scene.server].stepped(scene.now.mono.0, leads, &voters)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server] = Heard::default();
    }
}

impl Heard {
    fn stepped(&mut self, now: u64, leads: Option<i32>, voters: &[BrokerId]) -> Verdict {
        self.last.extend(self.now.take().map(|from| (from, now)));
        let Some(epoch) = leads else {
            (self.leads, self.alone) = (None, None);
            return Ok(());
        };
        if self.leads.is_none_or(|(before, _)| before != epoch) {
            (self.leads, self.alone) = (Some((epoch, now)), None);
        }
        let since = self.leads.map_or(now, |(_, since)| since);
        let votes =
            |id: &&BrokerId| self.last.get(id).is_some_and(|at| (*at).max(since) + MOST >= now);
        let (recent, voters) = (voters.iter().filter(votes).count(), voters.len());
        if since + MOST >= now || (recent + 1) * 2 > voters {
            self.alone = None;
            return Ok(());
        }
        let (alone, woken) = self.alone.get_or_insert((now, false));
        *woken |= self.woken && *alone + SLACK < now;
        if !*woken {
            return Ok(());
        }
        Err(format!(
            "it leads in epoch {epoch}, but only {recent} others of {voters} voters have fetched \
             within {MOST} us"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_without_a_majority_breaks_the_claim() {
        let all = [1, 2, 3].map(BrokerId);
        let begun = || {
            let mut heard = Heard { now: Some(BrokerId(2)), woken: true, ..Heard::default() };
            assert!(heard.stepped(0, Some(3), &all).is_ok());
            heard
        };
        let mut lonely = begun();
        assert!(lonely.stepped(MOST + 1, Some(3), &all).is_ok(), "it may find out yet");
        assert!(lonely.clone().stepped(MOST + SLACK + 2, Some(3), &all).is_err());
        let mut still = Heard { woken: false, ..lonely.clone() };
        assert!(still.stepped(MOST + SLACK + 2, Some(3), &all).is_ok(), "it was not woken");
        assert!(lonely.stepped(MOST + SLACK + 2, None, &all).is_ok());
        let mut heard = begun();
        heard.now = Some(BrokerId(3));
        assert!(
            heard.stepped(MOST, Some(3), &all).is_ok()
                && heard.stepped(2 * MOST, Some(3), &all).is_ok()
        );
    }
}
