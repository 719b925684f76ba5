//! ConsumerGroupHeartbeat, with which a member joins, learns and reports its partitions, and
//! leaves.

use quipu_base::caller::Client;
use quipu_base::config::group_protocols::Protocol;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest as Heartbeat,
    ConsumerGroupHeartbeatResponse as Answer, TopicPartitions,
};

use super::records::{CurrentAssignment, GroupRecord, Kind, MemberMetadata, Partitions, by_topic};
use super::regex::RegexScan;
use super::state::{AWAY, ConsumerGroup};
use crate::coordinator::GroupTopics;
use crate::group::classic::join::start_of;
use crate::group::context::ShardContext;
use crate::group::state::Group;
use crate::group::streams::topology::Process;

/// The epochs with which a member joins and leaves.
pub(crate) const JOINS: i32 = 0;
const LEAVES: i32 = -1;
/// The heartbeat interval of a member that waits for partitions. Otherwise they would lie idle for
/// a whole interval.
const WAITING_MS: i32 = 200;
/// The most bytes of a member id, which is copied for each of its partitions.
pub(crate) const MAX_ID_BYTES: usize = 300;

/// The client that sends a heartbeat, and the fields that only share and streams groups have.
pub(crate) struct Sender<'a> {
    pub from: &'a Client,
    pub protocol: Protocol,
    /// The kind that the group must have. It is always set for a join.
    pub kind: Option<Kind>,
    pub process: Option<Process>,
}

/// Returns the message for UNKNOWN_MEMBER_ID.
pub(crate) fn unknown_member(member: &str, group: &str) -> String {
    format!("Member {} is not a member of group {}.", quoted(member), quoted(group))
}

fn validate(context: &ShardContext<'_>, r: &Heartbeat) -> Result<(), ApiError> {
    let joins = r.member_epoch == JOINS;
    let assignors = &context.config.consumer.assignors;
    let why = match () {
        () if r.member_id.len() > MAX_ID_BYTES || r.member_id.is_empty() && !joins => {
            "MemberId must have 1 to 300 bytes."
        }
        () if [&r.instance_id, &r.rack_id].contains(&&Some(String::new())) => {
            "InstanceId and RackId cannot be empty."
        }
        () if r.member_epoch < AWAY || r.member_epoch == AWAY && r.instance_id.is_none() => {
            "MemberEpoch is invalid."
        }
        () if joins && !is_full(r) => "A join needs RebalanceTimeoutMs and a subscription.",
        () if joins && r.topic_partitions.iter().any(|owned| !owned.is_empty()) => {
            "TopicPartitions must be empty in a join."
        }
        () if r.server_assignor.as_ref().is_some_and(|name| !assignors.contains(name)) => {
            let why = format!(
                "ServerAssignor {} is not supported. Supported assignors: {}. Set \
                 group.remote.assignor to one of them.",
                quoted(r.server_assignor.as_deref().unwrap_or_default()),
                assignors.join(", ")
            );
            return Err((ErrorCode::UNSUPPORTED_ASSIGNOR, why));
        }
        () => return Ok(()),
    };

    Err((ErrorCode::INVALID_REQUEST, why.into()))
}

/// A client sends all fields at first and after any error, and else only those that have changed.
/// librdkafka may join without TopicPartitions.
fn is_full(r: &Heartbeat) -> bool {
    r.rebalance_timeout_ms >= 0
        && (r.topic_partitions.is_some() || r.member_epoch == JOINS)
        && (r.subscribed_topic_names.is_some() || r.subscribed_topic_regex.is_some())
}

