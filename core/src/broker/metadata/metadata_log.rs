//! The broker's part in the metadata quorum: it carries out what the quorum decides.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::loads::Purpose;
use crate::broker::interface::{Effect, Note};
use crate::broker::logs::Logs;
use crate::broker::membership::forwarding::{DEPOSED, is_forwarded};
use crate::broker::membership::incarnations;
use crate::broker::partitions::lane::Waiting;
use crate::broker::start::{Phase, REPLAY_BYTES, record_in, unreadable};
use crate::broker::step_context::StepContext;
use crate::cluster::records::MetadataRecord;
use crate::config::BrokerConfig;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::log::{ForReplica, Log};
use crate::peer::message::PeerMessage;
use crate::quorum::messages::{Body, Message, QuorumAnswer};
use crate::quorum::{
    Config, ElectionState, Output, Quorum, QuorumTimeouts, ServingRecords, Voter, Voters,
};
use crate::record::{Batch, Records};
use crate::storage::ops::StoreOp;
use crate::time::Instant;
use crate::wire::error::ErrorCode;

/// How long a voter that could form a cluster alone waits first. Brokers of an older cluster
/// connect to it at least once a second.
const LEADS_AFTER: Duration = Duration::from_millis(1_500);

impl Cluster {
    /// Returns whether this broker is standalone. The only voter of a cluster that others may join
    /// is not.
    pub(crate) fn is_alone(&self) -> bool {
        self.config.is_alone()
    }

    /// Returns whether no other broker can know more about the cluster than this one, or none has
    /// to be asked.
    fn has_no_others(&self) -> bool {
        let image = self.controller.draft();
        let has_formed = !image.voters().is_empty();
        let is_only_one = has_formed && image.brokers().keys().all(|id| *id == self.me);
        self.is_alone() || is_only_one || self.options.new_cluster || self.options.recover_quorum
    }

    /// Returns the voters that the metadata log names last. If it names none, returns those in the
    /// configs.
    fn voters(&self) -> Voters {
        let formed = self.controller.draft().voters();
        if let Some(recovering) = self.recovering_voters() {
            return recovering;
        }
        if self.is_alone() {
            Voters::Formed([(self.me, self.identity.directory_id)].into())
        } else if formed.is_empty() {
            Voters::Forming(self.config.voters.keys().copied().collect())
        } else {
            Voters::Formed(formed.clone())
        }
    }

    /// Passes the voters to the quorum after the metadata log names other ones, or has committed
    /// them.
    pub(crate) fn voters_changed(&mut self) {
        let voters = self.voters();
        let is_leaving = self.controller.is_losing_vote(self.me, self.identity.directory_id);
        if let Some(quorum) = &mut self.quorum {
            quorum.set_voters(voters);
            quorum.set_leaving(is_leaving && !self.options.recover_quorum);
        }
    }

    /// Checks the leader epoch of a batch. No checksum covers it, but each epoch of the metadata
    /// log begins with the record that opens it, so damage is detected. Otherwise a node could win
    /// elections by a damaged epoch, and make others truncate committed records.
    pub(crate) fn check_epoch(
        &self,
        batch: &Batch,
        records: &[MetadataRecord],
    ) -> Result<(), String> {
        let opened = records.iter().rev().find_map(|record| match record {
            MetadataRecord::LeaderElected { epoch, .. } => Some(*epoch),
            _ => None,
        });
        let known = || self.controller.draft().metadata_leader().map(|(_, epoch)| epoch);
        let has = batch.header().leader_epoch;
        let wants = opened.or_else(known);
        if wants.is_none_or(|wants| wants == has) {
            return Ok(());
        }
        let at = batch.header().base_offset;
        let wants = wants.unwrap_or_default();
        Err(format!(
            "the batch at offset {at} is damaged: its leader epoch is {has}, but the log is in \
             epoch {wants}"
        ))
    }

