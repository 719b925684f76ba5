//! The broker's part in the metadata quorum: it carries out what the quorum decides.

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::quorum::{Output, Quorum};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;
use quipu_replicas::{Access, MetadataEvent, MetadataStore};
use quipu_step::interface::Note;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::lifecycle::{Lifecycle, failure, handshakes, incarnations};
use crate::metadata_log::{batches, current_voters, fetches, recovery_decision, snapshots};
use crate::{Event, Membership, decided_answers};

/// Tells the quorum something, and carries out everything that follows from it.
pub(crate) fn drive_quorum(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    tell: impl FnOnce(&mut Quorum, Instant, &Log, &mut Vec<Output>),
) {
    let now = step.now.mono;
    let mut out = Vec::new();

    current_voters::follow_voters(metadata, membership);
    if let Some(quorum) = &mut membership.metadata_log.quorum {
        tell(quorum, now, replicas.metadata_log(), &mut out);
    }

    while !out.is_empty() {
        let is_elected = out.iter().any(|output| matches!(output, Output::Lead { .. }));
        for output in std::mem::take(&mut out) {
            carry_out_quorum(metadata, replicas, membership, step, output);
        }

        // The record that opens the epoch comes first. It may name other voters.
        if is_elected {
            return;
        }

        current_voters::follow_voters(metadata, membership);
        let voters = current_voters::voters(metadata, membership);
        if let Some(quorum) = &mut membership.metadata_log.quorum {
            quorum.set_voters(voters);
            quorum.settle(now, replicas.metadata_log(), &mut out);
        }
    }
}

impl Membership {
    /// Lets the quorum look at its log, after that has grown or was flushed.
    pub fn metadata_log_changed(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        drive_quorum(metadata, replicas, self, step, |quorum, now, log, out| {
            quorum.settle(now, log, out)
        });
    }

    /// Resigns as the leader of the quorum.
    pub fn resign(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        drive_quorum(metadata, replicas, self, step, |quorum, now, _, out| quorum.resign(now, out));
    }

    /// Handles what the disk has done for the metadata log or the quorum.
    pub fn disk_event(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        event: MetadataEvent,
    ) {
        match event {
            MetadataEvent::ElectionStored(write) => {
                drive_quorum(metadata, replicas, self, step, |quorum, now, log, out| {
                    quorum.kept(now, write, log, out)
                });
                incarnations::runs_kept(metadata, self, step);
            }
            MetadataEvent::DirectoryStored => handshakes::directory_changed(metadata, self, step),
            MetadataEvent::ReadyForSnapshot => {
                if let Some((kept, _)) = &self.metadata_log.snapshots.on_its_way {
                    replicas.store_snapshot(step, kept.of, kept.bytes.clone());
                }
            }
            MetadataEvent::SnapshotWritten { is_stored } => {
                snapshot_stored(metadata, replicas, self, step, is_stored)
            }
            MetadataEvent::Read(serving, result) => fetches::metadata_read(
                metadata,
                replicas,
                &mut self.metadata_log,
                step,
                serving,
                result,
            ),
            MetadataEvent::DiskFull(why) => {
                undo_failed_appends(metadata, replicas, self, step, &why)
            }
            MetadataEvent::DiskFailed(why) => {
                failure::die(metadata, self, step, format!("the log directory has failed: {why}"));
                replicas.refuse_all_writes(metadata, step, &why);
            }
        }
    }
}

/// Truncates the metadata log to its durable end, after an append has found the disk full.
fn undo_failed_appends(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    why: &str,
) {
    // Others may have fetched the records that are truncated now, so this broker must not lead in this epoch any more.
    if !metadata.is_alone() {
        drive_quorum(metadata, replicas, membership, step, |quorum, now, _, out| {
            quorum.resign(now, out);
            quorum.found_no_room(now);
        });
    }

    let to = replicas.undo_metadata_appends(step, why);
    metadata.truncate(to);
    membership.decided_answers.refuse_all(step, why);
    membership.events.push_back(Event::NoProducerIds);

    if *metadata.phase() == Phase::Starting {
        let why = "the disk is full: there is no space for the metadata log; free some space and start again";
        failure::die(metadata, membership, step, why.into());
    }
}

