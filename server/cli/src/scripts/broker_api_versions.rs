//! `kafka-broker-api-versions`: shows the requests that each broker supports. Health checks use its
//! exit code.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use quipu_admin::brokers;
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ApiKey;
use quipu_protocol::wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};

use super::connection::ConnectionFlags;
use super::error::ScriptError;
use crate::error::CommandError;
use crate::remote::put;

/// The longest wait for an answer.
const PATIENCE: Duration = Duration::from_secs(5);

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
    connection: ConnectionFlags,
}

impl BrokerApiVersions {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let mut cluster = self.connection.open()?;
        // Unlike its other scripts, Kafka's does not wait a minute for a broker here.
        cluster.timeout = cluster.timeout.min(PATIENCE);

        let brokers = cluster.metadata(Some(&[])).await?.brokers;
        if brokers.is_empty() {
            return Err(ScriptError::NoActiveBroker.into());
        }

        for broker in brokers {
            let id = broker.node_id;
            let rack = broker.rack.as_deref().unwrap_or("null");
            let answer = match brokers::api_versions(
                &cluster,
                Target::Broker(BrokerId(id)),
                "quipu",
            )
            .await
            {
                Ok(response) => listed(&response),
                Err(error) => format!("ERROR: {error}"),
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