    /// Returns the election state from disk, with at least the newest epoch of the metadata log.
    fn election_found(
        &mut self,
        logs: &Logs,
        step: &mut StepContext,
    ) -> Result<ElectionState, String> {
        let newest = logs.partitions[&LogId::METADATA].epoch;
        let kept = match std::mem::replace(&mut self.election_kept, Ok(None)) {
            Ok(Some(bytes)) => ElectionState::decode(&bytes).map_err(|why| why.to_string()),
            Ok(None) if self.is_alone() || newest == LeaderEpoch::default() => {
                Ok(ElectionState::default())
            }
            Ok(None) => Err("quorum-state is empty, but there is a metadata log".to_string()),
            Err(why) => Err(why),
        };
        let election = match kept {
            Ok(election) => election,
            // A standalone broker has promised nothing to other nodes.
            Err(why) if self.is_alone() => {
                step.warn(format!(
                    "the election state is lost: {why}. A quorum of one continues without it"
                ));
                ElectionState::default()
            }
            Err(why) => {
                return Err(format!(
                    "the votes of this broker are lost: {why}. Voting again could elect two \
                     leaders. Empty the data directory, and the broker joins as a new one"
                ));
            }
        };
        let is_behind = election.epoch < newest;
        Ok(if is_behind {
            ElectionState { epoch: newest, voted: None, leader: None }
        } else {
            election
        })
    }

    fn seat<'a>(&'a mut self, logs: &'a Logs) -> Option<(&'a mut Quorum, &'a Log)> {
        let metadata = logs.partitions.get(&LogId::METADATA)?;
        self.quorum.as_mut().map(|quorum| (quorum, &metadata.log))
    }

    /// Takes over as the active controller. The first record says so, and opens the epoch.
    fn lead_metadata(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        epoch: LeaderEpoch,
        forms: Option<BTreeMap<BrokerId, [u8; 16]>>,
    ) {
        logs.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it").epoch = epoch;
        if self.is_alone() {
            assert!(
                matches!(logs.phase, Phase::Starting { .. }),
                "elected again while {:?}",
                logs.phase
            );
            let incarnation = self.draw();
            self.create_initial_users(logs, step);
            let started = MetadataRecord::BrokerStarted { broker: self.me, incarnation };
            self.decide(
                logs,
                step,
                self.own_static_cordon().into_iter().chain([started]).collect(),
            );
            return;
        }
        let cluster_id = self.identity.cluster_id.clone();
        let formed = forms.map(|voters| MetadataRecord::QuorumFormed { cluster_id, voters });
        let formed = formed.or_else(|| self.recover_quorum(step));
        let opening =
            formed.into_iter().chain([MetadataRecord::LeaderElected { leader: self.me, epoch }]);
        self.decide(logs, step, opening.collect());
        self.become_active(logs, step);
        logs.propose_again();
        self.member.beat_at(step.now.mono);
    }
}

impl Logs {
    fn metadata_log(&mut self) -> &mut Log {
        &mut self.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it").log
    }
}

impl Broker {
    /// Joins the quorum, once the metadata on this broker's disk is replayed.
    pub(crate) fn take_seat(&mut self, step: &mut StepContext) {
        if let Err(why) = self.cluster.check_voter_list() {
            return self.refuse(step, why);
        }
        if self.logs.reports.has_lost_metadata()
            && (self.cluster.is_alone() || self.cluster.options.recover_quorum)
        {
            let why = "this broker has lost its metadata, and has not finished copying it. Start \
                       it with --voters and without --recover-quorum, beside a broker that has \
                       the metadata";
            return self.refuse(step, why.into());
        }
        self.cluster.find_cluster(&self.logs, step);
        if let Err(why) = self.cluster.check_cluster_id() {
            return self.refuse(step, why);
        }
        // A snapshot may contain addresses of brokers.
        self.cluster.addresses_stale = true;
        let me = Voter { id: self.cluster.me, directory: self.cluster.identity.directory_id };
        let election = match self.cluster.election_found(&self.logs, step) {
            Ok(election) => election,
            Err(why) => return self.die(step, why),
        };
        // A snapshot contains only committed metadata. The log reaches its end, or has restarted
        // there.
        let known = self.cluster.controller.position().0;
        self.logs.metadata_log().raise_high(known);
        let leads_after = if self.cluster.has_no_others() { Duration::ZERO } else { LEADS_AFTER };
        let listed = self.cluster.config.voters.keys().copied().collect();
        let config = Config {
            me,
            times: times(&self.cluster.config),
            seed: self.cluster.draw(),
            listed,
            leads_after,
        };
        let mut quorum = Quorum::new(config, self.cluster.voters(), election, step.now.mono);
        if let Some(newest) = self.cluster.snapshots.newest() {
            quorum.set_snapshot(newest);
        }
        self.distrust_after_crash(step, &mut quorum);
        self.cluster.quorum = Some(quorum);
        if !self.cluster.is_alone() {
            self.cluster.voters_changed();
        }
        if !self.cluster.is_alone() {
            self.cluster.member.beat_at(step.now.mono);
            self.cluster.feature_level_changed(step);
            self.cluster.judge_greetings(step);
        }
        self.drive_quorum(step, |quorum, now, log, out| quorum.tick(now, log, out));
    }