/// Handles the end of a snapshot write. `done` is true if the snapshot is on disk.
fn snapshot_stored(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    done: bool,
) {
    let Some((kept, image)) = membership.metadata_log.snapshots.on_its_way.take() else { return };
    let of = kept.of;
    if let Some(image) = image {
        if !done {
            // The metadata stands still, as when appends to its log fail.
            let why = "the leader's snapshot cannot be stored";
            replicas.access_failed(metadata, step, LogId::METADATA, Access::Write, why);
        }

        membership.metadata_log.snapshots.taken = Some((kept, image)).filter(|_| done);
        let recovers = done && recovery_decision::awaits_snapshot(&membership.metadata_log, of);
        let epoch =
            recovers.then(|| recovery_decision::decide(&mut membership.metadata_log)).flatten();
        drive_quorum(metadata, replicas, membership, step, |quorum, now, log, out| match epoch {
            Some(epoch) => {
                out.push(Output::BeginAt(of));
                quorum.stand_in(now, epoch, out);
            }
            None => quorum.snapshot_kept(now, of, done, log, out),
        });
        // The quorum has not taken the snapshot if a leader with more metadata came first.
        membership.metadata_log.snapshots.taken = None;
        return;
    }

    if !done || metadata.has_ended() {
        return;
    }

    if let Some(quorum) = &mut membership.metadata_log.quorum {
        quorum.set_snapshot(of);
    }

    if let Some(before) = membership.metadata_log.snapshots.newest.replace(kept) {
        // A node that is no further behind than the snapshot before the newest needs none.
        replicas.roll_metadata_log();
        replicas.trim_metadata_log(step, before.of.end);
    }
}

fn carry_out_quorum(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    output: Output,
) {
    match output {
        Output::Keep(write, election) => {
            let state = membership.lifecycle.next_election_file(&election);
            replicas.store_election(step, write, state);
        }
        Output::Send(to, message) => fetches::send(step, to, message),
        Output::Serve(serving) => fetches::answer_metadata_fetch(metadata, replicas, step, serving),
        Output::ServePiece(serving) => {
            fetches::serve_piece(metadata, &membership.metadata_log, step, serving)
        }
        Output::KeepSnapshot(of, bytes) => {
            if !snapshots::keep_fetched_snapshot(
                replicas,
                &mut membership.metadata_log,
                step,
                of,
                bytes,
            ) {
                drive_quorum(metadata, replicas, membership, step, |quorum, now, log, out| {
                    quorum.snapshot_kept(now, of, false, log, out)
                });
            }
        }
        Output::BeginAt(of) => {
            snapshots::begin_at_snapshot(metadata, replicas, membership, step, of)
        }
        Output::Warn(why) => step.warn(why),
        Output::Lead { epoch, forms } => {
            membership.events.push_back(Event::Elected { epoch, forms });
            replicas.propose_again();
            membership.lifecycle.beat_at(step.now.mono);
        }
        Output::Take(batches) => take_metadata(metadata, replicas, membership, step, &batches),
        Output::Cut(to) => truncate_metadata(metadata, replicas, membership, step, to),
        Output::Commit(high) => {
            recovery_decision::quorum_works(metadata, replicas, &mut membership.metadata_log, step);

            replicas.commit_metadata(high);
        }
        Output::Leader(epoch, leader) => {
            metadata_leader(metadata, replicas, membership, step, epoch, leader)
        }
        Output::Fatal(conflict) => {
            let note = Note::QuorumConflict(conflict);
            failure::end_service(metadata, membership, step, note, conflict.to_string())
        }
    }
}

