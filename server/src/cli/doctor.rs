//! `quipu doctor`: connects to every advertised address as a client would, and names the setting
//! that is wrong.

use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use quipu_client::{Address, ClientSettings, Target};
use quipu_core::wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use quipu_core::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_net::client::{Kafka, dial};
use serde_json::{Value, json};

use super::cluster_view::ClusterView;
use super::health::{Health, UNREACHABLE, configs};
use super::remote::{Answer, Cluster, Failed, Format, Remote, put, words};
use super::{advice, doctor_local, reports};
use crate::security::client;

/// Flags of `quipu doctor`.
#[derive(Args, Debug)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    remote: Remote,

    /// Check the settings and the data directory that `quipu serve` would use here, instead of a
    /// cluster; for a broker that does not start
    #[arg(long)]
    local: bool,

    /// The broker's config file, for --local
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<PathBuf>,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Good,
    /// Worth knowing, but nothing fails because of it now.
    Warning,
    Bad,
}

/// The results of the checks so far.
struct Examination {
    format: Format,
    timeout: Duration,
    findings: Vec<Value>,
    bad: usize,
}

/// The number of round trips measured for each address. The median is shown.
const PINGS: usize = 5;

impl DoctorArgs {
    /// Runs all checks. Fails if any of them fails.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let mut exam = Examination {
            format: self.remote.format,
            timeout: self.remote.timeout,
            findings: Vec::new(),
            bad: 0,
        };
        if self.local {
            exam.headline("this broker");
            doctor_local::check(self.config, |status, check, text| exam.note(status, check, text));
            return exam.verdict("the settings and the data directory fit together");
        }
        let mut seen: Option<(Address, MetadataResponse)> = None;
        for addr in &self.remote.bootstrap {
            exam.headline(&format!("bootstrap server {addr}"));
            if let Some(metadata) = exam.visit(addr, None).await {
                exam.same_cluster(addr, &metadata, seen.as_ref().map(|(_, m)| m));
                seen.get_or_insert((addr.clone(), metadata));
            }
        }
        if let Some((from, metadata)) = seen {
            let cluster = self.remote.open();
            let (metadata, view) = settled(&cluster, metadata).await;
            let required = configs(&cluster, &metadata).await?;
            exam.cluster(&metadata, &view, Health::of(&view, &metadata, &required));
            for broker in metadata.brokers.iter().filter(|broker| !is_down(&view, broker.node_id)) {
                exam.broker(&from, broker, &metadata).await;
            }
        }
        exam.verdict("everything a client needs works from here")
    }
}

