//! The audit log: one line for each topic, group or config that a client creates, changes or
//! deletes, and for each denial.
//!
//! The broker that received the request writes the line, once the response reports success,
//! whichever broker made the decision.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::broker::Broker;
use crate::broker::interface::{Caller, Client, Effect, Note};
use crate::broker::step_context::StepContext;
use crate::config::AlterOp;
use crate::config::broker_table::broker_def;
use crate::ids::ConnId;
use crate::quoted::quoted;
use crate::time::Instant;
use crate::wire::Request as Api;
use crate::wire::error::ErrorCode;
use crate::wire::resource_type::{BROKER, GROUP, TOPIC};
use crate::wire::{ApiKey, Response};

/// The most requests that are tracked until they are answered. Further ones are logged without
/// their result.
const MAX_ASKED: usize = 1_000;
/// The most lines within [`WHILE`], so that a client that makes many changes cannot fill the disk
/// with them.
const MAX_LINES: usize = 1_000;
/// The period that [`MAX_LINES`] applies to.
const WHILE: Duration = Duration::from_secs(10);
/// The most configs that one line names.
const MAX_CONFIGS: usize = 20;

/// A topic, a broker or a group, by resource type and name.
type Thing = (i8, String);

/// The changes that clients have requested and that are not answered yet.
#[derive(Debug, Default)]
pub(super) struct AuditLog {
    asked: BTreeMap<Caller, Asked>,
    /// The client whose request caused a topic to be created automatically, by topic name.
    first_users: BTreeMap<String, Arc<Client>>,
    /// The group for which a connection last committed offsets without being a member of it.
    /// Repeated commits to the same group are logged once.
    set_by: BTreeMap<ConnId, String>,
    changes: Allowance,
    denials: Allowance,
    rebalances: Allowance,
    given_up: Allowance,
}

/// The lines of one kind in the current period.
#[derive(Debug, Default)]
struct Allowance {
    since: Instant,
    lines: usize,
}

#[derive(Debug)]
struct Asked {
    from: Arc<Client>,
    key: ApiKey,
    /// Descriptions of the changes, where the response does not contain them.
    words: BTreeMap<Thing, String>,
}

impl AuditLog {
    /// Remembers the client of a request that changes something.
    pub(super) fn ask(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        from: &Arc<Client>,
        api: &Api,
    ) {
        if let Api::CreateTopics(create) = api {
            create.topics.iter().for_each(|topic| drop(self.first_users.remove(&topic.name)));
        }
        if let Api::OffsetCommit(commit) = api {
            let by_member = commit.generation_id_or_member_epoch >= 0;
            if by_member
                || self.set_by.get(&to.conn).is_some_and(|group| *group == quoted(&commit.group_id))
            {
                return;
            }
        }
        let Some(words) = intended(api) else { return };
        let asked = Asked { from: Arc::clone(from), key: api.key(), words };
        match self.asked.len() < MAX_ASKED {
            true => drop(self.asked.insert(to, asked)),
            false => self.tell_unanswered(step, &asked),
        }
    }

    /// Logs a request whose result will not be seen. Otherwise a client could hide a change by
    /// closing its connection.
    fn tell_unanswered(&mut self, step: &mut StepContext, Asked { from, key, words }: &Asked) {
        let names: String = words
            .keys()
            .take(MAX_CONFIGS)
            .map(|(_, name)| format!(" '{}'", quoted(name)))
            .collect();
        self.tell(step, &format!("{key}{names} requested, with unknown result,"), from);
    }

    /// Remembers the client whose request causes a topic to be created automatically.
    pub(super) fn ask_first(&mut self, topic: &str, from: &Client) {
        if self.first_users.len() >= MAX_ASKED {
            self.first_users.clear();
        }
        self.first_users.insert(topic.to_owned(), Arc::new(from.clone()));
    }

    /// Forgets a closed connection.
    pub(super) fn gone(&mut self, step: &mut StepContext, conn: ConnId) {
        let open: Vec<_> = self.asked.extract_if(.., |to, _| to.conn == conn).collect();
        open.iter().for_each(|(_, asked)| self.tell_unanswered(step, asked));
        self.set_by.remove(&conn);
    }

    fn tell(&mut self, step: &mut StepContext, what: &str, from: &Client) {
        self.changes.write(step, "changes", format!("{what} {}", by(from)));
    }

