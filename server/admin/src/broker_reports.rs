//! What each broker reports about itself: its voters, its clock, its disk and its damaged logs.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::config::settings::Source;
use quipu_base::health::observations::BrokerView;
use quipu_base::health::status::{BrokerStatus, STATUS};
use quipu_client::{Address, CallError};
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::connection::Connection;
use crate::direct::{Call, PATIENCE, call_each};
use crate::error::is_denial;
use crate::probe::call_at;

/// The configs that `BrokerReport` is read from.
const QUORUM_VOTERS: &str = "quipu.quorum.voters";
const VOTERS: &str = "quipu.voters";
const EXPECTED_VOTERS: &str = "quipu.expected.voters";
const MAINTENANCE: &str = "quipu.brokers.in.maintenance";
const DECOMMISSIONING: &str = "quipu.brokers.decommissioning";
const CLOCK_AHEAD: &str = "quipu.clock.ahead.ms";
const CLOCK_LIMIT: &str = "quipu.clock.max.offset.ms";
const DISK_FREE: &str = "quipu.disk.free.bytes";
const DISK_RESERVE: &str = "quipu.disk.reserve.bytes";
const STALLED: &str = "quipu.disk.stalled";
const OFFLINE_DIRS: &str = "quipu.offline.log.dirs";
const REMOTE_PROBLEMS: &str = "quipu.remote.problems";
const FAILING: &str = "quipu.failing.partitions";
const DAMAGED: &str = "quipu.damaged.partitions";
const LOSSES: &str = "quipu.lost.records";
const DIVERGED: &str = "quipu.diverged.records";
const AHEAD: &str = "quipu.logs.ahead";
const UNCLAIMED: &str = "quipu.unclaimed.logs";
const SET_ASIDE: &str = "quipu.records.set.aside";
const DIFFERENCES: &str = "quipu.setting.differences";
const SCRUB_BEHIND: &str = "quipu.scrub.behind";
const CLEANUP_PAUSED: &str = "quipu.cleanup.paused";
const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";
const REPORTED_CONFIGS: [&str; 25] = [
    STATUS,
    SCRUB_BEHIND,
    CLEANUP_PAUSED,
    RESTORED_AT,
    DIFFERENCES,
    UNCLAIMED,
    SET_ASIDE,
    DECOMMISSIONING,
    EXPECTED_VOTERS,
    MAINTENANCE,
    QUORUM_VOTERS,
    VOTERS,
    CLOCK_AHEAD,
    CLOCK_LIMIT,
    DISK_FREE,
    DISK_RESERVE,
    STALLED,
    OFFLINE_DIRS,
    REMOTE_PROBLEMS,
    FAILING,
    DAMAGED,
    LOSSES,
    DIVERGED,
    AHEAD,
    OFFSETS_FACTOR,
];

/// What a broker reports about itself. Other versions of Kafka report none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerReport {
    /// Its typed status, if its release has one. Most other fields are views of it.
    pub status: Option<BrokerStatus>,
    /// The broker ids in its `--voters`, with the changes that operators have made since, if its
    /// version reports those. Empty if it has `--join`.
    pub voters: BTreeSet<i32>,
    /// The brokers in maintenance, by its metadata.
    pub in_maintenance: BTreeSet<i32>,
    /// The same for those that are being decommissioned.
    pub decommissioning: BTreeSet<i32>,
    /// The voters of the metadata quorum, by the broker's metadata. Empty if its version does not
    /// report them.
    pub quorum_voters: BTreeSet<i32>,
    /// How far its clock is ahead of the others. The outer `None` means that this is not known yet,
    /// the inner one that no majority of clocks agrees.
    pub clock_ahead_ms: Option<Option<i64>>,
    /// The largest allowed offset of a clock.
    pub clock_limit_ms: Option<i64>,
    /// The free bytes on its disk, and the number below which the broker refuses writes.
    pub disk: Option<(i64, i64)>,
    /// Whether its disk has needed longer than `quipu.disk.timeout.ms`.
    pub is_stalled: bool,
    /// Whether it cannot read all its logs within `quipu.scrub.interval.ms`.
    pub is_scrub_behind: bool,
    /// Whether retention and compaction are paused.
    pub is_cleanup_paused: bool,
    /// When the cluster last began on a backup, if it ever has.
    pub restored_at_ms: Option<i64>,
    /// Descriptions of its log directories that are offline.
    pub offline_dirs: Vec<String>,
    /// What keeps its remote storage from working.
    pub remote_problems: Vec<String>,
    /// The partitions that it keeps failing to read or write, by topic and number.
    pub failing: BTreeSet<(String, i32)>,
    /// The partitions whose logs are damaged on this broker, by topic and number.
    pub damaged: BTreeSet<(String, i32)>,
    /// Descriptions of the records that its start has truncated and that no other replica had.
    pub losses: Vec<String>,
    /// Descriptions of the records that it has put aside because the cluster lacks them. They may
    /// have been acknowledged.
    pub diverged: Vec<String>,
    /// Descriptions of its logs that are offline because their leaders lack committed records.
    pub ahead: Vec<String>,
    /// The paths of the logs that it has set aside, and that may be the only copy of their records.
    pub unclaimed_logs: Vec<String>,
    /// The paths of the other records that it has set aside.
    pub set_aside: Vec<String>,
    /// Descriptions of the settings in which brokers differ, by its metadata.
    pub differences: Vec<String>,
    /// `offsets.topic.replication.factor`, if somebody has set it.
    pub offsets_factor: Option<usize>,
    /// True if the user may not ask for the report. The other fields say nothing then.
    pub is_denied: bool,
}

