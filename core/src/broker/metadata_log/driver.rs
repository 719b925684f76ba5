//! The broker's part in the metadata quorum: it carries out what the quorum decides.

use std::collections::BTreeMap;

use crate::broker::controller::decide::decide;
use crate::broker::controller::{activation, remote_logs};
use crate::broker::interface::Note;
use crate::broker::lifecycle::failure;
use crate::broker::lifecycle::standalone;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::current_voters::voters;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::metadata_log::{batches, current_voters, fetches, recovery_decision, snapshots};
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding;
use crate::broker::peers::forwarding::DEPOSED;
use crate::broker::replication::{follower_log, leader_updates};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::store_state::StoreChange;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::log::Log;
use crate::quorum::{Output, Quorum};
use crate::record::Batch;
use crate::storage::ops::StoreOp;
use crate::storage::remote::owner::TakeOver;
use crate::time::Instant;
use crate::wire::ErrorCode;

/// Passes an event to the quorum, and carries out everything that follows from it.
pub(crate) fn drive_quorum(
    parts: &mut Parts,
    step: &mut StepContext,
    tell: impl FnOnce(&mut Quorum, Instant, &Log, &mut Vec<Output>),
) {
    let now = step.now.mono;
    let mut out = Vec::new();

    current_voters::follow_voters(&mut parts.metadata, &mut parts.metadata_log, &parts.lifecycle);
    if let Some((quorum, log)) = parts
        .metadata_log
        .quorum
        .as_mut()
        .zip(parts.logs.partitions.get(&LogId::METADATA).map(|metadata| &metadata.log))
    {
        tell(quorum, now, log, &mut out);
    }
    while !out.is_empty() {
        std::mem::take(&mut out)
            .into_iter()
            .for_each(|output| carry_out_quorum(parts, step, output));

        current_voters::follow_voters(
            &mut parts.metadata,
            &mut parts.metadata_log,
            &parts.lifecycle,
        );
        let voters = voters(&parts.metadata, &parts.metadata_log, &parts.lifecycle);
        if let Some((quorum, log)) = parts
            .metadata_log
            .quorum
            .as_mut()
            .zip(parts.logs.partitions.get(&LogId::METADATA).map(|metadata| &metadata.log))
        {
            quorum.set_voters(voters);
            quorum.settle(now, log, &mut out);
        }
    }
}

/// Handles the end of a snapshot write. `done` is true if the snapshot is on disk.
pub(crate) fn snapshot_stored(parts: &mut Parts, step: &mut StepContext, done: bool) {
    let Some((kept, image)) = parts.metadata_log.snapshots.on_its_way.take() else { return };
    let of = kept.of;
    if let Some(image) = image {
        if !done {
            // The metadata stands still, as when appends to its log fail.
            let why = "the leader's snapshot cannot be stored";
            parts.logs.access_failed(&parts.metadata, step, LogId::METADATA, Access::Write, why);
        }

        parts.metadata_log.snapshots.taken = Some((kept, image)).filter(|_| done);
        let recovers = done && recovery_decision::awaits_snapshot(&parts.metadata_log, of);
        let epoch = recovers.then(|| recovery_decision::decide(&mut parts.metadata_log)).flatten();
        drive_quorum(parts, step, |quorum, now, log, out| match epoch {
            Some(epoch) => {
                out.push(Output::BeginAt(of));
                quorum.stand_in(now, epoch, out);
            }
            None => quorum.snapshot_kept(now, of, done, log, out),
        });
        // The quorum has not taken the snapshot if a leader with more metadata came first.
        parts.metadata_log.snapshots.taken = None;
        return;
    }

    if !done || parts.logs.has_ended() {
        return;
    }

    if let Some(quorum) = &mut parts.metadata_log.quorum {
        quorum.set_snapshot(of);
    }

    if let Some(before) = parts.metadata_log.snapshots.newest.replace(kept) {
        snapshots::trim_metadata(&mut parts.logs, step, before.of.end);
    }
}

