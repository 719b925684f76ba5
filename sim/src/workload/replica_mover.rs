//! An operator who moves replicas between the log directories of brokers, also while earlier moves
//! are under way.

use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};
use quipu_client::{Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplicaMoverPlan {
    /// The partitions to move, besides some of the internal topics.
    pub partitions: Vec<(String, i32)>,
    /// The number of brokers.
    pub brokers: usize,
    /// The log directories of each broker.
    pub dirs: Vec<String>,
    /// The mean time between two requests, in milliseconds.
    pub every_ms: u64,
}

/// The client.
pub struct ReplicaMover {
    plan: ReplicaMoverPlan,
    asked: PendingRequests<()>,
}

impl ReplicaMover {
    /// Creates the client.
    pub fn new(mut plan: ReplicaMoverPlan) -> ReplicaMover {
        plan.partitions.extend([GROUP_OFFSETS, TRANSACTION_STATE].map(|topic| (topic.into(), 0)));

        ReplicaMover { plan, asked: PendingRequests::new() }
    }
}

impl Workload for ReplicaMover {
    fn kind(&self) -> &'static str {
        "replica mover"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }

        let broker = BrokerId(1 + env.rng.below(self.plan.brokers as u64) as i32);
        let path = self.plan.dirs[env.rng.below(self.plan.dirs.len() as u64) as usize].clone();
        let chosen = self.plan.partitions.iter().filter(|_| env.rng.percent(30));
        let topics = chosen
            .map(|(name, index)| AlterReplicaLogDirTopic {
                name: name.clone(),
                partitions: vec![*index],
            })
            .collect();

        let request =
            AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path, topics }] };
        self.asked.ask(env, (), Target::Broker(broker), request.into());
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
