//! `quipu cluster reassign`: moves replicas of partitions, shows the progress, and cancels it.

mod cordons;
mod outcome;
mod placement;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use quipu_client::Target;
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};
use quipu_core::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};
use serde_json::{Value, json};

use super::remote::{Cluster, Failed, Format, Remote, put, told};
use super::table::{list, table};
use cordons::cordoned;
use placement::{Constraints, Move, place};
use progress::{Ongoing, Partition, under_way};

/// The most partitions that one request moves.
const MOVED_AT_ONCE: usize = 1_000;
/// The time between two checks whether the reassignment is complete.
const PAUSE: Duration = Duration::from_millis(500);
/// The time between two progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Flags of `quipu cluster reassign`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
#[command(group = ArgGroup::new("what").args(["from", "to", "replication_factor", "list", "cancel"]).required(true).multiple(true))]
#[command(group = ArgGroup::new("which").args(["topic", "from", "all"]).multiple(true))]
pub(crate) struct ReassignArgs {
    /// Only partitions of this topic; may be given more than once
    #[arg(short, long)]
    topic: Vec<String>,
    /// Only this partition of the topic; may be given more than once
    #[arg(short, long, requires = "topic", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// All topics, including the internal ones
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// Move all replicas away from these brokers
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    from: Vec<i32>,
    /// Spread replicas evenly over these brokers only; with --from, the brokers that those replicas
    /// move to [default: all running brokers that are not cordoned]
    #[arg(long, value_name = "ID,...", value_delimiter = ',', requires = "which")]
    to: Vec<i32>,
    /// The number of replicas of each partition [default: as many as it has]
    #[arg(short, long, value_name = "N", requires = "which", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Show the reassignments in progress, and how much is copied
    #[arg(long, conflicts_with_all = ["from", "to", "replication_factor", "cancel"])]
    list: bool,
    /// Cancel the reassignments in progress: partitions keep the replicas that they had
    #[arg(long, conflicts_with_all = ["from", "to", "replication_factor"])]
    cancel: bool,
    /// Wait until all replicas are copied, and show the progress; fails if nothing moves for
    /// --timeout seconds
    #[arg(short, long, conflicts_with_all = ["cancel", "dry_run"])]
    wait: bool,
    /// Only show what would be done
    #[arg(long, conflicts_with_all = ["cancel", "list"])]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

const HELP: &str = "Examples:
  quipu cluster reassign --from 3                          empty broker 3 before it leaves
  quipu cluster reassign --from 3 --to 4                   put broker 4 in its place
  quipu cluster reassign --all --to 1,2,3,4                give the new broker 4 its share
  quipu cluster reassign -t orders --replication-factor 3  give a topic more replicas
  quipu cluster reassign -t orders -p 0 --to 2,3           name the replicas of one partition, its leader first
  quipu cluster reassign --list --wait                     follow what is under way";

impl ReassignArgs {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let cluster = self.remote.open();
        if self.list || self.cancel {
            let ongoing = self.ongoing(&cluster).await?;
            return match self.cancel {
                true => self.call_off(&cluster, ongoing).await,
                false if self.wait => self.follow(&cluster, &ongoing.into_keys().collect()).await,
                false => self.show(&cluster, ongoing).await,
            };
        }
        if let Some(id) = self.to.iter().find(|id| self.from.contains(id)) {
            return Err(Failed::one(format!("--from and --to both name broker {id}")));
        }
        let moves = self.plan(&cluster).await?;
        if !self.dry_run {
            let asked = moves.iter().map(|m| ((m.topic.clone(), m.partition), Some(m.to.clone())));
            alter(&cluster, asked.collect()).await?;
        }
        self.print(&moves);
        if self.wait {
            let ours = moves.iter().map(|m| (m.topic.clone(), m.partition)).collect();
            self.follow(&cluster, &ours).await?;
            outcome::check(&cluster, &moves).await?;
        }
        Ok(())
    }

