//! ShareFetch and ShareAcknowledge: their sessions and their acknowledgements.

use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::api::fetch_topics::FetchTopics;
use crate::broker::authorization::refusals::refusal;
use crate::broker::cluster::Cluster;
use crate::broker::shares::state::{Alarm, Key, Shares, Waiting, Wants};
use crate::broker::step_context::StepContext;
use crate::caller::{Caller, Client};
use crate::cluster::api_error::ApiError;
use crate::config::consumer_groups::ShareRules;
use crate::group::{MAX_ID_BYTES, MAX_SHARE_ID_BYTES};
use crate::ids::{ConnId, LeaderEpoch, LogId};
use crate::security::acl::{Operation, ResourceType};
use crate::share::in_flight::are_valid;
use crate::share::sessions::{CLOSES, OPENS, SessionId};
use crate::wire::messages::share_acknowledge::ShareAcknowledgeRequest;
use crate::wire::messages::share_fetch::{AcknowledgementBatch, ShareFetchRequest};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ErrorCode, Request};

/// The longest that a fetch waits for records.
const MAX_WAIT_MS: i32 = 30_000;
/// The most bytes of a response, unless its first batch has more.
const MAX_BYTES: i32 = 1 << 20;
/// `share.acquire.mode=record_limit` (KIP-1206).
const RECORD_LIMIT: i8 = 1;

impl Cluster {
    pub(super) fn share_rules(&self, group: &str) -> ShareRules {
        self.config.groups.consumer.share_rules(self.image().group_configs().get(group))
    }
}

impl Broker {
    /// Handles ShareAcknowledge as a fetch of nothing.
    pub(crate) fn share_acknowledge(
        &mut self,
        step: &mut StepContext,
        asker: (Caller, &Arc<Client>),
        request: ShareAcknowledgeRequest,
    ) {
        let ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch,
            is_renew_ack,
            topics,
        } = request;
        let fetch = ShareFetchRequest {
            group_id,
            member_id,
            share_session_epoch,
            is_renew_ack,
            topics,
            ..Default::default()
        };
        if let Err((code, why)) = self.share_request(step, asker, &fetch, false) {
            step.reply(asker.0, refusal(&ShareAcknowledgeRequest::default().into(), code, &why));
        }
    }

    /// Handles ShareFetch.
    pub(crate) fn share_fetch(
        &mut self,
        step: &mut StepContext,
        asker: (Caller, &Arc<Client>),
        request: ShareFetchRequest,
    ) {
        if let Err((code, why)) = self.share_request(step, asker, &request, true) {
            step.reply(asker.0, refusal(&Request::ShareFetch(request), code, &why));
        }
    }

    fn share_request(
        &mut self,
        step: &mut StepContext,
        (to, from): (Caller, &Arc<Client>),
        r: &ShareFetchRequest,
        is_fetch: bool,
    ) -> Result<(), ApiError> {
        let id = self.shares.take_up(&self.cluster, to.conn, r, is_fetch)?;
        let number = self.shares.next_number();
        let session = self.shares.sessions.get_mut(id).expect("it was just taken up");
        let group = session.group.clone();
        let earlier = std::mem::replace(&mut session.request, number);
        let fetches = !r.is_renew_ack
            && r.share_session_epoch != CLOSES
            && r.max_records.min(r.max_bytes) > 0;
        let logs = if fetches { session.in_turn() } else { Vec::new() };
        self.shares.stop_fetching(&self.cluster, step, earlier);
        let wants = Some(wants(r, self.cluster.config.fetch_max_bytes));
        let from = Arc::clone(from);
        let (parts, unstored) = Default::default();
        self.shares.requests.insert(
            number,
            Waiting {
                to,
                from,
                group: group.clone(),
                session: id,
                is_fetch,
                wants,
                logs,
                parts,
                unstored,
            },
        );
        for (log, batches) in named(r) {
            let result =
                self.acknowledge(step, number, &(log, group.clone()), (batches, r.is_renew_ack));
            let part =
                self.shares.requests.get_mut(&number).expect("it is not answered yet").part(log);
            if let Err((code, why)) = result {
                (part.acknowledge_error_code, part.acknowledge_error_message) =
                    (code, Some(why.into()));
            }
        }
        if r.share_session_epoch == CLOSES {
            self.shares.close_session(&self.cluster, id);
        }
        self.shares.alarms.set(
            Alarm::Request(number),
            step.now.mono.after_ms(r.max_wait_ms.clamp(0, MAX_WAIT_MS).into()),
        );
        self.acquire(step, number, None);
        if r.max_wait_ms <= 0 || !fetches {
            self.shares.stop_fetching(&self.cluster, step, number);
        }
        Ok(())
    }

    fn acknowledge(
        &mut self,
        step: &mut StepContext,
        number: u64,
        key: &Key,
        (batches, renews): (&[AcknowledgementBatch], bool),
    ) -> Result<(), (ErrorCode, &'static str)> {
        if batches.is_empty() {
            return Ok(());
        }
        let rules = self.cluster.share_rules(&key.1);
        let Waiting { session, from, .. } = &self.shares.requests[&number];
        let session = *session;
        let from = Arc::clone(from);
        if !are_valid(batches, renews && rules.renews) {
            let why = "Acknowledgements must be in order and of known types. Renewals need \
                       share.renew.acknowledge.enable.";
            return Err((ErrorCode::INVALID_REQUEST, why));
        }
        self.check_share_log(step, &from, key.0).map_err(|code| (code, code.message()))?;
        let records = self.shares.records(key).ok_or(ErrorCode::INVALID_RECORD_STATE);
        let why = "The member does not hold these records. If it needs more time, raise \
                   share.record.lock.duration.ms.";
        records
            .and_then(|records| records.acknowledge(session, batches, step.now.mono, &rules))
            .map_err(|code| (code, why))?;
        self.shares.await_storage(number, key, true);
        Ok(())
    }

    /// Checks that a client may read a partition here now, and returns its leader epoch.
    pub(super) fn check_share_log(
        &mut self,
        step: &mut StepContext,
        from: &Client,
        log: LogId,
    ) -> Result<LeaderEpoch, ErrorCode> {
        let by_id = VersionFlags { fetch_topic_ids: true, ..VersionFlags::default() };
        let (_, refused) = FetchTopics::of(&self.cluster, step, from, by_id).find(("", log.topic));
        if let (Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED), Some(topic)) =
            (refused, self.cluster.image().topic_by_id(log.topic))
        {
            let what = crate::broker::authorization::check::denial(
                Operation::Read,
                ResourceType::Topic,
                &topic.name,
            );
            self.audit_log.denied(step, &(what + ": ShareFetch"), from);
        }
        refused.map_or(Ok(()), Err)?;
        self.logs
            .usable(&self.cluster, log)
            .map(|partition| partition.epoch)
            .map_err(|(code, _)| code)
    }
}