impl BrokerReport {
    fn read(response: DescribeConfigsResponse) -> BrokerReport {
        let is_denied = response.results.iter().any(|result| is_denial(result.error_code));
        let broker = response.results.into_iter().find(|r| r.error_code.is_none());
        let configs = broker.map(|broker| broker.configs).unwrap_or_default();
        let parts = configs.iter().filter(|c| c.name == STATUS).filter_map(|c| c.value.as_deref());
        let status = BrokerStatus::decode(parts);
        // A factor that nobody has set is lowered to the size of the cluster.
        let configs = configs
            .into_iter()
            .filter(|c| c.name != OFFSETS_FACTOR || c.config_source != Source::Default.code());
        let values: BTreeMap<String, Option<String>> = configs.map(|c| (c.name, c.value)).collect();
        let number = |value: &Option<String>| value.as_ref().and_then(|v| v.parse().ok());
        let words = |name: &str| values.get(name).cloned().flatten().unwrap_or_default();
        let lines = |name: &str| words(name).lines().map(str::to_string).collect();
        let descriptions =
            |name: &str| words(name).split_terminator("; ").map(str::to_string).collect();

        // The ids, in `quipu.voters` each with an address: `1@host:port`.
        let voters = |name: &str| -> BTreeSet<i32> {
            words(name)
                .split(',')
                .filter_map(|voter| voter.split('@').next()?.trim().parse().ok())
                .collect()
        };

        let partition = |word: &str| {
            let (topic, partition) = word.rsplit_once('-')?;
            Some((topic.to_string(), partition.parse().ok()?))
        };
        BrokerReport {
            status,
            voters: voters(if values.contains_key(EXPECTED_VOTERS) {
                EXPECTED_VOTERS
            } else {
                VOTERS
            }),
            in_maintenance: voters(MAINTENANCE),
            decommissioning: voters(DECOMMISSIONING),
            quorum_voters: voters(QUORUM_VOTERS),
            clock_ahead_ms: values.get(CLOCK_AHEAD).map(number),
            clock_limit_ms: values.get(CLOCK_LIMIT).and_then(number),
            disk: values
                .get(DISK_FREE)
                .and_then(number)
                .zip(values.get(DISK_RESERVE).and_then(number)),
            is_scrub_behind: words(SCRUB_BEHIND) == "true",
            is_cleanup_paused: words(CLEANUP_PAUSED).eq_ignore_ascii_case("true"),
            restored_at_ms: words(RESTORED_AT).parse().ok().filter(|at| *at > 0),
            is_stalled: words(STALLED) == "true",
            remote_problems: lines(REMOTE_PROBLEMS),
            offline_dirs: lines(OFFLINE_DIRS),
            failing: words(FAILING).split(',').filter_map(partition).collect(),
            losses: descriptions(LOSSES),
            diverged: descriptions(DIVERGED),
            ahead: descriptions(AHEAD),
            unclaimed_logs: lines(UNCLAIMED),
            set_aside: lines(SET_ASIDE),
            differences: lines(DIFFERENCES),
            damaged: words(DAMAGED).split(',').filter_map(partition).collect(),
            offsets_factor: words(OFFSETS_FACTOR).parse().ok(),
            is_denied,
        }
    }
}

/// Sends a request to each broker at its advertised address. Returns the reports of those that
/// answered, and the reasons why the others did not.
pub(crate) async fn request_reports(
    cluster: &Connection,
    brokers: &[BrokerView],
) -> (BTreeMap<i32, BrokerReport>, BTreeMap<i32, CallError>) {
    let call = |broker: &BrokerView| Call {
        broker: broker.id,
        host: broker.host.clone(),
        port: broker.port,
        request: request(broker.id).into(),
    };

    let calls: Vec<Call> = brokers.iter().map(call).collect();
    let mut reports = BTreeMap::new();
    let mut silent = BTreeMap::new();

    for (id, outcome) in call_each(cluster, calls).await {
        let report = match outcome {
            Ok(Response::DescribeConfigs(response)) => BrokerReport::read(response),
            // The broker is alive, even if it does not support the request.
            Ok(_) | Err(CallError::Unsupported(_)) => BrokerReport::default(),
            Err(error) => {
                silent.insert(id, error);
                continue;
            }
        };

        reports.insert(id, report);
    }

    (reports, silent)
}

/// Returns whether the broker at an address denies that it has this id. A broker describes only its
/// own configs.
pub async fn is_another_broker(cluster: &Connection, addr: &Address, id: i32) -> bool {
    let limit = cluster.timeout.min(PATIENCE);
    match call_at(cluster.security.clone(), addr.clone(), request(id).into(), limit).await {
        Ok(Response::DescribeConfigs(r)) => {
            r.results.iter().any(|of| of.error_code == ErrorCode::INVALID_REQUEST)
        }
        _ => false,
    }
}

fn request(id: i32) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: id.to_string(),
        configuration_keys: Some(REPORTED_CONFIGS.map(str::to_string).to_vec()),
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}
