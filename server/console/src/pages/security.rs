//! Users, ACLs and quotas.

use quipu_admin::error::AdminError;
use quipu_admin::{acls, quotas, users};
use quipu_base::security::acl::{ANY, Acl, PatternType, Permission};
use quipu_base::security::quotas::Entity;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_acls::DeleteAclsFilter;
use quipu_protocol::wire::messages::describe_client_quotas::ValueData;

use crate::actions::quotas::DEFAULT_ENTITY;
use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::form::{Field, filter};
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{Tone, empty, failed};
use crate::view::page::Page;
use crate::view::table::{Cell, Pager};
use crate::visit::Visit;

/// The rows of each of the three lists on one page.
const ROWS: usize = 20;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let (users, acls, quotas) = tokio::join!(users(visit), acls(visit), quotas(visit));
    let card = |title, body: Result<Html, AdminError>, add: Option<Link>| match body {
        Ok(body) => Card::new(title, body).links(add).html(),
        Err(AdminError::Refused(cause)) if cause.code == ErrorCode::SECURITY_DISABLED => {
            let text = "Everybody may do everything. Set `authorizer.class.name` to use ACLs.";
            Card::new(title, empty("The cluster has no authorizer", text)).html()
        }
        Err(error) => Card::new(title, failed(&error.into())).html(),
    };

    let mut page = Page::new("Security");
    page.search =
        filter("security", &[Field::text("search", "User or resource")], visit.params, None);
    page.add(card("Users", users, visit.change("Add user", "set-password", &[])));
    page.add(card("ACLs", acls, visit.change("Add ACL", "add-acl", &[])));
    page.add(card("Quotas", quotas, visit.change("Add quota", "set-quota", &[])));
    Ok(page)
}

/// Returns one page of a list. `name` is what it lists, and the parameter of its page.
fn list<T>(
    visit: &Visit<'_>,
    name: &str,
    all: &[T],
    columns: &[&str],
    row: impl Fn(&T) -> Vec<Cell>,
) -> Html {
    let pager = Pager::sorting(visit.params, "security", name, all.len(), ROWS);
    match (all.is_empty(), visit.params.text("search")) {
        (false, _) => pager.table(columns, pager.of(all).iter().map(row)),
        (true, "") => empty(&format!("No {name}"), ""),
        (true, _) => empty(&format!("No {name} match"), "Change the filter."),
    }
}

async fn users(visit: &Visit<'_>) -> Result<Html, AdminError> {
    let mut all = users::describe(&visit.cluster.client.admin, None).await?;
    let is_wanted = visit.filter();
    all.retain(|credential| is_wanted(&credential.user));
    all.sort_by(|a, b| a.user.cmp(&b.user));

    let by_user: Vec<_> = all.chunk_by(|a, b| a.user == b.user).collect();
    let columns = ["User", "Mechanism", "#Iterations", ""];
    Ok(list(visit, "users", &by_user, &columns, |credentials| {
        let user = credentials[0].user.as_str();
        let mechanism = if let [only] = credentials { only.scram.name() } else { "both" };
        let this = [("user", user), ("mechanism", mechanism)];

        vec![
            Cell::text(user),
            Cell::Lines(credentials.iter().map(|it| it.scram.name().into()).collect()),
            Cell::Lines(credentials.iter().map(|it| it.iterations.to_string()).collect()),
            Cell::actions([
                visit.change("Change password", "set-password", &this),
                visit.change("Delete", "delete-user", &this).map(Link::danger),
            ]),
        ]
    }))
}

async fn acls(visit: &Visit<'_>) -> Result<Html, AdminError> {
    let any = DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let mut all = acls::list(&visit.cluster.client.admin, &[any]).await?;
    let is_wanted = visit.filter();
    all.retain(|acl| is_wanted(&acl.principal) || is_wanted(&acl.name));

    let columns = ["Principal", "Permission", "Operation", "Resource", "Name", "Host", ""];
    Ok(list(visit, "ACLs", &all, &columns, |acl| acl_row(visit, acl)))
}

fn acl_row(visit: &Visit<'_>, acl: &Acl) -> Vec<Cell> {
    let permission = format!("{:?}", acl.permission);
    let operation = format!("{:?}", acl.operation);
    let resource = format!("{:?}", acl.resource);
    let pattern = format!("{:?}", acl.pattern);
    let this = [
        ("principal", acl.principal.as_str()),
        ("permission", &permission),
        ("operation", &operation),
        ("resource", &resource),
        ("pattern", &pattern),
        ("name", &acl.name),
        ("host", &acl.host),
    ];

    let is_prefix = acl.pattern == PatternType::Prefixed;
    vec![
        Cell::text(&acl.principal),
        Cell::badge(
            if acl.permission == Permission::Allow { Tone::Good } else { Tone::Bad },
            &permission,
        ),
        Cell::text(&operation),
        Cell::text(&format!("{resource}{}", if is_prefix { ", by prefix" } else { "" })),
        Cell::code(&acl.name),
        Cell::code(&acl.host),
        Cell::actions([visit.change("Delete", "delete-acl", &this).map(Link::danger)]),
    ]
}

async fn quotas(visit: &Visit<'_>) -> Result<Html, AdminError> {
    let described = quotas::describe(&visit.cluster.client.admin).await?;
    let is_wanted = visit.filter();
    let wanted = described.iter().filter(|(entity, _)| is_wanted(&entity.to_string()));
    let all: Vec<(&Entity, &ValueData)> = wanted
        .flat_map(|(entity, values)| values.iter().map(move |value| (entity, value)))
        .collect();

    Ok(list(visit, "quotas", &all, &["For", "Quota", "#Value", ""], |(entity, quota)| {
        let value = quota.value.to_string();
        let mut this = vec![("quota", quota.key.as_str()), ("value", &value)];
        this.extend(entity.parts().map(|(kind, name)| (kind, name.unwrap_or(DEFAULT_ENTITY))));

        vec![
            Cell::text(&entity.to_string()),
            Cell::code(&quota.key),
            Cell::text(&value),
            Cell::actions([
                visit.change("Change", "set-quota", &this),
                visit.change("Delete", "delete-quota", &this).map(Link::danger),
            ]),
        ]
    }))
}
