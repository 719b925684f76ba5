//! `quipu serve`: starts a broker with the given flags, and stops it cleanly.

mod bucket_owner;
mod error;
mod log_dirs;
mod starting;
mod web_ports;

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use quipu_base::config::Settings;
use quipu_cli::entropy::entropy;
use quipu_cli::signals::{Signals, StopRequest};
use quipu_disk::descriptors::{self, Descriptors};
use quipu_disk::start::node_storage;
use quipu_disk::{platform, test_mode};
use quipu_net::peer::discovery::Discovery;
use quipu_net::{
    CannotListen, Limits, ListenerOptions, Node, NodeOptions, Phase, Ports, Refused, TcpAcks,
};
use quipu_transport::security::Security;
use tokio::runtime::Runtime;
use tracing::{info, warn};

use self::error::ServeError;
use self::log_dirs::HeldDirs;
use self::starting::Starting;
use self::web_ports::{WebAddresses, WebPorts};
use crate::banner::Banner;
use crate::cli::ServeArgs;
use crate::console::plan::ConsolePlan;
use crate::data_dir::{DataDir, check_lasting};
use crate::endpoint::Endpoint;
use crate::logs::{self, ReloadedFilter};
use crate::monitoring::Monitoring;
use crate::plan::listeners::Listener;
use crate::plan::{CONTAINER, Draft, Plan};
use crate::registry::plan::RegistryPlan;
use crate::remote_storage::{Bucket, Use};
use crate::voter_search::{self, VoterSearch};
use crate::{addresses, file_modes, free_memory, systemd};

/// Runs a broker until it is asked to stop or fails.
pub(crate) fn run(args: &ServeArgs) -> ExitCode {
    match serve(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            for line in error.lines() {
                eprintln!("error: {line}");
            }
            ExitCode::FAILURE
        }
    }
}

/// The most threads for reads from one disk, besides the workers. More would not make it faster,
/// and each has a stack and may hold a megabyte.
const BLOCKING_THREADS: usize = 16;

fn serve(args: &ServeArgs) -> Result<(), ServeError> {
    file_modes::close_new_files();
    let log_filter = logs::start(&args.log_level, args.log_format)?;

    // Signals are handled before anything that may take long, such as a name lookup.
    let mut starting = Starting::begin()?;

    let mut draft = Draft::read(args, std::env::vars_os()).map_err(ServeError::all)?;
    let runtime = build_runtime(&draft.settings).map_err(|cause| ServeError::Threads { cause })?;

    draft.warnings.iter().chain(&draft.protection.warnings).for_each(|warning| warn!("{warning}"));

    if !draft.without_effect.is_empty() {
        info!(
            count = draft.without_effect.len(),
            "settings without effect in this version: {}",
            draft.without_effect.join(", ")
        );
    }

    // The data of an ephemeral cluster is not meant to last.
    for dir in draft.settings.log_dirs().into_iter().filter(|_| !test_mode::skips_syncs()) {
        if let Some(warning) = check_lasting(Path::new(&dir))? {
            warn!("{warning}");
        }
    }

    let first_dir = PathBuf::from(draft.settings.log_dir());
    let web = bind_web_ports(&mut draft).map_err(|e| with_user_of(&first_dir, e))?;
    let voters = match &draft.search {
        Some(search) => {
            let found = find_voters(search, &draft.protection.peers, &mut starting.signals);
            match runtime.block_on(found)? {
                None => return Ok(()),
                found => found,
            }
        }
        None => None,
    };

    let mut plan = draft.plan(voters.as_deref()).map_err(ServeError::all)?;
    plan.listeners = spread(&plan.listeners)?;
    start(args, &runtime, &plan, log_filter, web, voters, starting)
}

fn bind_web_ports(draft: &mut Draft) -> Result<WebPorts, ServeError> {
    Ok(WebPorts {
        monitoring: Monitoring::start(draft)?,
        console: draft.console.take().map(ConsolePlan::bind).transpose()?,
        registry: draft.registry.take().map(RegistryPlan::bind).transpose()?,
    })
}

/// Names the process that uses a data directory, if any does: it is the likely owner of a port.
fn with_user_of(data_dir: &Path, error: ServeError) -> ServeError {
    let in_use = DataDir::in_use(data_dir).map(ServeError::from);

    ServeError::Several(in_use.into_iter().chain([error]).collect())
}

fn build_runtime(settings: &Settings) -> io::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(settings.network_threads().unwrap_or_else(default_network_threads));

    // An idle thread returns its pages after its work, and the rest of them when it ends.
    builder.thread_keep_alive(Duration::from_secs(1));
    builder.on_thread_park(free_memory::release);
    quipu_net::call_after_work(free_memory::release);

    let blocking_threads = BLOCKING_THREADS * settings.log_dirs().len();
    builder.enable_all().thread_name("quipu").max_blocking_threads(blocking_threads).build()
}

/// Leaves one processor to the lane. Threads that compete for one are interrupted while they hold
/// the machine's lock.
fn default_network_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() - 1).max(1))
}

