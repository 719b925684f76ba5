//! One group: its lag over time, why it rebalanced, its members and its offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_admin::error::AdminError;
use quipu_admin::group_view::GroupView;
use quipu_admin::groups::{GroupEvent, history};
use quipu_client::TopicPartition;
use quipu_picture::timeline::{Entry, Timeline};

use crate::error::ConsoleError;
use crate::view::card::{Card, columns, tile, tiles};
use crate::view::chart::chart;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{Tone, banner, empty, failed};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager, Table};
use crate::view::text::{count, rounded, shown, visible};
use crate::visit::Visit;

/// The members of one page. Their names can be long.
const MEMBERS: usize = 20;
const EVENT_BYTES: usize = 400;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let id = visit.params.name("group")?;
    let client = &visit.cluster.client;
    let (view, events, list) = tokio::join!(
        GroupView::describe(&client.admin, id),
        history(&client.quick, id),
        visit.cluster.groups_soon()
    );
    let view = view?;
    let list = list.and_then(Result::ok);
    let listed = list.as_ref().and_then(|list| list.find(id));

    let mut page = Page::live(id, Duration::from_secs(3));
    let this = [("group", id)];
    page.parent = Some(Link::new("Groups", "groups".into()));
    page.links.extend(visit.change("Reset offsets", "reset-offsets", &this));
    page.links.extend(visit.change("Delete group", "delete-group", &this).map(Link::danger));

    let denials: Vec<String> = view.denials().iter().take(5).map(AdminError::to_string).collect();
    if !denials.is_empty() {
        page.add(banner(Tone::Warn, "The lag in some topics is not known", &denials));
    }

    let assignor = Some(view.group.protocol_data.as_str()).filter(|name| !name.is_empty());
    page.add(tiles(&[
        tile("State", Some(shown(&view.group.group_state))),
        tile("Kind", listed.map(|group| shown(&group.kind))),
        tile("Members", Some(count(view.group.members.len()))),
        tile("Lag", view.total_lag().map(count)),
        tile("Assignor", assignor.map(shown)),
        tile("Coordinator", listed.map(|group| format!("Broker {}", group.coordinator))),
    ]));

    page.add(columns([lag(visit, id, &view), rebalances(visit, events)]));
    page.add(members(visit, &view));
    page.add(offsets(visit, &view));
    Ok(page)
}

fn lag(visit: &Visit<'_>, id: &str, view: &GroupView) -> Html {
    let mut samples = visit.cluster.samples.borrow_mut();
    let series = samples.follow(id);
    series.note(view.total_lag().map(|lag| lag as f64));

    Card::new("Lag", chart(&[("records behind", series)], rounded, visit.zone)).html()
}

fn rebalances(visit: &Visit<'_>, events: Result<Vec<GroupEvent>, AdminError>) -> Html {
    let body = match events {
        Ok(events) if events.is_empty() => {
            empty("None", "The group has not rebalanced since its coordinator took over.")
        }
        Ok(events) => {
            let entries = events.iter().rev().map(|event| Entry {
                at_ms: event.at.0,
                time: visit.zone.recent(event.at),
                kind: "rebalance",
                text: visible(&event.text, EVENT_BYTES, &[]),
            });
            Html::of(&Timeline { entries: entries.collect() })
        }
        Err(error @ (AdminError::Unanswered(_) | AdminError::BrokerDown(_))) => {
            failed(&error.into())
        }
        Err(error) if error.is_denial() => {
            empty("Not allowed", "This user needs an ACL for DescribeConfigs on the group.")
        }
        Err(_) => empty("This needs Quipu", "Other brokers write the reasons only to their logs."),
    };

    Card::new("Why it rebalanced", body).note(format!("newest first, in {}", visit.zone)).html()
}

fn members(visit: &Visit<'_>, view: &GroupView) -> Html {
    let mut assigned: BTreeMap<&str, Vec<(String, i32)>> = BTreeMap::new();
    for (of, member) in view.assignments() {
        assigned.entry(&member.member_id).or_default().push((of.topic.to_string(), of.partition));
    }

    let all = &view.group.members;
    let pager = Pager::new(visit.params, "group", "members", all.len(), MEMBERS);
    let rows = pager.of(all).iter().map(|member| {
        let partitions =
            assigned.get(member.member_id.as_str()).map(|it| quipu_admin::text::named(it));
        vec![
            Cell::text(&member.client_id),
            Cell::code(member.client_host.trim_start_matches('/')),
            partitions.map_or(Cell::muted("none"), |partitions| Cell::text(&partitions)),
            Cell::muted(member.group_instance_id.as_deref().unwrap_or(&member.member_id)),
        ]
    });

    let body = match all.is_empty() {
        true => empty("No members", "No consumer of this group is running."),
        false => pager.below(Table::html(
            &["Client id", "Host", "Partitions", "Instance or member id"],
            rows,
        )),
    };
    Card::new("Members", body).html()
}

fn offsets(visit: &Visit<'_>, view: &GroupView) -> Html {
    let all: Vec<&TopicPartition> = view.partitions().into_iter().collect();
    let largest = all.iter().filter_map(|of| view.lag(of)).max().unwrap_or(0);

    let pager = Pager::new(visit.params, "group", "page", all.len(), PAGE_ROWS);
    let rows = pager.of(&all).iter().map(|of| {
        let lag = match view.committed.get(of).zip(view.end(of)) {
            Some((committed, end)) if *committed > end => {
                Some(Cell::badge(Tone::Warn, "beyond the end"))
            }
            _ => view.lag(of).map(|lag| Cell::meter(lag, largest, count(lag))),
        };
        vec![
            Cell::Link(Link::topic(&of.topic)),
            Cell::figure(Some(of.partition)),
            Cell::figure(view.committed.get(of)),
            Cell::figure(view.end(of)),
            lag.unwrap_or(Cell::figure(None::<String>)),
            Cell::figure(view.reader(of).map(|member| shown(&member.client_id))),
        ]
    });

    let columns = ["Topic", "#Partition", "#Committed", "#End", "Lag", "Client id"];
    let body = match all.is_empty() {
        true => empty("No offsets", "The group has not committed any."),
        false => pager.below(Table::html(&columns, rows)),
    };
    Card::new("Offsets", body).html()
}
