//! The commands of operators for the remote storage: `quipu bucket take-over` and `give-up`.

use quipu_base::caller::Client;
use quipu_base::config::remote::{GIVE_UP, TAKE_OVER};
use quipu_base::security::acl::{CLUSTER, Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_storage::remote::owner::TakeOver;

use crate::remote_logs::record_for_store;

/// Returns the records for a command. `token` is a random number.
pub(crate) fn decide(
    metadata: &Metadata,
    client: &Client,
    token: u64,
    command: &str,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let invalid = |why: &str| (ErrorCode::INVALID_REQUEST, why.to_owned());

    if !metadata.access(client).allows(Operation::Alter, ResourceType::Cluster, CLUSTER) {
        let why = "This needs an ACL for Alter on the cluster.";
        return Err((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, why.into()));
    }
    if metadata.draft().remote().owner.is_none() || !metadata.config().remote.cluster_has_store {
        return Err(invalid("This cluster has no remote storage: set quipu.remote.storage.url."));
    }

    let change = match command {
        TAKE_OVER => StoreChange::TakeOver(TakeOver { token, is_ordered: true }),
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
    Ok(vec![record_for_store(metadata, change).ok_or_else(|| invalid(refusal))?])
}
