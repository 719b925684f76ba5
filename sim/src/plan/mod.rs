//! Plans: everything that a run will do, as data. A plan is drawn from a seed and printed when a
//! claim breaks. It can be made smaller and run again.

pub mod brokers;
pub mod bucket;
pub mod costs;
pub mod draw;
pub(crate) mod empty_history;
pub mod fault;
pub(crate) mod fault_texts;
pub(crate) mod features;
pub(crate) mod heavy_load;
pub mod limits;
pub mod load_bursts;
pub mod mistake;
pub mod trigger;

use quipu_base::config::Settings;
use quipu_base::config::balancer::BALANCER;
use quipu_base::config::remote::{REMOTE_URL, UPLOAD_INTERVAL};
use quipu_storage::StoreOptions;
use serde::{Deserialize, Serialize};

use crate::workload::Workload;
use crate::workload::assigned_consumer::{AssignedConsumer, AssignedConsumerPlan};
use crate::workload::balancer_operator::{BalancerOperator, BalancerOperatorPlan};
use crate::workload::broker_replacer::{BrokerReplacer, BrokerReplacerPlan};
use crate::workload::bulk_producer::{BulkProducer, BulkProducerPlan};
use crate::workload::committed_reader::{CommittedReader, CommittedReaderPlan};
use crate::workload::config_operator::{ConfigOperator, ConfigOperatorPlan};
use crate::workload::decommissioner::{DecommissionPlan, Decommissioner};
use crate::workload::disk_operator::{DiskOperator, DiskOperatorPlan};
use crate::workload::fenced_producer::{FencedProducer, FencedProducerPlan};
use crate::workload::group_member::{GroupMember, MemberPlan};
use crate::workload::guest::{Guest, GuestPlan};
use crate::workload::heartbeat_members::{HeartbeatMembers, HeartbeatMembersPlan};
use crate::workload::hostile_client::{HostileClient, HostileClientPlan};
use crate::workload::lag_watcher::{LagWatcher, LagWatcherPlan};
use crate::workload::maintainer::{Maintainer, MaintainerPlan};
use crate::workload::offset_auditor::{OffsetAuditor, OffsetAuditorPlan};
use crate::workload::producer::{Producer, ProducerPlan};
use crate::workload::replica_mover::{ReplicaMover, ReplicaMoverPlan};
use crate::workload::schema_registrar::{SchemaRegistrar, SchemaRegistrarPlan};
use crate::workload::security_operator::{SecurityOperator, SecurityOperatorPlan};
use crate::workload::share_worker::{ShareWorker, ShareWorkerPlan};
use crate::workload::topic_operator::{TopicOperator, TopicOperatorPlan};
use crate::workload::topic_plan::TopicPlan;
use crate::workload::transaction_aborter::{TransactionAborter, TransactionAborterPlan};
use crate::workload::transactional_processor::{
    TransactionalProcessor, TransactionalProcessorPlan,
};
use crate::workload::wraparound_producer::{WraparoundProducer, WraparoundProducerPlan};
use crate::world::network::Weather;
pub use bucket::BucketPlan;
use costs::{Costs, Expectations};
use fault::FaultPlan;
use limits::Limits;
use load_bursts::Tide;

/// Everything that a run will do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The seed for everything that the plan does not determine.
    pub seed: u64,
    /// The length of the load, in milliseconds of true time.
    pub load_ms: u64,
    /// The changes in the density of the load. If there are none, the whole load is one burst.
    #[serde(default)]
    pub tides: Vec<Tide>,
    /// How long clients use cached metadata, in milliseconds.
    #[serde(default = "ten_seconds")]
    pub metadata_max_age_ms: i64,
    /// The brokers.
    pub servers: Vec<ServerPlan>,
    /// The clients.
    pub users: Vec<UserPlan>,
    /// The latencies and losses of the network without faults.
    pub weather: Weather,
    /// The faults, in order of time.
    pub faults: Vec<FaultPlan>,
    /// Whether all brokers lose power once the load is over, before everything is read.
    pub power_loss_at_end: bool,
    /// How many of a thousand messages between brokers arrive a second time, seconds later. The
    /// state machine must handle that, though a single connection never does it.
    #[serde(default, skip_serializing_if = "is_none")]
    pub echoes_per_mille: u64,
    /// The time from which no new fault starts until a record is acknowledged, in milliseconds.
    /// Dense faults can keep a cluster from forming for the whole load, and would then strike no
    /// record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_record_due_ms: Option<u64>,
    /// What bytes and syncs cost. Without costs, only the weather and faults take time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub costs: Option<Costs>,
    /// Set if the plan is about a heavy load. The claims B1 to B7 apply then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expectations: Option<Expectations>,
    /// Set if the brokers have a remote storage. The claims T1 to T16 apply then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<BucketPlan>,
    /// Whether the run goes on as soon as the healed cluster has converged. Otherwise the cluster is
    /// watched for another 16 s, in which it must stay so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_early: bool,
    /// Whether an operator salvages the partitions without an intact replica, before everything is
    /// read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub salvages: bool,
}

