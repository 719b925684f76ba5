//! Who may do what, and how much: ACLs, SCRAM credentials, delegation tokens and client quotas.

pub mod acl;
pub mod acl_index;
pub mod authorizer;
mod host;
pub mod initial_users;
pub mod quota_throttle_time;
pub mod quotas;
pub mod scram;
pub mod state;
pub mod tokens;
