//! JoinGroup: decides whether a member may join, its member id, and whether the group rebalances.

use bytes::Bytes;
use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::join_group::JoinGroupRequest;
use quipu_protocol::wire::version_flags::VersionFlags;

use super::answers::{join_refused, joined};
use super::members::{Member, member_bytes};
use super::state::{ClassicGroup, State};
use crate::group::context::ShardContext;
use crate::group::records::Id;
use crate::group::timers::Alarm;

/// The longest client id and client host that are stored for a member.
const CLIENT_MAX: usize = 255;

/// A JoinGroup request with its context.
pub(crate) struct Join {
    pub to: ReplyTo,
    pub version_flags: VersionFlags,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: i32,
    pub rebalance_timeout_ms: i32,
    pub member_id: String,
    pub instance: Option<Id>,
    pub protocol_type: String,
    /// Copied from the request, because a member lives longer than the frame that contained it.
    pub protocols: Vec<(String, Bytes)>,
    reason: Option<String>,
}

impl Join {
    pub(crate) fn new(
        to: ReplyTo,
        from: &Client,
        version_flags: VersionFlags,
        request: JoinGroupRequest,
    ) -> Join {
        let own = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        let session = request.session_timeout_ms;

        // A negative rebalance timeout would make the group rebalance for ever (KAFKA-8653).
        let rebalance = request.rebalance_timeout_ms;
        Join {
            to,
            version_flags,
            client_id: start_of(&from.client_id),
            client_host: start_of(&from.host),
            session_timeout_ms: session,
            rebalance_timeout_ms: if rebalance < 0 { session } else { rebalance },
            member_id: request.member_id,
            instance: request.group_instance_id.map(Id::from),
            protocol_type: request.protocol_type,
            protocols: request.protocols.into_iter().map(|p| (p.name, own(&p.metadata))).collect(),
            reason: request.reason.filter(|reason| !reason.is_empty()).map(|it| start_of(&it)),
        }
    }

    /// Returns a line for the history, with the reason that the client has given.
    pub(crate) fn explain(&self, event: String) -> String {
        match &self.reason {
            Some(reason) => format!("{event}: {reason}"),
            None => event,
        }
    }

    fn refuse(self, context: &mut ShardContext<'_>, member_id: &str, error: ErrorCode) {
        context.answer(self.to, join_refused(member_id, error));
    }

    /// Returns the member that this request adds.
    pub(crate) fn member(&self) -> Member {
        Member {
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            session_timeout_ms: self.session_timeout_ms,
            protocols: self.protocols.clone(),
            is_new: true,
            ..Member::default()
        }
    }
}

/// Returns as much of a client's text as is kept.
pub(crate) fn start_of(text: &str) -> String {
    text[..text.floor_char_boundary(CLIENT_MAX)].to_owned()
}