/// Returns the voters, or `None` if a signal ends the search.
async fn find_voters(
    search: &VoterSearch,
    security: &Security,
    signals: &mut Signals,
) -> Result<Option<String>, ServeError> {
    DataDir::check_broker(&search.data_dir, search.node.0)?;
    let discovery = Discovery::bind(search.node, address_of(&search.listen)?, security.clone())
        .await
        .map_err(cannot_start)?;

    tokio::select! {
        biased;
        _ = signals.next() => Ok(None),
        voters = search.run(&discovery) => {
            voters.map(Some).map_err(|why| ServeError::Refused { reason: why.to_string() })
        }
        never = discovery.answer() => match never {},
    }
}

/// Opens the ports and the data directory, and runs the broker.
fn start(
    args: &ServeArgs,
    runtime: &Runtime,
    plan: &Plan,
    log_filter: ReloadedFilter,
    web: WebPorts,
    found_voters: Option<String>,
    starting: Starting,
) -> Result<(), ServeError> {
    let descriptors = descriptors::claim();
    let mut options = node_options(plan, descriptors, log_filter)?;

    // Ports are bound before the data directory is opened: the same command run twice must not
    // recover the logs of a running broker.
    let ports = runtime.block_on(Ports::bind(&options));
    let ports = ports.map_err(|e| with_user_of(&plan.data_dir, cannot_start(e)))?;

    let held = HeldDirs::hold(plan)?;
    let data_dir = &held.first;
    if let Err(e) = file_modes::close_metadata_log(data_dir.path()) {
        warn!(
            path = %data_dir.path().display(),
            error = %e,
            "other users may read the secrets in the metadata log: {e}; run `chmod -R o= {}`",
            data_dir.path().display()
        );
    }

    if let Some(voters) = found_voters.or_else(|| plan.voters_of_broker()) {
        voter_search::store(data_dir.path(), &voters);
    }
    let (dirs, found) = held.open(plan, args, descriptors)?;
    options.start.bucket = bucket_owner::find(&options, &found);
    let storage = node_storage(dirs, &options.config);
    TcpAcks::send_with(platform::send_tcp_ack);

    runtime.block_on(async {
        plan.protection.stores.await_metadata();
        let node = Node::start_on(ports, options, storage, found).await.map_err(cannot_start)?;
        let web = web.start(plan, &node)?;

        let signals = starting.finish();
        let signals = if args.stop_at_eof { signals.with_input() } else { signals };
        run_until_stopped(plan, &held, node, &web, signals).await
    })
}

fn node_options(
    plan: &Plan,
    descriptors: Descriptors,
    log_filter: ReloadedFilter,
) -> Result<NodeOptions, ServeError> {
    let mut limits = Limits::of(&plan.config);
    limits.connections_by_descriptors = descriptors.connections;
    limits.connections_per_ip_overrides = quipu_net::connection_overrides::by_address(
        &plan.config.limits.connections_per_ip_overrides,
    );
    limits.set_memory(crate::memory_limit::find(), &plan.config);

    let listeners = plan
        .listeners
        .iter()
        .map(|listener| listener_options(plan, listener))
        .collect::<Result<Vec<_>, ServeError>>()?;

    let peer_listen = plan.peer_listen.as_ref().map(address_of).transpose()?;
    let [a, b, c, d, e, f, g, h, ..] = entropy()?;
    let seed = u64::from_le_bytes([a, b, c, d, e, f, g, h]);
    let bucket = Bucket::open(plan.config.settings(), Use::Broker)?;

    Ok(NodeOptions {
        remote_storage: bucket.map(|bucket| Arc::new(bucket) as _),
        config: plan.config.clone(),
        start: plan.start,
        seed,
        listeners,
        limits,
        peer_listen,
        peer_security: plan.protection.peers.clone(),
        log_filter: Some(Arc::new(log_filter)),
    })
}

async fn run_until_stopped(
    plan: &Plan,
    held: &HeldDirs,
    node: Node,
    web: &WebAddresses,
    mut signals: Signals,
) -> Result<(), ServeError> {
    if let Some(at) = node.peer_addr() {
        systemd::notify("STATUS=waiting for the voters to elect a controller");
        let voters: Vec<String> = plan.config.voters.keys().map(ToString::to_string).collect();
        info!(
            broker = plan.config.node_id.0,
            address = %at,
            "listening for other brokers at {at}; clients are answered once the voters ({}) have \
             elected a controller, which in a new cluster needs all of them",
            voters.join(", ")
        );

        let port = format!(":{}", at.port());
        if let Some(called) = plan.config.peer_address.as_ref().filter(|it| !it.ends_with(&port)) {
            info!(
                broker = plan.config.node_id.0,
                "other brokers call this one at {called}, which has another port. Unless that port \
                 is forwarded, correct the address in --voters of all brokers, or --peer-advertise"
            );
        }
    }

    let mut was_ready = false;
    loop {
        tokio::select! {
            biased;
            phase = node.ended() => return Err(ended(phase, &node)),
            phase = node.ready(), if !was_ready => {
                was_ready = true;
                if phase == Phase::Ready {
                    print_banner(plan, held, &node, web);
                    systemd::notify("READY=1\nSTATUS=ready");
                }
            }
            request = signals.next() => {
                if let StopRequest::Graceful(name) = request {
                    info!(
                        signal = name,
                        "{name}: stopping in order; Ctrl-C pressed twice ends the process at once"
                    );
                }
                return stop(held, node, signals).await;
            }
        }
    }
}

