//! What `quipu restore` prints: its progress, and its report.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{IsTerminal, stderr};
use std::ops::Range;
use std::time::{Duration, Instant};

use quipu_admin::moment;
use quipu_base::text::{counted, duration, size};
use quipu_cli::progress_line::ERASE;
use quipu_cli::remote::put;
use quipu_cli::table::printable;
use quipu_protocol::time::Timestamp;
use quipu_remote::restore::report::{RestoreReport, RestoredPartition};
use quipu_storage::remote::store::RemoteError;

/// The time between two updates on a terminal, and between two lines elsewhere.
const ON_TERMINAL: Duration = Duration::from_millis(500);
const IN_LOG: Duration = Duration::from_secs(10);

/// The bytes that were downloaded, on standard error.
pub(super) struct Progress {
    total: u64,
    done: u64,
    begun: Instant,
    shown: Instant,
}

impl Progress {
    pub(super) fn new(activity: &str, total: u64) -> Progress {
        eprintln!("{activity} {}", size(total as i64));

        let begun = Instant::now();
        Progress { total, done: 0, begun, shown: begun }
    }

    pub(super) fn advance(&mut self, bytes: u64) {
        self.done += bytes;
        let is_terminal = stderr().is_terminal();
        if self.shown.elapsed() < if is_terminal { ON_TERMINAL } else { IN_LOG } {
            return;
        }

        let left = self.total.saturating_sub(self.done) as f64 / self.done.max(1) as f64;
        let seconds = self.begun.elapsed().as_secs_f64() * left;
        let done = size(self.done as i64);
        let total = size(self.total as i64);
        let line = format!("{done} of {total}, about {seconds:.0} s left");

        if is_terminal {
            eprint!("{ERASE}{line}\r")
        } else {
            eprintln!("{line}")
        }
        self.shown = Instant::now();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if stderr().is_terminal() {
            eprint!("{ERASE}");
        }
    }
}

pub(super) fn say(line: impl Display) {
    put(printable(&line.to_string()));
}

pub(super) fn print_report(report: &RestoreReport, is_dry_run: bool) {
    let topics = report.partitions.chunk_by(|one, next| one.topic == next.topic);
    let verb = if is_dry_run { "would restore" } else { "restored" };
    let cluster =
        report.cluster_id.as_ref().map_or(String::new(), |id| format!(" of cluster {id}"));

    say(format_args!(
        "{verb} {}{cluster}, from the manifest of {}",
        counted(topics.clone().count(), "topic"),
        moment::text(report.written_at)
    ));
    topics.for_each(print_topic);
    print_restore_point(report);

    for (count, noun, what) in [
        (report.partial_transactions, "committed transaction", "left out, to keep each one whole"),
        (report.aborted_transactions, "abort marker", "added for transactions that were open"),
        (report.lowered_offsets, "group offset", "lowered to the end of the partition"),
    ] {
        if count > 0 {
            say(format_args!("{} {what}", counted(count, noun)));
        }
    }

    print_warnings(report);
    print_losses(report, is_dry_run);
}

/// Prints the records that the store has lost.
pub(super) fn print_losses(report: &RestoreReport, is_dry_run: bool) {
    for damage in &report.damaged_manifests {
        say(format_args!("LOST: the changes in a newer manifest: {damage}"));
    }
    for partition in &report.partitions {
        for run in partition.lost.chunk_by(|one, next| one.offsets.end == next.offsets.start) {
            let RestoredPartition { topic, partition, .. } = partition;
            let first = run[0].offsets.start;
            let last = run[run.len() - 1].offsets.end.0 - 1;
            let others = match run.len() - 1 {
                0 => String::new(),
                count => format!(", and {} after it", counted(count, "more place")),
            };

            say(format_args!(
                "LOST: {topic}-{partition}, offsets {first} to {last}: {}{others}",
                run[0].why
            ));
        }
    }

    let lost = report.partitions.iter().flat_map(|partition| &partition.lost);
    let mut causes = lost.map(|it| &it.why).chain(&report.unreadable_later);
    if is_dry_run && causes.any(|why| matches!(why, RemoteError::Damaged { .. })) {
        say(
            "if the cluster has these records on its disks, delete the damaged objects, and it uploads them again",
        );
    }
}

fn print_restore_point(report: &RestoreReport) {
    let reaches_deletion = |it: &RestoredPartition| it.reaches_deletion == Some(true);
    if !report.partitions.is_empty() && report.partitions.iter().all(reaches_deletion) {
        return say("restore point: the deletion");
    }

    match report.restore_point {
        None => say(
            "LACKING: the cluster had no quipu.remote.upload.interval.ms, so the store has only the \
             older records of tiered topics",
        ),
        Some(Timestamp(..=0)) => say("LACKING: the first copies of the cluster were not complete"),
        Some(point) => say(format_args!(
            "restore point: {}, {} ago",
            moment::text(point),
            duration(moment::now().0.saturating_sub(point.0).max(0))
        )),
    }

    if report.is_late && report.restore_point > Some(Timestamp(0)) {
        say("LACKING: the copies were late, so the records after the restore point may be missing");
    }
}

