//! What a Quipu broker has recently seen and done: changes in the cluster, and its traffic.

use quipu_base::status::ClusterEvent;
use quipu_base::status::HISTORY;
use quipu_base::status::TRAFFIC;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_transport::traffic::Traffic;

use crate::configs::{ResourceKind, describe_named};
use crate::connection::Connection;
use crate::error::AdminError;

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
    let target = Target::Broker(BrokerId(broker));
    let id = broker.to_string();
    let configs =
        describe_named(cluster, target, ResourceKind::Broker, &id, &[HISTORY, TRAFFIC]).await?;

    let value = |name: &str| configs.iter().find(|it| it.name == name)?.value.as_deref();
    Ok(value(HISTORY).map(|lines| BrokerActivity {
        events: lines.lines().filter_map(ClusterEvent::parse).collect(),
        traffic: value(TRAFFIC).and_then(Traffic::parse),
    }))
}