    /// Logs a denial. A flood of them does not displace the changes.
    pub(super) fn denied(&mut self, step: &mut StepContext, what: &str, from: &Client) {
        self.denials.write(step, "denied requests", format!("{what} {}", by(from)));
    }

    /// Logs records that a share group has delivered too often.
    pub(super) fn gave_up(&mut self, step: &mut StepContext, line: String) {
        self.given_up.write(step, "last deliveries", line);
    }

    /// Logs a rebalance with its causes.
    pub(super) fn rebalanced(&mut self, step: &mut StepContext, line: String) {
        self.rebalances.write(step, "rebalances", line);
    }
}

impl Allowance {
    fn write(&mut self, step: &mut StepContext, kind: &str, line: String) {
        let now = step.now.mono;
        if now.since(self.since) >= WHILE {
            (self.since, self.lines) = (now, 0);
        }
        self.lines += 1;
        if self.lines <= MAX_LINES {
            step.out.push(Effect::Note(Note::Audit(line)));
        } else if self.lines == MAX_LINES + 1 {
            step.info(format!(
                "clients make more than {MAX_LINES} {kind} in {} s: further {kind} are not logged",
                WHILE.as_secs()
            ));
        }
    }
}

impl Broker {
    /// Logs the changes that the replies of this step report as done. `first` is the index of the
    /// step's first effect.
    pub(super) fn write_audit_log(&mut self, step: &mut StepContext, first: usize) {
        if self.audit_log.asked.is_empty() {
            return;
        }
        let mut told = Vec::new();
        for effect in &step.out[first..] {
            let Effect::Reply { to, response } = effect else { continue };
            let Some(Asked { from, words, .. }) = self.audit_log.asked.remove(to) else { continue };
            let lines = done(response, &words);
            if let (Response::OffsetCommit(_), Some((_, group)), false) =
                (response, words.keys().next(), lines.is_empty())
            {
                self.audit_log.set_by.insert(to.conn, quoted(group));
            }
            told.extend(lines.into_iter().map(|what| (what, Arc::clone(&from))));
        }
        told.into_iter().for_each(|(what, from)| self.audit_log.tell(step, &what, &from));
    }

    /// Logs the creation of a topic if a client caused it by using the topic.
    pub(super) fn tell_first_user(&mut self, step: &mut StepContext, topic: &str) {
        if let Some(from) = self.audit_log.first_users.remove(topic) {
            self.audit_log.tell(
                step,
                &format!("topic '{}' created on first use", quoted(topic)),
                &from,
            );
        }
    }

    /// Handles a group request, and logs the group if the request creates it.
    pub(super) fn watch_groups(
        &mut self,
        step: &mut StepContext,
        from: &Client,
        api: Api,
        handle: impl FnOnce(&mut Broker, &mut StepContext, Api),
    ) {
        let joined = match &api {
            Api::JoinGroup(join) => Some(&join.group_id),
            Api::ConsumerGroupHeartbeat(beat) => Some(&beat.group_id),
            Api::ShareGroupHeartbeat(beat) => Some(&beat.group_id),
            Api::StreamsGroupHeartbeat(beat) => Some(&beat.group_id),
            _ => None,
        };
        let joined = joined.filter(|group| !self.coordinators.groups.has(group)).cloned();
        handle(self, step, api);
        if let Some(group) = joined.filter(|group| self.coordinators.groups.has(group)) {
            self.audit_log.tell(step, &format!("group '{}' created", quoted(&group)), from);
        }
    }
}

/// Returns the end of a line: who it was.
pub(super) fn by(Client { client_id, host, user, .. }: &Client) -> String {
    let user = user.as_ref().map(|user| format!(" as user '{}'", quoted(user))).unwrap_or_default();
    // Kafka writes client addresses with a leading slash.
    format!("by client '{}' at {}{user}", quoted(client_id), host.trim_start_matches('/'))
}

