//! Has a balancer that only advises carry its plans out.

use quipu_admin::balancer;
use quipu_admin::configs::Mode;
use quipu_base::balancer::command::BalancerCommand;

use crate::actions::outcome::{Submitted, done};
use crate::error::ConsoleError;
use crate::view::form::Form;
use crate::view::link::Link;
use crate::visit::Visit;

pub(super) async fn apply_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    let parent = Link::new("Balancer", "balancer".into());
    let intro = "The controller moves replicas until the cluster is even. A replica is removed only \
                 once its copy is in sync. `quipu cluster balance --stop` ends it early.";

    Ok(Form::new("Apply the balancer's plan".into(), Some(parent), "Apply").intro(intro))
}

pub(super) async fn apply(visit: &Visit<'_>) -> Submitted {
    let connection = visit.cluster.client.for_change().await;
    balancer::command(&connection, BalancerCommand::Apply, Mode::Apply).await?;

    done("balancer", "The balancer carries its plans out.".into())
}
