//! The findings for clusters in all states of health.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::health::observations::{BrokerView, QuorumView};
use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;
use quipu_client::{CallError, Failure};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumResponsePartition, ReplicaState,
};
use quipu_protocol::wire::messages::metadata::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};

use super::*;
use crate::broker_reports::BrokerReport;
use crate::error::QuorumError;

/// The leader's clock.
const NOW: i64 = 1_700_000_100_000;

pub(super) fn reporting(status: BrokerStatus) -> BrokerReport {
    BrokerReport { status: Some(status), ..BrokerReport::default() }
}

/// Returns the status of a broker with these `--voters` and problems.
pub(super) fn status(voters: &[i32], problems: Vec<Problem>) -> BrokerStatus {
    BrokerStatus { voters: voters.iter().copied().collect(), problems, ..BrokerStatus::default() }
}

fn voter(id: i32, end: i64, fetched_ms_ago: i64, level_ms_ago: i64) -> ReplicaState {
    ReplicaState {
        replica_id: id,
        log_end_offset: end,
        last_fetch_timestamp: NOW - fetched_ms_ago,
        last_caught_up_timestamp: NOW - level_ms_ago,
        ..Default::default()
    }
}

fn quorum(others: Vec<ReplicaState>) -> QuorumView {
    let current_voters = [vec![voter(1, 100, 0, 0)], others].concat();
    let state = DescribeQuorumResponsePartition {
        leader_id: 1,
        leader_epoch: 4,
        high_watermark: 100,
        current_voters,
        ..Default::default()
    };
    QuorumView { state, listeners: BTreeMap::new() }
}

fn leaderless() -> QuorumError {
    QuorumError::Unreachable(CallError::Failed(Failure::local("nobody leads")))
}

fn broker(id: i32, fenced: bool) -> BrokerView {
    BrokerView { id, host: format!("host-{id}"), port: 9092, rack: None, fenced }
}

fn view(quorum: Result<QuorumView, QuorumError>, fenced: &[i32]) -> ClusterView {
    let brokers = (1..=3).map(|id| broker(id, fenced.contains(&id))).collect();
    ClusterView {
        cluster_id: Some("c".into()),
        active_controller: Some(1),
        brokers,
        quorum,
        reports: BTreeMap::new(),
        silent: BTreeMap::new(),
    }
}

pub(super) fn well() -> ClusterView {
    view(Ok(quorum(vec![voter(2, 100, 300, 300), voter(3, 99, 200, 700)])), &[])
}

fn partition(leader_id: i32, replicas: &[i32], isr: &[i32]) -> MetadataResponsePartition {
    MetadataResponsePartition {
        leader_id,
        replica_nodes: replicas.to_vec(),
        isr_nodes: isr.to_vec(),
        ..Default::default()
    }
}

/// Returns the health of a cluster of three brokers with a topic `t` of one partition and this
/// `min.insync.replicas`.
fn found(view: &ClusterView, of: MetadataResponsePartition, min_insync: i32) -> Health {
    let topic = MetadataResponseTopic {
        name: Some("t".into()),
        partitions: vec![of],
        ..Default::default()
    };
    let broker = |id| MetadataResponseBroker { node_id: id, ..Default::default() };
    let brokers = view.brokers.iter().filter(|b| !b.fenced).map(|b| broker(b.id)).collect();
    let metadata = MetadataResponse { topics: vec![topic], brokers, ..Default::default() };
    Health::of(&view.observations(), &metadata, &requiring("t", min_insync))
}

fn requiring(topic: &str, min_insync: i32) -> Expectations {
    Expectations { min_insync: [(topic.to_string(), min_insync)].into(), ..Default::default() }
}

fn kinds(health: &Health) -> Vec<(&'static str, bool, Vec<i32>)> {
    health.findings.iter().map(|f| (f.code.name(), f.bad, f.nodes.clone())).collect()
}

#[test]
fn cluster_without_problems_is_healthy() {
    let health = found(&well(), partition(1, &[1, 2, 3], &[1, 2, 3]), 2);
    assert_eq!(kinds(&health), []);
    assert!(health.is_well());
    assert_eq!(health.verdict, "healthy: 3 brokers, 1 partition");
}