/// Returns descriptions of the requested changes, for what the response does not contain. `None` if
/// the request changes nothing that is logged.
fn intended(api: &Api) -> Option<BTreeMap<Thing, String>> {
    let of_group = |id: &String, how: &str| BTreeMap::from([((GROUP, id.clone()), how.to_owned())]);
    let words = match api {
        Api::CreatePartitions(r) if !r.validate_only => {
            let grown = |count| format!("grown to {count} partitions");
            r.topics.iter().map(|t| ((TOPIC, t.name.clone()), grown(t.count))).collect()
        }
        Api::OffsetCommit(r) => of_group(&r.group_id, "set"),
        Api::AlterShareGroupOffsets(r) => of_group(&r.group_id, "set"),
        Api::OffsetDelete(r) => of_group(&r.group_id, "deleted"),
        Api::DeleteShareGroupOffsets(r) => of_group(&r.group_id, "deleted"),
        Api::AlterConfigs(r) if !r.validate_only => {
            let resources = r.resources.iter().map(|r| {
                let set = r
                    .configs
                    .iter()
                    .map(|c| altered(r.resource_type, (&c.name, c.value.as_deref()), AlterOp::Set));
                ((r.resource_type, r.resource_name.clone()), format!("replaced ({})", listed(set)))
            });
            resources.collect()
        }
        Api::IncrementalAlterConfigs(r) if !r.validate_only => {
            let resources = r.resources.iter().map(|r| {
                let changed = r.configs.iter().filter_map(|c| {
                    let op = AlterOp::from_code(c.config_operation)?;
                    Some(altered(r.resource_type, (&c.name, c.value.as_deref()), op))
                });
                (
                    (r.resource_type, r.resource_name.clone()),
                    format!("changed ({})", listed(changed)),
                )
            });
            resources.collect()
        }
        other => named(other)?.into_iter().map(|name| ((TOPIC, name), String::new())).collect(),
    };
    Some(words)
}

/// Returns the names in a request whose response says what was done.
fn named(api: &Api) -> Option<Vec<String>> {
    Some(match api {
        Api::CreateTopics(r) if !r.validate_only => {
            r.topics.iter().map(|t| t.name.clone()).collect()
        }
        Api::DeleteTopics(r) => {
            r.topics.iter().map(|t| t.name.clone().unwrap_or(t.topic_id.to_string())).collect()
        }
        Api::DeleteRecords(r) => r.topics.iter().map(|t| t.name.clone()).collect(),
        Api::AlterPartitionReassignments(r) => r.topics.iter().map(|t| t.name.clone()).collect(),
        Api::DeleteGroups(r) => r.groups_names.clone(),
        Api::UnregisterBroker(r) => vec![r.broker_id.to_string()],
        Api::AddRaftVoter(r) => vec![r.voter_id.to_string()],
        Api::RemoveRaftVoter(r) => vec![r.voter_id.to_string()],
        Api::ElectLeaders(_) | Api::WriteTxnMarkers(_) => Vec::new(),
        _ => return None,
    })
}

/// Formats one altered config for a log line, and hides values that may be secrets.
fn altered(kind: i8, (name, value): (&str, Option<&str>), op: AlterOp) -> String {
    let is_secret =
        kind != TOPIC && kind != GROUP && broker_def(name).is_none_or(|def| def.is_sensitive());
    let name = quoted(name);
    let value = if is_secret { "[hidden]".to_owned() } else { quoted(value.unwrap_or_default()) };
    match op {
        AlterOp::Set => format!("{name}={value}"),
        AlterOp::Delete => format!("{name} deleted"),
        AlterOp::Append => format!("{name}+={value}"),
        AlterOp::Subtract => format!("{name}-={value}"),
    }
}

fn listed(configs: impl Iterator<Item = String>) -> String {
    let mut some: Vec<String> = configs.take(MAX_CONFIGS + 1).collect();
    if some.len() > MAX_CONFIGS {
        some[MAX_CONFIGS] = "...".to_owned();
    }
    if some.is_empty() { "none is set".to_owned() } else { some.join(", ") }
}

fn topic(name: &str) -> String {
    format!("topic '{}'", quoted(name))
}

fn configs((kind, name): (i8, &str), words: &BTreeMap<Thing, String>) -> String {
    let how = words.get(&(kind, name.to_owned())).map_or("changed", String::as_str);
    let of = match (kind, name) {
        (BROKER, "") => "all brokers".to_owned(),
        (BROKER, id) => format!("broker {}", quoted(id)),
        (GROUP, id) => format!("group '{}'", quoted(id)),
        (_, name) => topic(name),
    };
    format!("configs of {of} {how}")
}

fn offsets(words: &BTreeMap<Thing, String>) -> Vec<String> {
    words
        .iter()
        .map(|((_, group), how)| format!("offsets of group '{}' {how}", quoted(group)))
        .collect()
}

