//! Share sessions: the partitions that a member reads from this broker. A session and its locks end
//! with its connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_protocol::ids::{ConnId, LogId};
use quipu_protocol::wire::ErrorCode;

/// The epochs with which a session is opened and closed.
pub(crate) const OPENS: i32 = 0;
pub(crate) const CLOSES: i32 = -1;
/// The most partitions in all sessions together.
const MAX_PARTITIONS: usize = 200_000;

/// The id of a session in this run of the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId(pub(super) u64);

/// A session.
#[derive(Debug)]
pub(crate) struct Session {
    pub group: Arc<str>,
    member: String,
    conn: ConnId,
    /// The epoch of its next request.
    epoch: i32,
    /// The partitions, each with the error that the member was told last.
    partitions: BTreeMap<LogId, ErrorCode>,
    /// The partitions in which it may hold locks, also forgotten ones.
    pub locked: BTreeSet<LogId>,
    /// The number of its newest request.
    pub request: u64,
}

impl Session {
    /// Returns the partitions. Another one is the first in each request, so that none starves.
    pub(crate) fn in_turn(&self) -> Vec<LogId> {
        let mut all: Vec<LogId> = self.partitions.keys().copied().collect();
        all.rotate_left(
            quipu_protocol::mix::mix(self.request) as usize % self.partitions.len().max(1),
        );
        all
    }

    /// Notes the error of a partition, and returns whether it differs from the last one.
    pub(crate) fn is_news(&mut self, log: LogId, error: ErrorCode) -> bool {
        self.partitions.get_mut(&log).is_some_and(|sent| std::mem::replace(sent, error) != error)
    }
}

/// All sessions of a broker.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    last: u64,
    by_id: BTreeMap<SessionId, Session>,
    by_member: BTreeMap<(Arc<str>, String), SessionId>,
    partitions: usize,
}

impl Sessions {
    /// Finds or opens the session of a request, and advances its epoch. A member that opens its
    /// session again keeps its locks.
    pub(crate) fn take_up(
        &mut self,
        conn: ConnId,
        group: &str,
        member: &str,
        epoch: i32,
        most: usize,
    ) -> Result<SessionId, ErrorCode> {
        let name = (Arc::from(group), member.to_owned());
        let id = match self.by_member.get(&name) {
            Some(id) => *id,
            None if epoch != OPENS => return Err(ErrorCode::SHARE_SESSION_NOT_FOUND),
            None if self.by_id.len() >= most => return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED),
            None => {
                self.last += 1;
                *self.by_member.entry(name.clone()).or_insert(SessionId(self.last))
            }
        };

        let (group, member) = name;
        let (partitions, locked, request) = Default::default();
        let session = self.by_id.entry(id).or_insert(Session {
            group,
            member,
            conn,
            epoch,
            partitions,
            locked,
            request,
        });

        if epoch == OPENS {
            self.partitions -= std::mem::take(&mut session.partitions).len();
            session.conn = conn;
        } else if epoch != CLOSES && epoch != session.epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }

        session.epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(id)
    }

    /// Adds and removes partitions. Returns those that are new.
    pub(crate) fn update(
        &mut self,
        id: SessionId,
        named: impl Iterator<Item = LogId>,
        forgotten: impl Iterator<Item = LogId>,
    ) -> Result<BTreeSet<LogId>, ErrorCode> {
        let own =
            &mut self.by_id.get_mut(&id).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?.partitions;
        let new: BTreeSet<LogId> = named.filter(|log| !own.contains_key(log)).collect();
        if self.partitions + new.len() > MAX_PARTITIONS {
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }

        own.extend(new.iter().map(|log| (*log, ErrorCode::NONE)));
        self.partitions =
            self.partitions + new.len() - forgotten.filter(|log| own.remove(log).is_some()).count();
        Ok(new)
    }

    pub(crate) fn get_mut(&mut self, id: SessionId) -> Option<&mut Session> {
        self.by_id.get_mut(&id)
    }

    /// Returns the sessions that were opened on a connection.
    pub(crate) fn of(&self, conn: ConnId) -> Vec<SessionId> {
        self.by_id.iter().filter(|(_, session)| session.conn == conn).map(|(id, _)| *id).collect()
    }

    pub(crate) fn close(&mut self, id: SessionId) -> Option<Session> {
        let session = self.by_id.remove(&id)?;
        self.by_member.remove(&(session.group.clone(), session.member.clone()));
        self.partitions -= session.partitions.len();
        Some(session)
    }
}
