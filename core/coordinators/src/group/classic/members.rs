//! The members of a group: their protocols, the leader, and the member ids that are not used yet.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::group::context::Parked;
use crate::group::records::Id;

/// The current state of a member. This is soft state; the stored part is in the group's last
/// record.
#[derive(Debug, Default)]
pub(crate) struct Member {
    /// `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Id>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    /// The name and the metadata of each protocol that it supports, in its order of preference.
    pub protocols: Vec<(String, Bytes)>,
    /// Its first join is not complete, so it may not know its member id. Such a member times out
    /// even while its request waits.
    pub is_new: bool,
    /// Its waiting JoinGroup request, if it has joined the next generation.
    pub joining: Option<Parked>,
    /// Its waiting SyncGroup request.
    pub syncing: Option<Parked>,
    /// It has not requested its assignment of this generation yet.
    pub owes_sync: bool,
}

impl Member {
    /// Returns its metadata for a protocol, if it supports it.
    pub(crate) fn metadata(&self, protocol: Option<&str>) -> Option<&Bytes> {
        self.protocols
            .iter()
            .find(|(name, _)| Some(name.as_str()) == protocol)
            .map(|(_, metadata)| metadata)
    }

    /// Returns whether one of its requests is waiting here, so that missing heartbeats do not mean
    /// that it is dead (`hasSatisfiedHeartbeat`).
    pub(crate) fn waits(&self) -> bool {
        !self.is_new && (self.joining.is_some() || self.syncing.is_some())
    }
}

/// The membership of one group (the sets and maps of Kafka's `ClassicGroup`).
#[derive(Debug, Default)]
pub(crate) struct Roster {
    /// The members by member id.
    pub members: BTreeMap<Id, Member>,
    /// Member ids that were given out and are not used yet.
    pub pending: BTreeSet<Id>,
    /// The protocol type of the members, such as `consumer` or `connect`. It is kept when the last
    /// one leaves.
    pub protocol_type: Option<String>,
    pub leader: Option<Id>,
    pub(super) statics: BTreeMap<Id, Id>,
}

impl Roster {
    /// Adds a member. The first one becomes the leader.
    pub(crate) fn add(&mut self, id: Id, member: Member, protocol_type: &str) {
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type.to_owned());
        }

        assert_eq!(
            self.protocol_type.as_deref(),
            Some(protocol_type),
            "checked before a member is let in"
        );

        if let Some(instance) = &member.instance {
            let before = self.statics.insert(instance.clone(), id.clone());
            assert!(before.is_none(), "a static member is replaced, not added twice");
        }

        self.pending.remove(&id);
        self.leader.get_or_insert_with(|| id.clone());
        let before = self.members.insert(id, member);
        assert!(before.is_none(), "member ids are given out once");
    }

    /// Removes a member. If it was the leader, another member becomes the leader.
    pub(crate) fn remove(&mut self, id: &str) -> Option<Member> {
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.instance {
            self.statics.remove(instance);
        }

        if self.is_leader(id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    /// Gives a static member a new member id. It keeps its place in the group.
    pub(crate) fn rename(&mut self, old: &str, new: &Id) {
        let member = self.members.remove(old).expect("a static member's id names a member");
        let instance = member.instance.clone().expect("only static members are renamed");
        self.statics.insert(instance, new.clone());
        if self.is_leader(old) {
            self.leader = Some(new.clone());
        }
        self.members.insert(new.clone(), member);
    }

    pub(crate) fn is_leader(&self, id: &str) -> bool {
        self.leader.as_deref() == Some(id)
    }

    /// Returns whether all members have joined and no member id is unused.
    pub(crate) fn all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.values().all(|m| m.joining.is_some())
    }

    /// Returns how many members have joined the next generation.
    pub(crate) fn joined(&self) -> usize {
        self.members.values().filter(|m| m.joining.is_some()).count()
    }

    /// Returns how long a rebalance waits, which is the longest timeout of all members.
    pub(crate) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|m| m.rebalance_timeout_ms).max().unwrap_or(0)
    }

    /// Returns how many bytes the members need in the group's record, without assignments. This is
    /// an upper bound.
    pub(crate) fn record_bytes(&self) -> usize {
        self.members.iter().map(|(id, m)| member_bytes(id, m)).sum()
    }
}

/// Returns how many bytes a member needs in the group's record, with the largest of its metadata.
pub(crate) fn member_bytes(id: &str, member: &Member) -> usize {
    let names = id.len() + member.instance.as_ref().map_or(0, |i| i.len());
    let client = member.client_id.len() + member.client_host.len();
    let metadata = member.protocols.iter().map(|(_, bytes)| bytes.len()).max().unwrap_or(0);
    // This adds the lengths of four strings and two byte arrays, and two timeouts.
    names + client + metadata + 4 * 2 + 2 * 4 + 2 * 4
}
