//! Routes the requests about ACLs, SCRAM users, quotas and delegation tokens, and commits and logs
//! their changes.

use crate::broker::api::{acls, client_quotas, delegation_tokens, scram_credentials};
use crate::broker::audit_log::by;
use crate::broker::authorization::refusals::refusal;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Client, Effect, Note};
use crate::broker::logs::Logs;
use crate::broker::membership::forwarding::is_controllers;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::ids::base64;
use crate::security::initial_users;
use crate::security::state::SecurityRecord;
use crate::wire::{ErrorCode, Request as Api, Response};

impl Cluster {
    /// Handles a request about security.
    pub(crate) fn security_request(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        (to, from): (Caller, &Client),
        api: &Api,
    ) {
        let mut records = Vec::new();
        let decided = self
            .check_available(api)
            .and_then(|()| self.decide_security(step, from, api, &mut records));
        let response = match decided {
            Ok(response) if is_controllers(api) => response,
            Ok(response) => return step.reply(to, response),
            Err((code, why)) => return step.reply(to, refusal(api, code, &why)),
        };
        // These lines have no limit, so that no flood of others can hide them.
        step.out.extend(
            records
                .iter()
                .map(|record| Effect::Note(Note::Audit(format!("{record} {}", by(from))))),
        );
        self.decide_and_answer(
            logs,
            step,
            records.into_iter().map(MetadataRecord::Security).collect(),
            to,
            response,
        );
    }

    fn can_store_security(&self) -> bool {
        self.is_alone() || self.controller.draft().level() >= FeatureLevel::SECURITY
    }

    fn check_available(&self, api: &Api) -> Result<(), ApiError> {
        let is_open = !self.config.security.has_authorizer;
        // Scripts look for Kafka's words about the authorizer.
        let (code, why) = match api {
            Api::DescribeAcls(_) if is_open => {
                (ErrorCode::SECURITY_DISABLED, "No Authorizer is configured on the broker")
            }
            Api::CreateAcls(_) | Api::DeleteAcls(_) if is_open => {
                (ErrorCode::SECURITY_DISABLED, "No Authorizer is configured.")
            }
            // On a listener with SASL, the connection answers these itself.
            Api::SaslHandshake(_) | Api::SaslAuthenticate(_) => (
                ErrorCode::ILLEGAL_SASL_STATE,
                "This listener does not use SASL; correct security.protocol of the client.",
            ),
            _ if is_controllers(api) && !self.can_store_security() => (
                ErrorCode::UNSUPPORTED_VERSION,
                "Not all brokers support this yet; finish the upgrade first.",
            ),
            _ => return Ok(()),
        };
        Err((code, why.into()))
    }

    fn decide_security(
        &mut self,
        step: &StepContext,
        from: &Client,
        api: &Api,
        records: &mut Vec<SecurityRecord>,
    ) -> Result<Response, ApiError> {
        let new_id = matches!(api, Api::CreateDelegationToken(_))
            .then(|| base64::encode16(&self.draw_bytes()));
        let state =
            if is_controllers(api) { self.controller.draft() } else { self.image() }.security();
        let tokens =
            || delegation_tokens::Tokens::open(state, &self.config.security, from, step.now.wall);
        Ok(match api {
            Api::DescribeAcls(r) => acls::describe(&state.acls, r)?.into(),
            Api::CreateAcls(r) => acls::create(&state.acls, r, records)?.into(),
            Api::DeleteAcls(r) => acls::delete(&state.acls, r, records)?.into(),
            Api::DescribeClientQuotas(r) => client_quotas::describe(&state.quotas, r)?.into(),
            Api::AlterClientQuotas(r) => client_quotas::alter(&state.quotas, r, records)?.into(),
            Api::DescribeUserScramCredentials(r) => scram_credentials::describe(state, r).into(),
            Api::AlterUserScramCredentials(r) => {
                scram_credentials::alter(state, r, records)?.into()
            }
            Api::CreateDelegationToken(r) => {
                tokens()?.create(new_id.unwrap_or_default(), r, records)?.into()
            }
            Api::RenewDelegationToken(r) => tokens()?.renew(r, records)?.into(),
            Api::ExpireDelegationToken(r) => tokens()?.expire(r, records)?.into(),
            Api::DescribeDelegationToken(r) => tokens()?.describe(r, &self.access(from)).into(),
            other => unreachable!("{} is not about security", other.key()),
        })
    }

    fn draw_bytes(&mut self) -> [u8; 16] {
        (u128::from(self.draw()) << 64 | u128::from(self.draw())).to_be_bytes()
    }

    /// Creates `quipu.scram.initial.users`, as the active controller of a cluster that has never
    /// had a SCRAM user.
    pub(crate) fn create_initial_users(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let is_due = self.can_store_security() && !self.controller.draft().security().had_users;
        let Some(list) = self.config.security.initial_users.clone().filter(|_| is_due) else {
            return;
        };
        let users = match initial_users::parse(&list.0, &self.draw_bytes()) {
            Ok(users) => users,
            Err(why) => return step.warn(format!("quipu.scram.initial.users: {why}")),
        };
        let records = users.into_iter().map(|user| {
            let credential = user.scram.credential(&user.salted, &user.salt, user.iterations);
            let record = SecurityRecord::CredentialSet(user.name, user.scram, Some(credential));
            step.out
                .push(Effect::Note(Note::Audit(format!("{record} by quipu.scram.initial.users"))));
            MetadataRecord::Security(record)
        });
        let records = records.collect();
        self.decide(logs, step, records);
    }
}
