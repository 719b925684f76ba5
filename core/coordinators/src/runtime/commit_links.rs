//! The ring of a transaction's partitions, which its commit markers name for a restore
//! ([`quipu_protocol::record::commit_link`]).

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_replicas::purpose;

use crate::transaction::{Markers, Partitions, Transactions, Verdict};

/// Returns the link for each partition of a committed transaction, if the partitions are copied.
/// `markers` may be for a part of them, as when they are sent again.
pub(crate) fn of(
    metadata: &Metadata,
    transactions: &Transactions,
    markers: &Markers,
) -> Vec<(LogId, CommitLink)> {
    let is_linked =
        metadata.config().remote.upload_interval_ms.is_some() && markers.verdict == Verdict::Commit;
    let Some((times, all)) = transactions.ending(markers).filter(|_| is_linked) else {
        return Vec::new();
    };

    let ring = copied_logs(metadata, all);
    let next = ring.iter().cycle().skip(1);
    let link = |next: &LogId| CommitLink { started: times.start, decided: times.end, next: *next };

    ring.iter().copied().zip(next.map(link)).collect()
}

/// Returns those of the links that are for these partitions.
pub(crate) fn among(
    metadata: &Metadata,
    links: &[(LogId, CommitLink)],
    partitions: &Partitions,
) -> Vec<(LogId, CommitLink)> {
    let is_among = |log: &LogId| {
        let indexes = partitions.get(&metadata.image().topic_by_id(log.topic)?.name)?;
        indexes.get(&log.partition)
    };

    links.iter().filter(|(log, _)| is_among(log).is_some()).copied().collect()
}

fn copied_logs(metadata: &Metadata, partitions: &Partitions) -> Vec<LogId> {
    let logs = partitions.iter().flat_map(|(topic, indexes)| {
        indexes.iter().filter_map(move |index| metadata.log_of(topic, *index).ok())
    });

    logs.filter(|log| purpose::is_copied(metadata, *log)).collect()
}
