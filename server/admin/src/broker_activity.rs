//! What a Quipu broker has recently seen and done: changes in the cluster, and its traffic.

use quipu_base::status::ClusterEvent;
use quipu_base::status::HISTORY;
use quipu_base::status::TRAFFIC;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_transport::traffic::Traffic;

use crate::connection::Connection;
use crate::error::{AdminError, Missing, accepted};

/// The history and the counters of a broker.
#[derive(Clone, Debug)]
pub struct BrokerActivity {
    /// Its recent elections, ISR changes and rebalances.
    pub events: Vec<ClusterEvent>,
    /// Its counters since its start.
    pub traffic: Option<Traffic>,
}

/// Requests the activity of a broker. Returns `None` if the broker is not Quipu.
pub async fn read(cluster: &Connection, broker: i32) -> Result<Option<BrokerActivity>, AdminError> {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: broker.to_string(),
        configuration_keys: Some(vec![HISTORY.into(), TRAFFIC.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let mut response: DescribeConfigsResponse =
        cluster.send(Target::Broker(BrokerId(broker)), request).await?;

    let result = response.results.pop().ok_or(AdminError::Incomplete(Missing::Configs))?;
    accepted(result.error_code, &result.error_message)?;

    let value = |name: &str| result.configs.iter().find(|it| it.name == name)?.value.as_deref();
    Ok(value(HISTORY).map(|lines| BrokerActivity {
        events: lines.lines().filter_map(ClusterEvent::parse).collect(),
        traffic: value(TRAFFIC).and_then(Traffic::parse),
    }))
}
