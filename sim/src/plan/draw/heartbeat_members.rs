//! Gives some plans a group with the consumer or streams protocol. This is drawn from its own
//! random numbers, so all other plans are the same with and without it.

use super::pair;
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::heartbeat_members::HeartbeatMembersPlan;

/// Draws the group. In a long plan its heartbeats would be most of the work.
pub(super) fn draw_heartbeat_members(
    seed: u64,
    load_ms: u64,
    servers: &mut [ServerPlan],
    users: &mut Vec<UserPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x6b69_7038_3438);
    let Some(Deeds::Operate(operator)) = users.first().map(|user| &user.does) else { return };
    if load_ms > 120_000 || !rng.percent(45) {
        return;
    }
    let mut plan = HeartbeatMembersPlan {
        topics: operator
            .topics
            .iter()
            .map(|topic| (topic.name.clone(), topic.partitions))
            .collect(),
        members: 2 + rng.below(5) as usize,
        every_ms: 100 + rng.below(400),
        churn_percent: 1 + rng.below(15),
        processes: 0,
        visits: None,
    };
    // A hostile client expects that old generations cannot commit. In a consumer group they can,
    // for partitions that they hold.
    let is_calm = !users.iter().any(|user| matches!(user.does, Deeds::Trouble(_)));
    let classic = users.iter().find_map(|user| {
        if let Deeds::Join(member) = &user.does { Some(member.group.clone()) } else { None }
    });
    match classic.filter(|_| is_calm && rng.percent(60)) {
        None => plan.processes = rng.below(7).saturating_sub(3) as usize,
        visits => plan.visits = visits,
    }
    if plan.visits.is_some() && rng.percent(30) {
        let does = Deeds::Beat(HeartbeatMembersPlan { processes: 2, visits: None, ..plan.clone() });

        users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
    }

    users.push(UserPlan { drift_ppm: 0, off_ms: 0, does: Deeds::Beat(plan), login: None });
    let configs = [
        pair("group.consumer.session.timeout.ms", 3_000),
        pair("group.streams.session.timeout.ms", 3_000),
        pair("group.streams.initial.rebalance.delay.ms", rng.below(1_000)),
        pair("group.streams.num.standby.replicas", rng.below(3)),
    ];
    servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));
}
