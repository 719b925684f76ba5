//! The handshake between two brokers: its messages, their encoding, and their checks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use quipu_protocol::ids::BrokerId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::peer::message::Channel;
use crate::peer::refusal::Refusal;
use crate::peer::stream_prefix::FRONT;

/// The newest protocol version that this release writes. It uses an older one with brokers that do
/// not read this version.
pub const SPEAKS: u16 = 16;
/// The protocol versions that this release reads and can write.
pub const READS: RangeInclusive<u16> = 15..=SPEAKS;
/// The byte after the hello of a stream for records.
const FOR_RECORDS: u8 = 1;
/// The size of the longest hello or answer in bytes, without its length. A broker that is not
/// accepted yet gets no more memory.
pub const MAX_HANDSHAKE_BYTES: usize = 4096;
/// The size of the longest address in bytes: a DNS name and a port.
const LONGEST_ADDRESS: usize = 262;
/// The number of characters of a [`Reception::Text`] that are sent and shown.
pub(super) const LONGEST_TEXT: usize = 800;
/// The most brokers that a refusal lists.
const MOST_LISTED: usize = 100;

/// The identity of this broker in a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Me {
    /// The cluster id, if known.
    pub cluster: Option<String>,
    /// Its `node.id`.
    pub id: BrokerId,
    /// The id of the log directory, created with the directory.
    pub directory: [u8; 16],
    /// The id of this run. No two runs have the same.
    pub incarnation: u64,
    /// The address at which other brokers reach this one, as `host:port`, if known.
    pub address: Option<String>,
    /// The runs in the log directory that the cluster may know.
    pub runs: Vec<u64>,
}

/// The hello: the first message of the broker that opens a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The protocol version of the messages that follow.
    pub protocol: u16,
    /// The sender's cluster id, if known. A broker that has not joined a cluster yet has none.
    pub cluster: Option<String>,
    /// The sender.
    pub from: BrokerId,
    /// The id of the sender's log directory.
    pub directory: [u8; 16],
    /// The id of the sender's current run.
    pub incarnation: u64,
    /// The broker that the sender wants to reach.
    pub to: BrokerId,
    /// The address for answers to the sender, as `host:port`. A broker that does not know the
    /// sender yet has no other way to reach it.
    pub address: Option<String>,
    /// The runs in the sender's log directory that the cluster may know.
    pub runs: Vec<u64>,
    /// What the stream carries.
    #[serde(skip)]
    pub channel: Channel,
}

/// The answer of a broker that accepts a hello.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The cluster id, if known.
    pub cluster: Option<String>,
    /// The broker that answers.
    pub from: BrokerId,
    /// The id of its log directory.
    pub directory: [u8; 16],
    /// The id of its current run.
    pub incarnation: u64,
    /// The runs in its log directory that the cluster may know. They follow the answer, unless
    /// there are none.
    #[serde(skip)]
    pub runs: Vec<u64>,
}

/// The answer to a hello.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reception {
    /// The hello is accepted.
    Welcome(Welcome),
    /// The hello is refused in the only form that releases up to 1.0.0 write and read.
    Text(String),
    /// The hello is refused, for this reason. Nothing more is read from the stream.
    Refused(Refusal),
    /// The answer to a probe for the id.
    Id(BrokerId),
    /// The answer to a probe for the voters: their addresses, and that of any broker which has the
    /// id of the one that asks.
    Voters(BTreeMap<BrokerId, String>),
}

/// The identity of the other broker, from its hello or answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// Its `node.id`.
    pub id: BrokerId,
    /// The cluster id, if known.
    pub cluster: Option<String>,
    /// The id of the log directory.
    pub directory: [u8; 16],
    /// The id of the current run.
    pub incarnation: u64,
    /// The protocol version of the stream: the newest one that both brokers read.
    pub protocol: u16,
    /// The runs in the log directory that the cluster may know.
    pub runs: Vec<u64>,
    /// The address that its hello names. An answer has none.
    pub address: Option<String>,
}

impl Me {
    /// Returns the hello for another broker, in the newest version.
    pub fn hello(&self, to: BrokerId) -> Hello {
        Hello {
            protocol: SPEAKS,
            cluster: self.cluster.clone(),
            from: self.id,
            directory: self.directory,
            incarnation: self.incarnation,
            to,
            address: self.address.clone(),
            channel: Channel::Control,
            runs: self.runs.clone(),
        }
    }

    /// Returns the answer to a hello that [`validate_hello`] accepts.
    pub fn welcome(&self) -> Welcome {
        Welcome {
            cluster: self.cluster.clone(),
            from: self.id,
            directory: self.directory,
            incarnation: self.incarnation,
            runs: self.runs.clone(),
        }
    }
}

/// Checks whether the sender of a hello may send messages to this broker. `expected` contains
/// all other brokers whose address is known here. Any other broker must name an address in its
/// hello.
///
/// # Errors
/// The reason for the refusal, for people on both sides, with the setting to check.
pub fn validate_hello(
    hello: &Hello,
    me: &Me,
    expected: &BTreeSet<BrokerId>,
) -> Result<(), Refusal> {
    let from = hello.from;
    let id = me.id;

    one_cluster(
        Membership { broker: from, cluster: &hello.cluster },
        Membership { broker: id, cluster: &me.cluster },
    )?;
    if hello.to != id {
        return Err(Refusal::WrongRecipient { from, wanted: hello.to, id });
    }
    if from == id && hello.incarnation == me.incarnation {
        return Err(Refusal::SelfConnection(id));
    }

    if from == id {
        return Err(Refusal::DuplicateId(id));
    }

    match &hello.address {
        _ if expected.contains(&from) => Ok(()),
        Some(address) if is_address(address) => Ok(()),
        _ => {
            let known = expected.iter().copied().take(MOST_LISTED).collect();
            Err(Refusal::UnknownBroker { from, id, known })
        }
    }
}

