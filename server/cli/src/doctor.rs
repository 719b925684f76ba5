//! `quipu doctor`: connects to every advertised address as a client would, and names the setting
//! that is wrong.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use quipu_admin::broker_reports::is_another_broker;
use quipu_admin::brokers;
use quipu_admin::cluster_view::ClusterView;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::health;
use quipu_admin::production::{self, Finding, Level, Remedy};
use quipu_base::health::code::Code;
use quipu_base::health::verdict::Health;
use quipu_base::text::{counted, host_and_port};
use quipu_client::{Address, ClientSettings, Target};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_transport::client::dial;
use serde_json::{Value, json};

use crate::advice;
use crate::check_status::Status;
use crate::error::CommandError;
use crate::local_broker::LocalBroker;
use crate::remote::{Format, Remote, put};
use crate::warning::without_effect;

/// Flags of `quipu doctor`.
#[derive(Args, Debug)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    remote: Remote,

    /// Check the settings and the data directory that `quipu serve` would use here, instead of a
    /// cluster; for a broker that does not start
    #[arg(long)]
    local: bool,

    /// Also check that the cluster is set up for production: replicas, racks, ports, room to heal,
    /// scrubbing and the restore point. Each finding has the command that mends it
    #[arg(long, conflicts_with = "local")]
    production: bool,

    /// The broker's config file, for --local
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<PathBuf>,
}

/// The results of the checks so far.
struct Examination {
    remote: Remote,
    findings: Vec<Value>,
    bad: usize,
}

