//! Lets the clients of some plans log in with SASL, and adds an operator of passwords and quotas.
//! This is drawn from its own random numbers, after the rest of the plan.

use super::pair;
use crate::accounts::USERS;
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, LoginPlan, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::security_operator::SecurityOperatorPlan;

/// The percentage of plans with logins.
const SECURED_PERCENT: u64 = 35;
/// The percentage of producers and consumers that log in, in such a plan.
const LOGIN_PERCENT: u64 = 70;
/// The shortest `connections.max.reauth.ms`. It leaves time for a login and a request over a far
/// link.
const LEAST_REAUTH_MS: u64 = 500;

impl Plan {
    /// Returns the plan, sometimes with logins and quotas.
    pub(super) fn with_logins(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x6c6f_6769_6e73);
        if !rng.percent(SECURED_PERCENT) {
            return self;
        }

        let mut client_ids = Vec::new();
        for (id, user) in self.users.iter_mut().enumerate() {
            if may_log_in(&user.does) && rng.percent(LOGIN_PERCENT) {
                user.login = Some(draw_login(&mut rng));
                client_ids.push(format!("user-{id}"));
            }
        }
        if client_ids.is_empty() {
            return self;
        }

        let operator = SecurityOperatorPlan {
            brokers: self.servers.len() as u64,
            every_ms: between(&mut rng, 100, 1_500),
            client_ids,
            least_rate: between(&mut rng, 500, 5_000),
        };
        self.users.push(UserPlan {
            drift_ppm: 0,
            off_ms: 0,
            does: Deeds::Secure(operator),
            login: None,
        });
        self.configure_listeners(&mut rng);
        self
    }

    fn configure_listeners(&mut self, rng: &mut Rng) {
        // In a long load, short sessions would be most of the work.
        let least_ms = LEAST_REAUTH_MS.max(self.load_ms / 100);
        let reauth_ms = if rng.percent(80) { between(rng, least_ms, 8 * least_ms) } else { 0 };
        let windows = rng.pick(&[1, 1, 2, 3]);
        let window_seconds = rng.pick(&[1, 1, 1, 2]);

        for server in &mut self.servers {
            server.reauth_ms = reauth_ms;
            server.configs.push(pair("quota.window.num", windows));
            server.configs.push(pair("quota.window.size.seconds", window_seconds));

            // ACLs are only about guests.
            for (_, names) in server.configs.iter_mut().filter(|(name, _)| name == "super.users") {
                names.extend(USERS.map(|user| format!(";User:{user}")));
            }
        }
    }
}

fn may_log_in(does: &Deeds) -> bool {
    matches!(
        does,
        Deeds::Produce(_)
            | Deeds::Read(_)
            | Deeds::Join(_)
            | Deeds::Process(_)
            | Deeds::ReadCommitted(_)
    )
}

fn draw_login(rng: &mut Rng) -> LoginPlan {
    LoginPlan {
        user: rng.pick(&USERS).into(),
        mechanism: rng.pick(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]).into(),
        mistakes_percent: rng.pick(&[0, 10, 30]),
        seed: rng.bits(),
    }
}