impl Examination {
    fn headline(&self, text: &str) {
        if self.format == Format::Text {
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
        if self.format == Format::Text {
            put(format!("  {mark}  {text}"));
        }
        self.findings.push(json!({"check": check, "status": name, "text": text}));
    }

    /// Resolves an address, connects to it and sends requests. Returns its metadata response, if it
    /// gets that far. `broker` is the broker that advertises the address.
    async fn visit(&mut self, addr: &Address, broker: Option<i32>) -> Option<MetadataResponse> {
        match resolve(addr).await {
            Ok(found) if found == addr.host || addr.host.parse::<std::net::IpAddr>().is_ok() => {}
            Ok(found) => self.note(Status::Good, "resolve", format!("{} is {found}", addr.host)),
            Err(why) => {
                self.note(Status::Bad, "resolve", advice::unresolved(addr, broker, &why));
                return None;
            }
        }
        match dial(addr, self.timeout.min(Duration::from_secs(5))).await {
            Ok(took) => self.note(
                Status::Good,
                "connect",
                format!("{addr} accepts connections ({})", ms(took)),
            ),
            Err(why) => {
                self.note(Status::Bad, "connect", advice::unreachable(addr, broker, &why));
                return None;
            }
        }
        self.talk(addr, broker).await
    }

    async fn talk(&mut self, addr: &Address, broker: Option<i32>) -> Option<MetadataResponse> {
        let usual = ClientSettings::new(vec![addr.clone()]);
        let settings =
            ClientSettings { client_id: "quipu-doctor".into(), auto_create_topics: false, ..usual };
        let (kafka, _events) = client::open(settings);
        let limit = self.timeout.min(Duration::from_secs(5));
        let versions: ApiVersionsResponse = match ask(&kafka, hello(), limit).await {
            Ok(versions) => versions,
            Err(why) => {
                self.note(Status::Bad, "protocol", advice::mute(addr, broker, &why));
                return None;
            }
        };
        if versions.error_code.is_err() {
            let why = versions.error_code.to_string();
            self.note(Status::Bad, "protocol", advice::mute(addr, broker, &why));
            return None;
        }
        let mut trips = Vec::new();
        for _ in 0..PINGS {
            let begun = Instant::now();
            let pong: Result<ApiVersionsResponse, String> = ask(&kafka, hello(), limit).await;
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
        match ask(&kafka, quipu_client::metadata_of(None), limit).await {
            Ok(metadata) => Some(metadata),
            Err(why) => {
                self.note(
                    Status::Bad,
                    "metadata",
                    format!("it does not answer a metadata request: {why}"),
                );
                None
            }
        }
    }

    /// Checks that two addresses that a client may use belong to the same cluster.
    fn same_cluster(
        &mut self,
        addr: &Address,
        new: &MetadataResponse,
        first: Option<&MetadataResponse>,
    ) {
        match (first.map(|m| &m.cluster_id), &new.cluster_id) {
            (None, _) => {}
            (Some(first), id) if first == id => {}
            (Some(first), id) => {
                let first = advice::named(first);
                let id = advice::named(id);
                self.note(Status::Bad, "cluster", advice::another_cluster(addr, &first, &id));
            }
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
        if health.findings.iter().all(|finding| finding.kind != "no_leader") {
            let text = format!("all partitions of {} topics have a leader", metadata.topics.len());
            self.note(Status::Good, "leaders", text);
        }
        // Skips unreachable brokers: the check of their address below says more.
        for finding in health.findings.into_iter().filter(|finding| finding.kind != UNREACHABLE) {
            self.note(
                if finding.bad { Status::Bad } else { Status::Warning },
                finding.kind,
                finding.text,
            );
        }
        if view.silent.keys().any(|id| is_down(view, *id)) {
            self.note(Status::Warning, "start", advice::DOES_NOT_START);
        }
    }

    /// Checks the advertised address of a broker.
    async fn broker(
        &mut self,
        from: &Address,
        broker: &MetadataResponseBroker,
        cluster: &MetadataResponse,
    ) {
        let id = broker.node_id;
        self.headline(&format!("broker {id}, advertised as {}:{}", broker.host, broker.port));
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
            self.same_cluster(&addr, &metadata, Some(cluster));
        }
        if reports::is_another_broker(&addr, id, self.timeout).await {
            self.note(Status::Bad, "another_broker", advice::another_broker(&addr, id));
        }
    }

    fn verdict(self, all_is_well: &str) -> Result<(), Failed> {
        if self.format == Format::Json {
            put(json!({"ok": self.bad == 0, "checks": self.findings}));
        }
        match self.bad {
            0 => {
                if self.format == Format::Text {
                    put(all_is_well);
                }
                Ok(())
            }
            1 => Err(Failed::one("one check failed")),
            n => Err(Failed::one(format!("{n} checks failed"))),
        }
    }
}

/// How long a cluster may take to fence a dead broker: Quipu, and any Kafka
/// (`broker.session.timeout.ms`).
const MISSED_AFTER: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(10)];

/// Waits until the cluster has fenced the brokers that do not answer. A broker that is not fenced
/// by then is alive, but its advertised address is wrong.
async fn settled(
    cluster: &Cluster,
    mut metadata: MetadataResponse,
) -> (MetadataResponse, ClusterView) {
    let begun = Instant::now();
    loop {
        let view = ClusterView::look(cluster, &metadata).await;
        let is_quipu = view.settings.values().any(|report| report.disk.is_some());
        let limit = MISSED_AFTER[usize::from(!is_quipu)].min(cluster.timeout);
        let counts =
            |id: &i32| view.brokers.iter().any(|broker| broker.id == *id && !broker.fenced);
        // A broker has sent the metadata, so they are not all dead.
        let may_be_dead = view.silent.keys().any(counts) && !view.settings.is_empty();
        if view.quorum.is_err() || !may_be_dead || begun.elapsed() > limit {
            return (metadata, view);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
        metadata = cluster.metadata(None).await.unwrap_or(metadata);
    }
}

/// Returns whether a broker does not answer because it is down, as far as the cluster knows.
fn is_down(view: &ClusterView, broker: i32) -> bool {
    let is_missed = view.quorum.is_err() || view.brokers.iter().any(|b| b.id == broker && b.fenced);
    is_missed && view.silent.contains_key(&broker) && !view.settings.is_empty()
}

async fn ask<R>(
    kafka: &Kafka,
    request: impl Into<quipu_core::wire::Request>,
    limit: Duration,
) -> Result<R, String>
where
    quipu_core::wire::Response: Answer<R>,
{
    let response = kafka.call(Target::Any, request, limit).await.map_err(|e| words(&e))?;
    response.into_answer().ok_or_else(|| "the broker sent an unexpected response".to_string())
}

/// Returns a request that costs a broker almost nothing.
fn hello() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "quipu-doctor".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    }
}

/// Resolves a host name on this machine. Returns its addresses.
async fn resolve(addr: &Address) -> Result<String, String> {
    let wanted = (addr.host.clone(), addr.port);
    let found = tokio::task::spawn_blocking(move || {
        wanted.to_socket_addrs().map(|all| all.collect::<Vec<_>>())
    })
    .await;
    match found {
        Ok(Ok(all)) if !all.is_empty() => {
            let mut shown: Vec<String> = all.iter().map(|a| a.ip().to_string()).collect();
            shown.dedup();
            Ok(shown.join(", "))
        }
        Ok(Ok(_)) => Err("the name has no address".into()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(failed) => Err(failed.to_string()),
    }
}

fn ms(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1000.0)
}
