//! Decisions of the active controller: it appends them to the metadata log, and answers once they
//! are committed.

use crate::broker::cluster::Cluster;
use crate::broker::logs::DecisionAnswer;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::Part;
use crate::cluster::records::MetadataRecord;
use crate::ids::{LogId, Offset};
use crate::record::build::BatchBuilder;
use crate::wire::Response;

impl Cluster {
    /// Appends records to the metadata log, and returns its end. The next decision takes the
    /// records into account at once, all other brokers do once they are committed.
    pub(crate) fn decide(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        records: Vec<MetadataRecord>,
    ) -> Offset {
        let values: Vec<Vec<u8>> = records.iter().map(MetadataRecord::encode).collect();
        let entries: Vec<_> = values.into_iter().map(|v| (None, Some(v.into()))).collect();
        let batch = BatchBuilder::plain(step.now.wall, &entries);
        let appended = logs.append(self, step, LogId::METADATA, batch);
        let epoch = logs.partitions[&LogId::METADATA].epoch;
        let changes_voters =
            records.iter().any(|record| matches!(record, MetadataRecord::QuorumFormed { .. }));
        self.controller.decided(records, appended.end, epoch);
        if changes_voters {
            // The new voters count from this record on, also for the record's own majority.
            self.voters_changed();
        }
        appended.end
    }

    /// Decides records, and answers once they are committed.
    ///
    /// An answer without new records reports earlier decisions, and a controller must know that
    /// they still hold: see [`Broker::confirm_office`]. A standalone broker only waits until all
    /// earlier decisions are committed (Kafka: `QuorumController`, whose answers wait for the
    /// highest pending offset). Metadata and FindCoordinator do not wait: they report only
    /// committed metadata, and are most needed when nothing can be committed.
    pub(crate) fn decide_and_answer(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        mut records: Vec<MetadataRecord>,
        to: crate::broker::interface::Caller,
        response: Response,
    ) {
        let of_committed = matches!(response, Response::Metadata(_) | Response::FindCoordinator(_));
        if records.is_empty() && !of_committed {
            records.extend(self.confirm_office(logs));
        }
        let metadata = &logs.partitions[&LogId::METADATA].log;
        let waits = self.is_alone() && metadata.high_watermark() < metadata.end() && !of_committed;
        if records.is_empty() && !waits {
            return step.reply(to, response);
        }
        let end =
            if records.is_empty() { metadata.end() } else { self.decide(logs, step, records) };
        logs.answers.push_back(DecisionAnswer { to, response, end });
    }

    /// Returns what the active controller of a cluster appends if it has nothing to decide: its own
    /// election once more.
    ///
    /// Another controller may have been elected without this one knowing it, and may have made
    /// decisions that make "there is nothing to do" untrue. Once this record is committed, there
    /// was no other controller when the request arrived. An earlier decision that is still pending
    /// does not prove that: a majority may have had it before.
    pub(crate) fn confirm_office(&self, logs: &Logs) -> Option<MetadataRecord> {
        let epoch = logs.partitions[&LogId::METADATA].epoch;
        let leads = self.active.is_some() && !self.is_alone();
        leads.then_some(MetadataRecord::LeaderElected { leader: self.me, epoch })
    }
}

impl DelayedRequests {
    /// Lets an answer wait until its decision is committed.
    pub(crate) fn answer_once_committed(&mut self, logs: &mut Logs, decided: DecisionAnswer) {
        let DecisionAnswer { to, response, end } = decided;
        let answer = self.answers.reserve();
        logs.wait_at(LogId::METADATA, end, Part { answer, topic: 0, partition: 0 });
        self.answers.wait(answer, to, response, 1, None);
    }
}
