//! Checks the state claims after every step of every broker, and keeps the models that they compare
//! brokers with.

mod losses;
mod markers;
mod remote_storage;
mod triggers;

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_step::interface::{Effect, Input, Note};
use quipu_storage::ops::{Recovered, StoreOp};

use crate::batch::{self, Written};
use crate::broker_coverage::BrokerCoverage;
use crate::claims::load::Named;
use crate::claims::state::last_copies_stay::LastCopiesStay;
use crate::claims::tiering::catalog::Catalog;
use crate::claims::{self, Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::committed_partitions::CommittedPartitions;
use crate::disk::SimDisk;
use crate::history::schemas::SCHEMAS_TOPIC;
use crate::leader_epochs::LeaderEpochs;
use crate::log_model::BrokerModel;
use crate::plan::trigger::Trigger;
use crate::quorum_coverage::QuorumCoverage;
pub use crate::scene::Scene;
use crate::trace::Trace;

/// A claim that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// Its id.
    pub claim: &'static str,
    /// The text of the claim.
    pub says: &'static str,
    /// What happened.
    pub story: String,
}

/// The id and text of a claim, and whether it holds.
type Judged = (&'static str, &'static str, Verdict);

/// The claims, and the models of earlier steps.
pub struct Watch {
    /// The trace of the run.
    pub trace: Trace,
    /// The logs of each broker, as it ordered them to be written.
    pub models: Vec<BrokerModel>,
    /// The metadata that several brokers have committed.
    pub metadata: CommittedMetadata,
    partitions: CommittedPartitions,
    pub(crate) last_copies: LastCopiesStay,
    /// The remote storage, if the brokers have one.
    pub(crate) catalog: Option<Catalog>,
    /// The impaired partitions that the claims know of, each with its topic.
    impaired: BTreeMap<LogId, String>,
    disks: Vec<SimDisk>,
    quorum_coverage: QuorumCoverage,
    claims: Vec<Box<dyn Claim>>,
    broker_coverage: BrokerCoverage,
    /// Whether each broker's disk was damaged. The broker may then refuse stored records, but never
    /// return wrong ones.
    pub damaged: Vec<bool>,
    /// Whether the damage of each disk may go beyond the logs in [`BrokerModel::damaged`].
    pub damaged_anywhere: Vec<bool>,
    /// The first claim that broke.
    pub broken: Option<Broken>,
    /// The claims about connections and about heavy load that have applied.
    pub applied: BTreeSet<&'static str>,
    /// The number of steps checked.
    pub steps: u64,
    /// The deletions from the start of logs since the caller last took them: each partition with
    /// its new log start offset.
    pub removed: Vec<(TopicPartition, i64)>,
    /// For each transactional record of the compacted ledger, the highest offset at which its
    /// marker was written.
    pub markers: BTreeMap<TopicPartition, BTreeMap<i64, i64>>,
    /// The triggers of faults since the caller last cleared them.
    pub(crate) triggers: Vec<Trigger>,
    leader_epochs: LeaderEpochs,
    /// Whether a deposed coordinator has returned committed offsets since the caller last reset
    /// this.
    pub deposed_told: bool,
    /// Whether a deposed leader has returned offsets since the caller last reset this.
    pub deposed_listed: bool,
    /// The same for the registry's topic alone, or whether a fenced broker has denied that it exists.
    pub schemas_outdated: bool,
    /// Whether no claim is checked, since the models of a vast cluster would not fit into memory.
    is_off: bool,
}

impl Watch {
    /// Watches the brokers with these disks. They may forget a producer after it was silent for
    /// `silent_ms` milliseconds.
    pub fn new(trace: Trace, disks: Vec<SimDisk>, silent_ms: i64) -> Watch {
        let servers = disks.len();
        Watch {
            metadata: CommittedMetadata::new(servers),
            partitions: CommittedPartitions::new(servers),
            catalog: None,
            last_copies: LastCopiesStay::default(),
            impaired: BTreeMap::new(),
            quorum_coverage: QuorumCoverage::new(servers),
            disks,
            trace,
            models: (0..servers).map(|_| BrokerModel::default()).collect(),
            claims: claims::state_claims(servers, silent_ms),
            broker_coverage: BrokerCoverage::new(servers),
            damaged: vec![false; servers],
            damaged_anywhere: vec![false; servers],
            broken: None,
            applied: BTreeSet::new(),
            steps: 0,
            removed: Vec::new(),
            triggers: Vec::new(),
            markers: BTreeMap::new(),
            leader_epochs: LeaderEpochs::new(servers),
            deposed_told: false,
            deposed_listed: false,
            schemas_outdated: false,
            is_off: false,
        }
    }

