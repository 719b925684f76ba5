//! The login form.

use quipu_registry_client::options::SchemaRegistry;
use quipu_transport::security::Security;

use crate::error::ConsoleError;
use crate::http::params::{Params, url};
use crate::options::Logins;
use crate::pages::table;
use crate::view::form::{Field, Form};

/// The mechanism whose secret is a token, which names the user itself.
const BEARER: &str = "OAUTHBEARER";

/// Returns the form. `next` is the page that follows the login.
pub(crate) fn form(logins: &dyn Logins, next: &str) -> Form {
    let mechanisms = logins.mechanisms();
    let secret = if mechanisms.contains(&BEARER) { "Password or token" } else { "Password" };
    let mechanism = match mechanisms[..] {
        [only] => Field::hidden("mechanism", only),
        _ => Field::select("mechanism", "Mechanism", mechanisms),
    };

    Form::new("Log in".into(), None, "Log in")
        .posting_to(url("login", &[("next", next)]))
        .intro("Use your login for the cluster. You see and can do what its ACLs allow you.")
        .fields([Field::text("user", "User"), Field::password("password", secret), mechanism])
}

/// Returns the name to show for the visitor, and the security of a client with their login.
pub(crate) fn read<'a>(
    logins: &dyn Logins,
    params: &'a Params,
) -> Result<(&'a str, Security), ConsoleError> {
    let mechanism = params.text("mechanism");
    let user = if mechanism == BEARER { "token" } else { params.required("user")? };
    let secret = params.posted("password").filter(|secret| !secret.is_empty());
    let secret = secret.ok_or_else(|| ConsoleError::invalid("password", "Enter the password."))?;

    let security = logins.security(mechanism, user, secret);
    Ok((user, security.ok_or_else(|| ConsoleError::invalid("mechanism", "Choose a mechanism."))?))
}

/// Returns the schema registry with the same login.
pub(crate) fn at_registry(registry: SchemaRegistry, params: &Params) -> SchemaRegistry {
    let user = (params.text("mechanism") != BEARER).then(|| params.text("user"));

    registry.with_sasl_login(user, params.posted("password").unwrap_or_default())
}

/// Returns the page that the visitor wanted. It is always one of the console's.
pub(crate) fn next_page(route: &str, params: &Params) -> String {
    let wanted =
        if route == "login" { params.text("next").to_owned() } else { params.url_with(route, &[]) };
    let (route, query) = wanted.split_once('?').unwrap_or((&wanted, ""));

    match table::find(route) {
        Some(_) => Params::parse(query, b"").url_with(route, &[]),
        None => "overview".into(),
    }
}

#[test]
fn login_leads_only_to_a_page_of_the_console() {
    let next = |next: &str| {
        let link = url("login", &[("next", next)]);
        next_page("login", &Params::parse(link.trim_start_matches("login?"), b""))
    };

    assert_eq!(next("topic?topic=a\r\nb"), "topic?topic=a%0D%0Ab");
    for foreign in ["https://other.example/topics", "//other.example", "delete-topic?topic=a", ""] {
        assert_eq!(next(foreign), "overview");
    }
}
