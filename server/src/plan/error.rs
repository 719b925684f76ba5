//! The errors of a broker's settings, checked against each other.

use std::io;

use quipu_base::config::Settings;
use quipu_cli::settings::Origin;
use quipu_cli::settings::error::SettingsError;
use quipu_protocol::ids::BrokerId;
use quipu_security::error::SecurityError;

use crate::console::error::ConsoleError;
use crate::endpoint::{Endpoint, EndpointError};
use crate::registry::error::RegistryError;
use crate::web_service::error::ServiceError;

/// The reason why settings do not make a broker.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    #[error("--recover-quorum is for a broker of a cluster: give it --voters too")]
    RecoverQuorumAlone,
    #[error(
        "this broker has zookeeper.connect, and seems to be one of several: {sign}. ZooKeeper is \
         not used, so each would be a cluster of its own. Give all of them the same \
         controller.quorum.voters (KAFKA_CONTROLLER_QUORUM_VOTERS), such as \
         1@kafka1:9192,2@kafka2:9192,3@kafka3:9192. For a single broker, set \
         offsets.topic.replication.factor=1"
    )]
    ZooKeeperCluster { sign: String },
    #[error(
        "ALLOW_PLAINTEXT_LISTENER forbids the listener {listener}: secure it, or set the variable \
         to yes"
    )]
    PlaintextForbidden { listener: String },
    #[error("quipu.http.listen (--http-listen): '{address}' has no port; write {address}:9404")]
    HttpWithoutPort { address: String },
    #[error("quipu.http.listen (--http-listen): {cause}")]
    InvalidHttpAddress { cause: EndpointError },
    #[error("--data-dir must be UTF-8")]
    DataDirNotUtf8,
    #[error("log.dirs names {one} and {other}: name each directory once, and none inside another")]
    OverlappingLogDirs { one: String, other: String },
    #[error("cannot find the data volume in /proc/self/mounts: {cause}; set QUIPU_DATA_DIR")]
    UnreadableMounts { cause: io::Error },
    #[error("both {one} and {other} hold a broker's data; choose one with QUIPU_DATA_DIR")]
    SeveralVolumes { one: &'static str, other: &'static str },
    #[error("listeners names no address for clients")]
    NoClientListener,
    #[error("{setting}: {cause}")]
    InvalidAddress { setting: String, cause: EndpointError },
    #[error(
        "the broker would tell its clients to connect to '{host}', which is no address of a \
         machine; set --advertise (advertised.listeners) to the host name or address under which \
         clients reach {listener}://{listen}"
    )]
    AdvertisedWildcard { host: String, listener: String, listen: Endpoint },
    #[error(
        "{name}={value}: this version does not support it, and {risk}. Remove the setting to \
         start without it"
    )]
    UnsupportedProtection { name: &'static str, value: String, risk: &'static str },
    #[error(
        "controller.quorum.voters names brokers ({ids}) that quipu.voters (--voters) does not: \
         remove one of the two"
    )]
    UnknownVoters { ids: String },
    #[error(
        "quipu.join (--join) and {setting} both say where the voters are: a new broker needs only \
         --join, and the brokers that form a cluster only the list"
    )]
    JoinWithVoters { setting: &'static str },
    #[error(
        "quipu.join (--join) needs an id that no broker of the cluster has: set --node-id \
         (node.id). `quipu cluster info` lists those in use"
    )]
    JoinWithoutId,
    #[error("no port is left for other brokers: set --peer-listen")]
    NoPeerPort,
    #[error(
        "controller.quorum.voters must be a list of id@host:port, each node.id once; the voters \
         are {voters}"
    )]
    InvalidVoters { voters: String },
    #[error(
        "node {id} is among the voters ({voters}), but has process.roles=broker: add the role \
         controller, or choose another node.id"
    )]
    VoterWithoutRole { id: BrokerId, voters: String },
    #[error("process.roles={roles}: write broker, controller, or broker,controller")]
    InvalidRoles { roles: String },
    #[error(
        "process.roles=controller needs a cluster: name its voters in controller.quorum.voters or \
         --voters"
    )]
    ControllerAlone,
    #[error("the cluster id {id:?} cannot be used: write up to 128 letters, digits, '-' and '_'")]
    InvalidClusterId { id: String },
    #[error(
        "{by} replaces the listeners {listeners} of {of}, and {secured} is secured: write each \
         address as NAME://HOST:PORT"
    )]
    ReplacesSecuredListener { by: Origin, listeners: String, of: Origin, secured: String },
    #[error(
        "quipu.peer.listen (--peer-listen) is for other brokers, but quipu.voters (--voters) is \
         not set: name the brokers that elect the controller there, or remove this setting"
    )]
    PeerListenAlone,
    #[error("{setting}: '{address}' has no port; write HOST:PORT, as in {address}:9192")]
    PeerWithoutPort { setting: &'static str, address: String },
    #[error(
        "{setting}: other brokers connect to {own}, so port 0, which picks any free port, cannot \
         be used"
    )]
    PeerPortZero { setting: &'static str, own: String },
    #[error(
        "clients connect to {clients} and other brokers to {peers}: these must be different ports \
         (listeners, --listen; quipu.peer.listen, --peer-listen; quipu.voters, --voters)"
    )]
    SharedPort { clients: Endpoint, peers: Endpoint },
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("quipu.http.tls: {cause}")]
    HttpTls { cause: SecurityError },
    #[error("{setting} is for the HTTP endpoint, which has no TLS: set quipu.http.tls=true")]
    HttpWithoutTls { setting: String },
    #[error("listener {name}://{at}: {cause}")]
    Listener { name: String, at: Endpoint, cause: Box<PlanError> },
    #[error("TLS between nodes: {cause}")]
    PeerTls { cause: SecurityError },
    #[error("{cause}. Map it to one in listener.security.protocol.map")]
    UnmappedListener { cause: SecurityError },
    #[error(
        "the listener {listener} asks for SASL between nodes, but nodes authenticate each other \
         by certificates: set quipu.peer.tls=require, or off to leave their port open"
    )]
    SaslBetweenNodes { listener: String },
    /// The table of configs refuses a value.
    #[error("{reason}")]
    Rejected { reason: String },
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Security(#[from] SecurityError),
}

impl PlanError {
    pub(super) fn rejected(reason: impl ToString) -> PlanError {
        PlanError::Rejected { reason: reason.to_string() }
    }

    pub(super) fn all(errors: Vec<SettingsError>) -> Vec<PlanError> {
        errors.into_iter().map(PlanError::Settings).collect()
    }
}

/// Lets `?` end a function that reports all errors at once.
impl From<PlanError> for Vec<PlanError> {
    fn from(error: PlanError) -> Vec<PlanError> {
        vec![error]
    }
}

/// Sets a config that follows from others.
pub(super) fn set(settings: &mut Settings, name: &str, value: &str) -> Result<(), PlanError> {
    settings.set(name, value).map_err(PlanError::rejected)
}