async fn stop(held: &HeldDirs, node: Node, mut signals: Signals) -> Result<(), ServeError> {
    systemd::notify("STOPPING=1\nSTATUS=stopping in order");
    tokio::select! {
        biased;
        phase = node.stop() => match phase {
            Phase::Stopped => {
                held.iter().for_each(DataDir::release);
                info!("stopped; everything is on disk");
                Ok(())
            }
            other => Err(error_of_phase(other)),
        },
        () = signals.end() => {
            warn!("Ctrl-C pressed twice: ending at once; the next start recovers");
            Err(ServeError::Interrupted)
        }
    }
}

fn print_banner(plan: &Plan, held: &HeldDirs, node: &Node, web: &WebAddresses) {
    let listeners = plan.listeners.iter().zip(node.local_addrs());
    let listeners: Vec<(String, String)> =
        listeners.map(|(listener, local)| shown(listener, *local)).collect();
    let cluster_id =
        node.status().cluster_id.expect("a broker that answers clients belongs to a cluster");
    let banner = Banner {
        cluster_id: &cluster_id,
        node_id: plan.config.node_id.0,
        listeners: &listeners,
        peers: node.peer_addr().map(|at| at.to_string()),
        http: web.http.map(|at| at.to_string()),
        console: web.console.clone(),
        registry: web.registry.clone(),
        data_dirs: &held.iter().map(DataDir::path).collect::<Vec<_>>(),
        durability: plan.config.durability,
        is_in_container: std::env::var_os(CONTAINER).is_some(),
    };

    // An error is ignored: a closed standard output is no reason to stop.
    let _ = io::stdout().write_all(banner.text().as_bytes()).and_then(|()| io::stdout().flush());
}

/// Returns the bound and the advertised address, with the port that the system chose.
fn shown(listener: &Listener, local: SocketAddr) -> (String, String) {
    let mut advertised = listener.advertised.clone();
    if advertised.port == 0 {
        advertised.port = local.port();
    }
    (local.to_string(), advertised.to_string())
}

fn listener_options(plan: &Plan, listener: &Listener) -> Result<ListenerOptions, ServeError> {
    let security = plan.protection.listeners[&listener.listen.name].clone();
    let advertised = Some((listener.advertised.host.clone(), listener.advertised.port));
    Ok(ListenerOptions {
        name: listener.advertised.name.clone(),
        bind: address_of(&listener.listen)?,
        advertised,
        security,
    })
}

/// Returns the first address of an endpoint. Other brokers use the first address too.
fn address_of(endpoint: &Endpoint) -> Result<SocketAddr, ServeError> {
    Ok(addresses::of(endpoint)?[0])
}

/// Returns one listener for each address that the host of a listener stands for.
fn spread(listeners: &[Listener]) -> Result<Vec<Listener>, ServeError> {
    let spread = |listener: &Listener| -> Result<Vec<Listener>, ServeError> {
        let at = |at: SocketAddr| Endpoint {
            host: at.ip().to_string(),
            port: at.port(),
            ..listener.listen.clone()
        };
        let all = addresses::of(&listener.listen)?.into_iter();
        Ok(all.map(|address| Listener { listen: at(address), ..listener.clone() }).collect())
    };

    listeners.iter().map(spread).collect::<Result<Vec<_>, _>>().map(|all| all.concat())
}

fn cannot_start(e: io::Error) -> ServeError {
    if let Some(Refused(why)) = e.get_ref().and_then(|inner| inner.downcast_ref()) {
        return ServeError::Refused { reason: why.to_string() };
    }
    let Some(at) = e.get_ref().and_then(|inner| inner.downcast_ref::<CannotListen>()) else {
        return ServeError::Start { cause: e };
    };

    let address = at.address;
    let (flag, advertise_flag) = if at.is_for_peers {
        ("--peer-listen", "--voters (or --peer-advertise)")
    } else {
        ("--listen", "--advertise")
    };

    match e.kind() {
        io::ErrorKind::AddrInUse => ServeError::AddressInUse { address, flag },
        io::ErrorKind::AddrNotAvailable => {
            ServeError::ForeignAddress { address, flag, advertise_flag }
        }
        io::ErrorKind::PermissionDenied => ServeError::PrivilegedPort { address, flag },
        _ => ServeError::Listen(e),
    }
}

fn ended(phase: Phase, node: &Node) -> ServeError {
    if phase == Phase::Refused {
        let reason = node.status().dead.map(|why| why.to_string()).unwrap_or_default();
        return ServeError::Refused { reason };
    }
    error_of_phase(phase)
}

fn error_of_phase(phase: Phase) -> ServeError {
    match phase {
        Phase::Dead => ServeError::Dead,
        Phase::Broken => ServeError::Broken,
        other => ServeError::Ended { phase: other },
    }
}
