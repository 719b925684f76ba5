//! Sets and deletes quotas.

use quipu_admin::quotas;
use quipu_base::security::quotas::{ENTITY_TYPES, Entity, QuotaType};

use crate::actions::outcome::{Submitted, done_in_security};
use crate::error::ConsoleError;
use crate::http::params::Params;
use crate::view::form::{Field, Form};
use crate::view::link::Link;
use crate::visit::Visit;

/// The name that stands for all who have no quota of their own, as in Kafka's tools.
pub(crate) const DEFAULT_ENTITY: &str = "<default>";

/// Reads whom a quota is for, and its name.
fn read(params: &Params) -> Result<(Entity, &'static str), ConsoleError> {
    let parts = ENTITY_TYPES.into_iter().filter_map(|kind| {
        let name = params.get(kind).filter(|name| !name.is_empty())?;
        Some((kind, Some(name).filter(|name| *name != DEFAULT_ENTITY)))
    });
    let quota =
        params.choice("quota", &QuotaType::ALL.map(|quota| (quota.name(), quota.name())))?;

    Ok((quotas::entity(parts)?, quota))
}

pub(super) async fn set_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    Ok(Form::new("Set a quota".into(), Some(Link::security()), "Save")
        .intro("Name a user, a client id or both, or else an address. `<default>` stands for each without a quota of its own.")
        .fields([
            Field::text("user", "User"),
            Field::text("client-id", "Client id"),
            Field::text("ip", "IP address"),
            Field::select("quota", "Quota", QuotaType::ALL.map(QuotaType::name)),
            Field::text("value", "Value").help("For each second and broker, as a number without a unit."),
        ]))
}

pub(super) async fn set(visit: &Visit<'_>) -> Submitted {
    let (entity, quota) = read(visit.params)?;
    let value = visit.params.required("value")?;

    let connection = visit.cluster.client.for_change().await;
    quotas::alter(&connection, &entity, &[(quota.to_owned(), value.to_owned())], &[]).await?;
    done_in_security(format!("Set `{quota}={value}` for {entity}.")).await
}

pub(super) async fn delete_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let (entity, quota) = read(visit.params)?;
    let name = entity.parts().find_map(|(_, name)| name).unwrap_or("default");
    let form = Form::new("Delete a quota".into(), Some(Link::security()), "Delete");

    Ok(form.intro(&format!("This deletes the quota `{quota}` of {entity}.")).confirmed_by(name))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let (entity, quota) = read(visit.params)?;

    quotas::alter(&visit.cluster.client.for_change().await, &entity, &[], &[quota.to_owned()])
        .await?;
    done_in_security(format!("Deleted the quota `{quota}` of {entity}.")).await
}