fn is_none(number: &u64) -> bool {
    *number == 0
}

/// The default for older plans, which lack this field.
fn ten_seconds() -> i64 {
    10_000
}

/// The default for older plans, which lack this field: the number that real brokers use.
pub(crate) fn as_many_as_ever() -> usize {
    StoreOptions::default().batches_at_once
}

/// A broker and its machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServerPlan {
    /// How many microseconds its clocks gain per second.
    pub drift_ppm: i64,
    /// The error of its wall clock in milliseconds.
    pub off_ms: i64,
    /// Its configs.
    pub configs: Vec<(String, String)>,
    /// The maximum number of batches that its store writes at once. If it is low, a round may stop
    /// in the middle of the writes to a log.
    #[serde(default = "as_many_as_ever")]
    pub batches_at_once: usize,
    /// Its other internal limits.
    #[serde(default, skip_serializing_if = "Limits::are_usual")]
    pub limits: Limits,
    /// The time of its first start, in milliseconds of true time.
    #[serde(default, skip_serializing_if = "is_none")]
    pub starts_at_ms: u64,
    /// The time of its upgrade, in milliseconds of true time. Until then it is started with the
    /// previous release.
    #[serde(default, skip_serializing_if = "is_none")]
    pub upgraded_at_ms: u64,
    /// The limits that it has at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict_limits: Option<StrictLimits>,
    /// `connections.max.reauth.ms` of its listener with SASL; 0 for no limit.
    #[serde(default, skip_serializing_if = "is_none")]
    pub reauth_ms: u64,
    /// The size that its disk reports, or 0 for a vast one. No write fails because of it.
    #[serde(default, skip_serializing_if = "is_none")]
    pub reported_disk_bytes: u64,
}

/// Configs that refuse well-behaved clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StrictLimits {
    /// The configs.
    pub configs: Vec<(String, String)>,
    /// The time from which the broker is started without them, in milliseconds of true time.
    pub until_ms: u64,
}

impl ServerPlan {
    /// Creates a broker that is started at once. Its clocks have this drift and this error.
    pub(crate) fn new(
        configs: Vec<(String, String)>,
        (drift_ppm, off_ms): (i64, i64),
        few: Option<usize>,
    ) -> ServerPlan {
        let batches_at_once = few.unwrap_or_else(as_many_as_ever);
        ServerPlan {
            drift_ppm,
            off_ms,
            configs,
            batches_at_once,
            limits: Limits::default(),
            starts_at_ms: 0,
            upgraded_at_ms: 0,
            strict_limits: None,
            reauth_ms: 0,
            reported_disk_bytes: 0,
        }
    }
}

/// A client and its machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UserPlan {
    /// How many microseconds its clocks gain per second.
    pub drift_ppm: i64,
    /// The error of its wall clock in milliseconds.
    pub off_ms: i64,
    /// What the client does.
    pub does: Deeds,
    /// How it logs in. Without a login, it uses the open listeners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<LoginPlan>,
}

/// The logins of a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoginPlan {
    /// Its user.
    pub user: String,
    /// The name of the SASL mechanism that it prefers.
    pub mechanism: String,
    /// How many of a hundred logins have a mistake.
    pub mistakes_percent: u64,
    /// The seed of the mistakes.
    pub seed: u64,
}

