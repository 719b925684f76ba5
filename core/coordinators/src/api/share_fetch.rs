//! ShareFetch and ShareAcknowledge (KIP-932): a member of a share group acquires records, and accepts,
//! releases or rejects earlier ones.

use quipu_protocol::wire::messages::share_acknowledge::ShareAcknowledgeRequest;
use quipu_protocol::wire::messages::share_fetch::ShareFetchRequest;
use quipu_protocol::wire::{ErrorCode, Request};
use quipu_step::authorization::refusals::refusal;

use crate::runtime::node::{Node, Requester};
use crate::share_partitions::{ShareApi, Shares};

impl Shares {
    /// Handles ShareFetch.
    pub(crate) fn share_fetch(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: ShareFetchRequest,
    ) {
        let Err((code, why)) = self.share_request(node, from, &request, ShareApi::Fetch) else {
            return;
        };

        let wait_ms = request.max_wait_ms;
        let refused = refusal(&Request::ShareFetch(request), code, &why);

        if code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
            self.refuse_later(node.step.now.mono, from.to, wait_ms, refused);
        } else {
            node.reply(from.to, refused);
        }
    }

    /// Handles ShareAcknowledge as a fetch of nothing.
    pub(crate) fn share_acknowledge(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: ShareAcknowledgeRequest,
    ) {
        let fetch = ShareFetchRequest {
            group_id: request.group_id,
            member_id: request.member_id,
            share_session_epoch: request.share_session_epoch,
            is_renew_ack: request.is_renew_ack,
            topics: request.topics,
            ..Default::default()
        };

        if let Err((code, why)) = self.share_request(node, from, &fetch, ShareApi::Acknowledge) {
            node.reply(from.to, refusal(&ShareAcknowledgeRequest::default().into(), code, &why));
        }
    }
}