impl ClassicGroup {
    /// Handles a JoinGroup request (`classicGroupJoinToClassicGroup`).
    pub(crate) fn join(&mut self, context: &mut ShardContext<'_>, join: Join) {
        if let Err(error) = self.has_room(context, &join) {
            let id = Id::from(join.member_id.as_str());
            self.roster.pending.remove(&id);
            self.remove(context, &id, "the group is full");
            join.refuse(context, "", error);
            self.complete_join_if_all_in(context);
        } else if !self.speaks_with(&join) {
            let id = join.member_id.clone();
            join.refuse(context, &id, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        } else if !join.member_id.is_empty() {
            self.join_again(context, join);
        } else if let Some(instance) = join.instance.clone() {
            self.join_static(context, join, &instance);
        } else {
            self.join_dynamic(context, join);
        }
    }

    /// Checks that the group has room for the joining member, in number and in bytes
    /// (`acceptJoiningMember`). Kafka accepts a member with too much metadata, and then the syncs
    /// of all members fail.
    fn has_room(&self, context: &mut ShardContext<'_>, join: &Join) -> Result<(), ErrorCode> {
        let known = self.roster.members.get_key_value(join.member_id.as_str());
        let most = context.config.max_size;
        let in_number = match self.state {
            State::Empty => true,
            // Only members that have joined count here: the group may have been larger before the
            // limit was lowered.
            State::PreparingRebalance => {
                known.is_some_and(|(_, m)| m.joining.is_some()) || self.roster.joined() < most
            }
            State::CompletingRebalance | State::Stable => {
                known.is_some() || self.roster.members.len() < most
            }
        };
        if !in_number {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }

        let before = known.map_or(0, |(id, m)| member_bytes(id, m));
        // 64 bytes cover the rest of a member id after its prefix, and the group's own fields.
        let own = self.id.len() + member_bytes(&join.client_id, &join.member()) + 64;
        let all = self.roster.record_bytes() - before + own;
        if all <= context.config.max_record_bytes() {
            return Ok(());
        }

        context.warn_too_large(&self.id, "its record with the metadata of one more member", all);
        let is_alone = own > context.config.max_record_bytes();
        Err(if is_alone { ErrorCode::MESSAGE_TOO_LARGE } else { ErrorCode::GROUP_MAX_SIZE_REACHED })
    }

    fn speaks_with(&self, join: &Join) -> bool {
        if self.state == State::Empty {
            return !join.protocol_type.is_empty() && !join.protocols.is_empty();
        }
        self.roster.protocol_type.as_deref() == Some(&join.protocol_type)
            && self.roster.shares(&join.protocols)
    }

    /// Adds a new dynamic member. From JoinGroup version 4 on, the client first gets a member id
    /// and must join again with it (KIP-394). So a client that loses the responses does not fill
    /// the group with unused members.
    fn join_dynamic(&mut self, context: &mut ShardContext<'_>, join: Join) {
        let id = Id::from(context.ids.next(&join.client_id, context.now.mono));
        if !join.version_flags.join_needs_member_id {
            self.add_member(context, join, id);
        } else if self.roster.pending.len() >= context.config.max_pending_members {
            join.refuse(context, "", ErrorCode::COORDINATOR_NOT_AVAILABLE);
        } else {
            let alarm = Alarm::Session { group: self.id.clone(), member: id.clone() };
            context.alarm(alarm, join.session_timeout_ms);
            self.roster.pending.insert(id.clone());
            join.refuse(context, &id, ErrorCode::MEMBER_ID_REQUIRED);
        }
    }

    fn join_static(&mut self, context: &mut ShardContext<'_>, join: Join, instance: &Id) {
        let id = Id::from(context.ids.next(instance, context.now.mono));
        match self.roster.of_instance(instance).cloned() {
            Some(old) => self.replace_static(context, join, &old, &id),
            None => self.add_member(context, join, id),
        }
    }

    /// Handles a JoinGroup request with a known member id (`classicGroupJoinExistingMember`).
    fn join_again(&mut self, context: &mut ShardContext<'_>, join: Join) {
        let id = Id::from(join.member_id.as_str());
        if join.instance.is_none() && self.roster.pending.contains(&id) {
            return self.add_member(context, join, id);
        }
        if let Err(error) = self.roster.check(&id, join.instance.as_deref()) {
            return join.refuse(context, &id, error);
        }

        let unchanged = self.roster.members[&id].protocols == join.protocols;
        let leads = self.roster.is_leader(&id);
        match self.state {
            State::Empty => join.refuse(context, &id, ErrorCode::UNKNOWN_MEMBER_ID),
            State::PreparingRebalance => self.update_member(context, join, &id, "joins"),
            // The member did not get the response, or is a follower that joins again. The
            // generation stays.
            State::CompletingRebalance if unchanged => context.answer(join.to, joined(self, &id)),
            State::Stable if unchanged && !leads => context.answer(join.to, joined(self, &id)),
            // The leader joins again when something outside the group has changed, such as the
            // partitions of a topic.
            State::Stable if leads => {
                self.update_member(context, join, &id, "the leader, joins again")
            }
            State::CompletingRebalance | State::Stable => {
                self.update_member(context, join, &id, "joins with other metadata");
            }
        }
    }

    fn add_member(&mut self, context: &mut ShardContext<'_>, join: Join, id: Id) {
        if let Some(initial) = &mut self.initial {
            initial.extend = true;
        }

        let mut member = join.member();
        member.joining = Some(context.park(join.to, &self.id, &id));
        self.roster.add(id.clone(), member, &join.protocol_type);

        // The member does not know its id until it gets the response, so it cannot send heartbeats.
        // A longer timeout applies instead of its session timeout.
        let alarm = Alarm::Session { group: self.id.clone(), member: id.clone() };
        context.alarm(alarm, context.config.new_member_join_timeout_ms);
        context.rebalance_begins(
            &self.id,
            &join.explain(format!("member {id} at {} joined", join.client_host)),
        );
        self.rebalance(context, "a member is new");
    }

    fn update_member(&mut self, context: &mut ShardContext<'_>, join: Join, id: &Id, what: &str) {
        let reason = join.explain(format!("member {id} {what}"));
        self.renew_member(context, &join, id);
        self.wait_for_join(context, &join, id);
        self.rebalance(context, &reason);
    }

    /// Updates an existing member from a JoinGroup request.
    pub(crate) fn renew_member(&mut self, context: &mut ShardContext<'_>, join: &Join, id: &Id) {
        let member = self.roster.members.get_mut(id).expect("checked by the caller");
        member.protocols.clone_from(&join.protocols);
        member.rebalance_timeout_ms = join.rebalance_timeout_ms;
        member.session_timeout_ms = join.session_timeout_ms;

        if let Some(earlier) = member.joining.take() {
            // The client has given up its earlier request and sent a new one, but the earlier one
            // still needs an answer.
            let answer = join_refused(id, ErrorCode::REBALANCE_IN_PROGRESS);
            context.release(earlier, answer);
        }
    }

    /// Parks a JoinGroup request until the next generation begins.
    pub(crate) fn wait_for_join(&mut self, context: &mut ShardContext<'_>, join: &Join, id: &Id) {
        let parked = context.park(join.to, &self.id, id);
        self.roster.members.get_mut(id).expect("checked by the caller").joining = Some(parked);
    }
}
