//! The active controller's comparisons of logs: it collects the reports about partitions without a
//! leader, and elects the replica that [`Comparison`] chooses.

use std::collections::BTreeMap;

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::elect_leaders::{Choice, elect_chosen};
use quipu_metadata::cluster::log_comparison::{
    Comparison, Condition, LogReport, MetadataPosition, Verdict,
};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::{decide, is_registered_run, is_unfenced_run};

/// The most partitions that one line of the log names.
const NAMED_AT_ONCE: usize = 5;

/// What a new report leads to.
enum Outcome {
    /// This replica leads. The others have not returned in time to be compared with it.
    Elect(BrokerId, Vec<BrokerId>),
    /// The partition stays without a leader until these brokers return. The operator has not been
    /// told yet.
    Explain(Vec<BrokerId>),
    Wait,
}

/// The reports about partitions without a leader. Brokers repeat them with each heartbeat, so a new
/// controller starts without any.
#[derive(Debug, Default)]
pub(crate) struct LogComparisons(pub(crate) BTreeMap<LogId, Collected>);

/// The reports about one partition.
#[derive(Debug)]
pub(crate) struct Collected {
    /// The leader epoch without a leader that they belong to.
    pub(crate) leader_epoch: LeaderEpoch,
    /// Each replica's report, and the run that has sent it.
    pub(crate) reports: BTreeMap<BrokerId, (Incarnation, LogReport)>,
    /// Since when the election has been waiting for absent replicas.
    pub(crate) waits_since: Option<Instant>,
    /// True once the log has said why the partition stays without a leader.
    pub(crate) is_explained: bool,
}

impl LogComparisons {
    pub(crate) fn add(&mut self, from: BrokerId, run: Incarnation, report: LogReport) {
        let leader_epoch = report.leader_epoch;
        let empty = || Collected {
            leader_epoch,
            reports: BTreeMap::new(),
            waits_since: None,
            is_explained: false,
        };

        let collected = self.0.entry(report.log).or_insert_with(empty);
        if collected.leader_epoch != leader_epoch {
            *collected = empty();
        }
        collected.reports.insert(from, (run, report));
    }
}

/// Handles a broker's reports about its logs, and elects leaders where enough replicas have
/// reported.
pub(crate) fn compare_logs(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    reports: Vec<LogReport>,
) {
    let mut records = depose_offline_leader(metadata, controller, from, run, &reports);
    let mut blocked: BTreeMap<Vec<BrokerId>, Vec<String>> = BTreeMap::new();
    let mut uncompared: BTreeMap<Vec<BrokerId>, Vec<String>> = BTreeMap::new();

    for log in collect_reports(metadata, controller, from, run, reports) {
        match choose_leader(metadata, controller, step.now.mono, log) {
            Outcome::Elect(leader, absent) => {
                let is_doubted = !absent.is_empty()
                    || comparison(metadata, controller, log)
                        .is_some_and(|logs| logs.lacks_records(leader));
                if !absent.is_empty() {
                    uncompared.entry(absent).or_default().push(partition_name(metadata, log));
                }

                warn_of_shorter_logs(metadata, controller, step, log, leader);
                records.extend(elect_chosen(
                    &controller.view(metadata),
                    log,
                    leader,
                    Choice::Compared,
                ));
                if is_doubted {
                    records.push(MetadataRecord::LeaderDoubted(log));
                }
            }
            Outcome::Explain(absent) => {
                blocked.entry(absent).or_default().push(partition_name(metadata, log))
            }
            Outcome::Wait => {}
        }
    }

    for (absent, partitions) in blocked {
        step.warn(why_leaderless(&partitions, &absent));
    }
    for (absent, partitions) in uncompared {
        step.warn(why_uncompared(&partitions, &absent));
    }
    decide(metadata, controller, step, records);
}

