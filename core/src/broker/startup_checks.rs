//! Checks of the operator's start options against what the data directory and the other brokers
//! know.
//!
//! An existing cluster takes precedence over flags: a broker that would leave its cluster, or form
//! a second one beside it, refuses to start or waits.

use std::collections::BTreeMap;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Effect, Note};
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::quorum::Voters;

/// The operator's options for one start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartOptions {
    /// `--new-cluster`: form a new cluster although the broker knows an existing one.
    pub new_cluster: bool,
    /// `--recover-quorum`: become the only voter, since a majority of the voters is lost for good.
    pub recover_quorum: bool,
}

impl Cluster {
    /// Checks that the configured list of voters contains every committed voter. Otherwise the
    /// broker would run apart from its cluster.
    ///
    /// # Errors
    /// Returns the reason, with the voters and the correct list.
    pub(super) fn check_voter_list(&self) -> Result<(), String> {
        let image = self.controller.draft();
        let Some(cluster) = image.cluster_id().filter(|_| !image.voters().is_empty()) else {
            return Ok(());
        };
        let has_others =
            image.voters().keys().chain(image.brokers().keys()).any(|id| *id != self.me);
        let named = |id: &&BrokerId| self.config.voters.contains_key(*id);
        if self.options.recover_quorum && !self.config.voters.contains_key(&self.me) {
            let id = self.me;
            return Err(format!(
                "--recover-quorum makes broker {id} the only voter, but --voters does not name \
                 it. Add {id}@HOST:PORT to --voters of all brokers"
            ));
        }
        let missing: Vec<&BrokerId> = image.voters().keys().filter(|id| !named(id)).collect();
        if missing.is_empty() || self.options.recover_quorum || self.is_alone() && !has_others {
            return Ok(());
        }
        let list = self.committed_voters();
        let list: Vec<String> =
            list.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        let id = self.me;
        let list = list.join(",");
        let what = match self.is_alone() {
            true => "--voters is not set".to_string(),
            false => {
                let missing: Vec<String> = missing.into_iter().map(ToString::to_string).collect();
                format!("--voters does not name {}", missing.join(" and "))
            }
        };
        Err(format!(
            "broker {id} belongs to the cluster {cluster}, whose voters are {list}; {what}. Start \
             it with --voters {list}, or first remove a voter with `quipu cluster remove-voter`"
        ))
    }

    /// Returns the committed voters with their addresses, from the configs or from their
    /// registrations.
    fn committed_voters(&self) -> BTreeMap<BrokerId, String> {
        let image = self.controller.draft();
        let registered = |id: &BrokerId| {
            let peer = image.brokers().get(id)?.peer.as_ref()?;
            Some(format!("{}:{}", peer.host, peer.port))
        };
        let address =
            |id: &BrokerId| self.config.voters.get(id).cloned().or_else(|| registered(id));
        let unknown = || "HOST:PORT".to_string();
        image.voters().keys().map(|id| (*id, address(id).unwrap_or_else(unknown))).collect()
    }

    /// Handles the cluster id of another broker: if this broker does not know a cluster yet, it
    /// must not form a second one.
    pub(super) fn check_cluster_of_peer(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        cluster: &str,
    ) {
        let Some(quorum) = &mut self.quorum else { return };
        let is_new = matches!(quorum.voters(), Voters::Forming(_)) && !self.belongs;
        if !is_new || self.options.new_cluster {
            return;
        }
        let only_voter = quorum.voters().others(self.me).is_empty();
        quorum.know_cluster();
        if only_voter {
            step.warn(format!(
                "broker {from} belongs to the cluster {cluster}, whose only voter is this broker, \
                 but the data directory of this broker is empty. It waits, because it would form \
                 a second cluster. Start it on its old directory. If that is lost, start another \
                 broker of the cluster once with --recover-quorum. To form a new cluster, start \
                 this broker once with --new-cluster"
            ));
        }
    }

    /// Returns the voters while this broker recovers a quorum that has lost its majority: only
    /// itself.
    pub(super) fn recovering_voters(&self) -> Option<Voters> {
        let own = (self.me, self.identity.directory_id);
        let is_done =
            self.controller.draft().voters().iter().map(|(id, dir)| (*id, *dir)).eq([own]);
        let recovers = self.options.recover_quorum && !self.has_recovered_quorum && !is_done;
        recovers.then(|| Voters::Formed([own].into()))
    }

    /// Returns the first record of a recovered quorum: this broker is the only voter from now on.
    pub(super) fn recover_quorum(&mut self, step: &mut StepContext) -> Option<MetadataRecord> {
        self.recovering_voters()?;
        self.has_recovered_quorum = true;
        let cluster_id = self.controller.draft().cluster_id()?.to_owned();
        step.warn(format!(
            "--recover-quorum: this broker is now the only voter of the cluster {cluster_id}, \
             with the metadata on its disk. The other brokers in --voters get their votes back \
             once they have caught up. Start this broker without the flag next time"
        ));
        let voters = [(self.me, self.identity.directory_id)].into();
        Some(MetadataRecord::QuorumFormed { cluster_id, voters })
    }
}

impl Broker {
    /// Sets the operator's options for this start.
    #[must_use]
    pub fn started_with(mut self, options: StartOptions) -> Broker {
        self.cluster.options = options;
        self
    }

    /// Stops a broker that must not run with its start options. Nothing was changed.
    pub(super) fn refuse(&mut self, step: &mut StepContext, why: String) {
        self.cluster.leave();
        (self.cluster.quorum, self.cluster.active) = (None, None);
        step.out.push(Effect::Note(Note::Refused(why.clone())));
        self.logs.phase = Phase::Dead(why);
        self.waiting.refuse_held(step);
    }
}
