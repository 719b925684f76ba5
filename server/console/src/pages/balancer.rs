//! The balancer: its state and progress, what each broker has, and the moves with their reasons.

use std::time::Duration;

use quipu_admin::balancer::{self, Progress, numbers};
use quipu_admin::error::AdminError;
use quipu_base::balancer::status::{BalancerStatus, BrokerStatus, MoveStatus};
use quipu_base::config::balancer::BalancerMode;
use quipu_base::text::{list, size};
use quipu_protocol::wire::ErrorCode;

use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{Tone, banner, empty};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager, Table};
use crate::view::text::{count, counted, shown};
use crate::visit::Visit;

/// The most obstacles that are listed.
const OBSTACLES: usize = 8;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let client = &visit.cluster.client;
    let status = match balancer::status(&client.admin).await {
        Ok(status) => status,
        Err(AdminError::NoBalancer) => return Ok(absent("This page needs a cluster of Quipu.")),
        Err(AdminError::Refused(cause)) if cause.code == ErrorCode::INVALID_REQUEST => {
            return Ok(absent("This broker is a cluster by itself."));
        }
        Err(error) => return Err(error.into()),
    };

    let mut page = Page::live("Balancer", Duration::from_secs(2));
    page.subtitle = format!("quipu.balancer is {}", status.mode.name());
    if status.mode == BalancerMode::Advise && !status.is_applying && status.remaining.moves > 0 {
        page.links.extend(visit.change("Apply", "apply-balance", &[]).map(Link::primary));
    }

    page.add(state(&status));
    if balancer::is_moving(&status) {
        let progress = Progress::measure(&client.quick, &status).await;
        let meter = Cell::Meter((100.0 * progress.fraction()) as u8, progress.describe(&status));
        page.add(Card::new("Progress", Table::html(&["Copied"], [vec![meter]])).html());
    }
    if status.plan_age_ms.is_some() {
        page.add(brokers(visit, &status));
        page.add(moves(visit, &status));
    }
    Ok(page)
}

fn absent(why: &str) -> Page {
    let mut page = Page::new("Balancer");
    page.add(Card::new("Balancer", empty("There is no balancer", why)).html());
    page
}

fn state(status: &BalancerStatus) -> Html {
    let obstacles = status.obstacles.iter().take(OBSTACLES);
    let mut notes: Vec<String> = obstacles.map(|(_, why)| why.clone()).collect();
    if status.pinned > 0 {
        notes.push(format!(
            "An operator has chosen the replicas of {}. `quipu cluster balance --release` lets the \
             balancer move them.",
            counted(status.pinned, "partition")
        ));
    }

    let is_even = status.remaining.moves == 0 && status.waits_for.is_none();
    let tone = match status.obstacles.is_empty() {
        false => Tone::Warn,
        true if is_even && status.mode != BalancerMode::Off => Tone::Good,
        true => Tone::Neutral,
    };
    banner(tone, &balancer::verdict(status), &notes)
}

fn brokers(visit: &Visit<'_>, status: &BalancerStatus) -> Html {
    let most = status.brokers.iter().map(|it| it.totals.bytes).max().unwrap_or(0) as i64;
    let row = |broker: &BrokerStatus| {
        let bytes = broker.totals.bytes as i64;
        vec![
            Cell::Text(format!("Broker {}", broker.id)),
            Cell::text(&broker.state),
            Cell::figure(broker.rack.as_deref().map(shown)),
            Cell::Text(count(broker.totals.replicas)),
            Cell::Text(count(broker.totals.leaders)),
            Cell::figure(broker.disk.map(|disk| format!("{} %", disk.percent()))),
            Cell::meter(bytes, most, size(bytes)),
        ]
    };

    let pager =
        Pager::sorting(visit.params, "balancer", "brokers", status.brokers.len(), PAGE_ROWS);
    let columns = ["Broker", "State", "Rack", "#Replicas", "#Preferred leader", "#Disk", "Size"];
    let table = pager.table(&columns, pager.of(&status.brokers).iter().map(row));
    Card::new("Brokers", table).note("with the moves in progress").html()
}

fn moves(visit: &Visit<'_>, status: &BalancerStatus) -> Html {
    if status.moves.is_empty() {
        let text = "Moves appear here with their reasons, as soon as they are planned.";
        return Card::new("Moves", empty("Nothing is planned", text)).html();
    }

    let row = |planned: &MoveStatus| {
        vec![
            Cell::Link(Link::topic(&planned.topic)),
            Cell::figure(Some(planned.partition)),
            match planned.is_running {
                true => Cell::badge(Tone::Warn, "moving"),
                false => Cell::badge(Tone::Neutral, "planned"),
            },
            Cell::code(&list(&numbers(&planned.from))),
            Cell::code(&list(&numbers(&planned.to))),
            Cell::Text(size(planned.bytes as i64)),
            Cell::text(&planned.explanation()),
        ]
    };

    let pager = Pager::sorting(visit.params, "balancer", "page", status.moves.len(), PAGE_ROWS);
    let columns = ["Topic", "#Partition", "State", "From", "To", "#Copies", "Reason"];
    let table = pager.table(&columns, pager.of(&status.moves).iter().map(row));
    Card::new("Moves", table).note(counted(status.remaining.moves, "move")).html()
}