/// Returns the records of an unclean election of the replica with the most records, if replicas
/// have reported.
pub(crate) fn elect_with_least_loss(
    metadata: &Metadata,
    controller: &ActiveController,
    log: LogId,
) -> Option<Vec<MetadataRecord>> {
    let logs = comparison(metadata, controller, log)?;
    let leader = if follows_recovery(metadata, &logs) { logs.newest() } else { logs.least_loss() }?;

    Some(elect_chosen(&controller.view(metadata), log, leader, Choice::Forced))
}

/// Returns the records that begin a comparison wherever the leader reports its own log as offline.
fn depose_offline_leader(
    metadata: &Metadata,
    controller: &ActiveController,
    from: BrokerId,
    run: Incarnation,
    reports: &[LogReport],
) -> Vec<MetadataRecord> {
    if !is_unfenced_run(metadata, from, run.0) {
        return Vec::new();
    }

    // Each partition only once: all decisions use the same state.
    let offline = reports.iter().filter(|report| report.condition == Condition::Offline);
    let offline: BTreeMap<LogId, LeaderEpoch> =
        offline.map(|report| (report.log, report.leader_epoch)).collect();

    let deposed = |(log, epoch)| controller.view(metadata).without_offline_leader(from, log, epoch);
    offline.into_iter().filter_map(deposed).collect()
}

/// Stores the reports that are up to date, and returns their partitions, each once.
fn collect_reports(
    metadata: &Metadata,
    controller: &mut ActiveController,
    from: BrokerId,
    run: Incarnation,
    reports: Vec<LogReport>,
) -> Vec<LogId> {
    let image = metadata.draft();
    let is_registered = is_registered_run(metadata, from, run.0);
    let Some(active) = controller.active.as_mut().filter(|_| is_registered) else {
        return Vec::new();
    };

    let is_leaderless = |log: LogId, epoch: LeaderEpoch| {
        image
            .partition(log)
            .is_some_and(|state| state.leader.is_none() && state.leader_epoch == epoch)
    };
    active.comparisons.0.retain(|log, collected| is_leaderless(*log, collected.leader_epoch));

    let current =
        reports.into_iter().filter(|report| is_leaderless(report.log, report.leader_epoch));
    let current: BTreeMap<LogId, LogReport> = current.map(|report| (report.log, report)).collect();
    let reported = current.keys().copied().collect();
    current.into_values().for_each(|report| active.comparisons.add(from, run, report));

    reported
}

/// Returns the reports about a partition without a leader, from the runs that may lead now.
fn comparison<'a>(
    metadata: &'a Metadata,
    controller: &'a ActiveController,
    log: LogId,
) -> Option<Comparison<'a>> {
    let image = metadata.draft();
    let collected = controller.active.as_ref()?.comparisons.0.get(&log)?;
    let state =
        image.partition(log).filter(|state| state.leader_epoch == collected.leader_epoch)?;

    let may_lead = |broker: &BrokerId, run: &Incarnation| {
        image
            .brokers()
            .get(broker)
            .is_some_and(|known| known.is_active() && known.incarnation == run.0)
    };
    let reports = collected.reports.iter().filter(|(broker, (run, _))| may_lead(broker, run));
    let reports = reports.map(|(broker, (_, report))| (*broker, report)).collect();

    Some(Comparison { state, reports, unclean_epoch: image.unclean_election(log) })
}

/// Returns whether a partition has had no leader since the quorum was recovered.
fn follows_recovery(metadata: &Metadata, logs: &Comparison<'_>) -> bool {
    let first = metadata.draft().safeguards().first_leader_epoch();
    first > LeaderEpoch(0) && logs.state.leader_epoch == first
}

