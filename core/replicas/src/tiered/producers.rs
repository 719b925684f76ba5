//! The producers for a new replica of a tiered partition.
//!
//! It copies only the local log. Without the sequence numbers of older records, it would append a
//! retry of one of them again once it leads.

use quipu_log::replica::messages::{FetchResult, ReplicaAnswer};
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_step::peer::message::{Carried, PeerMessage};
use quipu_step::step_context::StepContext;

use crate::Replicas;

/// The most producers in one answer. They must fit into the header of a frame.
const MOST_PRODUCERS: usize = 10_000;

/// Returns a leader's answer as a message, with the producers of the tiered logs that it restarts.
pub(crate) fn with_producers(
    metadata: &Metadata,
    replicas: &Replicas,
    answer: ReplicaAnswer<Carried>,
) -> PeerMessage {
    let restarts = answer.partitions.iter().filter_map(|(log, partition)| match partition.news {
        FetchResult::Restart(at) => metadata.image().remote().tier(*log).map(|_| (*log, at)),
        _ => None,
    });
    let restarts: Vec<(LogId, Offset)> = restarts.collect();
    if restarts.is_empty() {
        return PeerMessage::ReplicaAnswer(answer);
    }

    let most = MOST_PRODUCERS.div_ceil(restarts.len());
    let of_log = |(log, at): (LogId, Offset)| {
        Some((log, replicas.partitions.get(&log)?.log.producers().below(at, most)))
    };
    let producers = restarts.into_iter().filter_map(of_log).collect();

    PeerMessage::AnswerWithProducers { answer, producers }
}

/// Gives a log that has just restarted the producers of the records before it, and stores them.
pub(crate) fn inherit(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    producers: ProducerTable,
) {
    if let Some(replica) = replicas.partitions.get_mut(&log).filter(|_| !producers.is_empty()) {
        replica.log.inherit_producers(producers);
        replicas.snapshot_producers_of(step, log);
    }
}
