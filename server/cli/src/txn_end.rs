//! `quipu txn abort` and `quipu txn commit`: end a transaction in one partition, if no coordinator
//! will end it (KIP-664).

use clap::Args;
use quipu_admin::transaction_abort::{check_hanging, end, find_open};
use quipu_client::TopicPartition;
use quipu_protocol::record::control::Outcome;
use quipu_protocol::wire::messages::describe_producers::ProducerState;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};

/// Flags of `quipu txn abort`.
#[derive(Args, Debug)]
#[command(
    after_help = "A transaction that hangs keeps consumers with isolation.level=read_committed \
                  from reading its partition further. Without --start-offset, the command names \
                  the open transactions of the partition."
)]
pub(crate) struct AbortArgs {
    #[command(flatten)]
    transaction: Transaction,
    /// Abort it even if its coordinator still runs it: its other partitions may then be committed
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Flags of `quipu txn commit`.
#[derive(Args, Debug)]
#[command(
    after_help = "Use this if you know that the producer has committed the transaction, as after \
                  a restored backup. It commits the records in this partition only, and cannot be \
                  undone. Without --start-offset, the command names the open transactions of the \
                  partition."
)]
pub(crate) struct CommitArgs {
    #[command(flatten)]
    transaction: Transaction,
    #[command(flatten)]
    remote: Remote,
}

// The flags that name an open transaction. Clap would show a doc comment in the help.
#[derive(Args, Debug)]
struct Transaction {
    /// The topic
    #[arg(short, long)]
    topic: String,
    /// The partition
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: i32,
    /// The offset of the transaction's first record in the partition
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: Option<i64>,
}

impl AbortArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        self.transaction.end(&self.remote, Outcome::Abort, self.force).await
    }
}

impl CommitArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        self.transaction.end(&self.remote, Outcome::Commit, false).await
    }
}

impl Transaction {
    async fn end(
        &self,
        remote: &Remote,
        outcome: Outcome,
        is_forced: bool,
    ) -> Result<(), CommandError> {
        let cluster = remote.reach().await?;
        let of = TopicPartition::new(self.topic.as_str(), self.partition);
        let producer = find_open(&cluster, &of, self.start_offset).await?;

        if !is_forced {
            check_hanging(&cluster, &of, &producer).await?;
        }
        end(&cluster, &of, &producer, outcome).await?;

        report(remote.format, outcome, &of, &producer);
        Ok(())
    }
}

fn report(format: Format, outcome: Outcome, of: &TopicPartition, producer: &ProducerState) {
    let verb = if outcome == Outcome::Abort { "aborted" } else { "committed" };
    let offset = producer.current_txn_start_offset;
    let id = producer.producer_id;
    let epoch = producer.producer_epoch;

    match format {
        Format::Json => put(json!({
            "topic": &*of.topic,
            "partition": of.partition,
            "start_offset": offset,
            "producer_id": id,
            "producer_epoch": epoch,
        })),
        Format::Text => put(format!(
            "{verb} the transaction at offset {offset} of {of}, of producer {id} in epoch {epoch}"
        )),
    }
}
