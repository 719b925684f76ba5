//! Lets the operators of some plans rely on defaults: they create topics without a replication factor,
//! and restart brokers without the settings that protect records.

use quipu_base::config::cluster::RACK;
use quipu_base::config::remote::UPLOAD_INTERVAL;
use quipu_base::config::security::AUTHORIZER;
use quipu_base::config::topic_defaults::{MIN_ISR, REPLICAS};

use super::pair;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::mistake::Mistake;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;

/// The percentage of plans in which topics with three replicas get them by default.
const DEFAULT_REPLICAS_PERCENT: u64 = 30;
/// The percentage of plans in which brokers lose settings, of those in which no disk loses data.
const LEFT_OUT_PERCENT: u64 = 12;
/// The same for the few plans with an authorizer.
const LEFT_OUT_WITH_ACLS_PERCENT: u64 = 50;

const RETENTION: &str = "log.retention.ms";
const PROTECTIONS: [&str; 5] = [RETENTION, MIN_ISR, AUTHORIZER, RACK, UPLOAD_INTERVAL];

/// Returns the plan, sometimes with these omissions.
pub(crate) fn with_drawn_omissions(mut plan: Plan) -> Plan {
    let rng = &mut Rng::new(plan.seed ^ 0x6f6d_6974);

    if rng.percent(DEFAULT_REPLICAS_PERCENT) {
        use_default_replicas(&mut plan);
    }

    // The metadata must last to remember anything, and it forgets a broker that is removed.
    let may_forget = plan.faults.iter().any(|fault| fault.what.loses_data())
        || plan.has_user(|does| matches!(does, Deeds::Replace(_) | Deeds::Decommission(_)));
    let has_guests = plan.has_user(|does| matches!(does, Deeds::Visit(_)));
    let percent = if has_guests { LEFT_OUT_WITH_ACLS_PERCENT } else { LEFT_OUT_PERCENT };

    if rng.percent(percent) && !may_forget {
        leave_settings_out(rng, &mut plan);
    }
    plan
}

fn use_default_replicas(plan: &mut Plan) {
    let topics = plan.users.iter_mut().flat_map(UserPlan::topics_mut);

    for topic in topics.filter(|topic| topic.replicas == Some(REPLICAS as i16)) {
        topic.replicas = None;
        topic.configs.retain(|(name, value)| name != MIN_ISR || value != "2");
    }
}

fn leave_settings_out(rng: &mut Rng, plan: &mut Plan) {
    let mut configs = plan.servers.iter().flat_map(|server| &server.configs);
    if !configs.any(|(name, _)| name.starts_with("log.retention.m")) {
        plan.servers.iter_mut().for_each(|server| server.configs.push(pair(RETENTION, -1)));
    }

    let percent = if plan.servers.len() == 1 { 100 } else { rng.pick(&[50, 100]) };
    let servers: Vec<usize> = (0..plan.servers.len()).filter(|_| rng.percent(percent)).collect();
    let names = PROTECTIONS.iter().filter(|_| rng.percent(80)).map(|it| it.to_string()).collect();
    let mistake = Mistake::LeftOutSettings { servers, names, down_ms: between(rng, 10, 2_000) };

    let at_ms = between(rng, plan.load_ms / 5, plan.load_ms / 2);
    plan.faults.push(FaultPlan { at_ms, what: Fault::Mistake(mistake) });
    plan.faults.sort_by_key(|fault| fault.at_ms);
}
