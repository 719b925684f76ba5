//! A request that is kept as it has arrived, until it can be routed.

use std::sync::Arc;

use crate::broker::interface::Request;
use crate::caller::{Client, ReplyTo};
use crate::wire::version_flags::VersionFlags;

/// A request as it arrived.
#[derive(Debug)]
pub(crate) struct HeldRequest {
    pub(crate) to: ReplyTo,
    pub(crate) from: Arc<Client>,
    pub(crate) version_flags: VersionFlags,
    pub(crate) request: Request,
}