/// Returns member metadata with the fields of a request, or `None` if it is the same.
fn updated(
    known: Option<&MemberMetadata>,
    from: &Client,
    process: Option<Process>,
    r: Heartbeat,
) -> Option<MemberMetadata> {
    let has_text = [&r.rack_id, &r.subscribed_topic_regex, &r.server_assignor]
        .iter()
        .any(|text| text.is_some());
    if !has_text && r.subscribed_topic_names.is_none() && r.rebalance_timeout_ms < 0 {
        return None;
    }

    let old = known.filter(|_| r.member_epoch != JOINS).cloned().unwrap_or_default();
    let new = MemberMetadata {
        instance: known.map_or(r.instance_id, |known| known.instance.clone()),
        rack: r.rack_id.or(old.rack),
        client_id: start_of(&from.client_id),
        client_host: start_of(&from.host),
        topics: r.subscribed_topic_names.map_or(old.topics, FromIterator::from_iter),
        regex: r.subscribed_topic_regex.or(old.regex).filter(|pattern| !pattern.is_empty()),
        rebalance_timeout_ms: if r.rebalance_timeout_ms < 0 {
            old.rebalance_timeout_ms
        } else {
            r.rebalance_timeout_ms
        },
        assignor: r.server_assignor.or(old.assignor),
        classic: None,
        process: process.or(old.process),
    };

    Some(new).filter(|new| known != Some(new))
}

impl Group {
    /// Handles the request.
    pub(crate) fn consumer_heartbeat(
        &mut self,
        context: &mut ShardContext<'_>,
        sender: Sender<'_>,
        mut r: Heartbeat,
        topics: &dyn GroupTopics,
    ) -> Result<Answer, ApiError> {
        let Sender { from, protocol, kind, process } = sender;
        validate(context, &r)?;
        self.check_kind(context, protocol, kind.as_ref())?;

        if r.member_id.is_empty() {
            r.member_id = context.ids.next(&from.client_id, context.now.mono);
        }

        let each = |t: &TopicPartitions| {
            t.partitions.iter().map(|index| (t.topic_id, *index)).collect::<Vec<_>>()
        };
        let owned: Option<Partitions> =
            r.topic_partitions.as_ref().map(|all| all.iter().flat_map(each).collect());

        self.consumer
            .check_member(&r, owned.as_ref())
            .map_err(|code| (code, self.why_not_a_member(code, &r)))?;

        let id = r.member_id.clone();
        let epoch = r.member_epoch;
        let is_full = is_full(&r);
        if epoch < JOINS {
            return Ok(self.consumer.take_leave(context, id, epoch));
        }

        let known = self.consumer.members.get(&id).map(|member| &member.metadata);
        if let Some(metadata) = updated(known, from, process, r) {
            let scan = metadata.regex.as_deref().map(RegexScan::new).transpose();
            scan.map_err(|why| (ErrorCode::INVALID_REGULAR_EXPRESSION, why.to_string()))?;
            self.check_room(context, &id, &metadata)?;
            kind.map_or(Ok(()), |kind| self.upgrade(context, kind, topics))?;
            self.consumer.admit(context, &id, metadata);
        }

        self.consumer.refresh(context, &id, topics);
        let records = context.out.records.len();
        self.consumer.reconcile(context, &id, owned.as_ref(), epoch);
        self.consumer.renew_session(context, &id);

        let has_changed = is_full
            || context.out.records.len() > records
            || epoch != self.consumer.members[&id].assignment.epoch;
        Ok(self.consumer.answer(context, id, has_changed))
    }

    /// Explains an error of [`ConsumerGroup::check_member`], in Kafka's words.
    fn why_not_a_member(&self, code: ErrorCode, r: &Heartbeat) -> String {
        match (code, self.consumer.members.get(&r.member_id)) {
            (ErrorCode::UNKNOWN_MEMBER_ID, _) => unknown_member(&r.member_id, &self.id),
            (ErrorCode::FENCED_MEMBER_EPOCH, Some(member)) => format!(
                "The {} group member has a {} member epoch ({}) than the one known by the group \
                 coordinator ({}). The member must abandon all its partitions and rejoin.",
                self.consumer.protocol().name(),
                if r.member_epoch > member.assignment.epoch { "greater" } else { "smaller" },
                r.member_epoch,
                member.assignment.epoch
            ),
            _ => code.message().into(),
        }
    }