/// Takes over as the active controller. The first record says so, and opens the epoch.
fn lead_metadata(
    parts: &mut Parts,
    step: &mut StepContext,
    epoch: LeaderEpoch,
    forms: Option<BTreeMap<BrokerId, [u8; 16]>>,
) {
    let Parts { metadata, metadata_log, controller, lifecycle, logs, .. } = parts;

    logs.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it").epoch = epoch;
    if metadata.is_alone() {
        return standalone::register(metadata, lifecycle, logs, step);
    }

    let cluster_id = lifecycle.identity().cluster_id.clone();
    let formed = forms.map(|voters| MetadataRecord::QuorumFormed { cluster_id, voters });
    let mut opening = Vec::from_iter(formed);
    let recovered = recovery_decision::records(metadata, metadata_log, lifecycle, step);
    let has_recovered = !recovered.is_empty();
    opening.extend(recovered);
    opening.push(MetadataRecord::LeaderElected { leader: metadata.me(), epoch });
    decide(metadata, logs, step, opening);

    // Lost metadata may name objects, and absent nodes may go on writing with it.
    if has_recovered
        && !logs.reports.is_copy()
        && metadata.draft().remote().store.read_only.is_none()
    {
        let request = TakeOver { token: step.draw(), is_forced: false };
        remote_logs::decide_for_store(metadata, logs, step, StoreChange::TakeOver(request));
    }
    activation::become_active(metadata, controller, lifecycle, logs, step);

    leader_updates::propose_again(logs);
    lifecycle.beat_at(step.now.mono);
}

fn carry_out_quorum(parts: &mut Parts, step: &mut StepContext, output: Output) {
    match output {
        Output::Keep(write, election) => {
            let state = parts.lifecycle.next_election_file(&election);
            parts.logs.lanes.store_and_wait(
                step,
                StoreOp::Election { state },
                Completion::Election(write),
            );
        }
        Output::Send(to, message) => fetches::send(step, to, message),
        Output::Serve(serving) => fetches::answer_metadata_fetch(
            &parts.metadata,
            &mut parts.logs,
            &mut parts.loads,
            step,
            serving,
        ),
        Output::ServePiece(serving) => {
            fetches::serve_piece(&parts.metadata, &parts.metadata_log, step, serving)
        }
        Output::KeepSnapshot(of, bytes) => {
            if !snapshots::keep_fetched_snapshot(
                &mut parts.metadata_log,
                &mut parts.logs,
                step,
                of,
                bytes,
            ) {
                drive_quorum(parts, step, |quorum, now, log, out| {
                    quorum.snapshot_kept(now, of, false, log, out)
                });
            }
        }
        Output::BeginAt(of) => snapshots::begin_at_snapshot(
            &mut parts.metadata,
            &mut parts.metadata_log,
            &parts.lifecycle,
            &mut parts.logs,
            &mut parts.waiting,
            step,
            of,
        ),
        Output::Warn(why) => step.warn(why),
        Output::Lead { epoch, forms } => lead_metadata(parts, step, epoch, forms),
        Output::Take(batches) => take_metadata(parts, step, &batches),
        Output::Cut(to) => truncate_metadata(parts, step, to),
        Output::Commit(high) => {
            let is_registered = parts.lifecycle.is_registered(&parts.metadata);
            recovery_decision::quorum_works(
                &mut parts.metadata_log,
                &mut parts.logs,
                step,
                is_registered,
            );

            let metadata =
                parts.logs.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
            metadata.heard.0 = high.max(metadata.heard.0);
            follower_log::follow_marks(&mut parts.logs, step, LogId::METADATA);
        }
        Output::Leader(epoch, leader) => metadata_leader(parts, step, epoch, leader),
        Output::Fatal(conflict) => {
            failure::end_service(parts, step, Note::QuorumConflict(conflict), conflict.to_string())
        }
    }
}

