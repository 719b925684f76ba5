//! The list of groups of all kinds, with their lag.

use std::time::Duration;

use quipu_admin::lag::TotalLag;

use crate::cluster::groups::{self, Group, Lag};
use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::chart::sparkline;
use crate::view::form::{Field, filter};
use crate::view::link::Link;
use crate::view::message::{Tone, banner, empty};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager};
use crate::view::text::{count, counted, duration, some_of};
use crate::visit::Visit;

/// The most failures of brokers that are listed.
const FAILURES: usize = 5;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let (list, catalog) = tokio::join!(visit.cluster.groups(), visit.cluster.catalog());
    let list = list?;
    let is_wanted = visit.filter();
    let listed: Vec<&Group> = list.groups.iter().filter(|group| is_wanted(&group.id)).collect();

    let pager = Pager::sorting(visit.params, "groups", "page", listed.len(), PAGE_ROWS);
    let shown = pager.of(&listed);
    let lags = groups::lags(&visit.cluster.client, &*catalog?, shown).await;

    let rows = shown.iter().zip(lags).map(|(group, lag)| row(visit, group, &lag));
    let columns = ["Group", "Kind", "State", "Topics", "#Lag", "-Recent lag"];
    let body = match (shown.is_empty(), visit.params.text("search")) {
        (false, _) => pager.table(&columns, rows),
        (true, _) if !list.failures.is_empty() => {
            empty("No group is known", "Some brokers have not answered.")
        }
        (true, "") => empty("No groups yet", "A group appears here when its first consumer joins."),
        (true, _) => empty("No group matches", "Change the filter."),
    };

    let mut page = Page::live("Groups", Duration::from_secs(3));
    page.search = filter("groups", &[Field::text("search", "Name")], visit.params, None);
    if !list.failures.is_empty() {
        let failures = &list.failures[..list.failures.len().min(FAILURES)];
        page.add(banner(Tone::Warn, "The groups of some brokers are missing", failures));
    }

    let note = format!("{}, listed {} ago", counted(listed.len(), "group"), duration(list.age()));
    page.add(Card::new("Groups", body).note(note).html());
    Ok(page)
}

fn row(visit: &Visit<'_>, group: &Group, lag: &Result<Lag, ConsoleError>) -> Vec<Cell> {
    let topics = match lag {
        Ok(lag) => Cell::text(&some_of(&lag.topics(), 2)),
        Err(error) if error.is_denial() => Cell::badge(Tone::Neutral, "not allowed"),
        Err(error) => Cell::muted(&error.to_string()),
    };
    let mut samples = visit.cluster.samples.borrow_mut();

    vec![
        Cell::Link(Link::group(&group.id)),
        Cell::text(&group.kind),
        state(&group.state),
        topics,
        lag_cell(lag.as_ref().ok().and_then(|lag| lag.total(None))),
        Cell::Sparkline(
            samples.lag_of(&group.id).map(|series| sparkline(series)).unwrap_or_default(),
        ),
    ]
}

pub(super) fn lag_cell(lag: Option<TotalLag>) -> Cell {
    match lag {
        Some(TotalLag { records, without_offset: more @ 1.. }) => Cell::Badge(
            Tone::Warn,
            format!("{} + {} without an offset", count(records), count(more)),
        ),
        lag => Cell::figure(lag.map(|lag| count(lag.records))),
    }
}

pub(super) fn state(state: &str) -> Cell {
    match state {
        "" => Cell::figure(None::<String>),
        "Stable" => Cell::badge(Tone::Good, state),
        "Empty" | "Dead" => Cell::badge(Tone::Neutral, state),
        _ => Cell::badge(Tone::Warn, state),
    }
}