/// The kinds of clients, each with its plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Deeds {
    /// Creates topics, and changes and deletes things.
    Operate(TopicOperatorPlan),
    /// Produces records.
    Produce(ProducerPlan),
    /// Produces records with sequence numbers that wrap around.
    Wrap(WraparoundProducerPlan),
    /// Produces records, also with an old producer epoch.
    Haunt(FencedProducerPlan),
    /// Consumes partitions that it assigns to itself.
    Read(AssignedConsumerPlan),
    /// Consumes as a member of a group.
    Join(MemberPlan),
    /// Requests offsets.
    Audit(OffsetAuditorPlan),
    /// Alters configs, and sends read-only admin requests.
    Administer(ConfigOperatorPlan),
    /// Disturbs the other clients.
    Trouble(HostileClientPlan),
    /// Replaces a broker with one that has another id.
    Replace(BrokerReplacerPlan),
    /// Processes inputs in transactions.
    Process(TransactionalProcessorPlan),
    /// Consumes only committed records.
    ReadCommitted(CommittedReaderPlan),
    /// Sends requests that ACLs decide, or changes these ACLs.
    Visit(GuestPlan),
    /// Pipelines fetches and requests for the end of a partition.
    WatchLag(LagWatcherPlan),
    /// Runs the members of a group with the consumer or streams protocol.
    Beat(HeartbeatMembersPlan),
    /// Works in a share group.
    Share(ShareWorkerPlan),
    /// Produces a heavy, even load.
    Bulk(BulkProducerPlan),
    /// Changes passwords and quotas.
    Secure(SecurityOperatorPlan),
    /// Moves replicas between the disks of brokers.
    Move(ReplicaMoverPlan),
    /// Drains brokers, maintains them, and changes the voters.
    Balance(BalancerOperatorPlan),
    /// Takes a broker out of the cluster.
    Decommission(DecommissionPlan),
    /// Restarts brokers in turn, each once it is safe to stop.
    Maintain(MaintainerPlan),
    /// Adds and removes a disk of a broker.
    ChangeDisks(DiskOperatorPlan),
    /// Tries to abort open transactions.
    Abort(TransactionAborterPlan),
    /// Runs an instance of the schema registry.
    RegisterSchemas(SchemaRegistrarPlan),
}

impl Deeds {
    /// Returns whether the client may have to wait for a partition of this topic.
    pub(crate) fn depends_on(&self, topic: &str) -> bool {
        match self {
            Deeds::Produce(ProducerPlan { partitions, .. })
            | Deeds::Read(AssignedConsumerPlan { partitions, .. }) => {
                partitions.iter().any(|(own, _)| own == topic)
            }
            Deeds::Wrap(WraparoundProducerPlan { partition, .. })
            | Deeds::Haunt(FencedProducerPlan { partition, .. }) => partition.0 == topic,
            Deeds::Join(plan) => {
                topic.starts_with("__") || plan.topics.iter().any(|own| own == topic)
            }
            Deeds::RegisterSchemas(_) => topic.starts_with('_'),
            Deeds::Secure(_)
            | Deeds::Balance(_)
            | Deeds::Decommission(_)
            | Deeds::Maintain(_)
            | Deeds::ChangeDisks(_) => false,
            _ => true,
        }
    }

