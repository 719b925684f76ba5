//! Deletes the oldest records of a topic, after a preview.

use quipu_admin::offset_reset::OffsetChange;
use quipu_admin::record_deletion::{self, Before, Deletion};

use crate::actions::offset_plan::{self, PLAN};
use crate::actions::outcome::{Outcome, Submitted, done};
use crate::error::ConsoleError;
use crate::http::params::url;
use crate::view::form::{Field, Form};
use crate::view::link::{Link, topic_url};
use crate::view::text::{count, counted, shown};
use crate::visit::Visit;

#[derive(Clone, Copy)]
enum Limit {
    Offset,
    Time,
    End,
}

const LIMITS: [(&str, Limit); 3] =
    [("an offset", Limit::Offset), ("a time", Limit::Time), ("the end", Limit::End)];

pub(super) async fn form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let help = format!(
        "The first record that is kept. A time is in {}, as in 2026-11-22 01:30 or -2h.",
        visit.zone
    );

    Ok(Form::new("Delete records".into(), Some(Link::topic(topic)), "Preview").fields([
        Field::choice("before", "Delete all records before", &LIMITS),
        Field::text("at", "Offset or time").help(&help),
        Field::text("partition", "Partition").help("Leave it empty for all partitions."),
    ]))
}

pub(super) async fn preview(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let topic = params.name("topic")?;
    let before = match (params.choice("before", &LIMITS)?, params.text("at")) {
        (Limit::Offset, _) => Before::Offset(params.required_number("at")?),
        (Limit::Time, at) => Before::Time(visit.zone.parse("at", at)?.0),
        (Limit::End, "") => Before::End,
        (Limit::End, _) => {
            return Err(ConsoleError::invalid("at", "The end takes no offset or time."));
        }
    };

    let partition: Option<i32> = params.number("partition")?;
    let id = topic_id(visit, topic).await?;
    let plan =
        record_deletion::plan(&visit.cluster.client.admin, topic, partition.as_slice(), before)
            .await?;
    let moves = plan.iter().filter(|it| it.to > it.from);
    let moves: Vec<OffsetChange> = moves
        .map(|it| OffsetChange { partition: it.partition, from: Some(it.from), to: it.to })
        .collect();
    if moves.is_empty() {
        return Err(ConsoleError::invalid("at", "There are no records before that."));
    }

    Ok(Outcome::Next(confirmation(topic, &id, &moves)))
}

pub(super) async fn confirm_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let params = visit.params;
    let plan = offset_plan::read(params.posted(PLAN))?;

    Ok(confirmation(params.name("topic")?, params.text("id"), &plan))
}

async fn topic_id(visit: &Visit<'_>, topic: &str) -> Result<String, ConsoleError> {
    Ok(visit.cluster.client.topic(topic).await?.topic_id.to_string())
}

fn confirmation(topic: &str, id: &str, plan: &[OffsetChange]) -> Form {
    let records = plan
        .iter()
        .map(|it| it.to.saturating_sub(it.from.unwrap_or(0)))
        .fold(0, i64::saturating_add);
    let text =
        format!("This deletes up to {} of {} for good.", counted(records, "record"), shown(topic));
    let columns = ["Partition", "#Starts at", "#Will start at", "#Deleted"];

    Form::new("Delete records".into(), Some(Link::topic(topic)), "Delete records")
        .posting_to(url("confirm-deletion", &[("topic", topic), ("id", id)]))
        .intro(&text)
        .preview(offset_plan::table(plan, columns, count))
        .fields([offset_plan::field(plan)])
        .confirmed_by(topic)
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let topic = visit.params.name("topic")?;
    let plan = offset_plan::read(visit.params.posted(PLAN))?;
    if topic_id(visit, topic).await? != visit.params.text("id") {
        let text =
            "The topic was deleted and created again since this preview. Nothing was changed.";
        return Err(ConsoleError::invalid(PLAN, text));
    }

    let deletion = |it: &OffsetChange| Deletion {
        partition: it.partition,
        from: it.from.unwrap_or(0),
        to: it.to,
    };
    let plan: Vec<Deletion> = plan.iter().map(deletion).collect();

    let connection = visit.cluster.client.for_change().await;
    let mut deleted = record_deletion::delete(&connection, topic, &plan).await;
    let notice =
        format!("Deleted the oldest records of {}.", counted(deleted.values.len(), "partition"));
    match deleted.failures.pop() {
        None => done(topic_url(topic), notice),
        Some(error) if deleted.values.is_empty() => Err(error.into()),
        Some(error) => {
            Err(ConsoleError::Failed(format!("{notice} Others have failed, such as {error}")))
        }
    }
}
