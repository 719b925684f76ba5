//! The commands that talk to a cluster of Quipu or of any other Kafka.

use std::process::ExitCode;

use clap::Subcommand;

use super::acl::AclCommand;
use super::audit::AuditArgs;
use super::cluster::ClusterCommand;
use super::consume::ConsumeArgs;
use super::doctor::DoctorArgs;
use super::error::CommandError;
use super::exit_code::run;
use super::group::GroupCommand;
use super::produce::ProduceArgs;
use super::quota::QuotaCommand;
use super::topic::TopicCommand;
use super::txn::TxnCommand;
use super::user::UserCommand;

/// The commands that talk to a cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Tool {
    /// Create, show, alter and delete topics
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Write the lines of standard input or a file as records
    Produce(ProduceArgs),
    /// Read records
    Consume(ConsumeArgs),
    /// Find duplicates, gaps and reordering in a topic, or what a pipeline has lost or doubled
    Audit(AuditArgs),
    /// Show and change consumer groups
    #[command(subcommand)]
    Group(GroupCommand),
    /// Show transactions, and abort those that hang
    #[command(subcommand)]
    Txn(TxnCommand),
    /// Show the cluster and its problems, and change its voters and replicas
    #[command(subcommand)]
    Cluster(ClusterCommand),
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
    pub(crate) fn run(self) -> ExitCode {
        run(self.act())
    }

    async fn act(self) -> Result<ExitCode, CommandError> {
        match self {
            Tool::Topic(command) => command.run().await?,
            Tool::Produce(args) => args.run().await?,
            Tool::Consume(args) => args.run().await?,
            Tool::Group(command) => command.run().await?,
            Tool::Txn(command) => command.run().await?,
            Tool::User(command) => command.run().await?,
            Tool::Acl(command) => command.run().await?,
            Tool::Quota(command) => command.run().await?,
            Tool::Doctor(args) => args.run().await?,
            // Only these commands have exit codes other than success and failure.
            Tool::Audit(args) => return args.run().await,
            Tool::Cluster(command) => return command.run().await,
        }

        Ok(ExitCode::SUCCESS)
    }
}
