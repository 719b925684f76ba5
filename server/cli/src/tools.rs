//! The commands that talk to a cluster of Quipu or of any other Kafka.

use std::process::ExitCode;

use clap::Subcommand;

use crate::acl::AclCommand;
use crate::audit::AuditArgs;
use crate::bucket::BucketCommand;
use crate::cluster::ClusterCommand;
use crate::consume::ConsumeArgs;
use crate::doctor::DoctorArgs;
use crate::error::CommandError;
use crate::exit_code::run;
use crate::group::GroupCommand;
use crate::local_broker::LocalBroker;
use crate::produce::ProduceArgs;
use crate::quota::QuotaCommand;
use crate::schema::commands::SchemaCommand;
use crate::topic::TopicCommand;
use crate::txn::TxnCommand;
use crate::user::UserCommand;

/// The commands that talk to a cluster.
#[derive(Debug, Subcommand)]
#[allow(private_interfaces, reason = "the server only parses a command and runs it")]
pub enum Tool {
    /// Create, show, alter and delete topics
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Write the lines of standard input or a file as records
    Produce(ProduceArgs),
    /// Read records
    Consume(ConsumeArgs),
    /// Find duplicates, gaps and reordering in a topic, or what a pipeline has lost or doubled
    Audit(AuditArgs),
    /// List, show, register, compare and check the schemas of a schema registry
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Show and change consumer groups
    #[command(subcommand)]
    Group(GroupCommand),
    /// Show transactions, and end those that hang
    #[command(subcommand)]
    Txn(TxnCommand),
    /// Show the cluster and its problems, and change its voters and replicas
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Take the remote storage over, or give up what that has left out
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Show, create and delete the users of SASL/SCRAM
    #[command(subcommand)]
    User(UserCommand),
    /// Show and change who may do what
    #[command(subcommand)]
    Acl(AclCommand),
    /// Show and change how much clients may use
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Find out why clients cannot connect, and which setting to change
    Doctor(DoctorArgs),
}

impl Tool {
    /// Runs the command, and returns its exit code.
    pub fn run(self, broker: &dyn LocalBroker) -> ExitCode {
        run(self.act(broker))
    }

    async fn act(self, broker: &dyn LocalBroker) -> Result<ExitCode, CommandError> {
        match self {
            Tool::Topic(command) => command.run().await?,
            Tool::Produce(args) => args.run().await?,
            Tool::Consume(args) => args.run().await?,
            Tool::Group(command) => command.run().await?,
            Tool::Txn(command) => command.run().await?,
            Tool::Bucket(command) => command.run().await?,
            Tool::User(command) => command.run().await?,
            Tool::Acl(command) => command.run().await?,
            Tool::Quota(command) => command.run().await?,
            Tool::Doctor(args) => args.run(broker).await?,
            // Only these commands have exit codes other than success and failure.
            Tool::Audit(args) => return args.run().await,
            Tool::Schema(command) => return Ok(command.run().await?),
            Tool::Cluster(command) => return command.run().await,
        }

        Ok(ExitCode::SUCCESS)
    }
}
