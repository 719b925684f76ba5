//! `quipu dev`: runs a cluster on this machine. Each broker is a process, and all stop together.

mod error;
mod layout;
mod process;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use clap::Args;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;

use self::error::DevError;
use self::layout::{Layout, Member};
use self::process::{Broker, Event, Stream, say};
use crate::signals::{Signals, StopRequest};

/// How long the brokers may take to stop before they are killed.
const PATIENCE: Duration = Duration::from_secs(20);
/// The most lines that wait to be shown. Beyond it, the brokers' output blocks.
const LINES: usize = 256;

/// Flags of `quipu dev`.
#[derive(Args, Debug)]
pub(crate) struct DevArgs {
    /// The number of brokers
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..=9)
    )]
    pub(crate) nodes: u16,

    /// The data directory; each broker has a subdirectory, named after its id
    #[arg(long, value_name = "DIR", default_value = "./quipu-dev")]
    pub(crate) data_dir: PathBuf,

    /// The address that clients connect to on the first broker; the other brokers use the ports
    /// after it, and brokers connect to one another on the ports 10000 above
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    pub(crate) listen: String,

    /// The first broker's address for /metrics, /health/live and /health/ready; the other brokers
    /// use the ports after it [default: none]
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_HTTP_LISTEN")]
    pub(crate) http_listen: Option<String>,

    /// Set one config of all brokers; may be given more than once. Topics have three replicas
    /// unless default.replication.factor is set
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,

    /// The log level: error, warn, info, debug or trace, also for single modules, as in
    /// info,quipu_net=debug
    #[arg(long, value_name = "LEVEL", env = "QUIPU_LOG_LEVEL", default_value = "info")]
    pub(crate) log_level: String,
}

/// Runs the brokers until the process is asked to stop, or one of them fails.
pub(crate) fn run(args: &DevArgs) -> ExitCode {
    match start(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(wrong) => {
            eprintln!("error: {wrong}");
            ExitCode::FAILURE
        }
    }
}

fn start(args: &DevArgs) -> Result<(), DevError> {
    let layout = Layout::of(args)?;
    layout.check_ports()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|cause| DevError::Runtime { cause })?;
    runtime.block_on(async {
        // Signals are handled before the first broker starts, so that no broker is left behind.
        let signals = Signals::listen()?;
        let (sender, receiver) = channel(LINES);
        let mut supervisor = Supervisor::default();
        let started =
            layout.members.iter().try_for_each(|member| supervisor.start(member, &sender));

        drop(sender);
        match started {
            Ok(()) => say(Stream::Output, &layout.summary()),
            Err(why) => supervisor.fail(why),
        }

        supervisor.live(receiver, signals).await
    })
}

/// The running brokers.
#[derive(Default)]
struct Supervisor {
    brokers: BTreeMap<u16, Broker>,
    /// The deadline for all brokers to end, once they were asked to stop.
    until: Option<Instant>,
    failed: Option<DevError>,
}

impl Supervisor {
    fn start(&mut self, member: &Member, sender: &Sender<Event>) -> Result<(), DevError> {
        self.brokers.insert(member.id, Broker::start(member, sender)?);
        Ok(())
    }

    /// Shows the output of the brokers until the last one has ended.
    async fn live(
        mut self,
        mut receiver: Receiver<Event>,
        mut signals: Signals,
    ) -> Result<(), DevError> {
        while !self.brokers.is_empty() {
            let until = self.until;
            let overdue = async {
                match until {
                    Some(until) => tokio::time::sleep_until(until).await,
                    None => std::future::pending().await,
                }
            };

            tokio::select! {
                biased;
                request = signals.next() => self.signalled(request),
                Some(event) = receiver.recv() => self.take(event),
                () = overdue => self.kill(&format!("not stopped within {} s", PATIENCE.as_secs())),
            }
        }

        self.failed.map_or(Ok(()), Err)
    }

    fn signalled(&mut self, request: StopRequest) {
        match request {
            StopRequest::Immediate => self.kill("Ctrl-C pressed twice"),
            // The brokers are stopping already.
            StopRequest::Graceful(_) if self.until.is_some() => {}
            StopRequest::Graceful(name) => {
                say(
                    Stream::Error,
                    &format!(
                        "{name}: stopping all brokers; Ctrl-C pressed twice ends them at once"
                    ),
                );
                self.stop();
            }
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Line { id, stream, line } => say(stream, &format!("{id} | {line}")),
            Event::Closed { id } => {
                let ended = self.brokers.get_mut(&id).and_then(Broker::closed);
                if let Some(status) = ended
                    && let Some(broker) = self.brokers.remove(&id)
                {
                    self.ended(id, &status, &broker.command);
                }
            }
        }
    }

    /// Handles the end of a broker. If a user has stopped or killed it, that may be an experiment,
    /// so the others continue.
    fn ended(&mut self, id: u16, status: &io::Result<ExitStatus>, command: &str) {
        let outcome = match status {
            Ok(status) if status.code().is_some_and(|code| code != 0) => {
                return self.fail(DevError::BrokerFailed { id, status: *status });
            }
            Ok(status) => status.to_string(),
            Err(why) => why.to_string(),
        };

        if self.until.is_none() {
            say(
                Stream::Error,
                &format!(
                    "broker {id} has ended ({outcome}); the others continue. To start it again, \
                     run\n  {command}"
                ),
            );
        }
    }

    fn fail(&mut self, why: DevError) {
        self.failed.get_or_insert(why);
        if self.until.is_none() && !self.brokers.is_empty() {
            say(Stream::Error, "stopping the other brokers");
        }
        self.stop();
    }

    fn stop(&mut self) {
        self.until.get_or_insert(Instant::now() + PATIENCE);
        self.brokers.values_mut().for_each(Broker::stop);
    }

    fn kill(&mut self, why: &str) {
        let ids: Vec<String> = self.brokers.keys().map(ToString::to_string).collect();
        self.failed
            .get_or_insert(DevError::Killed { reason: why.to_string(), brokers: ids.join(", ") });
        self.until = Some(Instant::now() + PATIENCE);
        self.brokers.values_mut().for_each(Broker::kill);
    }
}
