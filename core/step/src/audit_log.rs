//! The audit log: one line for each topic, group or config that a client creates, changes or
//! deletes, and for each denial.
//!
//! The broker that received the request writes the line, once the response reports success,
//! whichever broker made the decision.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_base::balancer::command::COMMAND as BALANCER_COMMAND;
use quipu_base::caller::{Client, ReplyTo};
use quipu_base::config::AlterOp;
use quipu_base::config::broker_table::broker_def;
use quipu_base::config::remote::COMMAND as STORE_COMMAND;
use quipu_base::health::losses::ACKNOWLEDGE;
use quipu_protocol::ids::ConnId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::resource_type::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use quipu_protocol::wire::{ApiKey, Request as Api, Response};

use crate::config_requests::{self, AlteredResource};
use crate::interface::{Effect, Note};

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
pub(crate) struct AuditLog {
    asked: BTreeMap<ReplyTo, AuditedRequest>,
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
struct AuditedRequest {
    from: Arc<Client>,
    key: ApiKey,
    /// Descriptions of the changes, where the response does not contain them.
    words: BTreeMap<Thing, String>,
}

/// The audit log during one step.
pub struct Audit<'a> {
    log: &'a mut AuditLog,
    now: Instant,
    out: &'a mut Vec<Effect>,
}

/// The changes that a response reports as done, and their client.
pub(crate) struct Changes {
    lines: Vec<String>,
    from: Arc<Client>,
}

impl AuditLog {
    /// Returns the log for a step at `now`, whose lines are appended to `out`.
    pub(crate) fn at<'a>(&'a mut self, now: Instant, out: &'a mut Vec<Effect>) -> Audit<'a> {
        Audit { log: self, now, out }
    }
}

impl Audit<'_> {
    /// Ends a request that was remembered, and returns what its response reports as done.
    #[inline]
    pub(crate) fn answered(&mut self, to: ReplyTo, response: &Response) -> Option<Changes> {
        if self.log.asked.is_empty() {
            return None;
        }

        let AuditedRequest { from, words, .. } = self.log.asked.remove(&to)?;
        let lines = done(response, &words);

        if matches!(response, Response::OffsetCommit(_))
            && !lines.is_empty()
            && let Some((_, group)) = words.keys().next()
        {
            self.log.set_by.insert(to.connection(), quoted(group));
        }

        Some(Changes { lines, from })
    }

    /// Logs changes that are done.
    pub(crate) fn changed(&mut self, changes: &Changes) {
        for what in &changes.lines {
            self.tell(what, &changes.from);
        }
    }

    /// Logs a request that gets no response, if it was remembered.
    pub(crate) fn abandoned(&mut self, to: ReplyTo) {
        if let Some(asked) = self.log.asked.remove(&to) {
            self.tell_unanswered(&asked);
        }
    }

    /// Logs the creation of a topic if a client caused it by using the topic.
    pub fn topic_created(&mut self, topic: &str) {
        if let Some(from) = self.log.first_users.remove(topic) {
            self.tell(&format!("topic '{}' created on first use", quoted(topic)), &from);
        }
    }

    /// Logs a group that a client has created by joining it.
    pub fn group_created(&mut self, group: &str, from: &Client) {
        self.tell(&format!("group '{}' created", quoted(group)), from);
    }

    /// Remembers the client of a request that changes something.
    pub fn ask(&mut self, to: ReplyTo, from: &Arc<Client>, api: &Api) {
        if let Api::CreateTopics(create) = api {
            create.topics.iter().for_each(|topic| drop(self.log.first_users.remove(&topic.name)));
        }

        if let Api::OffsetCommit(commit) = api {
            let by_member = commit.generation_id_or_member_epoch >= 0;
            if by_member
                || self
                    .log
                    .set_by
                    .get(&to.connection())
                    .is_some_and(|group| *group == quoted(&commit.group_id))
            {
                return;
            }
        }

        let Some(words) = intended(api) else { return };
        let asked = AuditedRequest { from: Arc::clone(from), key: api.key(), words };
        match self.log.asked.len() < MAX_ASKED {
            true => drop(self.log.asked.insert(to, asked)),
            false => self.tell_unanswered(&asked),
        }
    }

    /// Logs a request whose result will not be seen. Otherwise a client could hide a change by
    /// closing its connection.
    fn tell_unanswered(&mut self, AuditedRequest { from, key, words }: &AuditedRequest) {
        let names: String = words
            .keys()
            .take(MAX_CONFIGS)
            .map(|(_, name)| format!(" '{}'", quoted(name)))
            .collect();
        self.tell(&format!("{key}{names} requested, with unknown result,"), from);
    }

    /// Remembers the client whose request causes a topic to be created automatically.
    pub fn ask_first(&mut self, topic: &str, from: &Client) {
        if self.log.first_users.len() >= MAX_ASKED {
            self.log.first_users.clear();
        }
        self.log.first_users.insert(topic.to_owned(), Arc::new(from.clone()));
    }

    /// Forgets a closed connection.
    pub fn gone(&mut self, conn: ConnId) {
        let open: Vec<_> = self.log.asked.extract_if(ReplyTo::all_on(conn), |_, _| true).collect();
        open.iter().for_each(|(_, asked)| self.tell_unanswered(asked));
        self.log.set_by.remove(&conn);
    }

    fn tell(&mut self, what: &str, from: &Client) {
        self.log.changes.write(self.now, self.out, "changes", format!("{what} {}", by(from)));
    }

    /// Logs a denial. A flood of them does not displace the changes.
    pub fn denied(&mut self, what: &str, from: &Client) {
        let line = format!("{what} {}", by(from));
        self.log.denials.write(self.now, self.out, "denied requests", line);
    }

    /// Logs records that a share group has delivered too often.
    pub fn gave_up(&mut self, line: String) {
        self.log.given_up.write(self.now, self.out, "last deliveries", line);
    }

    /// Logs a rebalance with its causes.
    pub fn rebalanced(&mut self, line: String) {
        self.log.rebalances.write(self.now, self.out, "rebalances", line);
    }
}