fn print_warnings(report: &RestoreReport) {
    match &report.defaults {
        Some(defaults) if defaults.is_empty() => {}
        Some(defaults) => {
            let pairs: Vec<String> =
                defaults.iter().map(|(name, value)| format!("{name}={value}")).collect();
            say(format_args!(
                "these defaults of the old brokers still apply: {}",
                pairs.join(", ")
            ));
        }
        None => say(
            "warning: the manifest lacks the old brokers' settings, so retention and compaction are \
             paused; `quipu cluster health` says how to go on",
        ),
    }

    if let Some(next) = report.changed_until {
        say(format_args!(
            "warning: topics, configs, users or ACLs were changed between that manifest and {}; the restore has \
             the earlier ones, so check them",
            moment::text(next)
        ));
    }
    if !report.protections.is_empty() {
        say(format_args!(
            "warning: on the old brokers, {}. Give the new ones these listeners and super.users. An \
             authorizer stays on, unless authorizer.class.name is set to an empty value",
            report.protections.join(", and ")
        ));
    }
    if report.partitions.iter().any(|it| it.topic == "_schemas") {
        say("warning: schemas that were registered after the restore point are missing, and the \
             registry skips their ids; see \"After a restore\" in docs/guides/schema-registry.md");
    }
    print_expired(report);
    print_lacks(report);

    for partition in report.partitions.iter().filter(|it| it.is_compacted_later) {
        say(format_args!(
            "warning: {}-{} was compacted after that time, and may lack the keys that changed later",
            partition.topic, partition.partition
        ));
    }

    let is_empty = |it: &RestoredPartition| it.offsets.as_ref().is_none_or(Range::is_empty);
    if report.partitions.iter().all(is_empty) && report.partitions.iter().any(|it| it.left_out > 0)
    {
        say("warning: no record is left from before that time");
    }
}

/// Prints what the store has never had.
pub(super) fn print_lacks(report: &RestoreReport) {
    let cut_short = report.partitions.iter().filter(|it| it.reaches_deletion == Some(false));
    for it in cut_short {
        let end = it.offsets.as_ref().map_or(0, |offsets| offsets.end.0);

        say(format_args!(
            "LACKING: any records that {}-{} had from offset {end} on, when its topic was deleted",
            it.topic, it.partition
        ));
    }

    for why in &report.unreadable_later {
        say(format_args!("LACKING: the newest records of some partitions: {why}"));
    }
    for name in &report.unnamed_topics {
        say(format_args!("LACKING: no manifest has the name and the configs of the topic {name}"));
    }

    for it in report.partitions.iter().filter(|it| it.lacked_transactions > 0) {
        say(format_args!(
            "LACKING: the part of {}-{} in {} from before the restore point, as after a restored \
             backup or an unclean election. The other partitions keep their parts",
            it.topic,
            it.partition,
            counted(it.lacked_transactions, "committed transaction")
        ));
    }

    let uncopied = report.partitions.iter().filter(|it| it.is_uncopied && report.interval_ms > 0);
    for topic in uncopied.map(|it| &it.topic).collect::<BTreeSet<_>>() {
        say(format_args!(
            "LACKING: {topic} has remote.log.copy.disable=true, so it was not copied"
        ));
    }
}

fn print_expired(report: &RestoreReport) {
    let expired = report.partitions.iter().filter(|it| it.is_expired);
    for topic in expired.map(|it| &it.topic).collect::<BTreeSet<_>>() {
        say(format_args!("warning: {topic} has records that are older than its retention.ms"));
    }

    if report.pauses_cleanup {
        say(
            "retention and compaction are paused: check the configs of the topics, and `quipu cluster health` \
             says how to go on",
        );
    } else if report.partitions.iter().any(|it| it.is_expired) {
        say("a start deletes those records, unless it has --set quipu.cleanup.paused=true");
    }
}

fn print_topic(partitions: &[RestoredPartition]) {
    let ranges = || partitions.iter().filter_map(|partition| partition.offsets.as_ref());
    let offsets: i64 = ranges().map(|range| range.end - range.start).sum();
    let left_out: u64 = partitions.iter().map(|partition| partition.left_out).sum();
    let lost = partitions.iter().flat_map(|partition| &partition.lost);
    let lost: i64 = lost.map(|lost| lost.offsets.end - lost.offsets.start).sum();
    let uncopied = partitions.len() - ranges().count();

    let mut parts = vec![counted(partitions.len(), "partition"), counted(offsets, "offset")];
    parts.extend((lost > 0).then(|| format!("{lost} of them lost")));
    parts.extend((left_out > 0).then(|| format!("{left_out} later ones left out")));
    parts.extend((uncopied > 0).then(|| format!("no copy of {}", counted(uncopied, "partition"))));

    say(format_args!("  {}: {}", partitions[0].topic, parts.join(", ")));
}
