//! Adds and deletes ACLs.

use std::fmt::Debug;
use std::net::IpAddr;

use quipu_admin::acls;
use quipu_base::security::acl::{Acl, CLUSTER, Operation, PatternType, Permission, ResourceType};
use quipu_protocol::wire::messages::create_acls::AclCreation;

use crate::actions::outcome::{Submitted, done_in_security};
use crate::error::ConsoleError;
use crate::http::params::Params;
use crate::view::form::{Field, Form};
use crate::view::link::Link;
use crate::visit::Visit;

fn select<T: Debug>(name: &'static str, label: &str, values: &[T], default: &T) -> Field {
    let names = values.iter().map(|value| format!("{value:?}"));
    Field::select(name, label, names).with_default(&format!("{default:?}"))
}

fn selected<T: Debug + Copy>(
    params: &Params,
    field: &'static str,
    values: &[T],
) -> Result<T, ConsoleError> {
    let found = values.iter().copied().find(|value| format!("{value:?}") == params.text(field));
    found.ok_or_else(|| ConsoleError::invalid(field, format!("Choose the {field}.")))
}

/// Reads an ACL whose names are exactly as they were sent.
fn read(params: &Params) -> Result<Acl, ConsoleError> {
    Ok(Acl {
        resource: selected(params, "resource", ResourceType::VALUES)?,
        pattern: selected(params, "pattern", PatternType::VALUES)?,
        name: params.name("name")?.to_owned(),
        principal: params.name("principal")?.to_owned(),
        host: params.name("host")?.to_owned(),
        operation: selected(params, "operation", Operation::VALUES)?,
        permission: selected(params, "permission", Permission::VALUES)?,
    })
}

pub(super) async fn add_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    Ok(Form::new("Add an ACL".into(), Some(Link::security()), "Add").fields([
        Field::text("principal", "Principal").help("Such as User:alice, or User:* for all."),
        select("permission", "Permission", Permission::VALUES, &Permission::Allow),
        select("operation", "Operation", Operation::VALUES, &Operation::Read),
        select("resource", "Resource", ResourceType::VALUES, &ResourceType::Topic),
        Field::text("name", "Name").help("A name, a prefix, or * for all. The cluster needs none."),
        select("pattern", "The name is", PatternType::VALUES, &PatternType::Literal),
        Field::text("host", "From host")
            .with_default("*")
            .help("An IP address, a network such as 10.0.0.0/8, or * for all."),
    ]))
}

pub(super) async fn add(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let acl = read(params)?;
    let name = match (acl.resource, acl.name.trim()) {
        (ResourceType::Cluster, "") => CLUSTER,
        _ => params.required("name")?,
    };

    // Brokers accept both of these, and the ACL then applies to nothing.
    if name == "*" && acl.pattern == PatternType::Prefixed {
        return Err(ConsoleError::invalid("pattern", "Only a literal * stands for all names."));
    }
    let host = params.required("host")?;
    let address = host.split('/').next().unwrap_or(host);
    if host != "*" && address.parse::<IpAddr>().is_err() {
        return Err(ConsoleError::invalid("host", "Enter an IP address, a network, or *."));
    }

    let creation = AclCreation {
        resource_type: acl.resource as i8,
        resource_name: name.to_owned(),
        resource_pattern_type: acl.pattern as i8,
        principal: params.required("principal")?.to_owned(),
        host: host.to_owned(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    };
    let added = acls::add(&visit.cluster.client.for_change().await, vec![creation]).await?;
    done_in_security(added.iter().map(|acl| format!("Added: {acl}.")).collect()).await
}

pub(super) async fn delete_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let acl = read(visit.params)?;
    let form = Form::new("Delete an ACL".into(), Some(Link::security()), "Delete");

    Ok(form.intro(&format!("This deletes the ACL: {acl}.")).confirmed_by(&acl.principal))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let acl = read(visit.params)?;
    let notice = format!("Deleted: {acl}.");

    acls::remove(&visit.cluster.client.for_change().await, &[acl]).await?;
    done_in_security(notice).await
}