/// Handles another leader of the quorum, or none: requests that wait here for a decision wait
/// in vain.
fn metadata_leader(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    epoch: LeaderEpoch,
    leader: Option<BrokerId>,
) {
    if leader == Some(metadata.me()) {
        return;
    }
    if !metadata.is_alone() {
        let who = leader.map_or("nobody yet".to_string(), |leader| format!("broker {leader}"));
        step.cluster_changed(
            Subject { broker: leader, epoch: Some(epoch), ..Subject::default() }
                .line(format!("the metadata quorum is in epoch {epoch}, led by {who}")),
        );
    }
    membership.events.push_back(Event::Deposed);
    membership.lifecycle.controller_heard = Some(step.now.mono);

    // The brokers that have forwarded requests send them to the next active controller.
    for (to, message) in step.replies().give_up_forwarded() {
        step.send(to, message);
    }

    membership.lifecycle.beat_at(step.now.mono);
    if metadata.is_alone() {
        // No other controller will come that could grant them.
        membership.events.push_back(Event::NoProducerIds);
    }
    if leader.is_some() {
        replicas.propose_again();
    }
    membership.decided_answers.deposed(step);
}

/// Appends the leader's batches. Batches that do not continue this log are skipped: the next
/// fetch requests them again.
fn take_metadata(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    batches: &[Batch],
) {
    for batch in batches {
        let records = match batches::records_of(batch) {
            Ok(records) => records,
            Err(why) => {
                let why = format!("the leader's metadata cannot be read: {why}");
                return failure::die(metadata, membership, step, why);
            }
        };
        if let Err(why) = batches::check_epoch(metadata, batch, &records) {
            return step.warn(format!("ignored a response of the quorum leader: {why}"));
        }
        if let Err(why) = records.iter().try_for_each(|record| metadata.check_feature_level(record))
        {
            return failure::refuse(metadata, membership, step, &why.into());
        }
        let end = batch.header().next_offset();

        match replicas.append_fetched_metadata(metadata, step, batch) {
            Ok(()) => metadata.append(records, end, batch.header().leader_epoch),
            Err(why) => {
                return step.warn(format!("ignored a response of the quorum leader: {why}"));
            }
        }
    }
}

/// Truncates the records that the leader's log does not have. None of them is committed, as far
/// as this broker knows.
fn truncate_metadata(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    to: Offset,
) {
    let may_be_acknowledged = has_restarted_voter(metadata, &membership.lifecycle)
        && metadata.records_beyond(to).any(is_made_by_user);
    let is_reported = may_be_acknowledged && replicas.keep_diverged_metadata(step, to);

    let end = replicas.metadata_log().end();
    replicas.truncate_metadata_log(step, to);
    metadata.truncate(to);
    current_voters::voters_changed(metadata, membership);
    if !is_reported {
        step.info(format!(
            "the metadata log is truncated from offset {end} to {to}: the records after it were \
             never committed"
        ));
    }
    decided_answers::forward_truncated(metadata, membership, step, to);
}

/// Returns the next deadline of the quorum. Its leader gets no grace: the others wait for its
/// answers.
pub(crate) fn next_quorum_deadline(
    metadata: &Metadata,
    membership: &Membership,
) -> Option<Instant> {
    let quorum = membership.quorum()?;
    let deadline = quorum.next_deadline()?;

    Some(if quorum.leader() == Some(metadata.me()) {
        deadline
    } else {
        membership.lifecycle.peers.after_grace(deadline)
    })
}

/// Returns whether another voter has greeted from a run that this broker's metadata does not
/// have yet.
fn has_restarted_voter(metadata: &Metadata, lifecycle: &Lifecycle) -> bool {
    let image = metadata.draft();

    image.voters().keys().any(|voter| {
        let registered = image.brokers().get(voter).map(|known| known.incarnation);
        registered
            .zip(lifecycle.peers.run_of(*voter))
            .is_some_and(|(registered, greeted)| registered != greeted)
    })
}

/// Returns whether a record holds something that a user has set up. The controller decides the
/// others again by itself, and stopping all brokers often leaves some of them uncommitted.
fn is_made_by_user(record: &MetadataRecord) -> bool {
    matches!(
        record,
        MetadataRecord::TopicCreated { .. }
            | MetadataRecord::PartitionsAdded { .. }
            | MetadataRecord::TopicDeleted { .. }
            | MetadataRecord::ConfigSet { .. }
            | MetadataRecord::GroupConfigured { .. }
            | MetadataRecord::ClientMetricsConfigured { .. }
            | MetadataRecord::Security(_)
    )
}