#[test]
fn offsets_topic_that_waits_for_more_brokers_is_a_problem() {
    let with = |factor, voters: &[i32]| {
        let report =
            reporting(BrokerStatus { offsets_factor: Some(factor), ..status(voters, vec![]) });
        let view = ClusterView { reports: [(1, report)].into(), ..well() };
        kinds(&found(&view, partition(1, &[1], &[1]), 1))
    };

    assert_eq!(with(4, &[1, 2, 3]), [("too_few_brokers", true, vec![])]);
    assert_eq!(with(3, &[1, 2, 3]), []);
    assert_eq!(with(4, &[]), []);
}

#[test]
fn offsets_topic_cannot_count_on_a_decommissioned_broker() {
    let status = status(&[1, 2, 3], vec![Problem::Decommissioning { broker: 3 }]);
    let report = reporting(BrokerStatus { offsets_factor: Some(3), ..status });
    let view = ClusterView { reports: [(1, report)].into(), ..well() };
    let kinds = kinds(&found(&view, partition(1, &[1], &[1]), 1));

    assert!(kinds.contains(&("too_few_brokers", true, vec![])), "{kinds:?}");
}

#[test]
fn offsets_topic_needs_a_running_broker_that_stays() {
    let waits = |fenced: &[i32], decommissioning: &[i32]| {
        let problems = decommissioning.iter().map(|id| Problem::Decommissioning { broker: *id });
        let report = reporting(status(&[1, 2, 3], problems.collect()));
        let view = ClusterView { reports: [(1, report)].into(), ..view(well().quorum, fenced) };
        let health = found(&view, partition(1, &[1], &[1]), 1);

        health.findings.iter().any(|finding| finding.code.name() == "too_few_brokers")
    };

    assert!(waits(&[2, 3], &[1]));
    assert!(!waits(&[3], &[1]));
    assert!(!waits(&[2, 3], &[]));
}

#[test]
fn offsets_topic_needs_a_broker_without_a_cordon() {
    let waits = |cordoned: &[i32]| {
        let report = reporting(BrokerStatus { is_cordoned: true, ..Default::default() });
        let reports = cordoned.iter().map(|id| (*id, report.clone())).collect();
        let health = found(&ClusterView { reports, ..well() }, partition(1, &[1], &[1]), 1);

        health.findings.iter().any(|finding| finding.code.name() == "too_few_brokers")
    };

    assert!(waits(&[1, 2, 3]));
    assert!(!waits(&[1, 2]));
}

#[test]
fn worst_problem_of_a_partition_is_reported() {
    let cases = [
        (partition(-1, &[1, 2, 3], &[2]), 2, "no_leader", vec![1, 3]),
        (partition(-1, &[1, 2, 3], &[]), 2, "no_leader", vec![1, 2, 3]),
        (partition(1, &[1, 2, 3], &[1]), 2, "under_min_isr", vec![2, 3]),
        (partition(1, &[1], &[1]), 2, "under_min_isr", vec![]),
        (partition(1, &[1, 2, 3], &[1, 3]), 2, "under_replicated", vec![2]),
    ];
    for (partition, min_insync, kind, missing) in cases {
        let health = found(&well(), partition.clone(), min_insync);
        assert_eq!(kinds(&health), [(kind, true, missing)], "{partition:?}");
        assert!(!health.is_well() && health.findings[0].text.starts_with("t-0: "));
        assert_eq!(health.findings[0].partitions, [("t".to_string(), 0)]);
        assert_eq!(health.verdict, "unhealthy: 1 problem; 3 brokers, 1 partition");
    }
}

#[test]
fn planned_move_to_a_running_broker_is_a_note() {
    let during_move = |view: &ClusterView, isr: &[i32]| {
        let topic = MetadataResponseTopic {
            name: Some("t".into()),
            partitions: vec![partition(1, &[1, 2, 3], isr)],
            ..Default::default()
        };
        let metadata = MetadataResponse { topics: vec![topic], ..Default::default() };
        let adding = [(("t".to_string(), 0), vec![3])].into();
        kinds(&Health::of(
            &view.observations(),
            &metadata,
            &Expectations { adding, ..requiring("t", 1) },
        ))
    };

    assert_eq!(during_move(&well(), &[1, 2]), [("reassigning", false, vec![3])]);
    assert_eq!(during_move(&well(), &[1]), [("under_replicated", true, vec![2, 3])]);

    let mut view = well();
    view.brokers[2].fenced = true;
    assert!(during_move(&view, &[1, 2]).contains(&("under_replicated", true, vec![3])));
}

