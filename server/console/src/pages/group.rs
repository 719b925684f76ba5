//! One group: its lag over time, why it rebalanced, its members and its offsets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, StreamExt};
use quipu_admin::error::AdminError;
use quipu_admin::group_view::GroupView;
use quipu_admin::groups::{GroupEvent, history};
use quipu_admin::lag::next_record;
use quipu_client::TopicPartition;
use quipu_picture::timeline::{Entry, Timeline};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;

use crate::cluster::catalog::partition_of;
use crate::error::ConsoleError;
use crate::view::card::{Card, columns, tile, tiles};
use crate::view::chart::chart;
use crate::view::html::Html;
use crate::view::link::{Link, record_url};
use crate::view::message::{Tone, banner, empty, failed};
use crate::view::page::Page;
use crate::view::table::{Cell, PAGE_ROWS, Pager};
use crate::view::text::{count, counted, duration, rounded, shown, some_of, visible};
use crate::visit::Visit;

/// The members of one page. Their names can be long.
const MEMBERS: usize = 20;
const EVENT_BYTES: usize = 400;
/// The partitions whose next record is fetched at once, and the time for all.
const FETCHES_AT_ONCE: usize = 4;
const FETCH_TIME: Duration = Duration::from_secs(1);

/// The record that the group waits at in each partition, and its age.
type Waiting<'a> = BTreeMap<&'a TopicPartition, (Offset, Duration)>;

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

    let uncommitted: Vec<String> = view.uncommitted().map(TopicPartition::to_string).collect();
    if !uncommitted.is_empty() {
        let headline =
            format!("The lag leaves out {} with records", counted(uncommitted.len(), "partition"));
        let text = format!(
            "The group has no offset for {}. A member may be stuck at the first record there.",
            some_of(&uncommitted, 5)
        );
        page.add(banner(Tone::Warn, &headline, &[text]));
    }

    let without_end: Vec<String> = view.without_end().map(TopicPartition::to_string).collect();
    if !without_end.is_empty() {
        let text = format!("No leader has reported the end of {}.", some_of(&without_end, 5));
        page.add(banner(Tone::Warn, "The lag is not known", &[text]));
    }

    let waiting = waiting(visit, &view).await;
    let oldest = waiting.values().map(|(_, age)| *age).max();
    let oldest = oldest
        .or((view.total_lag() == Some(0) && uncommitted.is_empty()).then_some(Duration::ZERO));
    let at_least = if uncommitted.is_empty() { "" } else { "at least " };

    let assignor = Some(view.group.protocol_data.as_str()).filter(|name| !name.is_empty());
    page.add(tiles(&[
        tile("State", Some(shown(&view.group.group_state))),
        tile("Kind", listed.map(|group| shown(&group.kind))),
        tile("Members", Some(count(view.group.members.len()))),
        tile("Lag", view.total_lag().map(|lag| format!("{at_least}{}", count(lag)))),
        tile("Lag in time", oldest.map(duration)),
        tile("Assignor", assignor.map(shown)),
        tile("Coordinator", listed.map(|group| format!("Broker {}", group.coordinator))),
    ]));

    page.add(columns([lag(visit, id, &view), rebalances(visit, events)]));
    page.add(members(visit, &view));
    page.add(offsets(visit, &view, &waiting));
    Ok(page)
}

/// Finds the next records in the partitions that are furthest behind, as many as a page has rows.
async fn waiting<'a>(visit: &Visit<'_>, view: &'a GroupView) -> Waiting<'a> {
    let Ok(catalog) = visit.cluster.catalog().await else { return Waiting::new() };
    let unread = partitions(view).into_iter().filter_map(|of| Some((of, view.unread(of)?)));
    let mut behind: Vec<_> =
        unread.filter(|(of, offsets)| !offsets.is_empty() && view.lag(of) != Some(0)).collect();
    behind.sort_by_key(|(_, offsets)| Reverse(offsets.end - offsets.start));
    behind.truncate(PAGE_ROWS);

    let now = Timestamp(jiff::Timestamp::now().as_millisecond());
    let catalog = &catalog;
    let fetches = stream::iter(behind).map(|(of, offsets)| async move {
        let leader = partition_of(catalog.topic(&of.topic)?, of.partition)?.leader_id;
        let (offset, at) =
            next_record(&visit.cluster.client.reader, leader, of, offsets.start).await?;

        let age_ms = now.0.saturating_sub(at.0).max(0).unsigned_abs();
        (at.0 >= 0).then_some((of, (offset, Duration::from_millis(age_ms))))
    });

    let found =
        fetches.buffer_unordered(FETCHES_AT_ONCE).take_until(tokio::time::sleep(FETCH_TIME));
    found.filter_map(std::future::ready).collect().await
}

fn partitions(view: &GroupView) -> BTreeSet<&TopicPartition> {
    view.partitions().into_iter().chain(view.uncommitted()).collect()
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
    let pager = Pager::sorting(visit.params, "group", "members", all.len(), MEMBERS);
    let rows = pager.of(all).iter().map(|member| {
        let partitions =
            assigned.get(member.member_id.as_str()).map(|it| quipu_base::text::named(it));
        vec![
            Cell::text(&member.client_id),
            Cell::code(member.client_host.trim_start_matches('/')),
            partitions.map_or(Cell::muted("none"), |partitions| Cell::text(&partitions)),
            Cell::muted(member.group_instance_id.as_deref().unwrap_or(&member.member_id)),
        ]
    });

    let body = match all.is_empty() {
        true => empty("No members", "No consumer of this group is running."),
        false => pager.table(&["Client id", "Host", "Partitions", "Instance or member id"], rows),
    };
    Card::new("Members", body).html()
}

fn offsets(visit: &Visit<'_>, view: &GroupView, waiting: &Waiting<'_>) -> Html {
    let all: Vec<&TopicPartition> = partitions(view).into_iter().collect();
    let largest = all.iter().filter_map(|of| view.lag(of)).max().unwrap_or(0);

    let pager = Pager::sorting(visit.params, "group", "page", all.len(), PAGE_ROWS);
    let rows = pager.of(&all).iter().map(|of| {
        let lag = match view.committed.get(of).zip(view.end(of)) {
            Some((committed, end)) if *committed > end => {
                Some(Cell::badge(Tone::Warn, "beyond the end"))
            }
            _ => view.lag(of).map(|lag| Cell::meter(lag, largest, count(lag))),
        };
        let without_offset = view.unread(of).filter(|offsets| !offsets.is_empty()).map(|offsets| {
            Cell::Badge(
                Tone::Warn,
                format!("{} without an offset", count(offsets.end - offsets.start)),
            )
        });
        let next = waiting.get(of).map(|(offset, age)| {
            Cell::Link(Link::new(&duration(*age), record_url(&of.topic, of.partition, offset.0)))
        });

        vec![
            Cell::Link(Link::topic(&of.topic)),
            Cell::figure(Some(of.partition)),
            Cell::figure(view.committed.get(of)),
            Cell::figure(view.end(of)),
            lag.or(without_offset).unwrap_or(Cell::figure(None::<String>)),
            next.unwrap_or(Cell::figure(None::<String>)),
            Cell::figure(view.reader(of).map(|member| shown(&member.client_id))),
        ]
    });

    let columns =
        ["Topic", "#Partition", "#Committed", "#End", "Lag", "#Next record's age", "Client id"];
    let body = match all.is_empty() {
        true => empty("No offsets", "The group has not committed any."),
        false => pager.table(&columns, rows),
    };
    Card::new("Offsets", body).html()
}
