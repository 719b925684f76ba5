//! Produce: records are appended, and acknowledged once they are durable.

use std::sync::Arc;

use crate::broker::coordinators::verify_transaction;
use crate::broker::interface::Produce;
use crate::broker::partitions::produce_appends::{Refusals, append_records};
use crate::broker::parts::Parts;
use crate::broker::request_context::RequestContext;
use crate::broker::waiting::unverified_writes::TxnWrite;

/// Handles Produce. Records of a transaction may first have to be confirmed by its coordinator.
#[inline]
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, mut produce: Produce) {
    parts.metadata.name_produced(&mut produce);

    if produce.transactional_id.is_some() && parts.metadata.check_transactions().is_ok() {
        let RequestContext { step, to, client, version_flags } = context;
        let write = TxnWrite::Produce { to, from: Arc::clone(client), version_flags, produce };
        return verify_transaction::write_in_transaction(parts, step, write);
    }

    append_records(
        context,
        &parts.metadata,
        &mut parts.logs,
        &mut parts.waiting,
        produce,
        &Refusals::new(),
    );
}
