//! The errors of `quipu dev`.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;

use quipu_admin::error::AdminError;
use quipu_cli::entropy::EntropyError;
use quipu_cli::settings::error::SettingsError;
use quipu_cli::signals::SignalError;

use super::faults::error::FaultError;
use crate::addresses::ResolveError;
use crate::console::error::ConsoleError;
use crate::endpoint::EndpointError;
use crate::registry::error::RegistryError;

/// The reason why the cluster does not start, or has not stopped cleanly.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DevError {
    #[error("cannot start: {cause}")]
    Runtime { cause: io::Error },
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("broker {id} failed ({status}), see above")]
    BrokerFailed { id: u16, status: ExitStatus },
    #[error(
        "{reason}: ended broker {brokers} at once; nothing that was acknowledged is lost, the \
         next start recovers"
    )]
    Killed { reason: String, brokers: String },
    #[error("--listen: {cause}")]
    InvalidListen { cause: EndpointError },
    #[error("--listen {listen}: give an address of this machine and a port, as in 127.0.0.1:9092")]
    UnspecificListen { listen: String },
    #[error(
        "--listen {listen}: brokers meet {distance} ports above, so choose a port up to {max_port}"
    )]
    PortTooHigh { listen: String, max_port: u16, distance: u16 },
    #[error("--http-listen: {cause}")]
    InvalidHttpListen { cause: EndpointError },
    #[error("--http-listen {listen}: each broker takes a port, so choose one from 1 to {max_port}")]
    HttpPortOutOfRange { listen: String, max_port: u16 },
    #[error("--data-dir must be UTF-8")]
    DataDirNotUtf8,
    #[error(
        "another process listens at {address}, where {who} must reach broker {broker}; stop it, \
         or choose other ports with --listen: {brokers} ports from there on are for clients, and \
         as many for brokers, {distance} above them"
    )]
    PortInUse { address: String, who: &'static str, broker: u16, brokers: usize, distance: u16 },
    #[error("cannot listen at {address}: {cause}; choose another with --listen")]
    Listen { address: String, cause: io::Error },
    #[error("cannot start broker {broker}: {cause}")]
    Spawn { broker: u16, cause: io::Error },
    #[error(
        "{name}: the faults of a cluster for tests need plaintext without logins; remove the \
         setting, or run `quipu dev` with a fixed port and without --ephemeral, --faults, --topic \
         and --format"
    )]
    NotPlaintext { name: String },
    #[error("cannot create {path}: {cause}; set TMPDIR to a writable directory")]
    TemporaryDirectory { path: PathBuf, cause: io::Error },
    #[error(
        "--set {name}: `quipu dev` chooses this for each broker; see --listen, --nodes and --data-dir"
    )]
    ChosenPerBroker { name: String },
    #[error("--ephemeral: the parent process has ended, and the cluster would end with it")]
    Orphan,
    #[error("--topic: {name} has {partitions} partitions, not {wanted}")]
    OtherPartitions { name: String, partitions: usize, wanted: i32 },
    #[error("--topic: {0}")]
    Topic(AdminError),
    #[error(transparent)]
    Fault(#[from] FaultError),
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error(transparent)]
    Signals(#[from] SignalError),
}
