//! An operator who sets, changes and removes SCRAM passwords and byte-rate quotas. After the load,
//! the operator removes every quota that a broker still lists: a client whose requests time out
//! before its quota admits them would never finish.

use quipu_base::security::scram::{ITERATIONS, Scram};
use quipu_client::{Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, QuotaChange, QuotaOp,
};
use quipu_protocol::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use quipu_protocol::wire::messages::describe_client_quotas::{
    DescribeClientQuotasRequest, EntityData, EntryData,
};
use quipu_protocol::wire::{Request, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::accounts::{self, USERS};
use crate::plan::load_bursts::between;
use crate::rng::Rng;

/// The most requests without a response.
const MAX_PENDING: usize = 10;
/// The approximate time between two searches for quotas after the load, in milliseconds.
const CLEANUP_MS: u64 = 1_000;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SecurityOperatorPlan {
    /// The number of brokers.
    pub brokers: u64,
    /// The approximate time between changes, in milliseconds.
    pub every_ms: u64,
    /// The ids of the clients that log in. No other client gets a quota.
    pub client_ids: Vec<String>,
    /// The lowest quota, in bytes a second. The highest is twenty times that.
    pub least_rate: u64,
}

/// The operator.
pub struct SecurityOperator {
    plan: SecurityOperatorPlan,
    asked: PendingRequests<()>,
    /// The entities and types of the quotas that were set and not removed.
    quotas: Vec<(Vec<EntityData>, &'static str)>,
}

impl SecurityOperator {
    /// Creates an operator who follows the plan.
    pub fn new(plan: SecurityOperatorPlan) -> SecurityOperator {
        SecurityOperator { plan, asked: PendingRequests::new(), quotas: Vec::new() }
    }

    fn ask(&mut self, env: &mut Env<'_>, request: Request) {
        if self.asked.open().len() < MAX_PENDING {
            let broker = BrokerId(1 + env.rng.below(self.plan.brokers) as i32);
            self.asked.ask(env, (), Target::Broker(broker), request);
        }
    }

    fn draw_quota_change(&mut self, rng: &mut Rng) -> Request {
        let is_new = rng.below(6) >= self.quotas.len() as u64;
        let (entity, key) = match is_new {
            true => {
                (self.draw_entity(rng), rng.pick(&["producer_byte_rate", "consumer_byte_rate"]))
            }
            false => self.quotas.swap_remove(rng.below(self.quotas.len() as u64) as usize),
        };

        let remove = !is_new && rng.percent(60);
        if !remove {
            self.quotas.push((entity.clone(), key));
        }

        let value = between(rng, self.plan.least_rate, 20 * self.plan.least_rate) as f64;
        let change = QuotaChange { entity, ops: vec![QuotaOp { key: key.into(), value, remove }] };
        AlterClientQuotasRequest { entries: vec![change], validate_only: false }.into()
    }

    fn draw_entity(&self, rng: &mut Rng) -> Vec<EntityData> {
        let part = |kind: &str, name: Option<&str>| EntityData {
            entity_type: kind.into(),
            entity_name: name.map(Into::into),
        };
        let ids = &self.plan.client_ids;
        let user = part("user", Some(rng.pick(&USERS)));
        let client_id = part("client-id", Some(&ids[rng.below(ids.len() as u64) as usize]));

        match rng.below(7) {
            0 => vec![user, client_id],
            1 => vec![user, part("client-id", None)],
            2 => vec![part("user", None), client_id],
            3 => vec![client_id],
            _ => vec![user],
        }
    }
}

/// Returns a request that sets or deletes one password of each user.
fn draw_password_changes(rng: &mut Rng) -> Request {
    let mut request = AlterUserScramCredentialsRequest::default();

    for user in USERS {
        let scram = rng.pick(&Scram::ALL);
        let password = match rng.below(8) {
            0 => {
                request
                    .deletions
                    .push(ScramCredentialDeletion { name: user.into(), mechanism: scram as i8 });
                continue;
            }
            1 => accounts::other_password(user),
            _ => accounts::usual_password(user),
        };

        request.upsertions.push(ScramCredentialUpsertion {
            name: user.into(),
            mechanism: scram as i8,
            iterations: *ITERATIONS.start(),
            salt: accounts::salt(&password).into(),
            salted_password: accounts::salted(scram, &password).into(),
        });
    }
    request.into()
}

fn removal(listed: EntryData) -> QuotaChange {
    let ops =
        listed.values.into_iter().map(|quota| QuotaOp { key: quota.key, value: 0.0, remove: true });

    QuotaChange { entity: listed.entity, ops: ops.collect() }
}

impl Workload for SecurityOperator {
    fn kind(&self) -> &'static str {
        "security operator"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.tick(env);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            self.ask(env, DescribeClientQuotasRequest::default().into());
            return env.tick_about_ms(CLEANUP_MS);
        }

        let passwords = draw_password_changes(env.rng);
        self.ask(env, passwords);

        let quota = self.draw_quota_change(env.rng);
        self.ask(env, quota);

        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        self.asked.answered(tag);

        if let Ok(Response::DescribeClientQuotas(listed)) = result {
            let entries: Vec<QuotaChange> =
                listed.entries.into_iter().flatten().map(removal).collect();
            if !entries.is_empty() {
                self.ask(env, AlterClientQuotasRequest { entries, validate_only: false }.into());
            }
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    /// Nothing waits for the operator, who goes on until the other clients have finished.
    fn is_at_rest(&self) -> bool {
        true
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