    /// Returns the partitions to move, with their present and new replicas. Replicas that a
    /// reassignment in progress removes do not count as present.
    async fn plan(&self, cluster: &Cluster) -> Result<Vec<Move>, Failed> {
        let metadata = cluster.metadata(None).await?;
        let running: Vec<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
        if let Some(missing) = self.to.iter().find(|id| !running.contains(id)) {
            let running = list(&running);
            return Err(Failed::one(format!(
                "--to: broker {missing} is not running; brokers {running} are"
            )));
        }
        let ongoing = under_way(cluster).await?;
        let mut chosen = self.chosen(&metadata)?;
        for (topic, p) in &mut chosen {
            if let Some(state) = ongoing.get(&(topic.clone(), p.partition_index)) {
                p.replica_nodes.retain(|id| !state.removing.contains(id));
            }
        }
        let is_left = |id: &i32| !self.from.contains(id);
        chosen.retain(|(_, p)| self.from.is_empty() || !p.replica_nodes.iter().all(is_left));
        let mut open = if self.to.is_empty() { running } else { Vec::new() };
        open.retain(is_left);
        let cordoned = cordoned(cluster, &metadata, &[&open[..], &self.to].concat()).await;
        open.retain(|id| !cordoned.contains(id));
        for id in &self.to {
            if !open.contains(id) {
                open.push(*id);
            }
        }
        let replicas = self.replication_factor.and_then(|n| usize::try_from(n).ok());
        let spread = !self.to.is_empty() && self.from.is_empty();
        let keeping = match spread {
            true => open.clone(),
            // Replicas that need not move stay where they are, even on a broker that is down for a
            // while.
            false => {
                chosen.iter().flat_map(|(_, p)| p.replica_nodes.clone()).filter(is_left).collect()
            }
        };
        let placed = place(&metadata, &chosen, &Constraints { open, keeping, replicas, spread });
        respect_cordons(placed, &cordoned).map_err(Failed::one)
    }

    fn chosen(
        &self,
        metadata: &MetadataResponse,
    ) -> Result<Vec<(String, MetadataResponsePartition)>, Failed> {
        for topic in &self.topic {
            let Some(found) =
                metadata.topics.iter().find(|found| found.name.as_ref() == Some(topic))
            else {
                let why =
                    format!("topic {topic} does not exist; `quipu topic list` lists all topics");
                return Err(Failed::one(why));
            };
            let partitions = &found.partitions;
            let is_there = |p: &&i32| partitions.iter().any(|there| there.partition_index == **p);
            if let Some(missing) = self.partition.iter().find(|p| !is_there(p)) {
                return Err(Failed::one(format!("topic {topic} has no partition {missing}")));
            }
        }
        let topics = metadata
            .topics
            .iter()
            .filter_map(|topic| Some((topic.name.clone()?, &topic.partitions)));
        let all = topics.flat_map(|(name, all)| all.iter().map(move |p| (name.clone(), p.clone())));
        let mut chosen: Vec<_> =
            all.filter(|(name, p)| self.is_meant(name, p.partition_index)).collect();
        chosen.sort_by(|(a, p), (b, q)| (a, p.partition_index).cmp(&(b, q.partition_index)));
        Ok(chosen)
    }

    fn is_meant(&self, topic: &String, partition: i32) -> bool {
        (self.topic.is_empty() || self.topic.contains(topic))
            && (self.partition.is_empty() || self.partition.contains(&partition))
    }

    async fn ongoing(&self, cluster: &Cluster) -> Result<BTreeMap<Partition, Ongoing>, Failed> {
        let mut ongoing = under_way(cluster).await?;
        ongoing.retain(|(topic, partition), _| self.is_meant(topic, *partition));
        Ok(ongoing)
    }

    async fn show(
        &self,
        cluster: &Cluster,
        mut ongoing: BTreeMap<Partition, Ongoing>,
    ) -> Result<(), Failed> {
        progress::measure(cluster, &cluster.metadata(None).await?, &mut ongoing).await;
        match self.remote.format {
            Format::Json => put(progress::json(&ongoing)),
            Format::Text if ongoing.is_empty() => put("nothing is being reassigned"),
            Format::Text => put(progress::text(&ongoing).trim_end()),
        }
        Ok(())
    }

    async fn call_off(
        &self,
        cluster: &Cluster,
        ongoing: BTreeMap<Partition, Ongoing>,
    ) -> Result<(), Failed> {
        let names: Vec<Partition> = ongoing.into_keys().collect();
        alter(cluster, names.iter().map(|of| (of.clone(), None)).collect()).await?;
        match self.remote.format {
            Format::Json => {
                let one = |(topic, partition): &Partition| json!({"topic": topic, "partition": partition});
                put(json!({"cancelled": names.iter().map(one).collect::<Vec<Value>>()}));
            }
            Format::Text if names.is_empty() => put("nothing is being reassigned"),
            Format::Text => put(format!("cancelled: {}", super::table::named(&names))),
        }
        Ok(())
    }