/// Decides whether a partition gets a leader now. Absent replicas get at least one session to
/// return. After that, only a doubtful log still waits for them.
fn choose_leader(
    metadata: &Metadata,
    controller: &mut ActiveController,
    now: Instant,
    log: LogId,
) -> Outcome {
    let may_have = |broker, checkpoint| may_have_records_since(metadata, broker, checkpoint);
    let verdict = match comparison(metadata, controller, log) {
        Some(logs) if follows_recovery(metadata, &logs) => logs.verdict_after_recovery(),
        Some(logs) => logs.verdict(may_have),
        None => Verdict::Nobody,
    };

    let (best, absent, is_enough) = match verdict {
        Verdict::Elect(leader) => return Outcome::Elect(leader, Vec::new()),
        Verdict::Nobody => return Outcome::Wait,
        Verdict::Likely(best, absent) => (best, absent, true),
        Verdict::Doubtful(best, absent) => {
            (best, absent, controller.view(metadata).allows_unclean(log.topic))
        }
    };

    let wait_ms =
        metadata.config().cluster.session_ms.max(metadata.config().cluster.replica_crash_wait_ms);
    let collected =
        controller.active.as_mut().and_then(|active| active.comparisons.0.get_mut(&log));
    let Some(collected) = collected else { return Outcome::Wait };

    if now < collected.waits_since.get_or_insert(now).after_ms(wait_ms) {
        Outcome::Wait
    } else if is_enough {
        Outcome::Elect(best, absent)
    } else if std::mem::replace(&mut collected.is_explained, true) {
        Outcome::Wait
    } else {
        Outcome::Explain(absent)
    }
}

/// Returns whether a registered broker may have been in sync after a place in the metadata log.
fn may_have_records_since(
    metadata: &Metadata,
    broker: BrokerId,
    checkpoint: Option<MetadataPosition>,
) -> bool {
    let Some(registration) = metadata.draft().brokers().get(&broker) else {
        return false;
    };
    let away_since = metadata.away_since(broker).filter(|_| !registration.is_active());

    away_since.zip(checkpoint).is_none_or(|(away_since, checkpoint)| away_since > checkpoint)
}

/// Logs the replicas that have truncated records which the new leader has.
fn warn_of_shorter_logs(
    metadata: &Metadata,
    controller: &ActiveController,
    step: &mut StepContext,
    log: LogId,
    leader: BrokerId,
) {
    let Some(Comparison { reports, .. }) = comparison(metadata, controller, log) else { return };
    let Some(end) = reports.get(&leader).map(|report| report.end) else { return };

    for (broker, report) in reports {
        if report.condition.is_truncated() && report.end < end {
            step.warn(Subject::log(log).and_broker(broker).line(format!(
                "{}: the log of broker {broker} was truncated to offset {} after a crash. Broker \
                 {leader} has the records up to offset {end}: it becomes the leader, and broker \
                 {broker} copies them",
                partition_name(metadata, log),
                report.end
            )));
        }
    }
}

fn partition_name(metadata: &Metadata, log: LogId) -> String {
    let topic = metadata.draft().topic_by_id(log.topic);

    format!("{}-{}", topic.map_or("", |topic| &topic.name), log.partition)
}

/// Explains why partitions stay without a leader, and what to do.
fn why_leaderless(partitions: &[String], absent: &[BrokerId]) -> String {
    format!(
        "no leader is elected for {}: the replicas that are back have crashed or are copies, and \
         may have lost acknowledged records that are still on {}. Start the missing brokers. If \
         they are gone for good, `quipu cluster elect --unclean -t TOPIC` elects the replica with \
         the most records",
        first_few(partitions),
        any_of(absent)
    )
}

/// Explains that partitions get leaders although some of their logs were not compared.
fn why_uncompared(partitions: &[String], absent: &[BrokerId]) -> String {
    format!(
        "a leader is elected for {} without the log of {}, which has not returned in time \
         (quipu.replica.crash.wait.ms). If that log has more records, its broker reports them \
         when it returns",
        first_few(partitions),
        any_of(absent)
    )
}

fn first_few(partitions: &[String]) -> String {
    let mut names = partitions[..partitions.len().min(NAMED_AT_ONCE)].join(", ");
    if partitions.len() > NAMED_AT_ONCE {
        names.push_str(&format!(" and {} more", partitions.len() - NAMED_AT_ONCE));
    }

    names
}

fn any_of(brokers: &[BrokerId]) -> String {
    let names: Vec<String> = brokers.iter().map(|broker| format!("broker {broker}")).collect();

    names.join(" or ")
}