    /// Passes an event to the quorum, and carries out everything that follows from it.
    pub(crate) fn drive_quorum(
        &mut self,
        step: &mut StepContext,
        tell: impl FnOnce(&mut Quorum, Instant, &Log, &mut Vec<Output>),
    ) {
        let now = step.now.mono;
        let mut out = Vec::new();
        if let Some((quorum, log)) = self.cluster.seat(&self.logs) {
            tell(quorum, now, log, &mut out);
        }
        while !out.is_empty() {
            std::mem::take(&mut out)
                .into_iter()
                .for_each(|output| self.carry_out_quorum(step, output));
            let voters = self.cluster.voters();
            if let Some((quorum, log)) = self.cluster.seat(&self.logs) {
                quorum.set_voters(voters);
                quorum.settle(now, log, &mut out);
            }
        }
    }

    fn carry_out_quorum(&mut self, step: &mut StepContext, output: Output) {
        match output {
            Output::Keep(write, election) => {
                let state = incarnations::encode(&election, &self.cluster.member.runs);
                self.cluster.member.writes = self.cluster.member.writes.saturating_add(1);
                self.logs.lanes.store_and_wait(
                    step,
                    StoreOp::Election { state },
                    Waiting::Election(write),
                );
            }
            Output::Send(to, message) => say(step, to, message),
            Output::Serve(serving) => self.answer_metadata_fetch(step, serving),
            Output::ServePiece(serving) => self.cluster.serve_piece(step, serving),
            Output::KeepSnapshot(of, bytes) => self.keep_fetched_snapshot(step, of, bytes),
            Output::BeginAt(of) => self.begin_at_snapshot(step, of),
            Output::Warn(why) => step.warn(why),
            Output::Lead { epoch, forms } => {
                self.cluster.lead_metadata(&mut self.logs, step, epoch, forms)
            }
            Output::Take(batches) => self.take_metadata(step, &batches),
            Output::Cut(to) => self.cut_metadata(step, to),
            Output::Commit(high) => {
                let metadata =
                    self.logs.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
                metadata.heard.0 = high.max(metadata.heard.0);
                self.logs.follow_marks(step, LogId::METADATA);
            }
            Output::Leader(epoch, leader) => self.metadata_leader(step, epoch, leader),
            Output::Fatal(conflict) => {
                self.end_service(step, Note::QuorumConflict(conflict), conflict.to_string())
            }
        }
    }

    /// Handles another leader of the quorum, or none: requests that wait here for a decision wait
    /// in vain.
    fn metadata_leader(
        &mut self,
        step: &mut StepContext,
        epoch: LeaderEpoch,
        leader: Option<BrokerId>,
    ) {
        if leader == Some(self.cluster.me) {
            return;
        }
        if !self.cluster.is_alone() {
            let who = leader.map_or("nobody yet".to_string(), |leader| format!("broker {leader}"));
            step.cluster_changed(format!("the metadata quorum is in epoch {epoch}, led by {who}"));
        }
        let waiting = self.keep_undecided(step.now.mono);
        self.cluster.active = None;
        self.cluster.member.controller_heard = Some(step.now.mono);
        self.cluster.give_up_forwarded(step);
        self.amendments.retain(|to, _| !is_forwarded(*to));
        if self.cluster.is_alone() {
            self.coordinators.give_up_producer_ids(step);
        } else {
            self.cluster.member.beat_at(step.now.mono);
        }
        if leader.is_some() {
            self.logs.propose_again();
        }
        for part in waiting {
            self.waiting.part_failed(
                &mut self.logs,
                step,
                part,
                ErrorCode::NOT_CONTROLLER,
                DEPOSED,
            );
        }
    }

