//! Guests, whose requests ACLs allow or deny, and the operator who keeps changing these ACLs. All
//! other clients are super users. A guest's requests change nothing even if they are allowed, so
//! that all other claims hold as without guests.

use quipu_base::security::acl::Operation::*;
use quipu_base::security::acl::{ANY, CLUSTER, PatternType, Permission, ResourceType};
use quipu_client::{ClientSettings, Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::{Request, messages as m, resource_type};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::rng::Rng;

/// A client whose id begins with this has logged in as the user of that name.
pub const GUEST: &str = "guest";
/// The network of all simulated clients.
pub const OWN_NETWORK: &str = "10.0.0.0/8";
/// `quipu.acl.max.staleness.ms` wherever there are guests.
pub const STALENESS_MS: i64 = 3_000;
/// Names that are beginnings and ends of each other. Two are of topics that other clients use.
const NAMES: [&str; 6] = ["t", "t0", "t1", "t00", "t01", "0"];

/// The plan of a guest or of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GuestPlan {
    /// The guest's user; `None` for the operator.
    pub user: Option<String>,
    /// The number of brokers.
    pub brokers: u64,
    /// The approximate time between requests, in milliseconds.
    pub every_ms: u64,
}

/// A guest or the operator.
pub struct Guest {
    plan: GuestPlan,
    asked: PendingRequests<()>,
}

impl Guest {
    /// Creates a client that follows the plan.
    pub fn new(plan: GuestPlan) -> Guest {
        Guest { plan, asked: PendingRequests::new() }
    }
}

fn draw_acl(rng: &mut Rng) -> m::create_acls::AclCreation {
    let resource = rng.pick(&[
        ResourceType::Topic,
        ResourceType::Topic,
        ResourceType::Group,
        ResourceType::Cluster,
    ]);
    let name = if rng.percent(15) { "*" } else { rng.pick(&NAMES) };
    m::create_acls::AclCreation {
        resource_type: resource as i8,
        resource_name: if resource == ResourceType::Cluster { CLUSTER } else { name }.into(),
        resource_pattern_type: rng.pick(PatternType::VALUES) as i8,
        principal: rng.pick(&["User:guest", "User:guest2", "User:*"]).into(),
        host: rng.pick(&["*", "*", OWN_NETWORK, "11.0.0.0/8"]).into(),
        operation: rng.pick(&[
            All,
            All,
            Read,
            Write,
            Alter,
            Describe,
            DescribeConfigs,
            AlterConfigs,
        ]) as i8,
        permission_type: if rng.percent(25) { Permission::Deny } else { Permission::Allow } as i8,
    }
}

/// Returns the request that deletes all ACLs with this resource name.
pub(crate) fn delete_acls(name: String) -> Request {
    let filter = m::delete_acls::DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: Some(name),
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    m::delete_acls::DeleteAclsRequest { filters: vec![filter] }.into()
}

fn draw_change(rng: &mut Rng) -> Request {
    if rng.percent(45) {
        return delete_acls(draw_acl(rng).resource_name);
    }
    m::create_acls::CreateAclsRequest { creations: (0..4).map(|_| draw_acl(rng)).collect() }.into()
}

fn draw_request(rng: &mut Rng) -> Request {
    let name = rng.pick(&NAMES).to_owned();
    match rng.below(7) {
        0 => {
            let topics = vec![m::fetch::FetchTopic {
                topic: name,
                partitions: vec![Default::default()],
                ..Default::default()
            }];
            m::fetch::FetchRequest {
                topics,
                min_bytes: i32::MAX,
                max_wait_ms: 300,
                ..Default::default()
            }
            .into()
        }
        1 => {
            let topics =
                vec![m::describe_producers::TopicRequest { name, partition_indexes: vec![0] }];
            m::describe_producers::DescribeProducersRequest { topics }.into()
        }
        2 => {
            let topics = vec![m::describe_topic_partitions::TopicRequest { name }];
            m::describe_topic_partitions::DescribeTopicPartitionsRequest {
                topics,
                ..Default::default()
            }
            .into()
        }
        3 => {
            let of = m::describe_configs::DescribeConfigsResource {
                resource_type: resource_type::TOPIC,
                resource_name: name,
                configuration_keys: None,
            };
            m::describe_configs::DescribeConfigsRequest {
                resources: vec![of],
                ..Default::default()
            }
            .into()
        }
        4 => {
            let topics = vec![m::create_partitions::CreatePartitionsTopic {
                name,
                count: 9,
                assignments: None,
            }];
            m::create_partitions::CreatePartitionsRequest {
                topics,
                timeout_ms: 1_000,
                validate_only: true,
            }
            .into()
        }
        5 => m::heartbeat::HeartbeatRequest { group_id: name, ..Default::default() }.into(),
        _ => m::list_partition_reassignments::ListPartitionReassignmentsRequest::default().into(),
    }
}

impl Workload for Guest {
    fn kind(&self) -> &'static str {
        GUEST
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        if let Some(user) = &self.plan.user {
            settings.client_id.clone_from(user);
        }
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }
        if self.asked.open().len() < 50 {
            let request =
                if self.plan.user.is_some() { draw_request(env.rng) } else { draw_change(env.rng) };
            let broker = BrokerId(1 + env.rng.below(self.plan.brokers) as i32);
            self.asked.ask(env, (), Target::Broker(broker), request);
        }
        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, _: &mut Env<'_>, event: Event) {
        if let Event::Answered { tag, .. } = event {
            self.asked.answered(tag);
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
