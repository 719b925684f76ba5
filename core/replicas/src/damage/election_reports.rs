//! This broker's reports about its logs of partitions without a leader, from which the active
//! controller chooses the next one.

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::log_comparison::{Condition, LogReport, REPORTED_EPOCHS};
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogDirId, LogId};
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::events::Event;

impl Replicas {
    /// Follows a change of a partition that this broker has.
    pub(crate) fn note_for_elections(
        &mut self,
        metadata: &Metadata,
        log: LogId,
        state: &PartitionState,
    ) {
        let Some(replica) = self.partitions.get_mut(&log) else { return };
        let me = metadata.me();
        let is_copy = self.found.is_copy();

        replica.truncated.partition_changed(&mut self.losses, me, state, &replica.log);

        // A replica gets back into the ISR by an election or by catching up. Either shows that its log is complete.
        let awaits_comparison = is_copy && state.leader.is_none() && state.replicas.contains(&me);
        if !state.elr.contains(&me) && !state.last_known_elr.contains(&me) && !awaits_comparison {
            replica.after_crash = None;
            if replica.stored_high_watermark.take().is_some() {
                self.tasks.marks_moved = true;
            }
        }

        // After a recovery of the quorum, a sole replica on an older copy leads only by its report.
        let is_compared = (state.replicas.len() > 1 || is_copy) && state.replicas.contains(&me);
        replica.is_leaderless = is_compared && state.leader.is_none();
        if replica.is_leaderless {
            self.to_report.insert(log);
        }

        // Until the recovery point covers all that an absent replica has, an election after a crash waits for it.
        let is_away = |broker: &BrokerId| !metadata.image().is_active(*broker);
        if is_compared && !metadata.is_alone() {
            if replica.is_leaderless {
                self.events.push_back(Event::HeartbeatDue);
            } else if state.isr == [me] && state.replicas.iter().any(is_away) {
                self.tasks.checkpoints.ask_for_one();
            }
        }
    }

    /// Returns whether the next start would take a crashed log for intact if it moved there now.
    pub(crate) fn would_hide_crash(&self, log: LogId, to: LogDirId) -> bool {
        self.partitions[&log].after_crash.is_some() && self.found.intact_dirs.contains(&to)
    }

    /// Lets the disk forget the last crash once no election depends on it any more.
    pub(crate) fn forget_crash_when_verified(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
    ) {
        if self.found.crash.is_none() || !metadata.is_ready() {
            return;
        }

        let is_verified =
            |log: &mut LogId| self.partitions.get(log).is_none_or(|it| it.after_crash.is_none());
        while self.found.unverified.pop_if(is_verified).is_some() {}

        if self.found.unverified.is_empty() {
            self.found.crash = None;
            for lane in self.lanes.layout.lanes() {
                self.lanes.store_in(step, lane, StoreOp::ForgetCrash);
            }
        }
    }

    /// Returns false if a report would make a log in an offline directory look empty to an election
    /// that depends on it. The election then waits as for an absent broker. A replaced disk does not
    /// return, so it holds up only an election that has no other candidate.
    fn can_describe(&self, metadata: &Metadata, log: LogId) -> bool {
        let Some(state) = metadata.image().partition(log) else { return true };
        let is_candidate =
            [&state.elr, &state.last_known_elr].iter().any(|ids| ids.contains(&metadata.me()));

        match self.dir_of(log).state {
            LogDirState::Online => true,
            LogDirState::Offline(_) => !is_candidate,
            LogDirState::Replaced => state.candidates() != [metadata.me()],
        }
    }

    /// Returns whether this broker leads with a log that damage has taken offline, or whose disk was
    /// replaced. No follower can catch up with it, so only an election can find a successor.
    fn blocks_followers(&self, metadata: &Metadata, log: LogId) -> bool {
        let state = metadata.image().partition(log);

        state.is_some_and(|state| state.lacks_successor_of(metadata.me()))
            && self.partitions.get(&log).is_some_and(|partition| partition.is_offline())
            && !matches!(self.dir_of(log).state, LogDirState::Offline(_))
    }

    fn report(&self, metadata: &Metadata, log: LogId) -> Option<LogReport> {
        let partition = self.partitions.get(&log).filter(|_| self.can_describe(metadata, log))?;
        let condition = match &partition.after_crash {
            _ if partition.is_offline() => Condition::Offline,
            Some(condition) => *condition,
            None => Condition::Intact,
        };

        // A replica that compaction has left behind reports no records, so that only an unclean
        // election chooses it.
        let empty = Log::empty(log);
        let described = if self.is_left_behind(metadata, log) { &empty } else { &partition.log };

        // The appends that failed when a log went offline were never committed, so a successor need
        // not have them.
        let durable = described.flushed().max(described.high_watermark());
        let failed_from =
            (condition == Condition::Offline && durable < described.end()).then_some(durable);
        let epochs = described.epochs().newest(REPORTED_EPOCHS);
        let epochs =
            epochs.iter().filter(|epoch| failed_from.is_none_or(|from| epoch.start < from));

        // An offline log is described up to its recovery point, but whatever it has synced may be
        // committed.
        let synced = self.found.lost_end(log).filter(|_| condition == Condition::Offline);
        let stored = partition.stored_high_watermark.max(synced.map(|synced| synced.end));

        Some(LogReport {
            log,
            leader_epoch: partition.epoch,
            start: described.start(),
            high: described.high_watermark().max(stored.unwrap_or_default()),
            end: failed_from.unwrap_or(described.end()),
            epochs: epochs.map(|epoch| (epoch.epoch, epoch.start)).collect(),
            condition,
            checkpoint: self.found.crash.as_ref().and_then(|crash| crash.checkpoint),
        })
    }
}

/// Reports the logs of partitions without a leader, and offline logs that this broker leads without
/// a successor. This is repeated with each heartbeat.
pub(crate) fn report_logs(metadata: &Metadata, replicas: &mut Replicas) {
    if metadata.is_alone() {
        return;
    }

    let is_wanted = |log: &&LogId| {
        replicas.partitions[*log].is_leaderless || replicas.blocks_followers(metadata, **log)
    };
    let wanted = replicas.to_report.iter().filter(is_wanted);
    let reports: Vec<LogReport> =
        wanted.filter_map(|log| replicas.report(metadata, *log)).collect();

    for some in reports.chunks(metadata.bounds().reports_at_once) {
        replicas.report_to_controller(ToController::Logs(metadata.run(), some.to_vec()));
    }
}
