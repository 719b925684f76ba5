//! ShareFetch and ShareAcknowledge: their sessions and their acknowledgements.

use std::sync::Arc;

use quipu_base::caller::ReplyTo;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::ids::{ConnId, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::share_fetch::{AcknowledgementBatch, ShareFetchRequest};
use quipu_protocol::wire::{ErrorCode, Response};

use crate::group::{MAX_ID_BYTES, MAX_SHARE_ID_BYTES};
use crate::runtime::node::{Node, Requester};
use crate::share::in_flight::are_valid;
use crate::share::sessions::{CLOSES, OPENS, SessionId};
use crate::share_partitions::acquire;
use crate::share_partitions::{Alarm, Change, Key, ShareApi, ShareRequest, Shares, Wants};

/// The longest that a fetch waits for records.
const MAX_WAIT_MS: i32 = 30_000;

/// The most bytes of a response, unless its first batch has more.
const MAX_BYTES: i32 = 1 << 20;

/// `share.acquire.mode=record_limit` (KIP-1206).
const RECORD_LIMIT: i8 = 1;

impl Shares {
    /// Drops the requests of a closed connection, and releases the records of its sessions.
    pub(crate) fn gone(&mut self, metadata: &Metadata, now: Instant, conn: ConnId) {
        for (number, _) in self.refusals.extract_if(.., |_, (to, _)| to.is_on(conn)) {
            self.alarms.cancel(&Alarm::Refusal(number));
        }

        self.sessions.of(conn).into_iter().for_each(|id| self.close_session(metadata, now, id));
        let own: Vec<_> =
            self.requests.extract_if(.., |_, request| request.to.is_on(conn)).collect();
        own.iter().for_each(|(number, request)| self.forget(*number, request));

        // A change that is under way is completed, so that members stay out until then.
        self.offset_requests
            .values_mut()
            .for_each(|request| request.to = request.to.filter(|to| !to.is_on(conn)));
    }

    /// Refuses a fetch once its wait is over, or a session has ended. A client without a session asks
    /// again at once, and would keep a processor busy. Its connection bounds the requests that wait.
    pub(crate) fn refuse_later(
        &mut self,
        now: Instant,
        to: ReplyTo,
        wait_ms: i32,
        refusal: Response,
    ) {
        let number = self.next_number();

        self.refusals.insert(number, (to, refusal));
        self.alarms.set(Alarm::Refusal(number), now.after_ms(wait_ms.clamp(0, MAX_WAIT_MS).into()));
    }

    /// Sends a refusal whose wait is over.
    pub(crate) fn send_refusal(&mut self, node: &mut Node, number: u64) {
        if let Some((to, refusal)) = self.refusals.remove(&number) {
            node.reply(to, refusal);
        }
    }

    /// Validates a request, and brings its session up to date.
    fn take_up(
        &mut self,
        metadata: &Metadata,
        conn: ConnId,
        r: &ShareFetchRequest,
        api: ShareApi,
    ) -> Result<SessionId, ApiError> {
        let (group, member) = validate(r, api)?;
        let most = metadata.config().groups.share.max_sessions;
        let id = self
            .sessions
            .take_up(conn, group, member, r.share_session_epoch, most)
            .map_err(explained)?;

        let forgotten = r.forgotten_topics_data.iter().flat_map(|t| {
            t.partitions.iter().map(|&partition| LogId { topic: t.topic_id, partition })
        });
        let fetched = named(r).map(|(log, _)| log).filter(|_| api == ShareApi::Fetch);

        for log in self.sessions.update(id, fetched, forgotten).map_err(explained)? {
            // An operator may have reset the group while it was empty. A write finds that out.
            self.records(&(log, group.into())).into_iter().for_each(|records| records.version += 1);
        }

        Ok(id)
    }

    fn close_session(&mut self, metadata: &Metadata, now: Instant, id: SessionId) {
        let Some(session) = self.sessions.close(id) else { return };

        // The client that has waited longest for a session may ask again.
        let mut waits = self.refusals.keys().copied().map(Alarm::Refusal);
        if let Some(wait) = waits.find(|wait| !self.alarms.is_due(wait, now)) {
            self.alarms.set(wait, now);
        }

        let rules = metadata.share_rules(&session.group);
        for log in session.locked {
            self.records(&(log, session.group.clone()))
                .into_iter()
                .for_each(|records| records.unlock(&rules, |by, _| by == id));
        }
    }

    pub(crate) fn share_request(
        &mut self,
        node: &mut Node,
        from: &Requester,
        r: &ShareFetchRequest,
        api: ShareApi,
    ) -> Result<(), ApiError> {
        let id = self.take_up(node.metadata, from.to.connection(), r, api)?;
        let number = self.next_number();
        let session = self.sessions.get_mut(id).expect("it was just taken up");
        let group = session.group.clone();
        let earlier = std::mem::replace(&mut session.request, number);
        let fetches = !r.is_renew_ack
            && r.share_session_epoch != CLOSES
            && r.max_records.min(r.max_bytes) > 0;
        let logs = if fetches { session.in_turn() } else { Vec::new() };
        self.stop_fetching(node, earlier);
        let wants = Some(wants(r, node.metadata.config().fetch_max_bytes));

        let request = ShareRequest {
            to: from.to,
            from: Arc::clone(&from.client),
            group: group.clone(),
            session: id,
            api,
            wants,
            batch_size: batch_size(r),
            logs,
            parts: Default::default(),
            base_offsets: Default::default(),
            unstored: Default::default(),
        };
        self.requests.insert(number, request);

        for (log, batches) in named(r) {
            let key = (log, group.clone());

            let result = self.acknowledge(node, number, &key, batches, r.is_renew_ack);
            let part = self.requests.get_mut(&number).expect("it is not answered yet").part(log);

            if let Err((code, why)) = result {
                (part.acknowledge_error_code, part.acknowledge_error_message) =
                    (code, Some(why.into()));
            }
        }

        if r.share_session_epoch == CLOSES {
            self.close_session(node.metadata, node.step.now.mono, id);
        }

        let wait_ms = r.max_wait_ms.clamp(0, MAX_WAIT_MS);
        self.alarms.set(Alarm::Request(number), node.step.now.mono.after_ms(wait_ms.into()));
        self.acquire(node, number, None);
        if r.max_wait_ms <= 0 || !fetches {
            self.stop_fetching(node, number);
        }
        Ok(())
    }

    fn acknowledge(
        &mut self,
        node: &mut Node,
        number: u64,
        key: &Key,
        batches: &[AcknowledgementBatch],
        may_renew: bool,
    ) -> Result<(), (ErrorCode, &'static str)> {
        if batches.is_empty() {
            return Ok(());
        }

        let rules = node.metadata.share_rules(&key.1);
        let ShareRequest { session, from, .. } = &self.requests[&number];
        let session = *session;
        let from = Arc::clone(from);
        if !are_valid(batches, may_renew) {
            return Err((
                ErrorCode::INVALID_REQUEST,
                "Acknowledgements must be in order and of known types.",
            ));
        }
        if !are_valid(batches, rules.renews) {
            let why = "Renewals need share.renew.acknowledge.enable=true in the group's configs.";
            return Err((ErrorCode::INVALID_RECORD_STATE, why));
        }

        acquire::check_share_log(node, &from, key.0).map_err(|code| (code, code.message()))?;
        let records = self.records(key).ok_or(ErrorCode::INVALID_RECORD_STATE);
        let why = "The member does not hold these records. If it needs more time, raise \
                   share.record.lock.duration.ms.";

        records
            .and_then(|records| records.acknowledge(session, batches, node.step.now.mono, &rules))
            .map_err(|code| (code, why))?;
        self.await_storage(number, key, Change::Acknowledged);
        Ok(())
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
fn validate(r: &ShareFetchRequest, api: ShareApi) -> Result<(&str, &str), ApiError> {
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
    } else if r.share_session_epoch == OPENS && api != ShareApi::Fetch {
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

fn batch_size(r: &ShareFetchRequest) -> i64 {
    let is_set = r.batch_size > 0 && r.share_acquire_mode != RECORD_LIMIT;
    if is_set { r.batch_size.into() } else { i64::MAX }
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
