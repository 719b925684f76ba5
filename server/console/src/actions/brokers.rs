//! Elects preferred leaders, and kills, pauses and restarts the brokers of `quipu dev`.

use std::time::Duration;

use quipu_admin::elections::{self, ElectionType};
use tokio::time::timeout;

use crate::actions::outcome::{Submitted, done};
use crate::error::ConsoleError;
use crate::processes::{ProcessCommand, Processes};
use crate::view::form::{Field, Form};
use crate::view::link::Link;
use crate::view::text::counted;
use crate::visit::Visit;

/// The longest wait until a process has the state that was asked for. The picture shows the rest.
const STATE_TIMEOUT: Duration = Duration::from_millis(300);

fn replicas() -> Option<Link> {
    Some(Link::new("Replicas", "replicas".into()))
}

pub(super) async fn elect_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    Ok(Form::new("Elect preferred leaders".into(), replicas(), "Elect")
        .intro("The first replica of each partition becomes its leader, if it is in sync. No record is lost.")
        .fields([Field::text("topic", "Topic").help("Leave it empty for all topics.")]))
}

pub(super) async fn elect(visit: &Visit<'_>) -> Submitted {
    let topic = Some(visit.params.text("topic")).filter(|topic| !topic.is_empty());
    let connection = visit.cluster.client.for_change().await;
    let mut elected = elections::elect(&connection, ElectionType::Preferred, topic, &[]).await?;

    let partitions = counted(elected.values.len(), "partition");
    let failed = elected.failures.len();
    match elected.failures.pop() {
        None if elected.values.is_empty() => {
            done("replicas", "The preferred leaders lead already.".into())
        }
        None => done("replicas", format!("Elected the preferred leaders of {partitions}.")),
        Some(error) if error.is_denial() => Err(error.into()),
        Some(error) => Err(ConsoleError::Failed(format!(
            "Elected the preferred leaders of {partitions}, but not of {failed}, such as {error}"
        ))),
    }
}

fn read<'a>(visit: &Visit<'a>) -> Result<(&'a Processes, i32, ProcessCommand), ConsoleError> {
    let only_dev = ConsoleError::Forbidden("Only the console of `quipu dev` controls brokers.");
    let processes = visit.processes.ok_or(only_dev)?;
    let command =
        visit.params.choice("command", &ProcessCommand::ALL.map(|it| (it.label(), it)))?;

    Ok((processes, visit.params.required_number("broker")?, command))
}

pub(super) async fn control_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let (_, broker, command) = read(visit)?;
    Ok(Form::new(format!("{} broker {broker}", command.label()), replicas(), command.label()))
}

pub(super) async fn control(visit: &Visit<'_>) -> Submitted {
    let (processes, broker, command) = read(visit)?;
    let mut states = processes.states.clone();
    let state = states.borrow_and_update().get(&broker).copied();
    if !state.is_some_and(|state| state.commands().contains(&command)) {
        let text = format!("That is not possible with broker {broker} now. Its state has changed.");
        return Err(ConsoleError::invalid("broker", text));
    }

    let sent = processes.commands.try_send((broker, command));
    sent.map_err(|_| ConsoleError::Failed("`quipu dev` takes no commands now.".into()))?;
    let _ = timeout(STATE_TIMEOUT, states.changed()).await;

    let notice = match command {
        ProcessCommand::Kill => "is killed. Other replicas take over its partitions",
        ProcessCommand::Pause => {
            "is frozen. The controller fences it when it has missed its heartbeats"
        }
        ProcessCommand::Resume => "runs again",
        ProcessCommand::Restart => "is restarting. It catches up, and joins the ISRs again",
    };
    let to = visit.params.url_with("replicas", &[("broker", ""), ("command", "")]);
    done(to, format!("Broker {broker} {notice}."))
}