impl Shares {
    /// Validates a request, and brings its session up to date.
    fn take_up(
        &mut self,
        cluster: &Cluster,
        conn: ConnId,
        r: &ShareFetchRequest,
        is_fetch: bool,
    ) -> Result<SessionId, ApiError> {
        let (group, member) = validate(r, is_fetch)?;
        let id = self
            .sessions
            .take_up(
                conn,
                group,
                member,
                r.share_session_epoch,
                cluster.config.groups.share.max_sessions,
            )
            .map_err(explained)?;
        let forgotten = r.forgotten_topics_data.iter().flat_map(|t| {
            t.partitions.iter().map(|&partition| LogId { topic: t.topic_id, partition })
        });
        for log in self
            .sessions
            .update(id, named(r).map(|(log, _)| log).filter(|_| is_fetch), forgotten)
            .map_err(explained)?
        {
            // An operator may have reset the group while it was empty. A write finds that out.
            self.records(&(log, group.into())).into_iter().for_each(|records| records.version += 1);
        }
        Ok(id)
    }

    fn close_session(&mut self, cluster: &Cluster, id: SessionId) {
        let Some(session) = self.sessions.close(id) else { return };
        let rules = cluster.share_rules(&session.group);
        for log in session.locked {
            self.records(&(log, session.group.clone()))
                .into_iter()
                .for_each(|records| records.unlock(&rules, |by, _| by == id));
        }
    }

    /// Drops the requests of a closed connection, and releases the records of its sessions.
    pub(crate) fn gone(&mut self, cluster: &Cluster, conn: ConnId) {
        self.sessions.of(conn).into_iter().for_each(|id| self.close_session(cluster, id));
        let own: Vec<_> =
            self.requests.extract_if(.., |_, request| request.to.conn == conn).collect();
        own.iter().for_each(|(number, request)| self.forget(*number, request));
        // A change that is under way is completed, so that members stay out until then.
        self.offset_requests
            .values_mut()
            .for_each(|request| request.to = request.to.filter(|to| to.conn != conn));
    }
}

fn named(r: &ShareFetchRequest) -> impl Iterator<Item = (LogId, &[AcknowledgementBatch])> {
    r.topics.iter().flat_map(|t| {
        t.partitions.iter().map(|p| {
            (
                LogId { topic: t.topic_id, partition: p.partition_index },
                &p.acknowledgement_batches[..],
            )
        })
    })
}

/// Validates a request, and returns its group and its member.
fn validate(r: &ShareFetchRequest, is_fetch: bool) -> Result<(&str, &str), ApiError> {
    let [group, member] = [&r.group_id, &r.member_id].map(|id| id.as_deref().unwrap_or_default());
    if !(1..=MAX_SHARE_ID_BYTES).contains(&group.len())
        || !(1..=MAX_ID_BYTES).contains(&member.len())
    {
        return Err((
            ErrorCode::INVALID_REQUEST,
            format!(
                "GroupId must have 1 to {MAX_SHARE_ID_BYTES} bytes, and MemberId 1 to \
                 {MAX_ID_BYTES}."
            ),
        ));
    } else if r.share_session_epoch == OPENS && !is_fetch {
        return Err(explained(ErrorCode::INVALID_SHARE_SESSION_EPOCH));
    } else if r.share_session_epoch == OPENS && named(r).any(|(_, batches)| !batches.is_empty()) {
        return Err((
            ErrorCode::INVALID_REQUEST,
            "The first request of a session cannot acknowledge.".into(),
        ));
    }
    Ok((group, member))
}

fn explained(code: ErrorCode) -> ApiError {
    match code {
        ErrorCode::SHARE_SESSION_LIMIT_REACHED => {
            (code, "Raise group.share.max.share.sessions, or add brokers.".into())
        }
        _ => (code, code.message().into()),
    }
}

fn wants(r: &ShareFetchRequest, most_bytes: i32) -> Wants {
    let bytes = r.max_bytes.min(most_bytes).clamp(0, MAX_BYTES) as usize;
    Wants {
        records: r.max_records.into(),
        bytes,
        is_strict: r.share_acquire_mode == RECORD_LIMIT,
        has_some: false,
    }
}
