//! Authorization of requests. A handler sees only what its client may do:
//!
//! ```text
//! request ── table ──► allowed parts ──► handler ──► response ──► lists without what the client may not see
//!                └───► denied parts ───► refusals ───────┘
//! ```

pub(super) mod amend;
pub(super) mod amendments;
pub(super) mod check;
pub(super) mod delegation_tokens;
pub(super) mod fetch_topics;
pub(super) mod gate;
pub(super) mod refusals;
pub(super) mod request_parts;
pub(super) mod required_acls;
pub(super) mod visibility;
