//! `quipu dev`: runs a cluster on this machine. Each broker is a process, and all stop together.

mod console;
pub(crate) mod ephemeral;
mod error;
mod faults;
pub(crate) mod flags;
mod journal;
mod layout;
mod ports;
mod process;
mod readiness;
mod registry;
mod supervisor;
mod terminal;
mod test_cluster;

use quipu_cli::signals::Signals;

use self::error::DevError;
use self::flags::{DevArgs, DevCommand};
use self::layout::Layout;
use self::supervisor::Supervisor;
use self::terminal::{Stream, say};
use crate::registry::plan::BoundRegistry;

/// Runs the brokers until the process is asked to stop, or one of them fails.
pub(crate) fn run(args: &DevArgs) -> Result<(), DevError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|cause| DevError::Runtime { cause })?;

    tokio::task::LocalSet::new().block_on(&runtime, async {
        match &args.command {
            Some(DevCommand::Fault(fault)) => Ok(fault.run().await?),
            None if args.is_for_tests() => test_cluster::run(args).await,
            None => start(args).await,
        }
    })
}

async fn start(args: &DevArgs) -> Result<(), DevError> {
    let layout = Layout::of(args)?;
    // The console and the registry must not take the port of a broker.
    let held = layout.check_ports()?;
    let console = console::bind(args, &layout)?;
    let registry = registry::bind(args, &layout)?;
    drop(held);

    // Signals are handled before the first broker starts, so that no broker is left behind.
    let signals = Signals::listen()?;
    let (mut supervisor, controls) = Supervisor::new(&layout.members, None);

    let started = supervisor.start_all().and_then(|()| {
        let mut summary = layout.summary();
        let registry = registry.map(BoundRegistry::start).transpose()?;
        if let Some(registry) = &registry {
            summary += &format!("\nregistry    {}", registry.url);
        }
        if let Some(mut console) = console {
            registry.iter().try_for_each(|registry| console.offer(registry))?;
            console.controls(controls.processes);
            summary += &format!("\nconsole     {}", console.start()?);
        }
        Ok(summary)
    });
    match started {
        Ok(summary) => say(Stream::Output, &summary),
        Err(why) => supervisor.fail(why),
    }

    supervisor.live(signals, std::future::pending()).await
}
