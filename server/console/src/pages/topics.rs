//! The list of topics, with their sizes, rates, skew, and the configs that were set.

use std::time::Duration;

use quipu_base::text::size;
use quipu_picture::picture::Condition;
use quipu_protocol::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};

use crate::cluster::catalog::{condition_of, name_of};
use crate::cluster::offsets::{self, Logs};
use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::form::{Field, filter};
use crate::view::link::Link;
use crate::view::message::{Tone, empty, silent_banner};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager};
use crate::view::text::{count, counted, duration, rounded, shown};
use crate::visit::Visit;

/// The skew from which a topic is marked, if it has enough records for that to mean something.
const NOTABLE_SKEW: f64 = 2.0;
const NOTABLE_RECORDS: i64 = 1_000;
/// The most configs in the row of a topic.
const LISTED_CONFIGS: usize = 2;

const COLUMNS: [&str; 9] = [
    "Topic",
    "State",
    "#Partitions",
    "#Replicas",
    "#Records",
    "#Size",
    "#Records/s",
    "#Skew",
    "-Configs set",
];

/// The sums over the partitions of a topic.
pub(super) struct Totals {
    pub(super) records: Option<i64>,
    pub(super) bytes: Option<i64>,
    pub(super) rate: Option<f64>,
    /// The records of the largest partition, divided by those of an average one.
    pub(super) skew: Option<f64>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let catalog = visit.cluster.catalog().await?;
    let is_wanted = visit.filter();
    let mut listed: Vec<_> =
        catalog.metadata.topics.iter().filter(|it| is_wanted(name_of(it))).collect();
    listed.sort_by_key(|topic| topic.is_internal);

    let pager = Pager::sorting(visit.params, "topics", "page", listed.len(), PAGE_ROWS);
    let topics = pager.of(&listed);
    let connection = &visit.cluster.client.quick;
    let logs = Logs::measure(connection, &offsets::measured(topics.iter().copied())).await;

    // Configs are costly, so only the rows that are shown get theirs.
    let rows = topics.iter().map(|topic| (name_of(topic), row(visit, topic, &logs)));
    let (names, mut rows): (Vec<&str>, Vec<Vec<Cell>>) =
        pager.arrange(&COLUMNS, rows).into_iter().unzip();
    let mut configs = visit.cluster.topic_configs.of(connection, &names).await;
    for (name, row) in names.iter().zip(&mut rows) {
        row.push(configs_cell(configs.remove(*name)));
    }

    let body = match (topics.is_empty(), visit.params.text("search")) {
        (false, _) => pager.arranged_table(&COLUMNS, rows),
        (true, "") => empty("No topics yet", "Topics that this user may describe appear here."),
        (true, _) => empty("No topic matches", "Change the filter."),
    };

    let mut page = Page::live("Topics", Duration::from_secs(3));
    page.links.extend(visit.change("Create topic", "create-topic", &[]).map(Link::primary));
    page.search = filter("topics", &[Field::text("search", "Name")], visit.params, None);

    let note =
        format!("{}, listed {} ago", counted(listed.len(), "topic"), duration(catalog.age()));
    page.add(silent_banner(&logs.silent));
    page.add(Card::new("Topics", body).note(note).html());
    Ok(page)
}

fn row(visit: &Visit<'_>, topic: &MetadataResponseTopic, logs: &Logs) -> Vec<Cell> {
    let totals = Totals::of(visit, topic, logs);
    let is_skewed = totals.skew > Some(NOTABLE_SKEW) && totals.records > Some(NOTABLE_RECORDS);
    let skew = match totals.skew_text() {
        Some(text) if is_skewed => Cell::Badge(Tone::Warn, text),
        text => Cell::figure(text),
    };

    vec![
        Cell::Link(Link::topic(name_of(topic))),
        state(&topic.partitions, logs),
        Cell::Text(count(topic.partitions.len())),
        Cell::figure(topic.partitions.first().map(|first| first.replica_nodes.len())),
        Cell::figure(totals.records.map(count)),
        Cell::figure(totals.bytes.map(size)),
        Cell::figure(totals.rate.map(rounded)),
        skew,
    ]
}

fn configs_cell(configs: Option<Vec<String>>) -> Cell {
    match configs {
        Some(set) if set.is_empty() => Cell::muted("none"),
        Some(set) => {
            let more = (set.len() > LISTED_CONFIGS)
                .then(|| format!("and {} more", set.len() - LISTED_CONFIGS));
            Cell::Lines(set.iter().take(LISTED_CONFIGS).map(|it| shown(it)).chain(more).collect())
        }
        None => Cell::figure(None::<String>),
    }
}

/// Returns the worst state of these partitions.
pub(super) fn state(partitions: &[MetadataResponsePartition], logs: &Logs) -> Cell {
    let is_silent = partitions.iter().any(|it| logs.silent.contains(&it.leader_id));

    match partitions.iter().map(condition_of).min().unwrap_or(Condition::NoLeader) {
        Condition::NoLeader => Cell::badge(Tone::Bad, "no leader"),
        _ if is_silent => Cell::badge(Tone::Bad, "no answer"),
        Condition::UnderReplicated => Cell::badge(Tone::Warn, "under-replicated"),
        Condition::Healthy => Cell::badge(Tone::Good, "healthy"),
    }
}

impl Totals {
    pub(super) fn of(visit: &Visit<'_>, topic: &MetadataResponseTopic, logs: &Logs) -> Totals {
        let each = offsets::of_all(topic, |partition| logs.records(partition));
        let records = each.as_ref().map(|each| each.iter().copied().fold(0, i64::saturating_add));
        let largest = each.iter().flatten().max().filter(|largest| **largest > 0);

        let end = offsets::total(topic, &logs.ends);
        let partitions = topic.partitions.len() as f64;
        Totals {
            records,
            bytes: offsets::total(topic, &logs.bytes),
            rate: end.and_then(|end| visit.cluster.samples.borrow_mut().rate(name_of(topic), end)),
            skew: largest
                .zip(records)
                .map(|(largest, all)| *largest as f64 * partitions / all as f64),
        }
    }

    pub(super) fn skew_text(&self) -> Option<String> {
        self.skew.map(|skew| format!("{skew:.1}×"))
    }
}
