//! The table of all changes.

use futures::future::LocalBoxFuture;

use crate::actions::outcome::Submitted;
use crate::actions::{
    acls, balancer, brokers, dead_letters, groups, produce, quotas, record_deletion, topics,
    transactions, users,
};
use crate::error::ConsoleError;
use crate::view::form::Form;
use crate::visit::Visit;

/// A change at its route: a GET shows its form, and a POST carries it out.
pub(crate) struct Action {
    route: &'static str,
    /// The route of its tab.
    pub(crate) tab: &'static str,
    pub(crate) form: for<'a> fn(&'a Visit<'a>) -> LocalBoxFuture<'a, Result<Form, ConsoleError>>,
    pub(crate) submit: for<'a> fn(&'a Visit<'a>) -> LocalBoxFuture<'a, Submitted>,
}

macro_rules! actions {
    ($($route:literal in $tab:literal: $form:path => $submit:path,)*) => {&[$(
        Action {
            route: $route,
            tab: $tab,
            form: |visit| Box::pin($form(visit)),
            submit: |visit| Box::pin($submit(visit)),
        },
    )*]};
}

const ACTIONS: &[Action] = actions! {
    "elect-leaders" in "replicas": brokers::elect_form => brokers::elect,
    "control-broker" in "replicas": brokers::control_form => brokers::control,
    "apply-balance" in "balancer": balancer::apply_form => balancer::apply,
    "create-topic" in "topics": topics::create_form => topics::create,
    "set-config" in "topics": topics::config_form => topics::set_config,
    "add-partitions" in "topics": topics::partitions_form => topics::add_partitions,
    "delete-topic" in "topics": topics::delete_form => topics::delete,
    "delete-records" in "topics": record_deletion::form => record_deletion::preview,
    "confirm-deletion" in "topics": record_deletion::confirm_form => record_deletion::delete,
    "produce" in "topics": produce::form => produce::produce,
    "send-again" in "topics": produce::again_form => produce::send_again,
    "send-all-again" in "topics": dead_letters::form => dead_letters::send,
    "reset-offsets" in "groups": groups::reset_form => groups::preview,
    "confirm-reset" in "groups": groups::confirm_form => groups::reset,
    "delete-group" in "groups": groups::delete_form => groups::delete,
    "abort-transaction" in "transactions": transactions::abort_form => transactions::abort,
    "abort-hanging" in "transactions": transactions::hanging_form => transactions::abort_hanging,
    "set-password" in "security": users::password_form => users::set_password,
    "delete-user" in "security": users::delete_form => users::delete,
    "add-acl" in "security": acls::add_form => acls::add,
    "delete-acl" in "security": acls::delete_form => acls::delete,
    "set-quota" in "security": quotas::set_form => quotas::set,
    "delete-quota" in "security": quotas::delete_form => quotas::delete,
};

pub(crate) fn find(route: &str) -> Option<&'static Action> {
    ACTIONS.iter().find(|action| action.route == route)
}
