//! Creates and deletes the users of SASL/SCRAM, and changes their passwords.

use quipu_admin::users;
use quipu_base::security::scram::{ITERATIONS, Scram};

use crate::actions::outcome::{Submitted, done_in_security};
use crate::error::ConsoleError;
use crate::view::form::{Field, Form};
use crate::view::link::Link;
use crate::view::text::shown;
use crate::visit::Visit;

/// The console does not know which mechanisms the listeners have, so a new password is for both.
fn mechanisms() -> [(&'static str, Option<Scram>); 3] {
    let [one, other] = Scram::ALL.map(|scram| (scram.name(), Some(scram)));
    [("both", None), one, other]
}

fn chosen(visit: &Visit<'_>) -> Result<Vec<Scram>, ConsoleError> {
    let only = visit.params.choice("mechanism", &mechanisms())?;
    Ok(only.map_or(Scram::ALL.to_vec(), |scram| vec![scram]))
}

fn names(chosen: &[Scram]) -> String {
    chosen.iter().map(|scram| scram.name()).collect::<Vec<_>>().join(" and ")
}

pub(super) async fn password_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    Ok(Form::new("Set a password".into(), Some(Link::security()), "Save")
        .intro("A user who does not exist is created. The password of one who does is replaced.")
        .fields([
            Field::text("user", "User"),
            Field::choice("mechanism", "Mechanism", &mechanisms()).help(
                "A user can log in only at a listener that has the mechanism of the password.",
            ),
            Field::password("password", "Password"),
            Field::password("again", "The password again"),
        ]))
}

pub(super) async fn set_password(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let user = params.required("user")?;
    let chosen = chosen(visit)?;
    let password = params.posted("password").unwrap_or_default();
    if params.posted("again") != Some(password) {
        return Err(ConsoleError::invalid("password", "The passwords differ. Enter both again."));
    }

    let connection = visit.cluster.client.for_change().await;
    for scram in &chosen {
        users::set_password(&connection, user, *scram, password, *ITERATIONS.start()).await?;
    }

    done_in_security(format!("Set the password of {} for {}.", shown(user), names(&chosen))).await
}

pub(super) async fn delete_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let user = visit.params.name("user")?;
    let text = format!(
        "This deletes the password of {} for {}. The user's ACLs, quotas and open connections stay.",
        shown(user),
        names(&chosen(visit)?)
    );

    Ok(Form::new("Delete a user".into(), Some(Link::security()), "Delete")
        .intro(&text)
        .confirmed_by(user))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let user = visit.params.name("user")?;
    let chosen = chosen(visit)?;

    let connection = visit.cluster.client.for_change().await;
    for scram in &chosen {
        users::delete_password(&connection, user, *scram).await?;
    }

    done_in_security(format!("Deleted the password of {} for {}.", shown(user), names(&chosen)))
        .await
}
