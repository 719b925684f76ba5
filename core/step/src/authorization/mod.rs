//! Authorization of requests. A handler sees only what its client may do:
//!
//! ```text
//! request ── table ──► allowed parts ──► handler ──► response ──► lists without what the client may not see
//!                └───► denied parts ───► refusals ───────┘
//! ```

pub(crate) mod amend;
pub mod check;
pub mod delegation_tokens;
pub mod fetch_topics;
pub mod gate;
pub mod refusals;
pub mod request_parts;
pub(crate) mod required_acls;
pub(crate) mod visibility;