    /// Checks that the group has room for a member with this metadata.
    pub(super) fn check_room(
        &self,
        context: &ShardContext<'_>,
        id: &str,
        metadata: &MemberMetadata,
    ) -> Result<(), ApiError> {
        let protocol = self.consumer.protocol();
        let members = self.consumer.members.len().max(self.classic.roster.members.len());
        let most = context.config.consumer.max_size[protocol as usize];
        let is_known = || {
            self.consumer.members.contains_key(id)
                || metadata.instance.iter().any(|i| self.consumer.of_instance(i).is_some())
        };

        if members >= most && !is_known() {
            return Err((
                ErrorCode::GROUP_MAX_SIZE_REACHED,
                format!("The group has {most} members; raise group.{}.max.size.", protocol.name()),
            ));
        }

        let record = GroupRecord::MemberMetadata(id.into(), Some(metadata.clone()));
        if record.encode(&self.id).bytes() > context.config.max_record_bytes() {
            let why = "The subscription exceeds max.message.bytes of __consumer_offsets.";
            return Err((ErrorCode::INVALID_REQUEST, why.into()));
        }

        Ok(())
    }
}

impl ConsumerGroup {
    fn check_member(&self, r: &Heartbeat, owned: Option<&Partitions>) -> Result<(), ErrorCode> {
        let known = self.members.get(&r.member_id);
        let claimed = r
            .instance_id
            .as_ref()
            .filter(|_| known.is_none_or(|m| m.metadata.instance != r.instance_id));
        let rival =
            claimed.and_then(|instance| self.of_instance(instance)).map(|id| &self.members[id]);
        let assignment = match (known, rival, r.member_epoch) {
            (None, Some(rival), JOINS)
                if rival.assignment.epoch != AWAY && rival.metadata.classic.is_none() =>
            {
                return Err(ErrorCode::UNRELEASED_INSTANCE_ID);
            }
            (None, _, JOINS) => return Ok(()),
            (_, Some(_), _) => return Err(ErrorCode::FENCED_INSTANCE_ID),
            (None, ..) => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
            (Some(member), ..) => &member.assignment,
        };

        let holds = |p| assignment.has(p);
        let has_missed_answer = r.member_epoch == assignment.previous_epoch
            && owned.is_some_and(|owned| owned.iter().all(holds));

        if r.member_epoch <= JOINS || r.member_epoch == assignment.epoch || has_missed_answer {
            Ok(())
        } else {
            Err(ErrorCode::FENCED_MEMBER_EPOCH)
        }
    }

    fn take_leave(
        &mut self,
        context: &mut ShardContext<'_>,
        id: String,
        member_epoch: i32,
    ) -> Answer {
        if member_epoch == LEAVES {
            self.dismiss(context, &id, "it closed or unsubscribed");
        } else {
            let assigned = self.members[&id].assignment.assigned.clone();
            let away = CurrentAssignment { epoch: AWAY, assigned, ..CurrentAssignment::default() };
            context.alarms.cancel(&self.revocation_alarm(&id));
            self.store(context, GroupRecord::CurrentAssignment(id.clone(), Some(away)));

            let event = format!("static member {id} is away, and keeps its partitions");
            context.note(&self.id, event);
        }

        Answer { member_id: Some(id), member_epoch, ..Default::default() }
    }

    fn answer(&self, context: &ShardContext<'_>, id: String, has_assignment: bool) -> Answer {
        let member = &self.members[&id];
        let target = &self.target;
        let scans = member
            .metadata
            .regex
            .as_ref()
            .and_then(|pattern| target.scans.get(pattern))
            .is_some_and(RegexScan::is_under_way);

        let waits = scans || target.version.is_none() || !self.has_arrived(&id);
        let usual_ms = context.config.consumer.times_of(&self.id, self.protocol()).heartbeat_ms;
        let topics = || {
            by_topic(&member.assignment.assigned)
                .into_iter()
                .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions })
        };

        Answer {
            member_epoch: member.assignment.epoch,
            heartbeat_interval_ms: if waits { usual_ms.min(WAITING_MS) } else { usual_ms },
            assignment: has_assignment.then(|| Assignment { topic_partitions: topics().collect() }),
            member_id: Some(id),
            ..Default::default()
        }
    }
}
