//! The handshake between two brokers, and the reasons to refuse it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use quipu_protocol::ids::BrokerId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::peer::message::Channel;
use crate::peer::stream_prefix::FRONT;

/// The newest protocol version that this release writes. It uses an older one with brokers that do
/// not read this version.
pub const SPEAKS: u16 = 16;
/// The protocol versions that this release reads and can write.
pub const READS: RangeInclusive<u16> = 2..=16;
/// The first version in which hello messages contain runs.
const RUNS: u16 = 3;
/// The first version with a stream for records, and the byte after the runs that marks its
/// hello.
const CHANNELS: u16 = 7;
const FOR_RECORDS: u8 = 1;
/// The size of the longest hello or answer in bytes, without its length. A broker that is not
/// accepted yet gets no more memory.
pub const MAX_HANDSHAKE_BYTES: usize = 4096;
/// The size of the longest address in bytes: a DNS name and a port.
const LONGEST_ADDRESS: usize = 262;
/// The number of characters of a refusal that are sent and shown.
pub(super) const LONGEST_REFUSAL: usize = 800;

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
    /// The runs in the sender's log directory that the cluster may know. Appended to the hello
    /// since version 3.
    #[serde(skip)]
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
    /// The runs in its log directory that the cluster may know. Appended to the answer since
    /// version 3.
    #[serde(skip)]
    pub runs: Vec<u64>,
}

/// The answer to a hello.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reception {
    /// The hello is accepted.
    Welcome(Welcome),
    /// The hello is refused, for this reason. Nothing more is read from the stream.
    Refused(String),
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

/// The reason why a handshake fails. The message is for operators on both sides, and names the
/// setting to check. A refusal carries it to the other broker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// This release does not read the version. The text is part of the protocol: [`newest_read`]
    /// parses it, also as brokers send it that support only version 2.
    #[error(
        "the other broker speaks version {0} of the brokers' protocol, this one reads {oldest} to \
         {newest}: upgrade the older one first",
        oldest = READS.start(),
        newest = READS.end()
    )]
    UnsupportedVersion(u16),
    /// The release of the sender could not read the metadata of this cluster.
    #[error(
        "broker {from} speaks version {version} of the brokers' protocol, and this cluster has \
         been upgraded to features that need version {oldest}: start broker {from} with the \
         release that the others run"
    )]
    ReleaseTooOld {
        /// The sender.
        from: BrokerId,
        /// Its protocol version.
        version: u16,
        /// The oldest version that the cluster accepts.
        oldest: u16,
    },
    /// The brokers have different cluster ids.
    #[error(
        "broker {sender} belongs to cluster {sender_cluster:?}, broker {recipient} to cluster \
         {recipient_cluster:?}: look at quipu.voters of both. A broker that is to join a cluster \
         begins with an empty data directory"
    )]
    OtherCluster {
        /// The broker that opened the stream.
        sender: BrokerId,
        /// Its cluster id.
        sender_cluster: String,
        /// The broker that accepted the stream.
        recipient: BrokerId,
        /// Its cluster id.
        recipient_cluster: String,
    },
    /// The sender wants to reach another broker. The text is part of the protocol: `id_probe` reads
    /// the id from it.
    #[error(
        "broker {from} looks for broker {wanted} at this address, but here is broker {id}: \
         compare the addresses in quipu.voters with each broker's node.id and quipu.peer.listen"
    )]
    WrongRecipient {
        /// The sender.
        from: BrokerId,
        /// The broker that it wants to reach.
        wanted: BrokerId,
        /// This broker.
        id: BrokerId,
    },
    /// Another broker has answered than the one that was called.
    #[error(
        "broker {from} answers where broker {wanted} should: compare the addresses in \
         quipu.voters with each broker's node.id"
    )]
    WrongResponder {
        /// The broker that answered.
        from: BrokerId,
        /// The broker that was called.
        wanted: BrokerId,
    },
    /// The sender is this process.
    #[error(
        "broker {0} has connected to itself: quipu.voters names its own address for another broker"
    )]
    SelfConnection(BrokerId),
    /// The sender is another process with the id of this broker.
    #[error("two brokers have node.id={0}: give one of them another")]
    DuplicateId(BrokerId),
    /// The sender is unknown, and names no valid address.
    #[error(
        "broker {id} knows no broker {from}, only [{}], and is not told where to answer it: look \
         at quipu.voters of broker {id}, and at node.id, quipu.peer.advertised and \
         quipu.peer.listen of the other",
        listed(.known)
    )]
    UnknownBroker {
        /// The sender.
        from: BrokerId,
        /// This broker.
        id: BrokerId,
        /// The brokers whose addresses are known here.
        known: Vec<BrokerId>,
    },
    /// The bytes are not a message of the handshake.
    #[error("the greeting cannot be read: {0}")]
    Malformed(postcard::Error),
    /// The fields do not fit this version, which the message claims.
    #[error("it is not a greeting of version {0}")]
    NotOfVersion(u16),
    /// So many bytes follow the message.
    #[error("the greeting is followed by {0} bytes")]
    TrailingBytes(usize),
}

