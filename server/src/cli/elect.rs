//! `quipu cluster elect`: puts preferred leaders back, or lets replicas lead that may lack records.

use clap::{ArgGroup, Args};
use quipu_client::Target;
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, TopicPartitions,
};
use serde_json::{Value, json};

use super::remote::{Cluster, Failed, Format, Remote, put, told};
use super::table::named;

/// Flags of `quipu cluster elect`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
#[command(group = ArgGroup::new("which").args(["topic", "all"]).required(true))]
pub(crate) struct ElectArgs {
    /// Only partitions of this topic
    #[arg(short, long)]
    topic: Option<String>,
    /// Only this partition of the topic; may be given more than once
    #[arg(short, long, conflicts_with = "all", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// All topics, including the internal ones
    #[arg(long)]
    all: bool,
    /// Let a running replica lead each partition that has no leader. Records that only other
    /// replicas have are lost [default: put the preferred leaders back]
    #[arg(long)]
    unclean: bool,
    #[command(flatten)]
    remote: Remote,
}

const HELP: &str = "Examples:
  quipu cluster elect --all                     put all preferred leaders back
  quipu cluster elect --unclean -t orders -p 0  continue without the records of a broker that is lost for good";

impl ElectArgs {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let cluster = self.remote.open();
        let request = ElectLeadersRequest {
            election_type: i8::from(self.unclean),
            topic_partitions: self.chosen(&cluster).await?.map(|topic| vec![topic]),
            timeout_ms: i32::try_from(cluster.timeout.as_millis()).unwrap_or(i32::MAX),
        };
        let response: ElectLeadersResponse = cluster.ask(Target::Controller, request).await?;
        if response.error_code.is_err() {
            return Err(Failed::one(told(response.error_code, None)));
        }

        let mut elected = Vec::new();
        let mut wrong = Vec::new();
        for topic in response.replica_election_results {
            for result in topic.partition_result {
                match result.error_code {
                    ErrorCode::NONE => elected.push((topic.topic.clone(), result.partition_id)),
                    ErrorCode::ELECTION_NOT_NEEDED => {}
                    code => {
                        let why = told(code, result.error_message.as_deref());
                        wrong.push(format!("{}-{}: {why}", topic.topic, result.partition_id));
                    }
                }
            }
        }

        self.print(&elected);
        if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
    }

    /// Returns the partitions that the flags name, or `None` for all.
    async fn chosen(&self, cluster: &Cluster) -> Result<Option<TopicPartitions>, Failed> {
        let Some(topic) = self.topic.clone() else { return Ok(None) };
        if !self.partition.is_empty() {
            return Ok(Some(TopicPartitions { topic, partitions: self.partition.clone() }));
        }

        let metadata = cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
        let all = metadata.topics.iter().flat_map(|found| &found.partitions);
        let partitions: Vec<i32> = all.map(|partition| partition.partition_index).collect();
        if partitions.is_empty() {
            return Err(Failed::one(format!(
                "topic {topic} does not exist; `quipu topic list` lists all topics"
            )));
        }
        Ok(Some(TopicPartitions { topic, partitions }))
    }

    fn print(&self, elected: &[(String, i32)]) {
        match self.remote.format {
            Format::Json => {
                let one = |(topic, partition): &(String, i32)| json!({"topic": topic, "partition": partition});
                put(json!({"elected": elected.iter().map(one).collect::<Vec<Value>>()}));
            }
            Format::Text if elected.is_empty() => put("no partition got a new leader"),
            Format::Text => put(format!("new leaders: {}", named(elected))),
        }
    }
}
