//! What the group coordinator knows about a request besides its fields.

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::time::Now;
use quipu_protocol::wire::version_flags::VersionFlags;

use crate::coordinator::GroupTopics;

/// The sender of a request, its version, the time, and the topics that the sender sees.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub now: Now,
    pub to: ReplyTo,
    pub from: &'a Client,
    pub version_flags: VersionFlags,
    pub topics: &'a dyn GroupTopics,
}
