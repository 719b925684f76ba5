//! `quipu dev`: runs a cluster on this machine. Each broker is a process, and all stop together.

mod console;
mod error;
mod layout;
mod process;
mod supervisor;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use self::error::DevError;
use self::layout::Layout;
use self::process::{Stream, say};
use self::supervisor::Supervisor;
use crate::console::flags::ConsoleFlags;
use crate::signals::Signals;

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

    /// The address of the web console, or off; if its port is taken, another one is used [default:
    /// 127.0.0.1:9080] [env: QUIPU_CONSOLE]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) console: Option<String>,

    #[command(flatten)]
    pub(crate) console_flags: ConsoleFlags,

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
    // The console must not take the port of a broker.
    let held = layout.check_ports()?;
    let console = console::bind(args, &layout)?;
    drop(held);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|cause| DevError::Runtime { cause })?;
    runtime.block_on(async {
        // Signals are handled before the first broker starts, so that no broker is left behind.
        let signals = Signals::listen()?;
        let (mut supervisor, processes) = Supervisor::new(&layout.members);

        let started = supervisor.start_all().and_then(|()| {
            let Some(mut console) = console else { return Ok(layout.summary()) };
            console.controls(processes);
            Ok(format!("{}\nconsole     {}", layout.summary(), console.start()?))
        });
        match started {
            Ok(summary) => say(Stream::Output, &summary),
            Err(why) => supervisor.fail(why),
        }

        supervisor.live(signals).await
    })
}
