//! ShareAcknowledge (KIP-932): a member of a share group accepts, releases or rejects records.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::share_acknowledge::ShareAcknowledgeRequest;
use quipu_protocol::wire::messages::share_fetch::ShareFetchRequest;
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::share_partitions::{ShareApi, requests};

/// Handles ShareAcknowledge as a fetch of nothing.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    coordinators: &mut Coordinators,
    request: ShareAcknowledgeRequest,
) {
    let ShareAcknowledgeRequest { group_id, member_id, share_session_epoch, is_renew_ack, topics } =
        request;
    let fetch = ShareFetchRequest {
        group_id,
        member_id,
        share_session_epoch,
        is_renew_ack,
        topics,
        ..Default::default()
    };

    let shares = &mut coordinators.shares;
    let result = requests::share_request(
        &mut context,
        metadata,
        replicas,
        shares,
        &fetch,
        ShareApi::Acknowledge,
    );
    if let Err((code, why)) = result {
        context.reply(metadata, refusal(&ShareAcknowledgeRequest::default().into(), code, &why));
    }
}
