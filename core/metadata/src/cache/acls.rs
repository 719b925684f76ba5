//! The committed ACLs, and a bound on their age (`quipu.acl.max.staleness.ms`).
//!
//! A broker that is cut off would apply a deleted ACL for ever. So it has the controller write the
//! time of its own clock into the metadata log. When it applies that record, it has applied every
//! change that was committed before that time.

use quipu_base::caller::Client;
use quipu_base::security::authorizer::Access;
use quipu_protocol::time::Instant;

use crate::Metadata;

impl Metadata {
    /// Returns the rights of a client by the committed ACLs.
    pub fn access<'a>(&'a self, client: &'a Client) -> Access<'a> {
        Access::of(client, &self.config.security, &self.image().security().acls)
    }

    /// Returns whether the ACLs are too old to be applied.
    pub fn has_stale_acls(&self, now: Instant) -> bool {
        self.is_lease_older(now, self.config.security.staleness_ms)
    }

    /// Returns whether the lease on the ACLs was granted more than so many milliseconds ago.
    pub fn is_lease_older(&self, now: Instant, ms: i64) -> bool {
        self.config.security.has_authorizer
            && self.acl_lease.is_some_and(|since| since.after_ms(ms) <= now)
    }
}
