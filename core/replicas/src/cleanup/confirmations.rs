//! An assigned replica's answers to a broker that wants to remove its log of the partition
//! ([`quipu_metadata::cluster::unassigned_logs`]).

use quipu_log::replica::messages::Incarnation;
use quipu_log::replica::{Role, divergence};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::unassigned_logs::{Confirmation, Question};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;

use crate::Replicas;

impl Replicas {
    /// Handles the questions of a broker's run, which repeats them until it has all answers.
    pub fn confirm_logs(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        asker: (BrokerId, Incarnation),
        asked_at: Instant,
        questions: Vec<Question>,
    ) {
        let (to, run) = asker;
        let confirm = |question| self.confirm(metadata, step.now.mono, asker, question);
        let confirmations: Vec<Confirmation> = questions.into_iter().filter_map(confirm).collect();

        if !confirmations.is_empty() {
            step.send(to, PeerMessage::Confirmations(run, asked_at, confirmations));
        }
    }

    /// Has a log read at the first question of an asker, and confirms it once that has found no damage.
    fn confirm(
        &mut self,
        metadata: &Metadata,
        now: Instant,
        asker: (BrokerId, Incarnation),
        Question { log, epochs }: Question,
    ) -> Option<Confirmation> {
        let is_in_sync = |isr: &[BrokerId]| isr.contains(&metadata.me()) && !isr.contains(&asker.0);
        let state = metadata.image().partition(log).filter(|state| is_in_sync(&state.isr))?;
        if !metadata.is_ready() || !self.seems_intact(log) {
            return None;
        }

        let replica = self.partitions.get_mut(&log).filter(|it| !matches!(it.role, Role::Idle))?;
        if !replica.read_for.contains(&asker) {
            replica.read_for.retain(|(broker, _)| *broker != asker.0);
            replica.read_for.push(asker);
            self.scrubber.check(now, log, replica.log.start()..replica.log.end());
        }

        let is_intact = !replica.condition.is_beyond_repair(&replica.log);
        (is_intact && !self.scrubber.urgent.contains_key(&log)).then(|| Confirmation {
            log,
            partition_epoch: state.partition_epoch,
            start: replica.log.start(),
            common_end: divergence::common_end(epochs.into_iter(), &replica.log),
        })
    }
}