#[test]
fn internal_topic_needs_no_more_replicas_than_there_are_brokers() {
    let is_reported = |view: &ClusterView| {
        let name = "__share_group_state";
        let topic = MetadataResponseTopic {
            name: Some(name.into()),
            is_internal: true,
            partitions: vec![partition(1, &[1], &[1])],
            ..Default::default()
        };
        let brokers = vec![MetadataResponseBroker { node_id: 1, ..Default::default() }];
        let metadata = MetadataResponse { topics: vec![topic], brokers, ..Default::default() };

        let health = Health::of(&view.observations(), &metadata, &requiring(name, 2));
        health.findings.iter().any(|finding| finding.code.name() == "under_min_isr")
    };

    let mut view = well();
    assert!(is_reported(&view));

    view.brokers.truncate(1);
    assert!(!is_reported(&view));
}

#[test]
fn partitions_with_the_same_problem_are_grouped() {
    let partition = |(partition_index, isr): (i32, &[i32])| MetadataResponsePartition {
        partition_index,
        ..partition(isr[0], &[isr[0], 2, 4 - isr[0]], isr)
    };
    let faults: [(i32, &[i32]); 5] =
        [(4, &[1, 3]), (0, &[1, 3]), (1, &[3, 1]), (2, &[1, 3, 2]), (3, &[1])];
    let partitions = faults.into_iter().map(partition).collect();
    let topic = MetadataResponseTopic { name: Some("t".into()), partitions, ..Default::default() };
    let metadata = MetadataResponse { topics: vec![topic], ..Default::default() };
    let health = Health::of(&well().observations(), &metadata, &Expectations::default());
    let found: Vec<_> = health.findings.iter().filter(|it| it.bad).collect();
    let lacks =
        |who, isr| format!("under-replicated; not in sync: {who}; in sync: {isr}; replicas: 1,2,3");
    let texts: Vec<&str> = found.iter().map(|f| f.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            format!("t partitions 0-1,4: {}", lacks("2", "1,3")),
            format!("t-3: {}", lacks("2,3", "1"))
        ]
    );
    assert_eq!(found[0].partitions.len(), 3);
}

#[test]
fn preferred_leader_that_does_not_lead_is_a_note() {
    let health = found(&well(), partition(2, &[1, 2, 3], &[2, 3, 1]), 2);
    assert_eq!(kinds(&health), [("not_preferred_leader", false, vec![1])]);
    assert!(health.is_well() && health.findings[0].text.ends_with("others lead: t-0"));
    let behind = found(&well(), partition(2, &[1, 2, 3], &[2, 3]), 2);
    assert_eq!(kinds(&behind), [("under_replicated", true, vec![1])]);
}

#[test]
fn missing_broker_is_a_problem_if_it_has_replicas() {
    let view = view(well().quorum, &[2, 3]);
    let health = found(&view, partition(1, &[1, 3, 9], &[1, 3, 9]), 1);
    let expected = [
        ("broker_missing", true, vec![3]),
        ("broker_missing", true, vec![9]),
        ("broker_missing", false, vec![2]),
    ];
    assert_eq!(kinds(&health), expected);
    assert!(health.findings[0].text.contains("host-3:9092"), "{}", health.findings[0].text);
    assert!(health.findings[1].text.contains("not in the cluster"), "{}", health.findings[1].text);
}

#[test]
fn voter_that_lags_is_a_problem() {
    let never = ReplicaState { last_caught_up_timestamp: -1, ..voter(3, 90, 100, 0) };
    let unheard = ReplicaState {
        replica_id: 3,
        log_end_offset: -1,
        last_fetch_timestamp: -1,
        last_caught_up_timestamp: -1,
        ..Default::default()
    };
    let cases = [
        (voter(3, 90, 60_000, 61_000), Some("voter_silent"), "for 60 s"),
        (unheard, Some("voter_silent"), "fetched nothing since 1 leads"),
        (voter(3, 90, 100, 30_000), Some("voter_lags"), "for 30 s: it lacks 10 records"),
        (never, Some("voter_lags"), "since it is back: it lacks 10 records"),
        (voter(3, 90, 100, 9_000), None, ""),
        (voter(3, 100, 9_000, 9_000), None, ""),
    ];
    for (third, kind, words) in cases {
        let view = view(Ok(quorum(vec![voter(2, 100, 1, 1), third])), &[]);
        let health = found(&view, partition(1, &[1], &[1]), 1);
        let expected: Vec<_> = kind
            .into_iter()
            .flat_map(|k| [(k, true, vec![3]), ("quorum_margin", false, vec![])])
            .collect();
        assert_eq!(kinds(&health), expected, "{words}");
        if let [first, margin] = &health.findings[..] {
            assert!(first.text.contains(words), "{}", first.text);
            assert!(
                margin.text.ends_with("2 of 3 voters keep up, 2 are needed"),
                "{}",
                margin.text
            );
        }
    }
}

