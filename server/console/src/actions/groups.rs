//! Resets the offsets of a group, after a preview, and deletes groups.

use quipu_admin::group_view::GroupView;
use quipu_admin::groups;
use quipu_admin::offset_reset::{OffsetChange, OffsetReset, Position, ResetTarget};
use quipu_client::TopicPartition;

use crate::actions::offset_plan::{self, PLAN};
use crate::actions::outcome::{Outcome, Submitted, done};
use crate::error::ConsoleError;
use crate::http::params::{Params, url};
use crate::view::form::{Field, Form};
use crate::view::link::{Link, group_url};
use crate::view::text::{count, counted, shown, some_of};
use crate::view::zone::Zone;
use crate::visit::Visit;

#[derive(Clone, Copy)]
enum Target {
    Earliest,
    Latest,
    Offset,
    Time,
    Shift,
}

const TARGETS: [(&str, Target); 5] = [
    ("the earliest offset", Target::Earliest),
    ("the latest offset", Target::Latest),
    ("an offset", Target::Offset),
    ("a time", Target::Time),
    ("the current offset plus a number", Target::Shift),
];

/// Returns the topics in which a group has offsets, as far as that can be found out.
async fn topics_of(visit: &Visit<'_>, group: &str) -> Vec<String> {
    let view = GroupView::find(&visit.cluster.client.quick, group).await.ok().flatten();
    let mut topics: Vec<String> =
        view.iter().flat_map(|view| view.committed.keys()).map(|of| of.topic.to_string()).collect();

    topics.dedup();
    topics
}

pub(super) async fn reset_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let group = visit.params.name("group")?;
    let topics = topics_of(visit, group).await;
    let topic =
        Field::text("topic", "Topic").with_default(topics.first().map_or("", String::as_str));
    let topic = match topics.len() {
        0 | 1 => topic,
        _ => topic.help(&format!("The group has offsets in {}.", some_of(&topics, 10))),
    };

    let help = format!(
        "A time is in {}, as in 2026-11-22 01:30 or -2h. A number may be negative.",
        visit.zone
    );
    Ok(Form::new("Reset offsets".into(), Some(Link::group(group)), "Preview")
        .intro("Stop all consumers of the group first. The next page shows what would change.")
        .fields([
            topic,
            Field::choice("to", "Move to", &TARGETS),
            Field::text("at", "Offset, time or number").help(&help),
            Field::text("partition", "Partition").help("Leave it empty for all partitions."),
        ]))
}

fn read_target(params: &Params, zone: Zone) -> Result<ResetTarget, ConsoleError> {
    match (params.choice("to", &TARGETS)?, params.text("at")) {
        (Target::Earliest, "") => Ok(ResetTarget::Earliest),
        (Target::Latest, "") => Ok(ResetTarget::Latest),
        (Target::Earliest | Target::Latest, _) => Err(ConsoleError::invalid(
            "at",
            "Empty this field, or choose an offset, a time or a number above.",
        )),
        (Target::Offset, _) => Ok(ResetTarget::Offset(params.required_number("at")?)),
        (Target::Time, at) => Ok(ResetTarget::Time(zone.parse("at", at)?.0)),
        (Target::Shift, by) => {
            let wrong = |_| ConsoleError::invalid("at", "Enter a whole number, such as -100.");
            Ok(ResetTarget::Shift(by.parse().map_err(wrong)?))
        }
    }
}

pub(super) async fn preview(visit: &Visit<'_>) -> Submitted {
    let group = visit.params.name("group")?;
    let topic = visit.params.required("topic")?;
    let position = Position {
        partitions: visit.params.number("partition")?.into_iter().collect(),
        to: read_target(visit.params, visit.zone)?,
    };

    let connection = &visit.cluster.client.admin;
    let reset = OffsetReset::prepare(connection, group).await?;
    let mut clamped = Vec::new();
    let changes = reset.preview(connection, topic, &[position], &mut clamped).await?;

    let note = match clamped.len() {
        0 => String::new(),
        some => format!(
            " In {}, the log lacks that offset, so the nearest is used.",
            counted(some, "partition")
        ),
    };
    Ok(Outcome::Next(confirmation(group, topic, &changes, &note)))
}

pub(super) async fn confirm_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let params = visit.params;
    let plan = offset_plan::read(params.posted(PLAN))?;

    Ok(confirmation(params.name("group")?, params.name("topic")?, &plan, ""))
}

fn confirmation(group: &str, topic: &str, plan: &[OffsetChange], note: &str) -> Form {
    let effect = |distance: i64| match distance {
        0 => "none".to_owned(),
        1.. => format!("skips {}", count(distance)),
        _ => format!("reads {} again", count(distance.unsigned_abs())),
    };
    let text = format!(
        "This replaces the offsets of group {} in topic {}.{note}",
        shown(group),
        shown(topic)
    );

    Form::new("Reset offsets".into(), Some(Link::group(group)), "Reset offsets")
        .posting_to(url("confirm-reset", &[("group", group), ("topic", topic)]))
        .intro(&text)
        .preview(offset_plan::table(plan, ["Partition", "#Now", "#New", "#Effect"], effect))
        .fields([offset_plan::field(plan)])
        .confirmed_by(group)
}

pub(super) async fn reset(visit: &Visit<'_>) -> Submitted {
    let group = visit.params.name("group")?;
    let topic = visit.params.name("topic")?;
    let plan = offset_plan::read(visit.params.posted(PLAN))?;

    let connection = visit.cluster.client.for_change().await;
    let reset = OffsetReset::prepare(&connection, group).await?;
    let committed = |it: &OffsetChange| {
        reset.committed().get(&TopicPartition::new(topic, it.partition)).copied()
    };
    if plan.iter().any(|it| ![it.from, Some(it.to)].contains(&committed(it))) {
        let text = "The group has committed other offsets since this preview. Nothing was changed. Begin again.";
        return Err(ConsoleError::invalid(PLAN, text));
    }

    reset.commit(&connection, topic, &plan).await?;
    done(group_url(group), format!("Reset the offsets in {}.", counted(plan.len(), "partition")))
}

pub(super) async fn delete_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let group = visit.params.name("group")?;
    let topics = topics_of(visit, group).await;
    let topics = if topics.is_empty() { "all topics".into() } else { some_of(&topics, 5) };

    let text = format!(
        "This deletes group {} with its offsets in {topics}. Its consumers then begin where their \
         `auto.offset.reset` says.",
        shown(group)
    );
    Ok(Form::new("Delete group".into(), Some(Link::group(group)), "Delete group")
        .intro(&text)
        .confirmed_by(group))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let group = visit.params.name("group")?;
    let connection = visit.cluster.client.for_change().await;

    groups::delete(&connection, &[group.to_owned()]).await?.into_result()?;
    done("groups", format!("Deleted group {}.", shown(group)))
}
