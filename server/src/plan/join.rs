//! The settings of a broker that joins a cluster through one of its members (`quipu.join`).

use std::path::PathBuf;

use quipu_base::config::broker::BrokerConfig;
use quipu_base::config::value_validation::words;

use crate::endpoint::is_bare;
use crate::plan::error::PlanError;
use crate::plan::{kraft, listeners};
use crate::voter_search::VoterSearch;

/// The port of a member that is named without one: that of a broker that has joined with the defaults.
const USUAL_PEER_PORT: u16 = 9192;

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

    let with_port = |word: &str| {
        if is_bare(word) { format!("{word}:{USUAL_PEER_PORT}") } else { word.to_owned() }
    };
    let members: Vec<String> =
        words(settings.get("quipu.join").unwrap_or_default()).map(with_port).collect();
    let servers = listeners::parsed("quipu.join", &members.join(","))?;

    Ok(VoterSearch {
        node: config.node_id,
        listen: listener.listen,
        servers,
        data_dir,
        is_restored: false,
        joins_at: Some(advertised.unwrap_or_else(|| listener.advertised.to_string())),
    })
}