#[test]
fn quorum_without_timestamps_is_checked_by_offsets() {
    let untimed = |id, end| ReplicaState {
        replica_id: id,
        log_end_offset: end,
        last_fetch_timestamp: -1,
        last_caught_up_timestamp: -1,
        ..Default::default()
    };
    let mut old = quorum(vec![untimed(2, 90), untimed(3, -1)]);
    old.state.current_voters[0] = untimed(1, 100);
    let health = found(&view(Ok(old), &[]), partition(1, &[1], &[1]), 1);
    assert_eq!(kinds(&health), [("voter_silent", true, vec![3]), ("quorum_margin", false, vec![])]);
}

#[test]
fn quorum_without_a_leader_is_a_problem() {
    for unsupported in [false, true] {
        let reason = "the broker does not offer DescribeQuorum".into();
        let none = if unsupported { QuorumError::Unsupported { reason } } else { leaderless() };
        let health = found(&view(Err(none), &[]), partition(1, &[1], &[1]), 1);
        assert_eq!(kinds(&health), [("quorum_unknown", !unsupported, vec![])]);
    }
}

/// Returns a cluster of brokers 1, 2 and 3 of which some do not answer. The others list all three
/// as voters.
fn silent(quorum: Result<QuorumView, QuorumError>, silent: &[i32], fenced: &[i32]) -> ClusterView {
    let mut view = view(quorum, fenced);
    view.silent = silent
        .iter()
        .map(|id| (*id, CallError::Failed(Failure::local("connection refused"))))
        .collect();
    let settings = reporting(status(&[1, 2, 3], vec![]));
    view.reports =
        (1..=3).filter(|id| !silent.contains(id)).map(|id| (id, settings.clone())).collect();
    view
}

#[test]
fn lost_quorum_names_the_voters_to_start() {
    let none = || Err(leaderless());
    let health = found(&silent(none(), &[2, 3], &[]), partition(2, &[2, 1, 3], &[2, 1, 3]), 2);
    let expected = [
        ("quorum_unknown", true, vec![2, 3]),
        ("broker_missing", true, vec![2]),
        ("broker_missing", true, vec![3]),
        ("no_leader", true, vec![2, 3]),
    ];
    assert_eq!(kinds(&health), expected);
    let texts: Vec<&str> = health.findings.iter().map(|f| f.text.as_str()).collect();
    assert!(
        texts[0].contains("2 of the voters 1,2,3 must run; 2,3 do not answer: start them"),
        "{}",
        texts[0]
    );
    assert!(texts[3].contains("its leader, broker 2, does not answer"), "{}", texts[3]);
    let led = found(&silent(none(), &[2, 3], &[]), partition(1, &[1, 2, 3], &[2, 1, 3]), 2);
    assert_eq!(led.findings.last().unwrap().code.name(), "under_min_isr");
}

#[test]
fn lost_quorum_does_not_ask_for_a_removed_voter() {
    let none = leaderless();
    let mut view = silent(Err(none), &[2, 3], &[]);
    let quorum_voters = BTreeSet::from([1, 2]);
    view.reports.insert(1, reporting(BrokerStatus { quorum_voters, ..status(&[1, 2, 3], vec![]) }));
    view.reports.insert(4, reporting(status(&[1, 2, 3], vec![])));
    let health = found(&view, partition(1, &[1], &[1]), 1);
    assert_eq!(health.findings[0].nodes, [2]);
    assert!(health.findings[0].text.contains("2 of the voters 1,2 must run; 2 does not answer"));
}

