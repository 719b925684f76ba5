//! Makes one voter a dedicated controller in some plans (`process.roles=controller`). This is drawn
//! from its own random numbers, so all other plans are the same with and without it.

use super::pair;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;

/// Draws the roles. Plans with an upgrade or a replaced broker need every node as a broker.
pub(super) fn draw_roles(
    seed: u64,
    voters: &[usize],
    servers: &mut [ServerPlan],
    users: &mut [UserPlan],
) {
    let mut rng = Rng::new(seed ^ 0x726f_6c65_7300);
    let needs_all = servers.iter().any(|server| server.upgraded_at_ms > 0)
        || users.iter().any(|user| matches!(user.does, Deeds::Replace(_)));
    if needs_all || !rng.percent(12) {
        return;
    }
    servers[voters[rng.below(voters.len() as u64) as usize]]
        .configs
        .push(pair("process.roles", "controller"));
    let brokers = servers.len() as i16 - 1;
    for topic in users.iter_mut().flat_map(UserPlan::topics_mut) {
        topic.replicas = topic.replicas.map(|replicas| replicas.min(brokers));
    }
}