/// The name of a check that has failed, and its text.
type FailedCheck = (&'static str, String);

/// The number of round trips measured for each address. The median is shown.
const PINGS: usize = 5;

impl DoctorArgs {
    /// Runs all checks. Fails if any of them fails.
    pub(crate) async fn run(self, broker: &dyn LocalBroker) -> Result<(), CommandError> {
        let mut exam = Examination { remote: self.remote.clone(), findings: Vec::new(), bad: 0 };
        if self.local {
            exam.headline("this broker");
            broker.check(self.config, &mut |status, check, text| exam.note(status, check, text));
            return exam.verdict("the settings and the data directory fit together");
        }

        // The variable is meant for `quipu serve`, and may be set wherever a broker runs.
        if self.config.is_some() && std::env::var_os("QUIPU_CONFIG").is_none() {
            without_effect("--config", "it is for --local; a client's file is --command-config");
        }

        let mut seen: Option<(Address, MetadataResponse)> = None;
        for addr in &self.remote.bootstrap {
            exam.headline(&format!("bootstrap server {addr}"));
            if let Some(metadata) = exam.visit(addr, None).await {
                match &seen {
                    Some((_, first)) => exam.same_cluster(addr, &metadata, first),
                    None => seen = Some((addr.clone(), metadata)),
                }
            }
        }

        if let Some((from, metadata)) = seen {
            let cluster = self.remote.open();
            let (metadata, view) = ClusterView::settled(&cluster, metadata).await;
            let health = health::of_view(&cluster, &view, &metadata).await?;
            let unknown = (health.is_denied && health.is_well()).then(|| health.verdict.clone());
            exam.cluster(&metadata, &view, health);
            if let Some(verdict) = unknown {
                let status = if self.production { Status::Bad } else { Status::Warning };
                exam.note(status, "health", format!("the health of the cluster is {verdict}"));
            }

            for broker in metadata.brokers.iter().filter(|broker| !view.is_down(broker.node_id)) {
                exam.broker(&cluster, &from, broker, &metadata).await;
            }

            if self.production {
                let findings = production::examine(&cluster, &view, &metadata).await?;
                exam.production(findings);
                return exam.verdict("no check for production has failed; read any warnings above");
            }
        }

        exam.verdict("everything a client needs works from here")
    }
}

impl Examination {
    fn headline(&self, text: &str) {
        if self.remote.format == Format::Text {
            put(text);
        }
    }

    fn note(&mut self, status: Status, check: &str, text: impl Into<String>) {
        let text = text.into();
        let (mark, name) = match status {
            Status::Good => ("ok  ", "ok"),
            Status::Warning => ("warn", "warning"),
            Status::Bad => ("FAIL", "failed"),
        };

        self.bad += usize::from(status == Status::Bad);
        if self.remote.format == Format::Text {
            put(format!("  {mark}  {text}"));
        }
        self.findings.push(json!({"check": check, "status": name, "text": text}));
    }

    /// Checks an address. Returns its metadata response, if it gets that far. `broker` is the
    /// broker that advertises the address.
    async fn visit(&mut self, addr: &Address, broker: Option<i32>) -> Option<MetadataResponse> {
        let outcome = self.connect(addr, broker).await;
        outcome.map_err(|(check, text)| self.note(Status::Bad, check, text)).ok()
    }

    /// Resolves an address, connects to it and sends requests.
    async fn connect(
        &mut self,
        addr: &Address,
        broker: Option<i32>,
    ) -> Result<MetadataResponse, FailedCheck> {
        let found = resolve(addr)
            .await
            .map_err(|why| ("resolve", advice::unresolved(addr, broker, why)))?;
        if found != addr.host && addr.host.parse::<std::net::IpAddr>().is_err() {
            self.note(Status::Good, "resolve", format!("{} is {found}", addr.host));
        }

        let dialed = dial(addr, self.remote.timeout.min(Duration::from_secs(5))).await;
        let took = dialed.map_err(|why| ("connect", advice::unreachable(addr, broker, why)))?;
        self.note(Status::Good, "connect", format!("{addr} accepts connections ({})", ms(took)));

        self.talk(addr, broker).await
    }

    async fn talk(
        &mut self,
        addr: &Address,
        broker: Option<i32>,
    ) -> Result<MetadataResponse, FailedCheck> {
        let usual = ClientSettings::new(vec![addr.clone()]);
        let settings =
            ClientSettings { client_id: "quipu-doctor".into(), auto_create_topics: false, ..usual };
        let (mut cluster, _events) = self.remote.connect(settings);
        cluster.timeout = self.remote.timeout.min(Duration::from_secs(5));

        // ApiVersions costs a broker almost nothing.
        let ping = || brokers::api_versions(&cluster, Target::Any, "quipu-doctor");
        let versions = ping().await.map_err(|why| match why {
            AdminError::NotServing { .. } => ("protocol", why.to_string()),
            _ if why.is_login_refused() => ("login", why.to_string()),
            _ => ("protocol", advice::mute(addr, broker, why)),
        })?;
        if versions.error_code.is_err() {
            return Err(("protocol", advice::mute(addr, broker, versions.error_code)));
        }

        let mut trips = Vec::new();
        for _ in 0..PINGS {
            let begun = Instant::now();
            let pong = ping().await;
            trips.extend(pong.ok().map(|_| begun.elapsed()));
        }

        trips.sort_unstable();
        let trip = trips.get(trips.len() / 2).map_or("unknown".to_string(), |t| ms(*t));
        let count = versions.api_keys.len();
        self.note(
            Status::Good,
            "protocol",
            format!("it speaks Kafka's protocol: {count} APIs, round trip {trip}"),
        );

        let unanswered =
            |why| ("metadata", format!("it does not answer a metadata request: {why}"));
        cluster.metadata(None).await.map_err(unanswered)
    }

    /// Checks that two addresses that a client may use belong to the same cluster.
    fn same_cluster(&mut self, addr: &Address, new: &MetadataResponse, first: &MetadataResponse) {
        if new.cluster_id != first.cluster_id {
            let [first, id] =
                [first, new].map(|it| it.cluster_id.as_deref().unwrap_or("without an id"));
            self.note(Status::Bad, "cluster", advice::another_cluster(addr, first, id));
        }
    }

    /// Reports the state of the cluster and its problems.
    fn cluster(&mut self, metadata: &MetadataResponse, view: &ClusterView, health: Health) {
        self.headline("cluster");
        match metadata.cluster_id.as_deref() {
            Some(id) if !id.is_empty() => {
                self.note(Status::Good, "cluster", format!("cluster id {id}"))
            }
            _ => self.note(
                Status::Warning,
                "cluster",
                "it has no cluster id: some clients and tools need one",
            ),
        }

        if metadata.brokers.is_empty() {
            self.note(
                Status::Bad,
                "brokers",
                "its metadata lists no brokers, so clients cannot connect to any",
            );
        }

        if let Some(id) = view.active_controller {
            self.note(Status::Good, "controller", format!("the controller is broker {id}"));
        }

        if !health.is_denied && health.findings.iter().all(|finding| finding.code != Code::NoLeader)
        {
            let text = format!(
                "all partitions of {} have a leader",
                counted(metadata.topics.len(), "topic")
            );
            self.note(Status::Good, "leaders", text);
        }

        // Skips unreachable brokers: the check of their address below says more.
        for finding in health.findings.iter().filter(|it| it.code != Code::BrokerUnreachable) {
            self.note(
                if finding.bad { Status::Bad } else { Status::Warning },
                finding.code.name(),
                finding.text.clone(),
            );

            // The texts of the other findings say what to do.
            if finding.code == Code::NotPreferredLeader {
                self.suggest(vec![Remedy::Run("quipu cluster elect".into())]);
            }
        }

        if view.silent.keys().any(|id| view.is_down(*id)) {
            self.note(Status::Warning, "start", advice::DOES_NOT_START);
        }
    }

    /// Checks the advertised address of a broker.
    async fn broker(
        &mut self,
        connection: &Connection,
        from: &Address,
        broker: &MetadataResponseBroker,
        cluster: &MetadataResponse,
    ) {
        let id = broker.node_id;
        let advertised = host_and_port(&broker.host, broker.port);
        self.headline(&format!("broker {id}, advertised as {advertised}"));
        let Some(addr) = u16::try_from(broker.port)
            .ok()
            .filter(|p| *p > 0)
            .map(|port| Address { host: broker.host.clone(), port })
        else {
            let text =
                format!("{} is no port; set advertised.listeners of broker {id}", broker.port);
            return self.note(Status::Bad, "advertised", text);
        };

        if let Some((status, text)) = advice::suspicious(from, &addr, id) {
            self.note(status, "advertised", text);
            if status == Status::Bad {
                return;
            }
        }

        let is_twin = |other: &&MetadataResponseBroker| {
            other.node_id != id && (&other.host, other.port) == (&broker.host, broker.port)
        };

        if let Some(twin) = cluster.brokers.iter().find(is_twin) {
            return self.note(
                Status::Bad,
                "shared_address",
                advice::shared_address(&addr, id, twin.node_id),
            );
        }

        if addr == *from {
            self.note(Status::Good, "advertised", "the same address as above");
        } else {
            let Some(metadata) = self.visit(&addr, Some(id)).await else { return };
            self.same_cluster(&addr, &metadata, cluster);
        }

        if is_another_broker(connection, &addr, id).await {
            self.note(Status::Bad, "another_broker", advice::another_broker(&addr, id));
        }
    }

    /// Reports the checks for production, with their commands.
    fn production(&mut self, findings: Vec<(&str, Finding)>) {
        self.headline("production");

        for (check, Finding { level, text, remedies }) in findings {
            let status = match level {
                Level::Passed => Status::Good,
                Level::Warning => Status::Warning,
                Level::Failed => Status::Bad,
            };
            self.note(status, check, text);
            self.suggest(remedies);
        }
    }

    /// Adds commands to the last finding.
    fn suggest(&mut self, remedies: Vec<Remedy>) {
        let command = |remedy| match remedy {
            Remedy::Run(command) => format!("{command} {}", self.remote.cluster_flags),
            Remedy::Start { command, place } => format!("{command}  # {place}"),
        };
        let commands = Vec::from_iter(remedies.into_iter().map(command));

        commands.iter().for_each(|command| self.headline(&format!("          {command}")));
        self.findings.last_mut().expect("it was noted")["commands"] = json!(commands);
    }

    fn verdict(self, all_is_well: &str) -> Result<(), CommandError> {
        if self.remote.format == Format::Json {
            put(json!({"ok": self.bad == 0, "checks": self.findings}));
        }

        match self.bad {
            0 => {
                if self.remote.format == Format::Text {
                    put(all_is_well);
                }
                Ok(())
            }
            1 => Err(CommandError::OneCheckFailed),
            n => Err(CommandError::ChecksFailed { count: n }),
        }
    }
}

/// Resolves a host name on this machine. Returns its addresses.
async fn resolve(addr: &Address) -> io::Result<String> {
    let wanted = addr.clone();
    let found = tokio::task::spawn_blocking(move || {
        quipu_transport::names::addresses_of(&wanted.host, wanted.port)
    })
    .await??;
    if found.is_empty() {
        return Err(io::Error::other("the name has no address"));
    }

    let mut shown: Vec<String> = found.iter().map(|a| a.ip().to_string()).collect();
    shown.dedup();
    Ok(shown.join(", "))
}

fn ms(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1000.0)
}
