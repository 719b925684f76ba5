//! The settings of a broker that joins a cluster through one of its members (`quipu.join`).

use std::path::PathBuf;

use quipu_core::config::broker::BrokerConfig;

use crate::plan::error::PlanError;
use crate::plan::{kraft, listeners};
use crate::voter_search::VoterSearch;

/// Returns the members to ask for the voters.
pub(super) fn search(config: &BrokerConfig, data_dir: PathBuf) -> Result<VoterSearch, PlanError> {
    let settings = config.settings();
    let is_set =
        |name: &&str| settings.fixed().any(|(set, value)| set == *name && !value.is_empty());
    if let Some(setting) = ["quipu.voters", kraft::VOTERS, kraft::SERVERS].into_iter().find(is_set)
    {
        return Err(PlanError::JoinWithVoters { setting });
    }
    if !["node.id", "broker.id"].iter().any(is_set) {
        return Err(PlanError::JoinWithoutId);
    }

    let listener = kraft::peer_listener(settings)?;
    let advertised = settings.get("quipu.peer.advertised").map(str::to_owned);

    Ok(VoterSearch {
        node: config.node_id,
        listen: listener.listen,
        servers: listeners::listed(settings, "quipu.join")?,
        data_dir,
        joins_at: Some(advertised.unwrap_or_else(|| listener.advertised.to_string())),
    })
}
