//! How transcripts print the messages between brokers.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::messages::{FetchResult, PartitionAnswer, ReplicaAnswer};
use quipu_metadata::quorum::messages::{Body, QuorumAnswer, QuorumRequest};
use quipu_protocol::ids::LogId;
use quipu_protocol::record::Batch;
use quipu_step::peer::message::{
    Carried, ForwardOutcome, FromController, PeerMessage, ToController,
};

/// Returns the kind of a message, by which lines of scenarios select it.
pub(super) fn kind(message: &PeerMessage) -> &'static str {
    match message {
        PeerMessage::Quorum(message) => match &message.body {
            Body::Question(QuorumRequest::Vote(vote)) if vote.pre => "pre-vote",
            Body::Question(QuorumRequest::Vote(_)) => "vote",
            Body::Question(QuorumRequest::Begin) => "begin",
            Body::Question(QuorumRequest::End { .. }) => "end",
            Body::Question(QuorumRequest::Fetch(_)) => "fetch",
            Body::Question(QuorumRequest::Piece(_)) => "snapshot-fetch",
            Body::Answer(QuorumAnswer::Vote { .. }) => "voted",
            Body::Answer(QuorumAnswer::Records { .. }) => "records",
            Body::Answer(QuorumAnswer::Diverging(_)) => "diverging",
            Body::Answer(QuorumAnswer::Snapshot(_)) => "snapshot",
            Body::Answer(QuorumAnswer::Piece(_)) => "piece",
            Body::Answer(QuorumAnswer::Refused { .. }) => "refused",
            Body::Answer(QuorumAnswer::Heard) => "heard",
            Body::Flushed(_) => "flushed",
        },
        PeerMessage::Recovery(_) => "recovery",
        PeerMessage::MayRemove(..) => "may-remove",
        PeerMessage::Confirmations(..) => "confirmations",
        PeerMessage::ToController(message) => match message {
            ToController::Intact(..) => "intact",
            ToController::Settings(..) => "settings",
            ToController::Register(_) => "register",
            ToController::Heartbeat(_) | ToController::Report(..) => "heartbeat",
            ToController::ProducerIds(_) => "producer-ids",
            ToController::Isr(..) => "isr",
            ToController::Topics(_)
            | ToController::ShapedTopics(..)
            | ToController::DeadLetterTopic(..) => "topics",
            ToController::Lease(..) => "lease",
            ToController::Damaged(..) => "damaged",
            ToController::Logs(..) => "logs",
            ToController::HandOver(..) => "hand-over",
            ToController::NoRoom(..) => "no-room",
            ToController::Compacted(..) => "compacted",
            ToController::Trouble(_) => "trouble",
            ToController::Usage(..) => "usage",
            ToController::Remote(_) => "remote",
            ToController::Store(_) => "store",
            ToController::Unused => "unused",
        },
        PeerMessage::FromController(message) => kind_of_answer(message),
        PeerMessage::ReplicaFetch(_) => "replica-fetch",
        PeerMessage::ReplicaAnswer(answer) if diverges(answer) => "replica-diverging",
        PeerMessage::ReplicaAnswer(_) | PeerMessage::AnswerWithProducers { .. } => "replica-answer",
        PeerMessage::ReplicaFlushed(_) => "replica-flushed",
        PeerMessage::Forward { .. }
        | PeerMessage::ForwardFor { .. }
        | PeerMessage::ForwardForRenamed { .. } => "forward",
        PeerMessage::ShareState { .. } => "share-state",
        PeerMessage::DeadLetters { .. } => "dead-letters",
        PeerMessage::DeadLettersWait { .. } => "dead-letters-wait",
        PeerMessage::Forwarded { .. } => "forwarded",
        PeerMessage::OlderCopy { .. } => "older-copy",
        PeerMessage::LeaderAddress { .. } => "leader-address",
        PeerMessage::Request { .. }
        | PeerMessage::LinkedMarkers { .. }
        | PeerMessage::DoubtedMarkers { .. }
        | PeerMessage::DetailedRequest { .. } => "request",
        PeerMessage::Response { .. } => "response",
    }
}

fn kind_of_answer(message: &FromController) -> &'static str {
    match message {
        FromController::NotRegistered(_) => "not-registered",
        FromController::Standing(..) => "standing",
        FromController::NotChanged(..) => "not-changed",
        FromController::Clock(..) => "clock",
        FromController::ReportUsage(..) => "report-usage",
    }
}

fn diverges(answer: &ReplicaAnswer<Carried>) -> bool {
    answer
        .partitions
        .iter()
        .any(|(_, partition)| matches!(partition.news, FetchResult::Diverging(..)))
}

