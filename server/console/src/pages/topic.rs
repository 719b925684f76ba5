//! One topic: its partitions, the groups that read it, and its configs.

use std::time::Duration;

use quipu_admin::configs::{ResourceKind, describe_one};
use quipu_base::text::size;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsResourceResult as Config;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;

use crate::cluster::catalog::name_of;
use crate::cluster::groups::{self, Group};
use crate::cluster::offsets::{self, Logs, MAX_MEASURED};
use crate::error::ConsoleError;
use crate::http::params::url;
use crate::pages::groups::{lag_cell, state as group_state};
use crate::pages::topics::{Totals, state};
use crate::view::card::{Card, columns, tile, tiles};
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{empty, failed, loading, silent_banner};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager, Table};
use crate::view::text::{count, rounded};
use crate::visit::Visit;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let name = visit.params.name("topic")?;
    let client = &visit.cluster.client;
    let topic = client.topic(name).await?;

    let all = &topic.partitions;
    let pager = Pager::sorting(visit.params, "topic", "page", all.len(), PAGE_ROWS);
    let placed =
        offsets::at_leaders(&topic, if all.len() <= MAX_MEASURED { all } else { pager.of(all) });
    let (logs, readers, configs) = tokio::join!(
        Logs::measure(&client.quick, &placed),
        readers(visit, name),
        configs(visit, name)
    );

    let mut page = Page::live(name, Duration::from_secs(3));
    let this = [("topic", name)];
    page.parent = Some(Link::new("Topics", "topics".into()));
    page.links.push(Link::new("Browse records", url("records", &this)).primary());
    let schemas = || Link::new("Schemas", url("schemas", &[("search", name)]));
    page.links.extend(visit.registry().is_ok().then(schemas));
    page.links.extend(visit.change("Produce", "produce", &this));
    page.links.extend(visit.change("Delete records", "delete-records", &this).map(Link::danger));
    page.links.extend(visit.change("Delete topic", "delete-topic", &this).map(Link::danger));

    let totals = Totals::of(visit, &topic, &logs);
    page.add(silent_banner(&logs.silent));
    page.add(tiles(&[
        tile("Partitions", Some(count(all.len()))),
        tile("Replicas", all.first().map(|first| count(first.replica_nodes.len()))),
        tile("Records", totals.records.map(count)),
        tile("Size of one replica", totals.bytes.map(size)),
        tile("Records a second", totals.rate.map(rounded)),
        tile("Skew: largest ÷ average", totals.skew_text()),
    ]));

    let links = [
        Some(Link::new("Watch replicas", url("replicas", &[("search", name)]))),
        visit.change("Add partitions", "add-partitions", &this),
    ];
    let table = partitions(&topic, &pager, &logs);
    page.add(Card::new("Partitions", table).links(links.into_iter().flatten()).html());
    page.add(columns([configs, readers]));
    Ok(page)
}

fn partitions(topic: &MetadataResponseTopic, pager: &Pager, logs: &Logs) -> Html {
    let largest = logs.ends.keys().filter_map(|of| logs.records(of)).max().unwrap_or(0);
    let list = |brokers: &[i32]| Cell::text(&quipu_base::text::list(brokers).replace(',', ", "));

    let rows = pager.of(&topic.partitions).iter().map(|partition| {
        let number = partition.partition_index.to_string();
        let of = TopicPartition::new(name_of(topic), partition.partition_index);
        let browse = url("records", &[("topic", name_of(topic)), ("partition", &number)]);
        let records =
            logs.records(&of).map(|records| Cell::meter(records, largest, count(records)));

        vec![
            Cell::Link(Link::new(&format!("Partition {number}"), browse)),
            state(std::slice::from_ref(partition), logs),
            Cell::figure(Some(partition.leader_id).filter(|leader| *leader >= 0)),
            list(&partition.replica_nodes),
            list(&partition.isr_nodes),
            Cell::figure(logs.starts.get(&of)),
            Cell::figure(logs.ends.get(&of)),
            Cell::figure(logs.bytes.get(&of).copied().map(size)),
            records.unwrap_or(Cell::figure(None::<String>)),
        ]
    });

    let columns = [
        "Partition",
        "State",
        "Leader",
        "Replicas",
        "In sync",
        "#Start",
        "#End",
        "#Size",
        "Records",
    ];
    pager.table(&columns, rows)
}

async fn readers(visit: &Visit<'_>, topic: &str) -> Html {
    let (readers, catalog) = tokio::join!(visit.cluster.readers(), visit.cluster.catalog());
    let body = match (readers, catalog) {
        (None, _) => loading("Looking through the groups…"),
        (Some(Err(error)), _) | (_, Err(error)) => failed(&error),
        (Some(Ok(readers)), _) if readers.of(topic).is_empty() => {
            empty("No group reads it", "A group appears here once it has committed an offset.")
        }
        (Some(Ok(readers)), Ok(catalog)) => {
            let groups: Vec<&Group> = readers.of(topic).iter().collect();
            let lags = groups::lags(&visit.cluster.client, &catalog, &groups).await;

            let rows = groups.iter().zip(lags).map(|(group, lag)| {
                let lag = lag.ok().and_then(|lag| lag.total(Some(topic)));
                vec![Cell::Link(Link::group(&group.id)), group_state(&group.state), lag_cell(lag)]
            });
            Pager::sorting(visit.params, "topic", "groups", groups.len(), groups.len())
                .table(&["Group", "State", "#Lag"], rows)
        }
    };

    Card::new("Groups", body).html()
}

async fn configs(visit: &Visit<'_>, topic: &str) -> Html {
    let shows_all = visit.params.text("configs") == "all";
    let is_set = |config: &Config| config.config_source == ResourceKind::Topic.own_source();

    let row = |config: &Config| {
        let value = |value: &Option<String>| Cell::code(value.as_deref().unwrap_or_default());
        let replaced =
            config.synonyms.iter().find(|it| it.source != ResourceKind::Topic.own_source());
        let default = match replaced.filter(|_| is_set(config)) {
            Some(replaced) => value(&replaced.value),
            None => Cell::muted(if is_set(config) { "" } else { "the same" }),
        };

        let change =
            visit.change("Change", "set-config", &[("topic", topic), ("config", &config.name)]);
        vec![Cell::code(&config.name), value(&config.value), default, Cell::actions([change])]
    };

    let body = match describe_one(&visit.cluster.client.quick, ResourceKind::Topic, topic).await {
        Err(error) => failed(&error.into()),
        Ok(all) if !shows_all && !all.iter().any(is_set) => {
            empty("All configs have their defaults", "Show all to change one.")
        }
        Ok(all) => {
            let shown = all.iter().filter(|config| shows_all || is_set(config));
            Table::html(&["Name", "Value", "Default", ""], shown.map(row))
        }
    };

    let (text, other) =
        if shows_all { ("Show those that were set", "") } else { ("Show all", "all") };
    let switch =
        Link::new(text, visit.params.url_with("topic", &[("configs", other)]) + "#Configs");
    Card::new("Configs", body).links([switch]).html()
}
