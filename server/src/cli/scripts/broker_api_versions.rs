//! `kafka-broker-api-versions`: shows the requests that each broker supports. Health checks use its
//! exit code.

use std::collections::BTreeMap;

use clap::Args;
use quipu_client::Target;
use quipu_core::ids::BrokerId;
use quipu_core::wire::ApiKey;
use quipu_core::wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse,
};

use super::connection::Connection;
use crate::cli::cluster_view::PATIENCE;
use crate::cli::remote::{Failed, put};

/// The requests of Kafka's clients that [`ApiKey`] lacks.
const OTHER_APIS: &[(i16, &str)] = &[
    (83, "InitializeShareGroupState"),
    (84, "ReadShareGroupState"),
    (85, "WriteShareGroupState"),
    (86, "DeleteShareGroupState"),
    (87, "ReadShareGroupStateSummary"),
];

/// Show the requests and versions that each broker supports
#[derive(Args, Debug)]
pub(super) struct BrokerApiVersions {
    #[command(flatten)]
    connection: Connection,
}

impl BrokerApiVersions {
    pub(super) async fn run(self) -> Result<(), Failed> {
        let mut cluster = self.connection.open()?;
        // Unlike its other scripts, Kafka's does not wait a minute for a broker here.
        cluster.timeout = cluster.timeout.min(PATIENCE);
        let request = ApiVersionsRequest {
            client_software_name: "quipu".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        };
        let brokers = cluster.metadata(Some(&[])).await?.brokers;
        if brokers.is_empty() {
            return Err(Failed::one(
                "the cluster has no active broker yet; `quipu cluster health` may tell why",
            ));
        }
        for broker in brokers {
            let id = broker.node_id;
            let rack = broker.rack.as_deref().unwrap_or("null");
            let answer = match cluster.ask(Target::Broker(BrokerId(id)), request.clone()).await {
                Ok(response) => listed(&response),
                Err(Failed(reasons)) => format!("ERROR: {}", reasons.join("; ")),
            };
            put(format!(
                "{}:{} (id: {id} rack: {rack} isFenced: false) -> {answer}",
                broker.host, broker.port
            ));
        }
        Ok(())
    }
}

fn listed(response: &ApiVersionsResponse) -> String {
    let mut names: BTreeMap<i16, &str> =
        response.api_keys.iter().map(|api| (api.api_key, "UNKNOWN")).collect();
    names.extend(OTHER_APIS.iter().copied());
    names.extend(ApiKey::ALL.iter().map(|key| (*key as i16, key.name())));
    let line = |(key, name)| {
        let api = response.api_keys.iter().find(|api| api.api_key == key);
        format!("\t{name}({key}): {}", api.map_or("UNSUPPORTED".into(), versions))
    };
    format!("(\n{}\n)", names.into_iter().map(line).collect::<Vec<_>>().join(",\n"))
}

fn versions(api: &ApiVersion) -> String {
    let min = api.min_version;
    let max = api.max_version;
    let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
    match ApiKey::from_number(api.api_key) {
        Some(key) => format!("{range} [usable: {}]", max.min(*key.accepted().end())),
        None => range,
    }
}
