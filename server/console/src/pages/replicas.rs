//! The live picture of the replicas, and the timeline of elections, ISR changes and rebalances.

use std::collections::BTreeSet;
use std::time::Duration;

use askama::Template;
use quipu_picture::picture::{BrokerColumn, Control, PartitionRow, Picture};
use quipu_picture::timeline::{Entry, Timeline};
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::cluster::catalog::{Catalog, name_of, partition_of};
use crate::error::ConsoleError;
use crate::http::params::url;
use crate::pages::overview_charts::missing;
use crate::pages::replica_rows::{self, Shown};
use crate::processes::{ProcessCommand, ProcessState};
use crate::view::card::{Card, beside};
use crate::view::form::{Field, filter};
use crate::view::html::Html;
use crate::view::message::{empty, error_banner, failed, loading, silent_banner};
use crate::view::page::Page;
use crate::view::table::Pager;
use crate::view::text::{count, counted, duration, visible};
use crate::visit::Visit;

const ROWS: usize = 20;
const EVENTS: usize = 40;
const EVENT_BYTES: usize = 500;
/// Beyond so many brokers, only those with a replica on the page get a column.
const ALL_COLUMNS: usize = 9;
/// The most partitions whose metadata is requested for one picture. Metadata comes by topic.
const REFRESHED_PARTITIONS: usize = 2_000;

#[derive(Template)]
#[template(path = "controls.html")]
struct Controls<'a> {
    token: &'a str,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let mut page = Page::live("Replicas", Duration::from_secs(1));
    page.links.extend(visit.change("Elect preferred leaders", "elect-leaders", &[]));
    page.search = filter("replicas", &[Field::text("search", "Topic")], visit.params, None);
    page.add(Html::of(&Controls { token: visit.token }));

    let catalog = visit.cluster.catalog().await;
    let (picture, timeline) = tokio::join!(picture(visit, catalog.as_deref()), timeline(visit));
    if let Ok(catalog) = &catalog {
        page.subtitle = format!(
            "{}, {} unhealthy in the metadata of {} ago",
            counted(catalog.partition_count(), "partition"),
            count(catalog.unhealthy),
            duration(catalog.age())
        );
    }

    page.add(beside(picture, timeline));
    Ok(page)
}

async fn picture(visit: &Visit<'_>, catalog: Result<&Catalog, &ConsoleError>) -> Html {
    let is_wanted = visit.filter();
    let all = catalog.iter().flat_map(|catalog| catalog.by_urgency());
    let listed: Vec<Shown<'_>> = match visit.params.text("search") {
        "" => all.collect(),
        _ => all.filter(|(topic, _)| is_wanted(name_of(topic))).collect(),
    };
    let pager = Pager::new(visit.params, "replicas", "page", listed.len(), ROWS);
    let listed = pager.of(&listed);

    let fresh = match catalog {
        Ok(_) => visit.cluster.metadata(&refreshed_topics(listed)).await,
        Err(error) => Err(error.clone()),
    };
    let shown: Vec<Shown<'_>> =
        listed.iter().map(|old| newest(*old, fresh.as_ref().ok())).collect();
    let running: BTreeSet<i32> =
        fresh.iter().flat_map(|it| &it.brokers).map(|it| it.node_id).collect();

    let ((partitions, silent), controller) =
        tokio::join!(replica_rows::measure(visit, &shown, &running), visit.cluster.controller());
    let column = |id: i32| column(visit, id, &running, &silent, controller);
    let brokers = broker_ids(visit, &running, &partitions).into_iter().map(column).collect();

    let note = match &fresh {
        Err(error) => error_banner(error),
        Ok(_) if !partitions.is_empty() => silent_banner(&silent),
        Ok(_) if visit.params.text("search").is_empty() => {
            empty("No partitions yet", "Create a topic, and its replicas appear here.")
        }
        Ok(_) => empty("No topic matches", "Change the filter."),
    };
    let picture = Html::of(&Picture { brokers, partitions });
    Card::new("Partitions", pager.below(Html::join([note, picture]))).html()
}

fn refreshed_topics(listed: &[Shown<'_>]) -> Vec<String> {
    let topics: BTreeSet<(usize, &str)> =
        listed.iter().map(|(topic, _)| (topic.partitions.len(), name_of(topic))).collect();

    let mut partitions = 0;
    let affordable = topics.into_iter().take_while(|(count, _)| {
        partitions += count;
        partitions <= REFRESHED_PARTITIONS
    });
    affordable.map(|(_, name)| name.to_owned()).collect()
}

/// Returns a partition as the fresh metadata has it, or else as it was.
fn newest<'a>(old: Shown<'a>, fresh: Option<&'a MetadataResponse>) -> Shown<'a> {
    let (topic, partition) = old;
    let fresh = fresh.and_then(|fresh| fresh.topics.iter().find(|it| it.name == topic.name));

    (topic, fresh.and_then(|it| partition_of(it, partition.partition_index)).unwrap_or(partition))
}

fn broker_ids(visit: &Visit<'_>, running: &BTreeSet<i32>, rows: &[PartitionRow]) -> BTreeSet<i32> {
    let mut ids: BTreeSet<i32> =
        rows.iter().flat_map(|row| &row.replicas).map(|it| it.broker).collect();
    if running.len() <= ALL_COLUMNS {
        ids.extend(running);
    }
    if let Some(processes) = visit.processes {
        ids.extend(processes.states.borrow().keys());
    }

    ids
}

fn column(
    visit: &Visit<'_>,
    id: i32,
    running: &BTreeSet<i32>,
    silent: &BTreeSet<i32>,
    controller: Option<i32>,
) -> BrokerColumn {
    let process = visit.processes.and_then(|processes| processes.states.borrow().get(&id).copied());
    let trouble = match process {
        Some(ProcessState::Stopped) => Some("stopped"),
        Some(ProcessState::Paused) => Some("paused"),
        Some(ProcessState::Running) if !running.contains(&id) => Some("not serving"),
        _ if !running.contains(&id) => Some("down or fenced"),
        _ => silent.contains(&id).then_some("no answer"),
    };

    let control = |command: &ProcessCommand| Control {
        label: command.label(),
        action: url(
            "control-broker",
            &[
                ("broker", &id.to_string()),
                ("command", command.label()),
                ("search", visit.params.text("search")),
            ],
        ),
    };
    let commands = process.filter(|_| !visit.is_read_only).map_or(&[][..], ProcessState::commands);

    BrokerColumn {
        id,
        trouble,
        is_controller: controller == Some(id),
        controls: commands.iter().map(control).collect(),
    }
}

async fn timeline(visit: &Visit<'_>) -> Html {
    let body = match visit.cluster.activity().await {
        None => loading("Asking the brokers…"),
        Some(Err(error)) => failed(&error),
        Some(Ok(activity)) => match activity.refusal {
            Some(refusal) => missing(refusal),
            None if activity.events.is_empty() => empty(
                "Nothing has happened yet",
                "Elections, ISR changes and rebalances appear here, with their reasons.",
            ),
            None => {
                let entries = activity.events.iter().rev().take(EVENTS).map(|event| Entry {
                    at_ms: event.at.0,
                    time: visit.zone.recent(event.at),
                    kind: event.kind.name(),
                    text: visible(&event.text, EVENT_BYTES, &[]),
                });
                Html::of(&Timeline { entries: entries.collect() })
            }
        },
    };

    Card::new("Timeline", body).note(format!("newest first, in {}", visit.zone)).html()
}
