//! Fetch sessions (KIP-227): a client names its partitions once. After that, requests and responses
//! contain only changes.
//!
//! A session belongs to the principal that created it: nobody else can use it, end it or learn that
//! it exists. It outlives its connection, but is then the first to be evicted. A client without a
//! session names all partitions again. Clients do so when they are told that a session is unknown.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use quipu_protocol::ids::{ConnId, TopicId};
use quipu_protocol::mix::mix;
use quipu_protocol::time::{Instant, Now};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, PartitionData,
};

use crate::fetch::fetch_id::FetchId;

/// How long a session is protected from eviction by later ones, in milliseconds (Kafka:
/// `MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
const SAFE_MS: i64 = 120_000;

/// How much all sessions together may hold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// The most sessions.
    pub(crate) slots: usize,
    /// The most partitions.
    pub(crate) partitions: usize,
}

/// How the requests of a session name topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicNaming {
    ByName,
    ById,
}

/// The id of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId(i32);

/// The sender of a fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fetcher<'a> {
    pub(crate) conn: ConnId,
    /// The authenticated user, if there is one.
    pub(crate) user: Option<&'a str>,
}

/// All fetch sessions.
#[derive(Debug, Default)]
pub(crate) struct FetchSessions {
    /// The number of ids that were drawn.
    drawn: u64,
    sessions: BTreeMap<SessionId, Session>,
    /// The number of partitions in all sessions.
    partitions: usize,
    /// The parked fetch of the session that was just evicted.
    evicted: Option<FetchId>,
}

/// The fetch session of one client.
#[derive(Debug)]
pub(crate) struct Session {
    user: Option<String>,
    /// The connection of the last fetch, while it is open.
    conn: Option<ConnId>,
    /// The session epoch of the next fetch.
    epoch: i32,
    naming: TopicNaming,
    partitions: BTreeMap<SessionPartition, Known>,
    /// The last partition that had records. The next response starts with the partition after it,
    /// so that each gets its turn.
    served: Option<SessionPartition>,
    begun: Instant,
    used: Instant,
    /// The session's parked fetch.
    parked: Option<FetchId>,
}

/// A partition as the client names it: by the id of the topic or by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionPartition {
    pub(crate) topic_id: TopicId,
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
}

/// The client's last request for a partition, and what it was told.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) asked: FetchPartition,
    pub(crate) last_sent: LastSent,
}

/// What a client was last told about a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LastSent {
    /// Nothing, or an error.
    #[default]
    Nothing,
    /// The high watermark and the log start offset.
    Marks(i64, i64),
}

impl LastSent {
    fn by(data: &PartitionData) -> LastSent {
        match data.error_code {
            ErrorCode::NONE => LastSent::Marks(data.high_watermark, data.log_start_offset),
            _ => LastSent::Nothing,
        }
    }

    /// Returns whether a response contains something that the client does not know.
    pub(crate) fn is_changed(self, data: &PartitionData) -> bool {
        let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
        has_records
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.epoch >= 0
            || self != LastSent::by(data)
            || self == LastSent::Nothing
    }
}

impl Known {
    fn ask_again(&mut self, asked: FetchPartition) {
        // A failed read replaces a response after it was noted here. The client may have read on at
        // another leader.
        if asked.current_leader_epoch != self.asked.current_leader_epoch {
            self.last_sent = LastSent::Nothing;
        }
        self.asked = asked;
    }
}

impl Session {
    /// Applies the partitions that a fetch adds, changes and removes. Returns the change in the
    /// number of partitions.
    fn amend(&mut self, request: &mut FetchRequest) -> isize {
        let before = self.partitions.len() as isize;
        for topic in std::mem::take(&mut request.topics) {
            let name: Arc<str> = topic.topic.into();
            for asked in topic.partitions {
                let place = SessionPartition {
                    topic_id: topic.topic_id,
                    topic: name.clone(),
                    partition: asked.partition,
                };

                let known = self.partitions.entry(place);
                known
                    .and_modify(|known| known.ask_again(asked.clone()))
                    .or_insert(Known { asked, last_sent: LastSent::Nothing });
            }
        }

        for topic in std::mem::take(&mut request.forgotten_topics_data) {
            let name: Arc<str> = topic.topic.into();
            for partition in topic.partitions {
                let place =
                    SessionPartition { topic_id: topic.topic_id, topic: name.clone(), partition };
                self.partitions.remove(&place);
            }
        }

        self.partitions.len() as isize - before
    }