impl Allowance {
    fn write(&mut self, now: Instant, out: &mut Vec<Effect>, kind: &str, line: String) {
        if now.since(self.since) >= WHILE {
            (self.since, self.lines) = (now, 0);
        }

        self.lines += 1;
        if self.lines <= MAX_LINES {
            out.push(Effect::Note(Note::Audit(line.into())));
        } else if self.lines == MAX_LINES + 1 {
            let seconds = WHILE.as_secs();
            out.push(Effect::Note(Note::Audit(format!(
                "clients make more than {MAX_LINES} {kind} in {seconds} s: further {kind} are not \
                 logged"
            ).into())));
        }
    }
}

/// Returns the end of a line: who it was.
pub fn by(Client { client_id, host, user, .. }: &Client) -> String {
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
        Api::AlterConfigs(r) if !r.validate_only => altered_resources(api, "replaced"),
        Api::IncrementalAlterConfigs(r) if !r.validate_only => altered_resources(api, "changed"),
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
        Api::UnregisterController(r) => vec![r.controller_id.to_string()],
        Api::AddRaftVoter(r) => vec![r.voter_id.to_string()],
        Api::RemoveRaftVoter(r) => vec![r.voter_id.to_string()],
        Api::ElectLeaders(_) | Api::WriteTxnMarkers(_) => Vec::new(),
        _ => return None,
    })
}

fn altered_resources(api: &Api, how: &str) -> BTreeMap<Thing, String> {
    let describe = |AlteredResource { kind, name, configs }| {
        let valid = configs.iter().filter_map(|c| Some(altered(kind, c.name, c.value, c.op.ok()?)));
        ((kind, name.to_owned()), format!("{how} ({})", listed(valid)))
    };

    config_requests::resources(api).into_iter().map(describe).collect()
}

