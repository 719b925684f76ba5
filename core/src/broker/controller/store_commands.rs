//! The commands of operators for the remote storage: `quipu bucket take-over` and `give-up`.

use crate::broker::controller::remote_logs::record_for_store;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::caller::Client;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::store_state::StoreChange;
use crate::config::remote::{GIVE_UP, TAKE_OVER};
use crate::quoted::quoted;
use crate::security::acl::{CLUSTER, Operation, ResourceType};
use crate::storage::remote::owner::TakeOver;
use crate::wire::ErrorCode;

/// Returns the records for a command. `token` is a random number.
pub(crate) fn decide(
    metadata: &Metadata,
    logs: &Logs,
    client: &Client,
    token: u64,
    command: &str,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let invalid = |why: &str| (ErrorCode::INVALID_REQUEST, why.to_owned());

    if !metadata.access(client).allows(Operation::Alter, ResourceType::Cluster, CLUSTER) {
        let why = "This needs an ACL for Alter on the cluster.";
        return Err((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, why.into()));
    }
    if !metadata.draft_has_feature(FeatureLevel::SAFEGUARDS) {
        let why = "Not all brokers support this yet; finish the upgrade first.";
        return Err((ErrorCode::UNSUPPORTED_VERSION, why.into()));
    }
    if metadata.draft().remote().owner.is_none() || !metadata.config().remote.cluster_has_store {
        return Err(invalid("This cluster has no remote storage: set quipu.remote.storage.url."));
    }

    let change = match command {
        TAKE_OVER => StoreChange::TakeOver(TakeOver { token, is_forced: true }),
        GIVE_UP => StoreChange::GiveUp,
        _ => {
            return Err(invalid(&format!(
                "The remote storage has no command '{}'.",
                quoted(command)
            )));
        }
    };

    let refusal = "This cluster only reads its remote storage, so it deletes nothing there. If no other \
                   cluster uses the store, run `quipu bucket take-over` first.";
    Ok(vec![record_for_store(metadata, logs, change).ok_or_else(|| invalid(refusal))?])
}