    /// Returns the partitions in the order in which they are served.
    pub(crate) fn in_turn(&self) -> impl Iterator<Item = (&SessionPartition, &Known)> {
        let (behind, up_to) = match &self.served {
            Some(served) => (Bound::Excluded(served), Some(served)),
            None => (Bound::Unbounded, None),
        };
        let rest = up_to.map(|served| self.partitions.range(..=served)).into_iter().flatten();
        self.partitions.range::<SessionPartition, _>((behind, Bound::Unbounded)).chain(rest)
    }
}

impl FetchSessions {
    /// Returns the session of a fetch: an existing one, or a new one if there is room. The
    /// partitions in the request move into the session. `None` if there is no session: then the
    /// request names all partitions.
    ///
    /// # Errors
    /// Returns the error code on which the client names all partitions again.
    pub(crate) fn take_up(
        &mut self,
        now: Now,
        from: Fetcher<'_>,
        request: &mut FetchRequest,
        naming: TopicNaming,
        room: Room,
    ) -> Result<Option<SessionId>, ErrorCode> {
        let named = self.find(from, request.session_id);

        // The client wants no session, or a new one: the session that it names ends.
        if let (Some(id), -1 | 0) = (named, request.session_epoch) {
            self.end(id);
        }

        match request.session_epoch {
            -1 => Ok(None),
            0 => Ok(self.begin(now, from, request, naming, room)),
            _ => {
                let id = named.ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
                self.go_on(now.mono, id, from.conn, request, naming, room)
            }
        }
    }

    /// Returns the session with this id, if it belongs to the sender.
    fn find(&self, from: Fetcher<'_>, id: i32) -> Option<SessionId> {
        let session = self.sessions.get(&SessionId(id))?;
        (session.user.as_deref() == from.user).then_some(SessionId(id))
    }

