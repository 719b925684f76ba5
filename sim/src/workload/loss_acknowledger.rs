//! An operator who follows the advice of the health check, and acknowledges the losses of some
//! brokers, as `quipu cluster acknowledge-losses` does.

use std::collections::BTreeSet;

use quipu_base::health::losses::ACKNOWLEDGE;
use quipu_base::health::status::{BrokerStatus, STATUS};
use quipu_client::{Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{Request, Response};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The time before each look at the brokers, in milliseconds.
const PAUSE_MS: u64 = 500;
/// How often a broker may fail to answer before the operator takes it for gone.
const FAILURES: usize = 3;

/// The kind of this workload.
pub(crate) const KIND: &str = "loss acknowledger";

/// The client.
pub(crate) struct LossAcknowledger {
    /// The brokers that have not shown a status without losses yet.
    brokers: BTreeSet<BrokerId>,
    failures: Vec<BrokerId>,
    asked: PendingRequests<BrokerId>,
}

impl LossAcknowledger {
    pub(crate) fn new(brokers: BTreeSet<BrokerId>) -> LossAcknowledger {
        LossAcknowledger { brokers, failures: Vec::new(), asked: PendingRequests::new() }
    }

    fn failed(&mut self, broker: BrokerId) {
        self.failures.push(broker);
        if self.failures.iter().filter(|it| **it == broker).count() >= FAILURES {
            self.brokers.remove(&broker);
        }
    }
}

impl Workload for LossAcknowledger {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(PAUSE_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        for broker in &self.brokers {
            self.asked.ask(env, *broker, Target::Broker(*broker), describe_status(*broker));
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(broker) = self.asked.answered(tag) else { return };

        match result {
            Ok(Response::DescribeConfigs(response)) => match newest_loss(&response) {
                Some(newest) => {
                    env.say(|| format!("acknowledges the losses of broker {broker}"));
                    self.asked.ask(
                        env,
                        broker,
                        Target::Broker(broker),
                        acknowledge(broker, newest),
                    );
                }
                None => drop(self.brokers.remove(&broker)),
            },
            Ok(_) => {}
            Err(_) => self.failed(broker),
        }

        if self.asked.is_over() && !self.brokers.is_empty() {
            env.tick_about_ms(PAUSE_MS);
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.brokers.is_empty()
    }

    fn waits_for(&self) -> String {
        format!("the end of the losses that {:?} report", self.brokers)
    }
}

fn describe_status(broker: BrokerId) -> Request {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: broker.to_string(),
        configuration_keys: Some(vec![STATUS.into()]),
    };

    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }.into()
}

fn newest_loss(response: &DescribeConfigsResponse) -> Option<u64> {
    let configs = response.results.first()?.configs.iter();
    let status = BrokerStatus::decode(configs.filter_map(|it| it.value.as_deref()))?;

    Some(status.losses()?.newest)
}

fn acknowledge(broker: BrokerId, newest: u64) -> Request {
    let value = Some(newest.to_string());
    let configs = vec![AlterableConfig { name: ACKNOWLEDGE.into(), config_operation: 0, value }];
    let resource =
        AlterConfigsResource { resource_type: BROKER, resource_name: broker.to_string(), configs };

    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }.into()
}
