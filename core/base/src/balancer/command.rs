//! The commands of an operator to the balancer.
//!
//! Kafka has no request for them. Each is the value of one config of all brokers, which
//! IncrementalAlterConfigs sets and which is never stored.
//!
//! As a config, a command is forwarded, authorized and audited like any other.

use std::fmt;

use quipu_protocol::ids::BrokerId;

/// The name of that config.
pub const COMMAND: &str = "quipu.balancer.command";

/// A command to the balancer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BalancerCommand {
    /// Carry the plans out until the cluster is even.
    Apply,
    /// End that. Moves in progress are completed.
    Stop,
    /// Hand the partitions of a topic, or of all topics, back to the balancer.
    Release(Option<String>),
    /// Cordon these brokers, and move all their replicas.
    Drain(Vec<BrokerId>),
    /// Let others lead the partitions of a broker.
    Maintain(BrokerId),
    /// End a broker's drain or maintenance, or let it be filled after it was emptied.
    Include(BrokerId),
}

impl BalancerCommand {
    /// Reads a command as `Display` writes it.
    pub fn parse(text: &str) -> Option<BalancerCommand> {
        let broker = |word: &str| word.parse().ok().map(BrokerId);

        Some(match text.split_once(' ').unwrap_or((text, "")) {
            ("apply", "") => BalancerCommand::Apply,
            ("stop", "") => BalancerCommand::Stop,
            ("release", "") => BalancerCommand::Release(None),
            ("release", topic) => BalancerCommand::Release(Some(topic.to_owned())),
            ("drain", ids) => {
                BalancerCommand::Drain(ids.split(' ').map(broker).collect::<Option<_>>()?)
            }
            ("maintain", id) => BalancerCommand::Maintain(broker(id)?),
            ("include", id) => BalancerCommand::Include(broker(id)?),
            _ => return None,
        })
    }
}

impl fmt::Display for BalancerCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BalancerCommand::Apply => f.write_str("apply"),
            BalancerCommand::Stop => f.write_str("stop"),
            BalancerCommand::Release(None) => f.write_str("release"),
            BalancerCommand::Release(Some(topic)) => write!(f, "release {topic}"),
            BalancerCommand::Drain(brokers) => {
                f.write_str("drain")?;
                brokers.iter().try_for_each(|broker| write!(f, " {broker}"))
            }
            BalancerCommand::Maintain(broker) => write!(f, "maintain {broker}"),
            BalancerCommand::Include(broker) => write!(f, "include {broker}"),
        }
    }
}
