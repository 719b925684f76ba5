//! The faults, as subcommands of `quipu dev fault` and as JSON.

use std::str::FromStr;

use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A fault.
#[derive(Clone, Debug, PartialEq, Subcommand, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum Fault {
    /// End a broker with kill -9
    Kill { broker: u16 },
    /// Stop a broker in order
    Stop { broker: u16 },
    /// Freeze a broker; its connections stay open
    Pause { broker: u16 },
    /// Let a paused broker continue
    Resume { broker: u16 },
    /// Start a broker again; one that runs is stopped in order first
    Restart { broker: u16 },
    /// Give the partitions of a topic other leaders
    MoveLeader {
        topic: String,
        /// Only this partition
        #[arg(long)]
        partition: Option<i32>,
        /// The new leader [default: the next in-sync replica]
        #[arg(long, value_name = "BROKER")]
        to: Option<u16>,
    },
    /// Give a group or a transactional id another coordinator
    MoveCoordinator {
        #[arg(long)]
        group: Option<String>,
        #[arg(long, value_name = "ID")]
        transactional_id: Option<String>,
        /// The new coordinator [default: the next in-sync replica]
        #[arg(long, value_name = "BROKER")]
        to: Option<u16>,
    },
    /// Let the next request succeed, and close its connection in place of the answer
    LoseAnswer {
        /// produce, commit (of offsets or of a transaction), or the name of any other API [default:
        /// produce]
        api: Option<String>,
        /// Only requests about this topic
        #[arg(long)]
        topic: Option<String>,
        /// Only requests with this client.id
        #[arg(long, value_name = "ID")]
        client: Option<String>,
        /// The number of requests [default: 1]
        #[arg(long)]
        count: Option<u32>,
    },
    /// Answer the next requests of an API, a topic or a client with an error
    Error {
        /// Kafka's name of the error, such as NOT_ENOUGH_REPLICAS
        code: String,
        /// Only requests of this API, such as Produce
        #[arg(long)]
        api: Option<String>,
        /// Only requests about this topic
        #[arg(long)]
        topic: Option<String>,
        /// Only requests with this client.id
        #[arg(long, value_name = "ID")]
        client: Option<String>,
        /// The number of requests [default: 1]
        #[arg(long)]
        count: Option<u32>,
    },
    /// Hold back all bytes on a link, until `heal`
    Cut {
        /// One end: a broker's id, brokers, clients, or client:ID
        from: End,
        /// The other end
        to: End,
    },
    /// Make each round trip on a link longer, until `heal`
    Delay {
        /// One end: a broker's id, brokers, clients, or client:ID
        from: End,
        /// The other end
        to: End,
        /// The added milliseconds; 0 ends a delay or a cut with the same ends
        ms: u32,
    },
    /// Make a consumer group rebalance: a member joins it and leaves again
    Rebalance { group: String },
    /// Remove the members of a group as if their sessions had expired
    ExpireMember {
        group: String,
        /// Only members with this client.id
        #[arg(long, value_name = "ID")]
        client: Option<String>,
    },
    /// Abort open transactions, and fence their producers
    ExpireTransaction {
        /// Only the transaction of this id
        transactional_id: Option<String>,
    },
    /// Leave no free space on the brokers' disks, until `heal`
    FillDisk {
        /// Only on this broker's
        broker: Option<u16>,
    },
    /// Cause one fault after another, drawn from a seed, until `heal`
    Mix {
        /// The seed of an earlier mix [default: a new one]
        #[arg(long)]
        seed: Option<u64>,
        /// End after this time
        #[arg(long)]
        seconds: Option<u32>,
    },
    /// End all faults, and wait until all replicas are in sync
    Heal {},
}

/// One end of a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(try_from = "Value", into = "String")]
pub(super) enum End {
    #[strum(to_string = "broker {0}")]
    Broker(u16),
    #[strum(to_string = "all brokers")]
    Brokers,
    /// The connections with this client id.
    #[strum(to_string = "client {0:?}")]
    Client(String),
    #[strum(to_string = "all clients")]
    Clients,
}

impl FromStr for End {
    type Err = String;

    fn from_str(text: &str) -> Result<End, String> {
        match (text, text.strip_prefix("client:")) {
            (_, Some(id)) => Ok(End::Client(id.to_owned())),
            ("brokers", _) => Ok(End::Brokers),
            ("clients", _) => Ok(End::Clients),
            _ => text.parse().map(End::Broker).map_err(|_| {
                format!("{text:?} is no end of a link; write a broker's id, brokers, clients or client:ID")
            }),
        }
    }
}

impl TryFrom<Value> for End {
    type Error = String;

    fn try_from(value: Value) -> Result<End, String> {
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse)
    }
}

impl From<End> for String {
    fn from(end: End) -> String {
        match end {
            End::Broker(id) => id.to_string(),
            End::Brokers => "brokers".into(),
            End::Client(id) => format!("client:{id}"),
            End::Clients => "clients".into(),
        }
    }
}