/// Returns a message in words.
pub(super) fn message(message: &PeerMessage) -> String {
    let name = kind(message);
    match message {
        PeerMessage::Recovery(message) => format!("{message:?}"),
        PeerMessage::Quorum(message) => {
            format!("{name} in epoch {}{}", message.epoch, quorum(&message.body))
        }
        PeerMessage::ToController(ToController::Isr(_, proposals)) => {
            let each = proposals.iter().map(|(log, proposal)| {
                let isr =
                    proposal.isr.iter().map(|(id, _)| id.to_string()).collect::<Vec<_>>().join(",");
                let (epoch, partition) = (proposal.epoch, proposal.partition_epoch);
                format!(
                    ": isr {isr} of {} in leader epoch {epoch}, partition epoch {partition}",
                    place(log)
                )
            });
            format!("{name}{}", each.collect::<String>())
        }
        PeerMessage::FromController(FromController::NotChanged(_, refused)) => {
            let each = refused.iter().map(|(log, epoch, why)| {
                format!(": {why:?}, what was proposed of {} on partition epoch {epoch}", place(log))
            });
            format!("{name}{}", each.collect::<String>())
        }
        PeerMessage::ReplicaAnswer(_)
        | PeerMessage::ReplicaFetch(_)
        | PeerMessage::ReplicaFlushed(_) => {
            format!("{name}{}", of_replicas(message))
        }
        PeerMessage::Forwarded { outcome: ForwardOutcome::NotController, .. } => {
            format!("{name}: not answered, another broker is the active controller now")
        }
        PeerMessage::Forwarded { outcome: ForwardOutcome::Unanswerable(why), .. } => {
            format!("{name}: not answered, {why}")
        }
        PeerMessage::ToController(_)
        | PeerMessage::FromController(_)
        | PeerMessage::Forward { .. }
        | PeerMessage::ForwardFor { .. }
        | PeerMessage::ForwardForRenamed { .. }
        | PeerMessage::ShareState { .. }
        | PeerMessage::DeadLetters { .. }
        | PeerMessage::DeadLettersWait { .. }
        | PeerMessage::LeaderAddress { .. }
        | PeerMessage::OlderCopy { .. }
        | PeerMessage::Request { .. }
        | PeerMessage::LinkedMarkers { .. }
        | PeerMessage::DoubtedMarkers { .. }
        | PeerMessage::DetailedRequest { .. }
        | PeerMessage::MayRemove(..)
        | PeerMessage::Confirmations(..)
        | PeerMessage::AnswerWithProducers { .. }
        | PeerMessage::Response { .. }
        | PeerMessage::Forwarded { outcome: ForwardOutcome::Answer(_), .. } => name.to_string(),
    }
}

fn of_replicas(message: &PeerMessage) -> String {
    match message {
        PeerMessage::ReplicaAnswer(answer) => {
            let each =
                answer.partitions.iter().map(|(log, answer)| format!(": {}", news(log, answer)));
            each.collect()
        }
        PeerMessage::ReplicaFetch(fetch) => {
            let each = fetch.partitions.iter().map(|(log, at)| {
                format!(": {} in leader epoch {}, {}", place(log), at.epoch, log_end(at.tip))
            });
            each.collect()
        }
        PeerMessage::ReplicaFlushed(flushed) => {
            let each = flushed.logs.iter().map(|told| {
                let start = match told.start.0 {
                    0 => String::new(),
                    start => format!(", it starts at {start}"),
                };
                format!(": {} to {}{start}", place(&told.log), told.flushed)
            });
            each.collect()
        }
        _ => String::new(),
    }
}

fn quorum(body: &Body) -> String {
    match body {
        Body::Question(QuorumRequest::Vote(vote)) => format!(", {}", log_end(vote.tip)),
        Body::Question(QuorumRequest::Fetch(fetch)) => {
            format!(", {}, flushed {}", log_end(fetch.tip), fetch.flushed)
        }
        Body::Question(QuorumRequest::Begin | QuorumRequest::End { .. })
        | Body::Answer(QuorumAnswer::Heard) => String::new(),
        Body::Answer(QuorumAnswer::Vote { granted: true, .. }) => ": yes".into(),
        Body::Answer(QuorumAnswer::Vote { granted: false, .. }) => ": no".into(),
        Body::Answer(QuorumAnswer::Records { batches, high }) => {
            format!(": {}high watermark {high}", records(batches))
        }
        Body::Question(QuorumRequest::Piece(wanted)) => {
            format!(", of the snapshot up to {} from byte {} on", wanted.of.end, wanted.from)
        }
        Body::Answer(QuorumAnswer::Snapshot(of)) => {
            format!(": it is in the snapshot up to {}", of.end)
        }
        Body::Answer(QuorumAnswer::Piece(piece)) => {
            format!(
                ": {} of {} bytes of the snapshot up to {}",
                piece.bytes.len(),
                piece.whole,
                piece.of.end
            )
        }
        Body::Answer(QuorumAnswer::Diverging(agreed)) => {
            format!(": they may agree up to {} of epoch {}", agreed.end, agreed.epoch)
        }
        Body::Answer(QuorumAnswer::Refused { why, .. }) => format!(": {why:?}"),
        Body::Flushed(to) => format!(" to {to}"),
    }
}

fn news(log: &LogId, answer: &PartitionAnswer<Carried>) -> String {
    let what = match &answer.news {
        FetchResult::Records { records: carried, high, .. } => {
            format!("{}high watermark {high}", records(&carried.batches))
        }
        // The `..` is for the planted bug A10, with which this variant has another field.
        FetchResult::Diverging(agreed, ..) => {
            format!("they may agree up to {} of epoch {}", agreed.end, agreed.epoch)
        }
        FetchResult::Restart(at) => format!("begins at {at}"),
        FetchResult::Refused(why) => format!("{why:?}"),
    };
    format!("{} in leader epoch {}: {what}", place(log), answer.epoch)
}

fn place(log: &LogId) -> String {
    if *log == LogId::METADATA {
        "the metadata log".into()
    } else {
        format!("partition {}", log.partition)
    }
}

fn log_end(at: OffsetAndEpoch) -> String {
    format!("log up to {} of epoch {}", at.end, at.epoch)
}

fn records(batches: &[Batch]) -> String {
    let each = batches.iter().map(|batch| {
        let header = batch.header();
        format!("{}..{} e{}, ", header.base_offset, header.next_offset(), header.leader_epoch)
    });
    each.collect()
}
