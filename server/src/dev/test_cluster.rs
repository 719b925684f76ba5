//! A cluster for tests: brokers behind proxies that cause faults, and one report when all is ready.
//!
//! ```text
//! clients, other brokers ─► proxies ─► quipu dev-broker
//! a test ─► HTTP ─► injector ─► the proxies' rules, the supervisor, requests of its own
//! ```

use std::io::{self, Write};
use std::net::SocketAddr;
use std::rc::Rc;

use futures::future::try_join_all;
use quipu_admin::groups;
use quipu_admin::topics::{self, NewTopic};
use quipu_cli::signals::Signals;
use serde_json::json;
use tokio::task::spawn_local;

use super::ephemeral::{self, TemporaryDir};
use super::error::DevError;
use super::faults::error::FaultError;
use super::faults::http::Interface;
use super::faults::injector::Injector;
use super::faults::proxies;
use super::flags::{DevArgs, Format};
use super::journal::Journal;
use super::layout::{self, Layout};
use super::readiness::{AllBrokers, CLIENT_ID};
use super::supervisor::Supervisor;
use super::{console, registry};
use crate::registry::plan::BoundRegistry;

/// Runs the cluster until it is asked to stop, or fails.
pub(super) async fn run(args: &DevArgs) -> Result<(), DevError> {
    let parent_ended = ephemeral::parent_ended();
    let signals = Signals::listen()?;
    if args.ephemeral && ephemeral::is_orphan() {
        return Err(DevError::Orphan);
    }
    check_sets(args)?;
    check_plaintext(args)?;

    let routes = layout::routes(args)?;
    let temporary = args.ephemeral.then(TemporaryDir::create).transpose()?;
    let data_dir = temporary.as_ref().map_or(&args.data_dir, |dir| &dir.path);
    let process_group = temporary.as_ref().map_or(0, TemporaryDir::process_group);
    let layout = Layout::for_tests(args, data_dir, &routes, process_group)?;

    let held = layout.check_ports()?;
    let console = console::bind(args, &layout)?;
    let registry = registry::bind(args, &layout)?;
    let interface = Interface::bind()?;
    drop(held);

    let journal = Rc::new(Journal::start());
    let (mut supervisor, controls) = Supervisor::new(&layout.members, Some(journal.clone()));
    supervisor.is_ephemeral = args.ephemeral;

    let addresses: Vec<SocketAddr> = routes.iter().map(|of| of.clients.outer.address).collect();
    let injector = Injector::new(addresses.clone(), data_dir, controls.clone(), journal.clone());
    if let Err(why) = supervisor.start_all() {
        supervisor.fail(why);
    }

    // The proxies also serve while the brokers stop.
    let proxies =
        spawn_local(proxies::run(routes, injector.traffic.clone(), controls.processes.clone()));

    let serve = async {
        prepare(&addresses, &args.topics).await?;

        let registry = registry.map(BoundRegistry::start).transpose()?;
        let console = console.map(|mut console| {
            registry.iter().try_for_each(|registry| console.offer(registry))?;
            console.controls(controls.processes.clone());
            console.start()
        });

        let registry = registry.map(|registry| registry.url);
        let report = report(args.format, &layout, &interface, console.transpose()?, registry);
        if writeln!(io::stdout(), "{report}").is_ok() || !args.ephemeral {
            interface.serve(injector.clone()).await?;
        }
        Ok(())
    };
    let purpose = async {
        tokio::select! {
            biased;
            () = parent_ended, if args.ephemeral => Ok(()),
            Ok(why) = proxies => Err(why.into()),
            outcome = serve => outcome,
        }
    };

    let outcome = supervisor.live(signals, purpose).await;
    injector.disks.release();
    injector.warn_of_missed();
    drop(temporary);
    journal.close();
    outcome
}

/// Refuses configs that the brokers' own flags would override.
fn check_sets(args: &DevArgs) -> Result<(), DevError> {
    const PER_BROKER: [&str; 8] = [
        "log.dirs",
        "log.dir",
        "listeners",
        "advertised.listeners",
        "node.id",
        "broker.id",
        "quipu.voters",
        "quipu.peer.listen",
    ];

    let mut names = args.set.iter().filter_map(|set| Some(set.split_once('=')?.0.trim()));
    let refused = names.find(|name| PER_BROKER.contains(name));
    refused.map_or(Ok(()), |name| Err(DevError::ChosenPerBroker { name: name.into() }))
}

/// The proxies read requests, and the injector has no login.
fn check_plaintext(args: &DevArgs) -> Result<(), DevError> {
    let is_secured = |value: &str| {
        let mut words = value.split([':', ',']).map(|word| word.trim().to_uppercase());
        words.any(|word| word == "SSL" || word.starts_with("SASL_"))
    };

    let mut settings = console::settings(args)?.into_iter();
    match settings.find(|(name, value)| name.contains("security") && is_secured(value)) {
        Some((name, _)) => Err(DevError::NotPlaintext { name }),
        None => Ok(()),
    }
}

/// Creates the topics, and waits until a produce would succeed.
async fn prepare(addresses: &[SocketAddr], new_topics: &[NewTopic]) -> Result<(), DevError> {
    let brokers = AllBrokers::connect(addresses);
    brokers.until_whole(&[]).await.map_err(FaultError::NotWhole)?;
    brokers.until_all_vote().await.map_err(FaultError::NotWhole)?;

    let create =
        |new: &NewTopic| topics::create(&brokers.0[0], NewTopic { may_exist: true, ..new.clone() });

    // This creates the topic of the offsets. The first consumer would wait a second to ask again.
    let (created, _) = tokio::join!(
        try_join_all(new_topics.iter().map(create)),
        groups::coordinator(&brokers.0[0], CLIENT_ID)
    );
    created.map_err(DevError::Topic)?;

    let names: Vec<&str> = new_topics.iter().map(|new| new.name.as_str()).collect();
    brokers.until_whole(&names).await.map_err(FaultError::NotWhole)?;

    // A topic may be there from an earlier run, or be named twice.
    for new in new_topics {
        let partitions =
            topics::find(&brokers.0[0], &new.name).await.map_err(DevError::Topic)?.partitions.len();
        if let Some(wanted) = new.partitions.filter(|wanted| *wanted as usize != partitions) {
            return Err(DevError::OtherPartitions { name: new.name.clone(), partitions, wanted });
        }
    }
    Ok(())
}

fn report(
    format: Format,
    layout: &Layout,
    interface: &Interface,
    console: Option<String>,
    registry: Option<String>,
) -> String {
    let Interface { url, token, .. } = interface;
    if format == Format::Text {
        let console = console.map(|url| format!("\nconsole     {url}")).unwrap_or_default();
        let registry = registry.map(|url| format!("\nregistry    {url}")).unwrap_or_default();
        let faults = format!("export QUIPU_FAULTS_URL={url} QUIPU_FAULTS_TOKEN={token}");
        return format!("{}{registry}{console}\nfaults      {faults}", layout.summary());
    }

    let members = layout.members.iter();
    let addresses: Vec<&str> = members.clone().map(|it| it.clients.as_str()).collect();
    let brokers = members.map(|it| json!({"id": it.id, "address": it.clients, "http": it.http}));
    let line = json!({
        "bootstrap": addresses.join(","),
        "brokers": brokers.collect::<Vec<_>>(),
        "faults_url": url,
        "faults_token": token,
        "data_dir": layout.data_dir,
        "console": console,
        "schema_registry": registry,
    });
    line.to_string()
}