fn listed(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl Me {
    /// Returns the hello for another broker, in the newest version.
    pub fn hello(&self, to: BrokerId) -> Hello {
        self.hello_in(SPEAKS, to)
    }

    /// Returns the hello for another broker, in this version.
    pub fn hello_in(&self, protocol: u16, to: BrokerId) -> Hello {
        Hello {
            protocol,
            cluster: self.cluster.clone(),
            from: self.id,
            directory: self.directory,
            incarnation: self.incarnation,
            to,
            address: self.address.clone(),
            channel: Channel::Control,
            runs: self.runs_in(protocol),
        }
    }

    fn runs_in(&self, protocol: u16) -> Vec<u64> {
        if protocol >= RUNS { self.runs.clone() } else { Vec::new() }
    }

    /// Returns the answer to a hello of this version that [`validate_hello`] accepts.
    pub fn welcome(&self, protocol: u16) -> Welcome {
        Welcome {
            cluster: self.cluster.clone(),
            from: self.id,
            directory: self.directory,
            incarnation: self.incarnation,
            runs: self.runs_in(protocol),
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
) -> Result<(), HandshakeError> {
    let from = hello.from;
    let id = me.id;
    if !READS.contains(&hello.protocol) {
        return Err(HandshakeError::UnsupportedVersion(hello.protocol));
    }

    one_cluster(
        Membership { broker: from, cluster: &hello.cluster },
        Membership { broker: id, cluster: &me.cluster },
    )?;
    if hello.to != id {
        return Err(HandshakeError::WrongRecipient { from, wanted: hello.to, id });
    }
    if from == id && hello.incarnation == me.incarnation {
        return Err(HandshakeError::SelfConnection(id));
    }

    if from == id {
        return Err(HandshakeError::DuplicateId(id));
    }

    match &hello.address {
        _ if expected.contains(&from) => Ok(()),
        Some(address) if is_address(address) => Ok(()),
        _ => {
            let known = expected.iter().copied().collect();
            Err(HandshakeError::UnknownBroker { from, id, known })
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

/// Returns the newest version that another broker reads, from its refusal of a newer one. Returns
/// `None` if the refusal has another reason, or if this release supports none of the other broker's
/// versions.
pub fn newest_read(refusal: &str) -> Option<u16> {
    let (_, numbers) = refusal.split_once("of the brokers' protocol, this one reads ")?;
    let (_, newest) = numbers.split_once(" to ")?;
    let digits = newest.split(|c: char| !c.is_ascii_digit()).next()?;
    digits.parse().ok().filter(|version| READS.contains(version))
}

/// Refuses a broker whose release is too old for the cluster, because it could not read the
/// metadata.
///
/// # Errors
/// The broker's version is older than `oldest`.
pub fn recent_enough(hello: &Hello, oldest: u16) -> Result<(), HandshakeError> {
    if hello.protocol >= oldest {
        return Ok(());
    }
    Err(HandshakeError::ReleaseTooOld { from: hello.from, version: hello.protocol, oldest })
}

/// Checks that the broker which answered is the one that was called.
///
/// # Errors
/// The reason why it is not, with the setting to check.
pub fn validate_welcome(welcome: &Welcome, me: &Me, to: BrokerId) -> Result<(), HandshakeError> {
    one_cluster(
        Membership { broker: me.id, cluster: &me.cluster },
        Membership { broker: welcome.from, cluster: &welcome.cluster },
    )?;
    if welcome.from != to {
        return Err(HandshakeError::WrongResponder { from: welcome.from, wanted: to });
    }

    Ok(())
}

/// The cluster id that a broker has on disk.
struct Membership<'a> {
    broker: BrokerId,
    cluster: &'a Option<String>,
}

fn one_cluster(a: Membership<'_>, b: Membership<'_>) -> Result<(), HandshakeError> {
    match (a.cluster, b.cluster) {
        (Some(one), Some(other)) if one != other => Err(HandshakeError::OtherCluster {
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
        let runs = (self.protocol >= RUNS).then_some(&self.runs);

        match self.channel {
            Channel::Records if self.protocol >= CHANNELS => encode(self, runs, &[FOR_RECORDS]),
            Channel::Records | Channel::Control => encode(self, runs, &[]),
        }
    }

    /// Decodes a hello, without the front and the length.
    ///
    /// # Errors
    /// The bytes are not a hello, or it has an unsupported version.
    pub fn read(bytes: &[u8]) -> Result<Hello, HandshakeError> {
        match postcard::take_from_bytes::<u16>(bytes) {
            Ok((version, _)) if !READS.contains(&version) => {
                Err(HandshakeError::UnsupportedVersion(version))
            }
            _ => match parts::<Hello>(bytes)? {
                (hello, Some(runs), [FOR_RECORDS]) if hello.protocol >= CHANNELS => {
                    Ok(Hello { runs, channel: Channel::Records, ..hello })
                }
                (_, _, rest @ [_, ..]) => Err(HandshakeError::TrailingBytes(rest.len())),
                (hello, Some(runs), []) if hello.protocol >= RUNS => Ok(Hello { runs, ..hello }),
                (hello, None, []) if hello.protocol < RUNS => Ok(hello),
                (hello, _, []) => Err(HandshakeError::NotOfVersion(hello.protocol)),
            },
        }
    }
}

impl Reception {
    /// Returns a refusal, truncated to the longest one that may be sent.
    pub fn refused(why: &str) -> Reception {
        Reception::Refused(why.chars().take(LONGEST_REFUSAL).collect())
    }

    /// Encodes the answer, with the front before it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let runs = match self {
            Reception::Welcome(welcome) => Some(&welcome.runs).filter(|runs| !runs.is_empty()),
            Reception::Refused(_) => None,
        };
        encode(self, runs, &[])
    }

    /// Decodes the answer to a hello, without the front and the length. Control characters in a
    /// refusal are replaced, so that it can be shown.
    ///
    /// # Errors
    /// The bytes are not an answer to a hello.
    pub fn read(bytes: &[u8]) -> Result<Reception, HandshakeError> {
        Ok(match parts(bytes)? {
            (_, _, rest @ [_, ..]) => return Err(HandshakeError::TrailingBytes(rest.len())),
            (Reception::Refused(why), _, []) => {
                let plain = |c: char| if c.is_control() { ' ' } else { c };
                Reception::Refused(why.chars().take(LONGEST_REFUSAL).map(plain).collect())
            }
            (Reception::Welcome(welcome), runs, []) => {
                Reception::Welcome(Welcome { runs: runs.unwrap_or_default(), ..welcome })
            }
        })
    }
}

fn encode(value: &impl Serialize, runs: Option<&Vec<u64>>, rest: &[u8]) -> Vec<u8> {
    let mut out = FRONT.to_vec();
    out.extend([0; 4]);
    let mut out = postcard::to_extend(value, out).expect("plain values always encode");
    if let Some(runs) = runs {
        out = postcard::to_extend(runs, out).expect("plain values always encode");
    }
    out.extend(rest);

    let length = (out.len() - FRONT.len() - 4) as u32;
    out[FRONT.len()..FRONT.len() + 4].copy_from_slice(&length.to_be_bytes());
    out
}

/// A hello, the runs after it if there are any, and the bytes after those.
type Parts<'a, T> = (T, Option<Vec<u64>>, &'a [u8]);

fn parts<T: DeserializeOwned>(bytes: &[u8]) -> Result<Parts<'_, T>, HandshakeError> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(HandshakeError::Malformed)?;
    if rest.is_empty() {
        return Ok((value, None, rest));
    }

    let (runs, rest) = postcard::take_from_bytes(rest).map_err(HandshakeError::Malformed)?;
    Ok((value, Some(runs), rest))
}