/// Returns true if the text is an address that can be connected to, and is short enough to be kept.
fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    text.len() <= LONGEST_ADDRESS
        && !text.contains(char::is_whitespace)
        && parts.is_some_and(|(host, port)| {
            !host.is_empty() && port.parse::<u16>().is_ok_and(|p| p > 0)
        })
}

/// Refuses a broker whose release is too old for the cluster, because it could not read the
/// metadata.
///
/// # Errors
/// The broker's version is older than `oldest`.
pub fn recent_enough(broker: BrokerId, version: u16, oldest: u16) -> Result<(), Refusal> {
    if version >= oldest {
        return Ok(());
    }
    Err(Refusal::ReleaseTooOld { broker, oldest })
}

/// Checks that the broker which answered is the one that was called.
///
/// # Errors
/// The reason why it is not, with the setting to check.
pub fn validate_welcome(welcome: &Welcome, me: &Me, to: BrokerId) -> Result<(), Refusal> {
    one_cluster(
        Membership { broker: me.id, cluster: &me.cluster },
        Membership { broker: welcome.from, cluster: &welcome.cluster },
    )?;
    if welcome.from != to {
        return Err(Refusal::WrongResponder { from: welcome.from, wanted: to });
    }

    Ok(())
}

/// The cluster id that a broker has on disk.
struct Membership<'a> {
    broker: BrokerId,
    cluster: &'a Option<String>,
}

fn one_cluster(a: Membership<'_>, b: Membership<'_>) -> Result<(), Refusal> {
    match (a.cluster, b.cluster) {
        (Some(one), Some(other)) if one != other => Err(Refusal::OtherCluster {
            sender: a.broker,
            sender_cluster: one.clone(),
            recipient: b.broker,
            recipient_cluster: other.clone(),
        }),
        _ => Ok(()),
    }
}

impl Welcome {
    /// Returns the identity of the broker that answered a hello of this version.
    pub fn speaker(&self, protocol: u16) -> PeerIdentity {
        let Welcome { cluster, from, directory, incarnation, runs } = self.clone();
        PeerIdentity { id: from, cluster, directory, incarnation, protocol, runs, address: None }
    }
}

impl Hello {
    /// Returns the identity of the sender.
    pub fn speaker(&self) -> PeerIdentity {
        let Hello { protocol, cluster, from, directory, incarnation, runs, address, .. } =
            self.clone();
        PeerIdentity { id: from, cluster, directory, incarnation, protocol, runs, address }
    }

    /// Encodes the hello, with the front before it.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self.channel {
            Channel::Control => encode(self),
            Channel::Records => encode(&(self, FOR_RECORDS)),
        }
    }

    /// Decodes a hello, without the front and the length.
    ///
    /// # Errors
    /// The bytes are not a hello, or it has an unsupported version.
    pub fn read(bytes: &[u8]) -> Result<Hello, Refusal> {
        let version = version_of(bytes)?;
        let oldest = *READS.start();
        if version < oldest {
            return Err(Refusal::SkippedRelease);
        }
        if version > SPEAKS {
            return Err(Refusal::UnsupportedVersion { version, oldest, newest: SPEAKS });
        }

        match take(bytes)? {
            (hello, []) => Ok(hello),
            (hello, [FOR_RECORDS]) => Ok(Hello { channel: Channel::Records, ..hello }),
            _ => Err(Refusal::Malformed),
        }
    }
}

/// Returns the version of an encoded hello. The hello of every release begins with it.
pub(super) fn version_of(hello: &[u8]) -> Result<u16, Refusal> {
    take(hello).map(|(version, _)| version)
}

impl Reception {
    /// Returns the answer that refuses a hello. A broker that has skipped a release gets text,
    /// which it can show in its log.
    pub fn refused(why: Refusal) -> Reception {
        if why == Refusal::SkippedRelease {
            return Reception::text(&why.to_string());
        }
        Reception::Refused(why)
    }

    /// Returns a text that is short enough to be sent, and has no control characters.
    pub(super) fn text(text: &str) -> Reception {
        let plain = |c: char| if c.is_control() { ' ' } else { c };
        Reception::Text(text.chars().take(LONGEST_TEXT).map(plain).collect())
    }

    /// Encodes the answer, with the front before it.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Reception::Welcome(Welcome { runs, .. }) if !runs.is_empty() => encode(&(self, runs)),
            _ => encode(self),
        }
    }

    /// Decodes the answer to a hello, without the front and the length. Bytes after the answer are
    /// ignored, so that a later release can add fields.
    ///
    /// # Errors
    /// The bytes are not an answer to a hello.
    pub fn read(bytes: &[u8]) -> Result<Reception, Refusal> {
        let is_unprintable = |c: char| c.is_control() || c.is_whitespace();

        match take(bytes)? {
            (Reception::Welcome(welcome), rest @ [_, ..]) => {
                Ok(Reception::Welcome(Welcome { runs: take(rest)?.0, ..welcome }))
            }
            (Reception::Text(text), _) => Ok(Reception::text(&text)),
            (Reception::Id(id), _) if id.0 < 0 => Err(Refusal::Malformed),
            (Reception::Voters(at), _) if at.values().any(|at| at.contains(is_unprintable)) => {
                Err(Refusal::Malformed)
            }
            (reception, _) => Ok(reception),
        }
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    let body = postcard::to_stdvec(value).expect("plain values always encode");
    [&FRONT[..], &(body.len() as u32).to_be_bytes(), &body].concat()
}

/// Decodes a value, and returns the bytes after it.
fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Refusal> {
    postcard::take_from_bytes(bytes).map_err(|_| Refusal::Malformed)
}