/// Returns a line for each change that a response reports as done.
fn done(response: &Response, words: &BTreeMap<Thing, String>) -> Vec<String> {
    let ok = |code: ErrorCode| code == ErrorCode::NONE;
    match response {
        Response::CreateTopics(r) => {
            let created = r.topics.iter().filter(|t| ok(t.error_code));
            // The client may not be allowed to see the number.
            let size =
                |count| if count > 0 { format!(" with {count} partitions") } else { String::new() };
            created
                .map(|t| format!("{} created{}", topic(&t.name), size(t.num_partitions)))
                .collect()
        }
        Response::DeleteTopics(r) => {
            let deleted = r.responses.iter().filter(|t| ok(t.error_code));
            deleted
                .map(|t| format!("{} deleted", topic(t.name.as_deref().unwrap_or_default())))
                .collect()
        }
        Response::CreatePartitions(r) => {
            let grown = r.results.iter().filter(|t| ok(t.error_code));
            grown
                .filter_map(|t| {
                    Some(format!("{} {}", topic(&t.name), words.get(&(TOPIC, t.name.clone()))?))
                })
                .collect()
        }
        Response::AlterPartitionReassignments(r) => {
            let moved =
                r.responses.iter().filter(|t| t.partitions.iter().any(|p| ok(p.error_code)));
            moved.map(|t| format!("replicas of {} reassigned", topic(&t.name))).collect()
        }
        other => done_to_others(other, words),
    }
}

/// Does the same as [`done`] for responses about configs and groups.
fn done_to_others(response: &Response, words: &BTreeMap<Thing, String>) -> Vec<String> {
    let ok = |code: ErrorCode| code == ErrorCode::NONE;
    match response {
        Response::AlterConfigs(r) => {
            let done = r.responses.iter().filter(|c| ok(c.error_code));
            done.map(|c| configs((c.resource_type, &c.resource_name), words)).collect()
        }
        Response::IncrementalAlterConfigs(r) => {
            let done = r.responses.iter().filter(|c| ok(c.error_code));
            done.map(|c| configs((c.resource_type, &c.resource_name), words)).collect()
        }
        Response::DeleteGroups(r) => {
            let deleted = r.results.iter().filter(|g| ok(g.error_code));
            deleted.map(|g| format!("group '{}' deleted", quoted(&g.group_id))).collect()
        }
        Response::OffsetCommit(r)
            if r.topics.iter().flat_map(|t| &t.partitions).any(|p| ok(p.error_code)) =>
        {
            offsets(words)
        }
        Response::OffsetDelete(r)
            if r.topics.iter().flat_map(|t| &t.partitions).any(|p| ok(p.error_code)) =>
        {
            offsets(words)
        }
        Response::AlterShareGroupOffsets(r)
            if r.responses.iter().flat_map(|t| &t.partitions).any(|p| ok(p.error_code)) =>
        {
            offsets(words)
        }
        Response::DeleteShareGroupOffsets(r) if r.responses.iter().any(|t| ok(t.error_code)) => {
            offsets(words)
        }
        other => done_by_operators(other, words),
    }
}

/// Does the same for responses about records, leaders and nodes.
fn done_by_operators(response: &Response, words: &BTreeMap<Thing, String>) -> Vec<String> {
    let node = |how: &str| words.keys().map(|(_, id)| format!("broker {id} {how}")).collect();
    match response {
        Response::DeleteRecords(r) => {
            let done =
                r.topics.iter().filter(|t| t.partitions.iter().any(|p| p.error_code.is_none()));
            done.map(|t| format!("records of {} deleted", topic(&t.name))).collect()
        }
        Response::ElectLeaders(r) => {
            let done = r
                .replica_election_results
                .iter()
                .filter(|t| t.partition_result.iter().any(|p| p.error_code.is_none()));
            done.map(|t| format!("leaders of {} elected", topic(&t.topic))).collect()
        }
        Response::WriteTxnMarkers(r) => {
            let done = r
                .markers
                .iter()
                .flat_map(|m| &m.topics)
                .filter(|t| t.partitions.iter().any(|p| p.error_code.is_none()));
            done.map(|t| format!("a transaction in {} ended", topic(&t.name))).collect()
        }
        Response::UnregisterBroker(r) if r.error_code.is_none() => node("unregistered"),
        Response::AddRaftVoter(r) if r.error_code.is_none() => node("added to the voters"),
        Response::RemoveRaftVoter(r) if r.error_code.is_none() => node("removed from the voters"),
        _ => Vec::new(),
    }
}
