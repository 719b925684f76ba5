//! Gives some plans an authorizer, two guests and an operator of ACLs. This is drawn from its own
//! random numbers, so all other plans are the same with and without it.

use quipu_base::config::security::AUTHORIZERS;

use super::pair;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::guest::{GuestPlan, STALENESS_MS};

/// Draws the guests. In a long plan the leases would be most of the work.
pub(super) fn draw_guests(
    seed: u64,
    load_ms: u64,
    servers: &mut [ServerPlan],
    users: &mut Vec<UserPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x6775_6573_7473);
    if load_ms <= 120_000 && rng.percent(25) {
        add_guests(&mut rng, servers, users);
    }
}

/// Adds the authorizer, the guests and the operator of their ACLs.
pub(super) fn add_guests(rng: &mut Rng, servers: &mut [ServerPlan], users: &mut Vec<UserPlan>) {
    for (user, least_ms) in [(None, 200), (Some("guest"), 40), (Some("guest2"), 80)] {
        let every_ms = least_ms + rng.below(3 * least_ms);
        let plan =
            GuestPlan { user: user.map(Into::into), brokers: servers.len() as u64, every_ms };
        users.push(UserPlan { drift_ppm: 0, off_ms: 0, does: Deeds::Visit(plan), login: None });
    }
    for server in servers {
        server.configs.push(pair("authorizer.class.name", AUTHORIZERS[0]));
        server.configs.push(pair("super.users", "User:ANONYMOUS"));
        server.configs.push(pair("quipu.acl.max.staleness.ms", STALENESS_MS));
    }
}
