//! An operator who removes the last disk of a broker and adds it again, by the steps of the manual or
//! with one of them forgotten.

use quipu_client::{CallError, Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use quipu_protocol::wire::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsTopic,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::balancer_operator::error_of;
use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::coverage::sometimes;
use crate::history::restarts::{DiskChange, Restart};
use crate::log_dirs;

/// The time between two requests, in milliseconds.
const EVERY_MS: u64 = 50;

/// The operation of IncrementalAlterConfigs that deletes a config.
const DELETE: i8 = 1;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiskOperatorPlan {
    /// The id of the broker.
    pub broker: i32,
    /// The number of its last volume.
    pub volume: u32,
    /// Whether the broker begins without that disk.
    pub is_new: bool,
    /// The time before each change, in milliseconds.
    pub pause_ms: u64,
    /// How long the broker is down for a change, in milliseconds.
    pub down_ms: u64,
    /// The step that the operator forgets.
    pub slip: Option<Slip>,
}

/// A forgotten step of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Slip {
    /// The replicas stay on the disk.
    NoMoves,
    /// The cordon stays.
    KeepsCordon,
}

/// What the operator does next.
#[derive(Debug)]
enum Stage {
    Cordon,
    List,
    Move(Vec<DescribeLogDirsTopic>),
    Uncordon,
    Restart(DiskChange),
}

/// The client.
pub struct DiskOperator {
    plan: DiskOperatorPlan,
    stage: Stage,
    /// The end of the pause before the next change, in microseconds.
    paused_until: u64,
    asked: PendingRequests<()>,
}

impl DiskOperator {
    /// Creates the client.
    pub fn new(plan: DiskOperatorPlan) -> DiskOperator {
        DiskOperator {
            stage: if plan.is_new { Stage::Restart(DiskChange::Add) } else { Stage::Cordon },
            paused_until: plan.pause_ms * 1_000,
            asked: PendingRequests::new(),
            plan,
        }
    }

    fn act(&mut self, env: &mut Env<'_>) {
        let request = match &self.stage {
            Stage::Cordon => self.set_cordon(Some(log_dirs::path(self.plan.volume))),
            Stage::List => DescribeLogDirsRequest { topics: None }.into(),
            Stage::Move(topics) => move_to_first_dir(topics),
            Stage::Uncordon => self.set_cordon(None),
            Stage::Restart(change) => return self.restart(env, *change),
        };

        self.asked.ask(env, (), Target::Broker(BrokerId(self.plan.broker)), request);
    }

    fn set_cordon(&self, value: Option<String>) -> Request {
        let config = AlterableConfig {
            name: "cordoned.log.dirs".into(),
            config_operation: if value.is_some() { 0 } else { DELETE },
            value,
        };
        let resource = AlterConfigsResource {
            resource_type: BROKER,
            resource_name: self.plan.broker.to_string(),
            configs: vec![config],
        };

        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }.into()
    }

    fn restart(&mut self, env: &mut Env<'_>, change: DiskChange) {
        let DiskOperatorPlan { broker, down_ms, pause_ms, .. } = self.plan;

        env.say(|| format!("restarts broker {broker}: {change:?} its last disk"));
        env.history.restarts.push(Restart { broker, down_ms, change: Some(change) });

        self.paused_until = env.now + (down_ms + pause_ms) * 1_000;
        self.stage = match change {
            DiskChange::Add => Stage::Cordon,
            DiskChange::Remove => Stage::Restart(DiskChange::Add),
        };
    }

    /// Returns the stage after a response, or `None` if the request must be repeated.
    fn next_stage(&self, result: Result<Response, CallError>) -> Option<Stage> {
        let is_done = error_of(&result) == Some(ErrorCode::NONE);
        let path = log_dirs::path(self.plan.volume);

        match (&self.stage, result.ok()?) {
            (Stage::Cordon, _) if is_done && self.plan.slip == Some(Slip::NoMoves) => {
                Some(Stage::Uncordon)
            }
            (Stage::Cordon, _) if is_done => Some(Stage::List),
            (Stage::List, Response::DescribeLogDirs(response)) => {
                let mut dirs = response.results.into_iter();
                let dir = dirs.find(|it| it.log_dir == path && it.error_code.is_none())?;

                Some(self.stage_after_listing(dir.topics))
            }
            (Stage::Move(_), _) => Some(Stage::List),
            (Stage::Uncordon, _) if is_done => Some(Stage::Restart(DiskChange::Remove)),
            _ => None,
        }
    }

    fn stage_after_listing(&self, topics: Vec<DescribeLogDirsTopic>) -> Stage {
        if !topics.is_empty() {
            return Stage::Move(topics);
        }

        sometimes("operators: a disk is emptied");
        match self.plan.slip {
            Some(Slip::KeepsCordon) => Stage::Restart(DiskChange::Remove),
            _ => Stage::Uncordon,
        }
    }
}

fn move_to_first_dir(topics: &[DescribeLogDirsTopic]) -> Request {
    let named = |topic: &DescribeLogDirsTopic| AlterReplicaLogDirTopic {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(|it| it.partition_index).collect(),
    };
    let dir =
        AlterReplicaLogDir { path: log_dirs::path(0), topics: topics.iter().map(named).collect() };

    AlterReplicaLogDirsRequest { dirs: vec![dir] }.into()
}

impl Workload for DiskOperator {
    fn kind(&self) -> &'static str {
        "operator who adds and removes a disk"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(EVERY_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }

        if self.asked.is_over() && env.now >= self.paused_until {
            self.act(env);
        }
        env.tick_about_ms(EVERY_MS);
    }

    fn told(&mut self, _: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(()) = self.asked.answered(tag) else { return };

        if let Some(next) = self.next_stage(result) {
            self.stage = next;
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