    /// Creates the workload.
    pub fn workload(&self) -> Box<dyn Workload> {
        match self.clone() {
            Deeds::Operate(plan) => Box::new(TopicOperator::new(plan)),
            Deeds::Produce(plan) => Box::new(Producer::new(plan)),
            Deeds::Wrap(plan) => Box::new(WraparoundProducer::new(plan)),
            Deeds::Haunt(plan) => Box::new(FencedProducer::new(plan)),
            Deeds::Read(plan) => Box::new(AssignedConsumer::new(plan)),
            Deeds::Join(plan) => Box::new(GroupMember::new(plan)),
            Deeds::Audit(plan) => Box::new(OffsetAuditor::new(plan)),
            Deeds::Administer(plan) => Box::new(ConfigOperator::new(plan)),
            Deeds::Trouble(plan) => Box::new(HostileClient::new(plan)),
            Deeds::Replace(plan) => Box::new(BrokerReplacer::new(plan)),
            Deeds::Process(plan) => Box::new(TransactionalProcessor::new(plan)),
            Deeds::Beat(plan) => Box::new(HeartbeatMembers::new(plan)),
            Deeds::Share(plan) => Box::new(ShareWorker::new(plan)),
            Deeds::Bulk(plan) => Box::new(BulkProducer::new(plan)),
            Deeds::Secure(plan) => Box::new(SecurityOperator::new(plan)),
            Deeds::Move(plan) => Box::new(ReplicaMover::new(plan)),
            Deeds::Balance(plan) => Box::new(BalancerOperator::new(plan)),
            Deeds::Decommission(plan) => Box::new(Decommissioner::new(plan)),
            Deeds::Maintain(plan) => Box::new(Maintainer::new(plan)),
            Deeds::ChangeDisks(plan) => Box::new(DiskOperator::new(plan)),
            Deeds::Abort(plan) => Box::new(TransactionAborter::new(plan)),
            Deeds::RegisterSchemas(plan) => Box::new(SchemaRegistrar::new(plan)),
            Deeds::WatchLag(plan) => Box::new(LagWatcher::new(plan)),
            Deeds::Visit(plan) => Box::new(Guest::new(plan)),
            Deeds::ReadCommitted(plan) => Box::new(CommittedReader::new(plan)),
        }
    }
}

/// Returns the settings with which a broker is started. The balancer is off unless one of its
/// configs is among them.
pub(crate) fn settings(configs: &[(String, String)]) -> Settings {
    settings_without(configs, &[])
}

/// Returns the same, without the configs that an operator leaves out.
pub(crate) fn settings_without(configs: &[(String, String)], left_out: &[String]) -> Settings {
    let is_given = |name: &str| left_out.iter().all(|it| it != name);
    let mut settings = Settings::new();

    // A plan with copies names their interval.
    if configs.iter().any(|(name, _)| name == REMOTE_URL) && is_given(UPLOAD_INTERVAL) {
        settings.set(UPLOAD_INTERVAL, "-1").expect("the value for no copies");
    }
    if !configures_balancer(configs) {
        settings.set(BALANCER, "off").expect("a mode of the balancer");
    }

    for (name, value) in configs.iter().filter(|(name, _)| is_given(name)) {
        settings.set(name, value).expect("a config that a plan sets");
    }
    settings
}

fn configures_balancer(configs: &[(String, String)]) -> bool {
    configs.iter().any(|(name, _)| name.starts_with(BALANCER))
}

impl Plan {
    /// Returns whether its cluster has a balancer. The claims R1 to R8 apply then.
    pub fn has_balancer(&self) -> bool {
        self.servers.iter().any(|server| configures_balancer(&server.configs))
    }

    /// Returns whether a broker begins with the previous release.
    pub(crate) fn has_upgrade(&self) -> bool {
        self.servers.iter().any(|server| server.upgraded_at_ms > 0)
    }

    /// Returns the topics of the load.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &TopicPlan> {
        self.users.iter().flat_map(|user| match &user.does {
            Deeds::Operate(plan) => &plan.topics[..],
            _ => &[],
        })
    }

    /// Returns their partitions.
    pub fn partitions(&self) -> Vec<(String, i32)> {
        self.topics().flat_map(|t| (0..t.partitions).map(|p| (t.name.clone(), p))).collect()
    }

    /// Returns the first value of a numeric config that a broker has, or `default`.
    pub fn config(&self, name: &str, default: i64) -> i64 {
        let mut all = self.servers.iter().flat_map(|server| &server.configs);
        all.find(|(key, _)| key == name)
            .and_then(|(_, value)| value.parse().ok())
            .unwrap_or(default)
    }

    /// Removes a client and the faults that strike it. The other faults keep their targets.
    pub(crate) fn remove_user(&mut self, gone: usize) {
        self.users.remove(gone);

        self.faults.retain_mut(|fault| {
            let Some(user) = fault.what.user_mut() else { return true };
            let stays = *user != gone;

            *user -= usize::from(*user > gone);
            stays
        });
    }

    /// Returns whether a fault damages the contents of a disk. A broker may then refuse some of
    /// them.
    pub fn damages(&self) -> bool {
        self.faults.iter().any(|f| f.what.damages())
    }
}