/// Formats one altered config for a log line, and hides values that may be secrets.
fn altered(kind: i8, name: &str, value: Option<&str>, op: AlterOp) -> String {
    let is_secret = ![TOPIC, GROUP, BROKER_LOGGER, CLIENT_METRICS].contains(&kind)
        && ![BALANCER_COMMAND, STORE_COMMAND, ACKNOWLEDGE].contains(&name)
        && broker_def(name).is_none_or(|def| def.is_sensitive());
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

fn configs(kind: i8, name: &str, words: &BTreeMap<Thing, String>) -> String {
    let how = words.get(&(kind, name.to_owned())).map_or("changed", String::as_str);
    let of = match (kind, name) {
        (BROKER, "") => "all brokers".to_owned(),
        (BROKER, id) => format!("broker {}", quoted(id)),
        (BROKER_LOGGER, id) => format!("the loggers of broker {}", quoted(id)),
        (CLIENT_METRICS, name) => format!("the subscription to client metrics '{}'", quoted(name)),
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
    match response {
        Response::CreateTopics(r) => {
            let created = r.topics.iter().filter(|t| t.error_code.is_none());
            // The client may not be allowed to see the number.
            let size =
                |count| if count > 0 { format!(" with {count} partitions") } else { String::new() };
            created
                .map(|t| format!("{} created{}", topic(&t.name), size(t.num_partitions)))
                .collect()
        }
        Response::DeleteTopics(r) => {
            let deleted = r.responses.iter().filter(|t| t.error_code.is_none());
            deleted
                .map(|t| format!("{} deleted", topic(t.name.as_deref().unwrap_or_default())))
                .collect()
        }
        Response::CreatePartitions(r) => {
            let grown = r.results.iter().filter(|t| t.error_code.is_none());
            grown
                .filter_map(|t| {
                    Some(format!("{} {}", topic(&t.name), words.get(&(TOPIC, t.name.clone()))?))
                })
                .collect()
        }
        Response::AlterPartitionReassignments(r) => {
            let moved =
                r.responses.iter().filter(|t| t.partitions.iter().any(|p| p.error_code.is_none()));
            moved.map(|t| format!("replicas of {} reassigned", topic(&t.name))).collect()
        }
        other => done_to_others(other, words),
    }
}

/// Does the same as [`done`] for responses about configs and groups.
fn done_to_others(response: &Response, words: &BTreeMap<Thing, String>) -> Vec<String> {
    match response {
        Response::AlterConfigs(r) => {
            let done = r.responses.iter().filter(|c| c.error_code.is_none());
            done.map(|c| configs(c.resource_type, &c.resource_name, words)).collect()
        }
        Response::IncrementalAlterConfigs(r) => {
            let done = r.responses.iter().filter(|c| c.error_code.is_none());
            done.map(|c| configs(c.resource_type, &c.resource_name, words)).collect()
        }
        Response::DeleteGroups(r) => {
            let deleted = r.results.iter().filter(|g| g.error_code.is_none());
            deleted.map(|g| format!("group '{}' deleted", quoted(&g.group_id))).collect()
        }
        Response::OffsetCommit(r)
            if r.topics.iter().flat_map(|t| &t.partitions).any(|p| p.error_code.is_none()) =>
        {
            offsets(words)
        }
        Response::OffsetDelete(r)
            if r.topics.iter().flat_map(|t| &t.partitions).any(|p| p.error_code.is_none()) =>
        {
            offsets(words)
        }
        Response::AlterShareGroupOffsets(r)
            if r.responses.iter().flat_map(|t| &t.partitions).any(|p| p.error_code.is_none()) =>
        {
            offsets(words)
        }
        Response::DeleteShareGroupOffsets(r)
            if r.responses.iter().any(|t| t.error_code.is_none()) =>
        {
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
        Response::UnregisterController(r) if r.error_code.is_none() => {
            node("unregistered as a controller")
        }
        Response::AddRaftVoter(r) if r.error_code.is_none() => node("added to the voters"),
        Response::RemoveRaftVoter(r) if r.error_code.is_none() => node("removed from the voters"),
        _ => Vec::new(),
    }
}