    /// Appends the leader's batches. Batches that do not continue this log are skipped: the next
    /// fetch requests them again.
    fn take_metadata(&mut self, step: &mut StepContext, batches: &[Batch]) {
        for batch in batches {
            let records = match records_of(batch) {
                Ok(records) => records,
                Err(why) => {
                    return self.die(step, format!("the leader's metadata cannot be read: {why}"));
                }
            };
            if let Err(why) = self.cluster.check_epoch(batch, &records) {
                return step.warn(format!("ignored a response of the quorum leader: {why}"));
            }
            if let Err(why) =
                records.iter().try_for_each(|record| self.cluster.check_feature_level(record))
            {
                return self.refuse(step, why);
            }
            let end = batch.header().next_offset();
            let changes_voters =
                records.iter().any(|record| matches!(record, MetadataRecord::QuorumFormed { .. }));
            match self.logs.append_as_is(&self.cluster, step, LogId::METADATA, batch) {
                Ok(()) => {
                    self.cluster.controller.decided(records, end, batch.header().leader_epoch);
                    if changes_voters {
                        self.cluster.voters_changed();
                    }
                }
                Err(why) => {
                    return step.warn(format!("ignored a response of the quorum leader: {why}"));
                }
            }
        }
    }

    /// Truncates the records that the leader's log does not have. None of them is committed, as far
    /// as this broker knows.
    fn cut_metadata(&mut self, step: &mut StepContext, to: Offset) {
        let is_reported = self.logs.keep_diverged_tail(&self.cluster, step, LogId::METADATA, to);
        self.cluster.metadata_found = self.cluster.metadata_found.min(to);

        let Logs { partitions, tails, .. } = &mut self.logs;
        let metadata = partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
        let end = metadata.log.end();
        metadata.log.truncate(to, tails);
        let undecided = metadata.waiters.take_beyond(to);
        self.logs.lanes.store(step, StoreOp::Truncate { log: LogId::METADATA, to });
        self.cluster.controller.cut(to);
        self.cluster.voters_changed();
        if !is_reported {
            step.info(format!(
                "the metadata log is truncated from offset {end} to {to}: the records after it \
                 were never committed"
            ));
        }
        undecided.into_iter().for_each(|part| self.forward_undecided(step, part));
    }

    /// Answers another node's fetch.
    fn answer_metadata_fetch(&mut self, step: &mut StepContext, serving: ServingRecords) {
        let log = self.logs.metadata_log();
        if serving.from < log.start() {
            // The log was trimmed in the meantime. The next fetch is answered with the snapshot.
            return;
        }
        match log.read_for_replica(serving.from, self.cluster.bounds.metadata_fetch_bytes) {
            ForReplica::Held(batches) => serve(step, serving, batches),
            ForReplica::OnDisk(range) => {
                self.coordinators.loads.read(step, range, Purpose::Serve(serving))
            }
        }
    }

    /// Answers another node's fetch with records from disk. If this broker does not lead any more,
    /// the epoch shows it.
    pub(crate) fn metadata_read(
        &mut self,
        step: &mut StepContext,
        serving: ServingRecords,
        result: Result<Vec<Batch>, String>,
    ) {
        match result {
            Ok(batches) => serve(step, serving, batches),
            Err(why) => step
                .warn(format!("the metadata log cannot be read for broker {}: {why}", serving.to)),
        }
    }
}

fn serve(step: &mut StepContext, serving: ServingRecords, batches: Vec<Batch>) {
    let body = Body::Answer(QuorumAnswer::Records { batches, high: serving.high });
    say(step, serving.to, Message { correlation: serving.correlation, epoch: serving.epoch, body });
}

pub(crate) fn say(step: &mut StepContext, to: BrokerId, message: Message) {
    step.out.push(Effect::Send { to, message: PeerMessage::Quorum(message) });
}

/// Decodes the records in a batch of the metadata log.
pub(crate) fn records_of(batch: &Batch) -> Result<Vec<MetadataRecord>, String> {
    let records = Records::read_all(batch, REPLAY_BYTES).map_err(|e| unreadable(batch, &e))?;
    records.iter().map(record_in).collect()
}

fn times(config: &BrokerConfig) -> QuorumTimeouts {
    let ms = Duration::from_millis;
    QuorumTimeouts {
        election: ms(config.quorum.election_timeout_ms),
        fetch: ms(config.quorum.fetch_timeout_ms),
        request: ms(config.quorum.request_timeout_ms),
    }
}
