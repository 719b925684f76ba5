//! ShareAcknowledge (KIP-932): a member of a share group accepts, releases or rejects records.

use crate::broker::authorization::refusals::refusal;
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares;
use crate::broker::shares::state::ShareApi;
use crate::wire::messages::share_acknowledge::ShareAcknowledgeRequest;
use crate::wire::messages::share_fetch::ShareFetchRequest;

/// Handles ShareAcknowledge as a fetch of nothing.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: ShareAcknowledgeRequest) {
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

    if let Err((code, why)) = shares::requests::share_request(
        parts,
        context.step,
        context.to,
        context.client,
        &fetch,
        ShareApi::Acknowledge,
    ) {
        context.reply(
            &parts.metadata,
            refusal(&ShareAcknowledgeRequest::default().into(), code, &why),
        );
    }
}