    /// Waits until none of these partitions is being reassigned, and shows the progress on standard
    /// error.
    async fn follow(&self, cluster: &Cluster, ours: &BTreeSet<Partition>) -> Result<(), Failed> {
        let mut last = String::new();
        let mut moved = Instant::now();
        let mut told = None::<Instant>;
        loop {
            let mut ongoing = under_way(cluster).await?;
            ongoing.retain(|of, _| ours.contains(of));
            if ongoing.is_empty() {
                eprintln!("all replicas are in place");
                return Ok(());
            }
            progress::measure(cluster, &cluster.metadata(None).await?, &mut ongoing).await;
            let state = format!("{ongoing:?}");
            let summary = progress::summary(&ongoing);
            if state != last {
                (last, moved) = (state, Instant::now());
            }
            if moved.elapsed() > cluster.timeout {
                return Err(Failed::one(format!(
                    "{summary}; nothing has moved for {} s. `quipu cluster health` tells whether \
                     all brokers run. The reassignment continues by itself; --cancel cancels it",
                    cluster.timeout.as_secs_f64()
                )));
            }
            if told.is_none_or(|at| at.elapsed() > REPORT_INTERVAL) {
                eprintln!("{summary}");
                told = Some(Instant::now());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn print(&self, moves: &[Move]) {
        if self.remote.format == Format::Json {
            // The input format of kafka-reassign-partitions, with one more field.
            let one = |m: &Move| json!({"topic": m.topic, "partition": m.partition, "replicas": m.to, "before": m.from});
            let partitions: Vec<Value> = moves.iter().map(one).collect();
            return put(json!({"version": 1, "partitions": partitions}));
        }
        if moves.is_empty() {
            return put(
                "nothing to move: all of these partitions have their replicas there already",
            );
        }
        let row =
            |m: &Move| vec![m.topic.clone(), m.partition.to_string(), list(&m.from), list(&m.to)];
        put(table(
            &["TOPIC", "PARTITION", "FROM", "TO"],
            &moves.iter().map(row).collect::<Vec<_>>(),
        )
        .trim_end());
        if self.dry_run {
            put("nothing was changed: this was a dry run");
        } else if !self.wait {
            put("replicas are being copied; `quipu cluster reassign --list` shows how far that is");
        }
    }
}

/// Refuses moves that give a cordoned broker a new replica, before any partition has moved. If
/// there are no moves because brokers are missing, names the cordoned ones.
fn respect_cordons(
    placed: Result<Vec<Move>, String>,
    cordoned: &[i32],
) -> Result<Vec<Move>, String> {
    let moves = placed.map_err(|why| match cordoned {
        [] => why,
        _ => format!("{why}. These brokers are cordoned (cordoned.log.dirs): {}", list(cordoned)),
    })?;

    let gets_replica = |id: &&i32| moves.iter().any(|m| m.to.contains(id) && !m.from.contains(id));
    match cordoned.iter().find(gets_replica) {
        Some(id) => Err(format!(
            "--to: broker {id} is cordoned and takes no new replicas; leave it out, or remove its \
             cordoned.log.dirs"
        )),
        None => Ok(moves),
    }
}

/// Requests new replicas for partitions. `None` cancels the reassignment of a partition.
async fn alter(
    cluster: &Cluster,
    asked: BTreeMap<Partition, Option<Vec<i32>>>,
) -> Result<(), Failed> {
    let timeout_ms = i32::try_from(cluster.timeout.as_millis()).unwrap_or(i32::MAX);
    let asked: Vec<_> = asked.into_iter().collect();
    let mut wrong = Vec::new();
    for some in asked.chunks(MOVED_AT_ONCE) {
        let mut topics: Vec<ReassignableTopic> = Vec::new();
        for ((topic, partition_index), replicas) in some.iter().cloned() {
            if topics.last().is_none_or(|last| last.name != topic) {
                topics.push(ReassignableTopic { name: topic, partitions: Vec::new() });
            }
            let last = topics.last_mut().expect("a topic was begun");
            last.partitions.push(ReassignablePartition { partition_index, replicas });
        }
        let request =
            AlterPartitionReassignmentsRequest { timeout_ms, topics, ..Default::default() };
        let r: AlterPartitionReassignmentsResponse =
            cluster.ask(Target::Controller, request).await?;
        if r.error_code.is_err() {
            return Err(Failed::one(told(r.error_code, r.error_message.as_deref())));
        }
        for topic in r.responses {
            let failed = topic.partitions.into_iter().filter(|p| p.error_code.is_err());
            // A reassignment to be cancelled may have completed meanwhile.
            let failed = failed.filter(|p| p.error_code != ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
            let why = |p: &ErrorCode, why: Option<&str>| told(*p, why);
            wrong.extend(failed.map(|p| {
                format!(
                    "{}-{}: {}",
                    topic.name,
                    p.partition_index,
                    why(&p.error_code, p.error_message.as_deref())
                )
            }));
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
}