#[test]
fn broker_that_only_clients_cannot_reach_may_be_advertised_wrongly() {
    let well = || well().quorum;
    for (fenced, kind, words) in [
        (&[][..], "broker_unreachable", "advertised.listeners"),
        (&[3], "broker_missing", "broker 3 (host-3:9092) is down: connection refused. Start it"),
    ] {
        let health = found(&silent(well(), &[3], fenced), partition(1, &[1, 3], &[1, 3]), 1);
        assert_eq!(kinds(&health), [(kind, true, vec![3])]);
        assert!(health.findings[0].text.contains(words), "{}", health.findings[0].text);
    }
}

#[test]
fn damaged_records_are_reported_with_a_remedy() {
    for (replicas, words) in
        [(&[1, 2][..], "replaced by a copy automatically"), (&[1], "There is no other replica")]
    {
        let mut view = silent(well().quorum, &[], &[]);
        let damaged = Problem::LogDamaged { partitions: vec![("t".to_string(), 0)] };
        view.reports.insert(1, reporting(status(&[1, 2, 3], vec![damaged])));
        let health = found(&view, partition(1, replicas, replicas), 1);
        assert_eq!(kinds(&health), [("log_damaged", true, vec![1])]);
        assert!(health.findings[0].text.contains(words), "{}", health.findings[0].text);
    }
}

#[test]
fn topic_error_is_a_problem() {
    let error_code = ErrorCode::LEADER_NOT_AVAILABLE;
    let topic = MetadataResponseTopic { error_code, name: Some("t".into()), ..Default::default() };
    let metadata = MetadataResponse { topics: vec![topic], ..Default::default() };
    let health = Health::of(&well().observations(), &metadata, &Expectations::default());
    assert_eq!(kinds(&health), [("topic_error", true, vec![])]);
    assert!(
        health.findings[0].text.contains("LEADER_NOT_AVAILABLE"),
        "{}",
        health.findings[0].text
    );
}

#[test]
fn dead_broker_is_one_problem_and_clients_go_on() {
    let mut view = view(Ok(quorum(vec![voter(2, 100, 0, 0), voter(3, 90, 60_000, 60_000)])), &[3]);
    view.reports.remove(&3);
    let health = found(&view, partition(1, &[1, 2, 3], &[1, 2]), 2);

    let (cause, effects) = health.causes().next().expect("a problem");
    let effects: Vec<&str> = effects.iter().map(|it| it.code.name()).collect();
    assert_eq!(
        (cause.code.name(), effects),
        ("broker_missing", vec!["voter_silent", "under_replicated"])
    );

    assert!(health.verdict.starts_with("unhealthy: 1 problem;"), "{}", health.verdict);
    assert_eq!(health.service.map(|it| (it.unreadable, it.unwritable)), Some((0, 0)));
}

#[test]
fn failing_bucket_is_named_beside_the_readable_partitions() {
    let mut view = well();
    let report = view.reports.entry(1).or_default();
    let problems = vec![Problem::RemoteStorage { report: "the bucket is down".into() }];
    report.status = Some(BrokerStatus { problems, ..BrokerStatus::default() });

    let service = found(&view, partition(1, &[1, 2, 3], &[1, 2, 3]), 2).service;
    let sentence = service.expect("it has partitions").describe();
    assert!(sentence.ends_with("only the bucket has may be unreadable"), "{sentence}");
}

#[test]
fn replica_that_lags_for_no_known_cause_stays_a_problem() {
    let health = found(&view(well().quorum, &[3]), partition(1, &[1, 2, 3], &[1]), 2);
    let causes: Vec<&str> = health.causes().map(|(cause, _)| cause.code.name()).collect();

    assert_eq!(causes, ["broker_missing", "under_min_isr"]);
    assert_eq!(health.service.map(|it| (it.unreadable, it.unwritable)), Some((0, 1)));
}

#[test]
fn full_disk_explains_failing_logs_and_missing_replicas() {
    let mut view = well();
    let full = Problem::DiskFull { free_bytes: 1, reserve_bytes: 2, directory: None, led: vec![] };
    let failing = Problem::LogFailing { partitions: vec![("t".to_owned(), 0)] };
    view.reports.insert(3, reporting(status(&[], vec![full, failing])));
    let health = found(&view, partition(1, &[1, 2, 3], &[1, 2]), 2);

    let causes: Vec<_> =
        health.causes().map(|(cause, effects)| (cause.code.name(), effects.len())).collect();
    assert_eq!(causes, [("disk_full", 2)]);
}