    /// Checks no state claim from now on.
    pub(crate) fn switch_off(&mut self) {
        self.is_off = true;
        self.claims.clear();
    }

    pub(crate) fn is_off(&self) -> bool {
        self.is_off
    }

    /// Returns the number of elections won in the metadata quorum of several brokers.
    pub fn elections(&self) -> u64 {
        self.quorum_coverage.won
    }

    /// Records that a claim does not hold. Only the first one is kept.
    pub fn breaks(&mut self, claim: &'static str, says: &'static str, story: String) {
        self.broken.get_or_insert(Broken { claim, says, story });
    }

    /// Records the verdict on a claim that is checked elsewhere.
    pub(crate) fn check(&mut self, claim: Named, verdict: Verdict) {
        let (id, says) = claim;

        if let Err(story) = verdict {
            self.breaks(id, says, story);
        }
    }

    /// Adds a claim that only some plans have.
    pub(crate) fn add_claim(&mut self, claim: Box<dyn Claim>) {
        self.claims.push(claim);
    }

    /// Returns the claims about state that say of themselves that they have applied.
    pub(crate) fn judged(&self) -> impl Iterator<Item = &'static str> {
        self.claims.iter().filter(|claim| claim.has_applied()).map(|claim| claim.id())
    }

    /// Records that a fault strikes.
    pub fn struck(&mut self, fault: &'static str) {
        self.broker_coverage.struck(fault);
    }

    /// Checks the claims before a broker's process opens its log directory.
    pub fn starting(&mut self, server: usize, disk: &SimDisk) {
        let verdicts =
            self.claims.iter_mut().map(|c| (c.id(), c.says(), c.starting(server, disk))).collect();
        self.judge(verdicts);
    }

    /// Checks the claims after a broker's process has opened its log directory.
    pub fn started(&mut self, server: usize, disk: &SimDisk, found: &Recovered) {
        if self.is_off {
            return;
        }

        if let Some(dirs) = &found.log_dirs {
            let placed = dirs.placements.iter().map(|(log, placement)| (log, &placement.dir));
            placed.chain(&dirs.unplaced).for_each(|(log, dir)| disk.place(*log, dir.0));
        } else {
            disk.place_all_first();
        }

        let damaged = self.damaged_anywhere[server];
        let before = &self.models[server];
        let verdicts: Vec<_> = self
            .claims
            .iter_mut()
            .map(|c| (c.id(), c.says(), c.started(server, before, disk, found, damaged)))
            .collect();
        self.broker_coverage.started(server, &self.models[server], found);
        let alone = self.models.len() == 1;
        self.models[server].started(disk, found, damaged, alone);
        if !alone {
            self.metadata.started(server, found.identity.directory_id);
            self.metadata.look(server, &self.models[server], disk);

            for (log, _) in self.models[server].logs.iter().filter(|(_, model)| model.has_hole) {
                self.partitions.replicas.damage_remains(*log, server);
            }
        }
        self.judge(verdicts);
    }

    /// Records that a broker's process is gone.
    pub fn ended(&mut self, server: usize, in_order: bool) {
        self.broker_coverage.ended(server, in_order);
        self.quorum_coverage.ended(server);
        self.partitions.ended(server);
        self.claims.iter_mut().for_each(|c| c.ended(server, in_order));
    }

    /// Records an input just before a broker takes it.
    pub fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        if self.is_off {
            return;
        }

        if let Input::Stored { result: Ok(stored), lane } = input {
            self.models[server].stored(broker, *lane, stored.done, stored.kept);
            if self.models.len() > 1 {
                self.metadata.look(server, &self.models[server], &self.disks[server]);
            }
        }
        self.broker_coverage.asking(server, input);
        self.last_copies.asking(input);
        self.catalog.iter_mut().for_each(|catalog| catalog.asking(input));
        self.claims.iter_mut().for_each(|c| c.asking(server, broker, input));
    }

    /// Checks the claims after a broker's step.
    pub fn stepped(&mut self, scene: &Scene<'_>, effects: &[Effect]) {
        if self.is_off {
            return;
        }

        self.steps += 1;
        self.trace.mark(&[scene.server as u64, effects.len() as u64]);
        self.broker_coverage.stepped(scene, &self.models[scene.server], effects);
        let several = self.models.len() > 1;
        let mut verdicts = Vec::new();
        let may_lose = several && self.damaged.contains(&true);

        for effect in effects {
            self.told(scene, effect, &mut verdicts);
            // The commit that shows a loss of metadata is followed by its consequences in the same
            // step.
            if may_lose && self.metadata.torn {
                self.note_losses(scene);
            }
        }
        if may_lose {
            self.note_losses(scene);
        }

        let cluster = Cluster {
            models: &self.models,
            metadata: &self.metadata,
            partitions: &self.partitions,
            disks: &self.disks,
        };
        for c in &mut self.claims {
            let among = if several { c.stepped_among(scene, &cluster) } else { Ok(()) };
            let verdict = c.stepped(scene, &self.models[scene.server]).and(among);
            if verdict.is_err() {
                verdicts.push((c.id(), c.says(), verdict));
            }
        }
        if several {
            self.quorum_coverage.stepped(scene, &cluster);
            if self.partitions.has_news(scene) {
                self.partitions.stepped(scene, &self.damaged, &self.trace);
                self.note_losses(scene);
            }
            self.leader_epochs.stepped(scene.server, scene.broker);
        }
        self.judge(verdicts);
        self.note_paused_trims(scene);
        self.check_tiers(scene);
    }

    /// Checks the claims against one effect of a broker, and then adds it to the models.
    fn told(&mut self, scene: &Scene<'_>, effect: &Effect, verdicts: &mut Vec<Judged>) {
        let several = self.models.len() > 1;
        if let Effect::Placed { log, dir: Some(dir) } = effect {
            scene.disk.place(*log, dir.0);
        }

        let written = written(effect);
        let scene = &Scene { written: &written, ..*scene };
        for c in &mut self.claims {
            let verdict = c.told(scene, &self.models[scene.server], effect);
            if verdict.is_err() {
                verdicts.push((c.id(), c.says(), verdict));
            }
        }
        if several {
            self.told_among(scene, effect, verdicts);
        }
        self.last_copies.told(scene, &self.models[scene.server], effect);
        self.check_removal(scene, effect);

        let flushed = |log| scene.broker.log(log).filter(|_| several).map(|log| log.flushed().0);
        self.models[scene.server].effect(effect, &written, flushed);
        self.triggers.extend(triggers::of_effect(scene, &self.metadata, effect));
        self.note_markers(scene, effect);
        self.note_tiers(scene, effect);
    }

    /// Checks the claims about several brokers against one effect.
    fn told_among(&mut self, scene: &Scene<'_>, effect: &Effect, verdicts: &mut Vec<Judged>) {
        let cluster = Cluster {
            models: &self.models,
            metadata: &self.metadata,
            partitions: &self.partitions,
            disks: &self.disks,
        };
        for c in &mut self.claims {
            let verdict = c.told_among(scene, &cluster, effect);
            if verdict.is_err() {
                verdicts.push((c.id(), c.says(), verdict));
            }
        }
        // This is checked now and not when the response is sent: it may have to wait for another
        // one on its connection.
        match effect {
            Effect::Reply { response: Response::OffsetFetch(_), .. } => {
                self.deposed_told |= self.leader_epochs.is_deposed(scene.broker);
            }
            Effect::Reply { response: Response::ListOffsets(told), .. } => {
                let is_deposed = self.leader_epochs.tells_what_was(scene.broker, told);

                self.deposed_listed |= is_deposed;
                self.schemas_outdated |=
                    is_deposed && told.topics.iter().any(|it| it.name == SCHEMAS_TOPIC);
            }
            Effect::Reply { response: Response::Metadata(told), .. } => {
                let denies_schemas = told.topics.iter().any(|it| {
                    it.name.as_deref() == Some(SCHEMAS_TOPIC) && !it.error_code.is_none()
                });

                self.schemas_outdated |= denies_schemas
                    && self.leader_epochs.is_fenced_unawares(scene.server, scene.broker);
            }
            _ => {}
        }
        self.quorum_coverage.told(scene, &cluster, effect);
        self.partitions.told(scene, &self.models[scene.server], effect);
        self.told_of_metadata(scene, effect, verdicts);
    }

    /// Records an effect on the metadata log of several brokers.
    fn told_of_metadata(&mut self, scene: &Scene<'_>, effect: &Effect, verdicts: &mut Vec<Judged>) {
        let log = self.models[scene.server].logs.get(&LogId::METADATA);
        match (effect, log) {
            (
                Effect::Store { op: StoreOp::Append { log: LogId::METADATA, batches, .. }, .. },
                _,
            ) => {
                let wrote = self.metadata.write(batches, scene.written);
                verdicts.push(("M6", "the metadata image matches the metadata log", wrote));
            }
            (
                Effect::Store { op: StoreOp::Truncate { log: LogId::METADATA, to }, .. },
                Some(log),
            ) => {
                self.metadata.cut(scene.server, log, to.0);
            }
            (Effect::Store { op: StoreOp::Snapshot { at, epoch, .. }, .. }, _)
                if self.is_recovering(scene) && at.0 > self.metadata.end() =>
            {
                // A recovery takes the whole log of another node, also what was not committed yet.
                let mut logs =
                    self.models.iter().filter_map(|model| model.logs.get(&LogId::METADATA));

                if let Some(log) =
                    logs.find(|log| log.at(at.0 - 1).is_some_and(|last| last.epoch == epoch.0))
                {
                    self.metadata.commit(log, at.0, epoch.0);
                }
            }
            (Effect::Identity { directory, .. }, _) => {
                self.metadata.renamed(scene.server, *directory)
            }
            (Effect::Store { op: StoreOp::Restart { log: LogId::METADATA, at, .. }, .. }, _) => {
                self.metadata.restart(scene.server, at.0);
            }
            (Effect::Note(Note::Committed { log: LogId::METADATA, high }), Some(log)) => {
                let epoch = scene.broker.quorum().map_or(0, |quorum| quorum.epoch.0);
                match !scene.damaged || self.metadata.bears_out(log, high.0) {
                    true => self.metadata.commit(log, high.0, epoch),
                    false => self.metadata.allege(log, high.0, epoch),
                }
            }
            _ => {}
        }
    }

    /// Returns whether a broker is told to recover the quorum, or runs on a copy and has no leader.
    fn is_recovering(&self, scene: &Scene<'_>) -> bool {
        let has_leader = scene.broker.quorum().is_some_and(|quorum| quorum.leader.is_some());

        self.metadata.recovering == Some(scene.server)
            || self.metadata.copies.contains(&scene.server) && !has_leader
    }

    /// Checks the claims against a response just before a broker sends it, with all its records.
    pub fn sending(&mut self, scene: &Scene<'_>, answer: &Response) {
        let model = &self.models[scene.server];
        let verdicts = self
            .claims
            .iter_mut()
            .map(|c| (c.id(), c.says(), c.sending(scene, model, answer)))
            .collect();
        self.judge(verdicts);
    }

    fn judge(&mut self, verdicts: Vec<Judged>) {
        for (claim, says, verdict) in verdicts {
            if let Err(story) = verdict {
                self.breaks(claim, says, story);
            }
        }
    }
}

/// Returns the batches that an effect appends.
fn written(effect: &Effect) -> Vec<Written> {
    match effect {
        Effect::Store { op: StoreOp::Append { batches, .. }, .. } => {
            batches.iter().filter_map(|batch| batch::read(&batch.to_bytes())).collect()
        }
        _ => Vec::new(),
    }
}
