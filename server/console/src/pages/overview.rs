//! The overview: health with remedies, charts, brokers with their disks, and the metadata quorum.

use std::time::Duration;

use quipu_admin::error::{AdminError, QuorumError};
use quipu_base::health::observations::{BrokerView, QuorumView};
use quipu_base::health::verdict::describe_effects;
use quipu_base::text::size;
use quipu_protocol::wire::messages::describe_log_dirs::DescribeLogDirsResult;

use crate::cluster::catalog::Catalog;
use crate::cluster::state::Checkup;
use crate::error::ConsoleError;
use crate::pages::overview_charts;
use crate::view::card::{Card, tile, tiles};
use crate::view::html::Html;
use crate::view::message::{Tone, banner, empty, error_banner, failed, loading};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager, Table};
use crate::view::text::{count, counted, duration, shown};
use crate::visit::Visit;

/// The most problems, and the most notes, that are listed.
const FINDINGS: usize = 8;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let cluster = visit.cluster;
    let (catalog, checkup, groups, charts) = tokio::join!(
        cluster.catalog(),
        cluster.checkup(),
        cluster.groups_soon(),
        overview_charts::charts(visit)
    );

    let catalog = catalog?;
    let mut page = Page::live("Overview", Duration::from_secs(2));
    page.subtitle =
        format!("Cluster {}", shown(catalog.metadata.cluster_id.as_deref().unwrap_or("")));

    match &checkup {
        Some(Ok(checkup)) => {
            page.subtitle += &format!(" · checked {} ago", duration(checkup.age()));
            page.add(health(checkup));
        }
        Some(Err(error)) => page.add(error_banner(error)),
        None => page.add(Card::new("Health", loading("Checking the cluster…")).html()),
    }

    let topics = catalog.metadata.topics.iter().filter(|topic| !topic.is_internal).count();
    page.add(tiles(&[
        tile("Brokers", Some(count(catalog.metadata.brokers.len()))),
        tile("Topics", Some(count(topics))),
        tile("Partitions, with internal ones", Some(count(catalog.partition_count()))),
        tile("Unhealthy partitions", Some(count(catalog.unhealthy))),
        tile("Groups", groups.and_then(Result::ok).map(|list| count(list.groups.len()))),
    ]));
    page.add(charts);

    if let Some(Ok(checkup)) = &checkup {
        page.add(brokers(visit, checkup, &catalog));
        page.add(quorum(&checkup.view.quorum));
    }
    Ok(page)
}

fn health(checkup: &Checkup) -> Html {
    let health = &checkup.health;
    let texts = |is_problem: bool| {
        let all: Vec<_> = health.causes().filter(|(it, _)| it.bad == is_problem).collect();
        let service = health.service.filter(|_| is_problem && !all.is_empty());
        let mut texts = Vec::from_iter(service.map(|service| service.describe()));

        for (cause, effects) in all.iter().take(FINDINGS) {
            texts.push(cause.text.clone());
            texts.extend(describe_effects(effects).iter().map(|effect| format!("so {effect}")));
        }
        if all.len() > FINDINGS {
            texts.push(format!(
                "{} more: `quipu cluster health` lists all.",
                count(all.len() - FINDINGS)
            ));
        }
        texts
    };

    let tone = match health.is_well() {
        false => Tone::Bad,
        true if health.is_denied => Tone::Warn,
        true => Tone::Good,
    };
    let notes = texts(false);
    let notes = (!notes.is_empty()).then(|| banner(Tone::Neutral, "Worth knowing", &notes));

    Html::join([banner(tone, &health.verdict, &texts(true)), notes.unwrap_or_default()])
}

fn brokers(visit: &Visit<'_>, checkup: &Checkup, catalog: &Catalog) -> Html {
    let view = &checkup.view;
    let row = |broker: &BrokerView| {
        let share = catalog.shares.get(&broker.id).copied().unwrap_or_default();
        let state = match (view.silent.contains_key(&broker.id), broker.fenced) {
            (true, true) => Cell::badge(Tone::Bad, "down"),
            (true, false) => Cell::badge(Tone::Bad, "does not answer"),
            (false, true) => Cell::badge(Tone::Warn, "fenced"),
            _ if view.active_controller == Some(broker.id) => {
                Cell::badge(Tone::Good, "running, controller")
            }
            _ => Cell::badge(Tone::Good, "running"),
        };

        vec![
            Cell::Text(format!("Broker {}", broker.id)),
            state,
            Cell::code(&broker.address()),
            Cell::figure(broker.rack.as_deref().map(shown)),
            Cell::Text(count(share.leaders)),
            Cell::Text(count(share.replicas)),
            disk(checkup.disks.get(&broker.id).map_or(&[], Vec::as_slice)),
        ]
    };

    let pager = Pager::sorting(visit.params, "overview", "page", view.brokers.len(), PAGE_ROWS);
    let columns = ["Broker", "State", "Address", "Rack", "#Leaders", "#Replicas", "Disk"];
    let table = pager.table(&columns, pager.of(&view.brokers).iter().map(row));
    Card::new("Brokers", table).html()
}

/// Shows the fullest volume of a broker. Several directories may share one, so they are not added.
fn disk(dirs: &[DescribeLogDirsResult]) -> Cell {
    let used = |dir: &DescribeLogDirsResult| dir.total_bytes.saturating_sub(dir.usable_bytes);
    let measured = dirs.iter().filter(|dir| dir.total_bytes > 0);
    let Some(dir) =
        measured.max_by_key(|dir| 1_000 * i128::from(used(dir)) / i128::from(dir.total_bytes))
    else {
        return Cell::figure(None::<String>);
    };

    let mut text = format!("{} free of {}", size(dir.usable_bytes), size(dir.total_bytes));
    if dirs.len() > 1 {
        text += &format!(", the fullest of {}", dirs.len());
    }
    Cell::meter(used(dir), dir.total_bytes, text)
}

fn quorum(quorum: &Result<QuorumView, QuorumError>) -> Html {
    const TITLE: &str = "Metadata quorum";

    let quorum = match quorum {
        Ok(quorum) => quorum,
        Err(QuorumError::Refused(cause)) if cause.is_denial() => {
            return Card::new(TITLE, failed(&AdminError::Refused(cause.clone()).into())).html();
        }
        Err(why) => return Card::new(TITLE, empty("Not known", &why.to_string())).html(),
    };

    let rows = quorum.replicas().take(PAGE_ROWS).map(|(role, replica)| {
        let age = quorum.age_ms(replica.last_fetch_timestamp);
        vec![
            Cell::Text(format!("Node {}", replica.replica_id)),
            Cell::badge(if role == "leader" { Tone::Good } else { Tone::Neutral }, role),
            Cell::figure(Some(replica.log_end_offset).filter(|offset| *offset >= 0)),
            Cell::figure(quorum.lag(replica).map(count)),
            Cell::figure(
                age.map(|ms| format!("{} ago", duration(Duration::from_millis(ms as u64)))),
            ),
        ]
    });

    let state = &quorum.state;
    let note =
        format!("{} · epoch {}", counted(state.current_voters.len(), "voter"), state.leader_epoch);
    let columns = ["Node", "Role", "#Log end offset", "#Lag", "#Last fetch"];
    Card::new(TITLE, Table::html(&columns, rows)).note(note).html()
}