/// Handles another leader of the quorum, or none: requests that wait here for a decision wait
/// in vain.
fn metadata_leader(
    parts: &mut Parts,
    step: &mut StepContext,
    epoch: LeaderEpoch,
    leader: Option<BrokerId>,
) {
    let Parts { metadata, controller, lifecycle, logs, coordinators, .. } = parts;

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
    let waiting = forwarding::keep_undecided(logs, &mut parts.waiting, step);
    controller.resign();
    lifecycle.controller_changed(step.now.mono);

    // The brokers that have forwarded requests send them to the next active controller.
    for (to, message) in step.replies().give_up_forwarded() {
        step.send(to, message);
    }

    lifecycle.beat_at(step.now.mono);
    if metadata.is_alone() {
        // No other controller will come that could grant them.
        coordinators.give_up_producer_ids(metadata, step);
    }
    if leader.is_some() {
        leader_updates::propose_again(logs);
    }
    for part in waiting {
        completion::part_failed(
            metadata,
            logs,
            &mut parts.waiting,
            step,
            part,
            ErrorCode::NOT_CONTROLLER,
            DEPOSED,
        );
    }
}

/// Appends the leader's batches. Batches that do not continue this log are skipped: the next
/// fetch requests them again.
fn take_metadata(parts: &mut Parts, step: &mut StepContext, batches: &[Batch]) {
    for batch in batches {
        let records = match batches::records_of(batch) {
            Ok(records) => records,
            Err(why) => {
                return failure::die(
                    parts,
                    step,
                    format!("the leader's metadata cannot be read: {why}"),
                );
            }
        };
        if let Err(why) = batches::check_epoch(&parts.metadata, batch, &records) {
            return step.warn(format!("ignored a response of the quorum leader: {why}"));
        }
        if let Err(why) =
            records.iter().try_for_each(|record| parts.metadata.check_feature_level(record))
        {
            return failure::refuse(parts, step, &why.into());
        }
        let end = batch.header().next_offset();

        match parts.logs.append_as_is(&parts.metadata, step, LogId::METADATA, batch) {
            Ok(()) => parts.metadata.append(records, end, batch.header().leader_epoch),
            Err(why) => {
                return step.warn(format!("ignored a response of the quorum leader: {why}"));
            }
        }
    }
}

/// Truncates the records that the leader's log does not have. None of them is committed, as far
/// as this broker knows.
fn truncate_metadata(parts: &mut Parts, step: &mut StepContext, to: Offset) {
    let Parts { metadata_log, lifecycle, logs, .. } = parts;

    let is_reported =
        logs.keep_diverged_tail(&parts.metadata, lifecycle, step, LogId::METADATA, to);
    metadata_log.end_at_start = metadata_log.end_at_start.min(to);

    let Logs { partitions, tails, .. } = logs;
    let metadata = partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
    let end = metadata.log.end();
    metadata.log.truncate(to, tails);
    let undecided = metadata.waiters.take_beyond(to);
    logs.lanes.store(step, Deletion::Uncommitted(to).of(LogId::METADATA));
    parts.metadata.truncate(to);
    current_voters::voters_changed(&parts.metadata, metadata_log, lifecycle);
    if !is_reported {
        step.info(format!(
            "the metadata log is truncated from offset {end} to {to}: the records after it were \
             never committed"
        ));
    }
    undecided.into_iter().for_each(|part| forwarding::forward_undecided(parts, step, part));
}

/// Returns the next deadline of the quorum. Its leader gets no grace: the others wait for its
/// answers.
pub(crate) fn next_quorum_deadline(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> Option<Instant> {
    let quorum = metadata_log.quorum.as_ref()?;
    let deadline = quorum.next_deadline()?;

    Some(if quorum.leader() == Some(metadata.me()) {
        deadline
    } else {
        lifecycle.after_grace(deadline)
    })
}
