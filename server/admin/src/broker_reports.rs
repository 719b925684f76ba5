//! What each broker reports about itself: its status, and when its cluster was restored.

use std::collections::BTreeMap;

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::health::observations::BrokerView;
use quipu_base::health::problem::Problem;
use quipu_base::health::status::{BrokerStatus, STATUS};
use quipu_client::{Address, CallError};
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::connection::Connection;
use crate::direct::{Call, PATIENCE, call_each};
use crate::probe::call_at;

/// What a broker reports about itself. Other versions of Kafka report none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerReport {
    /// Its status. `None` if it is not Quipu.
    pub status: Option<BrokerStatus>,
    /// When the cluster last began on a backup, if it ever has.
    pub restored_at_ms: Option<i64>,
    /// True if the user may not ask for the report. The other fields say nothing then.
    pub is_denied: bool,
}

impl BrokerReport {
    fn read(response: DescribeConfigsResponse) -> BrokerReport {
        let is_denied = response.results.iter().any(|result| result.error_code.is_denial());
        let broker = response.results.into_iter().find(|r| r.error_code.is_none());
        let configs = broker.map(|broker| broker.configs).unwrap_or_default();
        let values = |name: &'static str| {
            configs.iter().filter(move |c| c.name == name).filter_map(|c| c.value.as_deref())
        };
        let restored_at_ms = values(RESTORED_AT).find_map(|value| value.parse().ok());

        // A status that cannot be read may have any problem.
        let unreadable = values(STATUS)
            .next()
            .map(|_| BrokerStatus { problems: vec![Problem::Unknown], ..BrokerStatus::default() });

        BrokerReport {
            status: BrokerStatus::decode(values(STATUS)).or(unreadable),
            restored_at_ms: restored_at_ms.filter(|at| *at > 0),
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
        configuration_keys: Some(vec![STATUS.into(), RESTORED_AT.into()]),
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}
