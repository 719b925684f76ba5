//! Aborts transactions: an open one through its coordinator, a hanging one in its partition.

use quipu_admin::transaction_abort::{self, check_hanging, find_open};
use quipu_admin::transactions::{self, OPEN};
use quipu_client::TopicPartition;
use quipu_protocol::record::control::Outcome;

use crate::actions::outcome::{Submitted, done};
use crate::error::ConsoleError;
use crate::view::form::Form;
use crate::view::link::Link;
use crate::view::text::shown;
use crate::visit::Visit;

fn form(text: &str, name: &str) -> Form {
    let parent = Link::new("Transactions", "transactions".into());
    Form::new("Abort a transaction".into(), Some(parent), "Abort").intro(text).confirmed_by(name)
}

pub(super) async fn abort_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let id = visit.params.name("id")?;
    let text = format!(
        "This aborts the transaction that {} has open, with all its records and offsets. Its producer \
         is fenced, and must be started again.",
        shown(id)
    );

    Ok(form(&text, id))
}

pub(super) async fn abort(visit: &Visit<'_>) -> Submitted {
    let id = visit.params.name("id")?;
    let connection = visit.cluster.client.for_change().await;

    let state = transactions::describe(&connection, id).await?;
    if state.transaction_state != OPEN[0] {
        let text =
            format!("It is in the state {} by now. Nothing was aborted.", state.transaction_state);
        return Err(ConsoleError::invalid("id", text));
    }

    transactions::fence(&connection, &state).await?;
    done(
        "transactions",
        format!("Fenced the producer of {}, and aborted what it had open.", shown(id)),
    )
}

fn read_start(visit: &Visit<'_>) -> Result<(TopicPartition, i64), ConsoleError> {
    let params = visit.params;
    let partition =
        TopicPartition::new(params.name("topic")?, params.required_number("partition")?);

    Ok((partition, params.required_number("offset")?))
}

pub(super) async fn hanging_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let (partition, offset) = read_start(visit)?;
    let name = partition.to_string();
    let text = format!(
        "This aborts the transaction that begins at offset {offset} of {}, in this partition alone. A \
         transaction whose id this user may not describe only seems to hang.",
        shown(&name)
    );

    Ok(form(&text, &name))
}

pub(super) async fn abort_hanging(visit: &Visit<'_>) -> Submitted {
    let (partition, offset) = read_start(visit)?;
    let connection = visit.cluster.client.for_change().await;

    let producer = find_open(&connection, &partition, Some(offset)).await?;
    check_hanging(&connection, &partition, &producer).await?;
    transaction_abort::end(&connection, &partition, &producer, Outcome::Abort).await?;
    done("transactions", format!("Aborted the transaction at offset {offset} of {partition}."))
}