    /// Draws an id that is free. After a restart, a client must not meet another's session under
    /// the id that it remembers.
    fn draw_id(&mut self, now: Now) -> SessionId {
        loop {
            self.drawn += 1;
            let id = SessionId(mix(mix(now.wall.0 as u64) ^ self.drawn) as i32 & i32::MAX);

            if id.0 != 0 && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }

    fn begin(
        &mut self,
        now: Now,
        from: Fetcher<'_>,
        request: &mut FetchRequest,
        naming: TopicNaming,
        room: Room,
    ) -> Option<SessionId> {
        let count = request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
        if count == 0 || !self.make_room(now.mono, count, room) {
            return None;
        }

        let id = self.draw_id(now);
        let mut session = Session {
            user: from.user.map(str::to_owned),
            conn: Some(from.conn),
            epoch: 1,
            naming,
            partitions: BTreeMap::new(),
            served: None,
            begun: now.mono,
            used: now.mono,
            parked: None,
        };

        session.amend(request);
        self.partitions += session.partitions.len();
        self.sessions.insert(id, session);
        Some(id)
    }

    /// Returns whether there is room for a session with `count` partitions. Evicts the sessions
    /// without a connection; then one that was not used for a long time, or an old one with fewer
    /// partitions (Kafka: `FetchSessionCache.tryEvict`).
    fn make_room(&mut self, now: Instant, count: usize, room: Room) -> bool {
        let fits = |all: &FetchSessions| {
            all.sessions.len() < room.slots
                && all.partitions.saturating_add(count) <= room.partitions
        };
        if !fits(self) {
            let closed = self.sessions.extract_if(.., |_, session| session.conn.is_none());
            self.partitions -= closed.map(|(_, session)| session.partitions.len()).sum::<usize>();
        }
        if fits(self) || room.slots == 0 {
            return room.slots > 0;
        }

        let safe = |since: Instant| now < since.after_ms(SAFE_MS);
        let idle = self.sessions.iter().min_by_key(|(_, s)| s.used).filter(|(_, s)| !safe(s.used));
        let small = || {
            self.sessions
                .iter()
                .filter(|(_, s)| !safe(s.begun))
                .min_by_key(|(_, s)| s.partitions.len())
        };

        let gives_way =
            idle.or_else(|| small().filter(|(_, s)| s.partitions.len() < count)).map(|(id, _)| *id);
        if let Some(id) = gives_way {
            self.evicted = self.sessions[&id].parked;
            self.end(id);
        }

        fits(self)
    }

    fn go_on(
        &mut self,
        now: Instant,
        id: SessionId,
        conn: ConnId,
        request: &mut FetchRequest,
        naming: TopicNaming,
        room: Room,
    ) -> Result<Option<SessionId>, ErrorCode> {
        let epoch = request.session_epoch;
        let session = self.sessions.get_mut(&id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        if session.epoch != epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.naming != naming {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }

        session.epoch = if epoch == i32::MAX { 1 } else { epoch + 1 };
        session.used = now;
        if session.conn.replace(conn) != Some(conn) {
            // The last response may have been lost with its connection.
            session.partitions.values_mut().for_each(|known| known.last_sent = LastSent::Nothing);
        }

        let more = session.amend(request);
        self.partitions = self.partitions.saturating_add_signed(more);

        if session.partitions.is_empty() || self.partitions > room.partitions {
            let is_empty = session.partitions.is_empty();
            self.end(id);
            // A client whose session exceeds the limit names all partitions again, and gets no
            // session for them.
            return if is_empty { Ok(None) } else { Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND) };
        }

        Ok(Some(id))
    }

    /// Returns a session, if it exists.
    pub(crate) fn get(&self, id: SessionId) -> Option<&Session> {
        self.sessions.get(&id)
    }

    /// Returns the parked fetch of a session of this sender.
    pub(crate) fn waiting(&self, from: Fetcher<'_>, id: i32) -> Option<FetchId> {
        self.sessions[&self.find(from, id)?].parked
    }

    /// Takes the parked fetch whose session [`FetchSessions::take_up`] has evicted. Its partitions
    /// are no longer known.
    pub(crate) fn take_evicted(&mut self) -> Option<FetchId> {
        self.evicted.take()
    }

    /// Sets or clears the parked fetch of a session.
    pub(crate) fn parks(&mut self, id: Option<SessionId>, fetch: Option<FetchId>) {
        if let Some(session) = id.and_then(|id| self.sessions.get_mut(&id)) {
            session.parked = fetch;
        }
    }

    /// Remembers what a response tells the client. Returns the session id, or 0 if the session has
    /// ended.
    pub(crate) fn response_sent(&mut self, id: SessionId, response: &FetchResponse) -> i32 {
        let Some(session) = self.sessions.get_mut(&id) else { return 0 };
        for topic in &response.responses {
            let mut place = SessionPartition {
                topic_id: topic.topic_id,
                topic: topic.topic.as_str().into(),
                partition: 0,
            };

            for data in &topic.partitions {
                place.partition = data.partition_index;
                if let Some(known) = session.partitions.get_mut(&place) {
                    known.last_sent = LastSent::by(data);
                }
                if data.records.as_ref().is_some_and(|records| !records.is_empty()) {
                    session.served = Some(place.clone());
                }
            }
        }

        id.0
    }

    /// Notes that a connection is closed. The sessions are at most
    /// `max.incremental.fetch.session.cache.slots`.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        for session in self.sessions.values_mut() {
            session.conn.take_if(|own| *own == conn);
        }
    }

    fn end(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.remove(&id) {
            self.partitions -= session.partitions.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::time::Timestamp;
    use quipu_protocol::wire::messages::fetch::FetchTopic;

    use super::*;

    fn fetch(
        sessions: &mut FetchSessions,
        user: &str,
        session_id: i32,
        session_epoch: i32,
    ) -> Result<Option<SessionId>, ErrorCode> {
        let topic =
            FetchTopic { partitions: vec![FetchPartition::default()], ..Default::default() };
        let mut request =
            FetchRequest { session_id, session_epoch, topics: vec![topic], ..Default::default() };
        let now = Now { mono: Instant::default(), wall: Timestamp(1) };
        let from = Fetcher { conn: ConnId(1), user: Some(user) };
        let room = Room { slots: 10, partitions: 10 };

        sessions.take_up(now, from, &mut request, TopicNaming::ByName, room)
    }

    #[test]
    fn session_belongs_to_its_principal() {
        let sessions = &mut FetchSessions::default();
        let id = fetch(sessions, "alice", 0, 0).unwrap().unwrap();

        assert_eq!(fetch(sessions, "bob", id.0, 1), Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(fetch(sessions, "bob", id.0, -1), Ok(None));
        assert_eq!(fetch(sessions, "alice", id.0, 1), Ok(Some(id)));
    }
}
