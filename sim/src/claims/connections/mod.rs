//! The claims about the connections of one broker's process: logins and quotas. They use that
//! broker's monotonic clock and its committed metadata, which M6 compares with the metadata log.

mod login_messages;
mod passwords_decide;
mod quota_ledger;
mod quotas_bound_clients;
pub(crate) mod requests_need_a_login;
#[cfg(test)]
mod testing;
mod throttles_need_a_cause;

use bytes::Bytes;
use quipu_base::caller::Client;
use quipu_base::sasl::FrameAction;
use quipu_base::security::state::SecurityState;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;

use super::load::Named;

/// What happens on a connection.
pub(crate) enum Traffic<'a> {
    /// A listener with SASL has accepted it. A login lasts `reauth_ms`, or for ever if that is 0.
    Secured { reauth_ms: u64 },
    /// Its SASL session has decided about a frame.
    Checked { frame: &'a Bytes, step: &'a FrameAction },
    /// A request for the machine was read, and waits so long for its quota.
    Read { client: &'a Client, frame: &'a Bytes, wait_ms: i32 },
    /// The request that was read last reaches the machine.
    Admitted,
    /// A response is sent, and mutes the connection for so long.
    Sent { client: &'a Client, response: &'a Response, throttle_ms: i32 },
}

/// Where and when traffic happens.
pub(crate) struct Spot<'a> {
    pub(crate) conn: ConnId,
    pub(crate) now: Instant,
    /// The passwords and quotas in the broker's metadata.
    pub(crate) security: &'a SecurityState,
    /// Whether the broker serves clients. While it starts or stops, it need not apply its quotas.
    pub(crate) is_ready: bool,
}

/// What a claim finds in traffic that does not break it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// Nothing that counts for the claim's share of the seeds.
    Nothing,
    /// The claim has applied, and holds.
    Holds,
}

/// A claim about connections.
pub(crate) trait ConnectionClaim {
    /// Returns its id and its text.
    fn name(&self) -> Named;
    /// Checks the next traffic. An error says what happened.
    fn check(&mut self, spot: &Spot<'_>, traffic: &Traffic<'_>) -> Result<Finding, String>;
}

/// Returns all claims for a process whose clients may use the quota of `window_ms` at once.
pub(crate) fn all(window_ms: u64) -> Vec<Box<dyn ConnectionClaim>> {
    vec![
        Box::new(requests_need_a_login::RequestsNeedALogin::default()),
        Box::new(passwords_decide::PasswordsDecide::default()),
        Box::new(quotas_bound_clients::QuotasBoundClients::new(window_ms)),
        Box::new(throttles_need_a_cause::ThrottlesNeedACause::new(window_ms)),
    ]
}
