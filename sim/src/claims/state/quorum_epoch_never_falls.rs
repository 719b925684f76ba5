//! M5: the quorum epoch of a broker never falls. After a restart, it is not below an epoch in which
//! the broker has sent a message.

use std::collections::BTreeMap;

use quipu_step::interface::Effect;
use quipu_step::peer::message::PeerMessage;

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// The claim.
pub struct QuorumEpochNeverFalls {
    /// The epoch of each broker since its process started.
    seen: Vec<i32>,
    /// The highest epoch in which each broker has sent a message, by its directory.
    said: BTreeMap<(usize, [u8; 16]), i32>,
    /// True for each broker whose disk has lost something.
    mute: Vec<bool>,
}

impl QuorumEpochNeverFalls {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> QuorumEpochNeverFalls {
        QuorumEpochNeverFalls {
            seen: vec![0; servers],
            said: BTreeMap::new(),
            mute: vec![false; servers],
        }
    }
}

impl Claim for QuorumEpochNeverFalls {
    fn id(&self) -> &'static str {
        "M5"
    }

    fn says(&self) -> &'static str {
        "epochs never fall"
    }

    fn forgets(&mut self, server: usize) {
        self.mute[server] = true;
    }

    fn is_older(&mut self, server: usize) {
        self.forgets(server);
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        if let Effect::Send { message: PeerMessage::Quorum(message), .. } = effect {
            let said = self
                .said
                .entry((scene.server, cluster.metadata.directory(scene.server)))
                .or_default();
            *said = message.epoch.0.max(*said);
        }
        Ok(())
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        let Some(quorum) = scene.broker.quorum().filter(|_| !self.mute[scene.server]) else {
            return Ok(());
        };
        let said = self.said.get(&(scene.server, cluster.metadata.directory(scene.server)));
        rises(&mut self.seen[scene.server], said.copied(), quorum.epoch.0)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.seen[server] = 0;
    }
}

fn rises(seen: &mut i32, said: Option<i32>, now: i32) -> Verdict {
    let before = std::mem::replace(seen, now);
    if now < before {
        return Err(format!("the epoch falls from {before} to {now}"));
    }
    match said {
        Some(said) if now < said => {
            Err(format!("it is in epoch {now}, but has sent messages in epoch {said}"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::rises;

    #[test]
    fn falling_epoch_breaks_the_claim() {
        assert!(rises(&mut 5, None, 4).is_err());
        assert!(rises(&mut 0, Some(5), 4).is_err(), "it has forgotten what others have heard");
    }

    #[test]
    fn epoch_without_messages_may_be_forgotten() {
        assert!(rises(&mut 5, Some(5), 5).is_ok() && rises(&mut 5, Some(5), 9).is_ok());
        assert!(rises(&mut 0, Some(4), 4).is_ok(), "it was in epoch 5, and said nothing there");
    }
}
