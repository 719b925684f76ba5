//! The way of a loss into the ledger and out of it: forced elections, the stored file, and the
//! acknowledgement of an operator.

use quipu_base::caller::ReplyTo;
use quipu_base::health::losses::Losses;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::wire::Response;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{StateFile, StoreOp};

use crate::Replicas;
use crate::completion::Completion;
use crate::damage::loss_ledger::Loss;
use crate::damage::truncation_reports::journal_report;
use crate::replica::Replica;

impl Replicas {
    /// Returns the losses that no operator has acknowledged.
    pub fn losses(&self) -> Option<Losses> {
        self.losses.report()
    }

    /// Returns the number of the newest loss, which may be acknowledged already.
    pub fn newest_loss(&self) -> u64 {
        self.losses.newest()
    }

    /// Ends the report of all losses so far, and sends the response once that is stored.
    pub fn acknowledge_losses(&mut self, step: &mut StepContext, to: ReplyTo, response: Response) {
        self.losses.acknowledge();

        let answer = self.answers.reserve();
        self.answers.wait(answer, to, response, 1, None);

        let op = StoreOp::Remember(StateFile::Losses, Some(self.losses.encode()));
        self.lanes.store_and_wait(step, op, Completion::Answer(answer));
    }

    /// Notes the partitions in which the last decision has forced the election of this broker, whose
    /// data directory has this id.
    pub fn note_forced_elections(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        directory: DirectoryId,
        logs: &[LogId],
    ) {
        let image = metadata.image();
        let (end, _) = metadata.position();

        // A start reads old decisions again. It notes those that an earlier run has crashed over.
        let registered = image.brokers().get(&metadata.me()).and_then(|it| it.directory);
        let was_missed = registered == Some(directory)
            && image.level() > FeatureLevel::OLDEST
            && !self.losses.has_elections_to(end);
        if logs.is_empty() || !(metadata.is_registered() || was_missed) {
            return;
        }

        let losses = logs.iter().filter_map(|log| {
            let topic = &image.topic_by_id(log.topic)?.name;
            let description = format!(
                "{topic}-{} got this broker as its leader by an unclean election, which gives up the \
                 records that only other replicas had",
                log.partition
            );

            step.warn(Subject::partition(topic, log.partition).line(description.clone()));
            Some(Loss::new(*log, topic, Offset(0)..Offset(0), description))
        });
        self.losses.note_elections(end, losses);
    }

    /// Stores the ledger if it has changed. No client reaches a dedicated controller to acknowledge
    /// a loss, so its reports end with its run.
    #[inline]
    pub(crate) fn store_losses(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if !metadata.has_ended()
            && let Some(contents) = self.losses.take_changed()
            && !metadata.config().cluster.is_controller_only
        {
            self.lanes.store(step, StoreOp::Remember(StateFile::Losses, Some(contents)));
        }
    }

    /// Notes a damaged journal as a loss, if a partition has no other replica.
    pub(crate) fn note_damaged_journal(&mut self, metadata: &Metadata) {
        let is_only_copy = |it: &Replica| {
            metadata.image().partition(it.log.id()).is_some_and(|state| state.replicas.len() == 1)
        };

        // A start may have ended before it came here, so the stored crash counts.
        let Some(crash) = self.found.crash.filter(|crash| crash.is_journal_damaged) else { return };
        if self.iter().any(is_only_copy) {
            let file = self.found.damaged_journal.as_deref().unwrap_or("append-journal*.damaged");
            let crashed_at = crash.checkpoint.map(|(_, end)| end).unwrap_or_default();

            self.losses.note_damaged_journal(crashed_at, journal_report(file));
        }
    }
}
