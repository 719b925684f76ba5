//! What the group coordinator knows about a request besides its fields.

use crate::caller::{Client, ReplyTo};
use crate::coordinator::GroupTopics;
use crate::time::Now;
use crate::wire::version_flags::VersionFlags;

/// The sender of a request, its version, the time, and the topics that the sender sees.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub now: Now,
    pub to: ReplyTo,
    pub from: &'a Client,
    pub version_flags: VersionFlags,
    pub topics: &'a dyn GroupTopics,
}
