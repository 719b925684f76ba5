//! DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets and DeleteGroups,
//! which ask the share coordinator first.

use std::sync::Arc;

use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::offset_requests::OffsetRequest;
use crate::broker::shares::offsets;
use crate::broker::shares::offsets::PATIENCE_MS;
use crate::wire::Request as Api;

/// Handles one of the three requests, or DeleteGroups, which deletes the offsets of share
/// groups first.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: Api) {
    let from = Arc::clone(context.client);
    let deadline = context.step.now.mono.after_ms(PATIENCE_MS);
    let (steps, groups, ends) = Default::default();
    offsets::plan_offsets(
        parts,
        context.step,
        OffsetRequest { to: Some(context.to), from, request, steps, deadline, groups, ends },
    );
}
