//! The subjects of the schema registry, each with its latest version.

use futures::future::join_all;
use quipu_registry_client::error::RegistryError;
use quipu_registry_client::requests::Version;

use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::form::{Field, filter};
use crate::view::link::Link;
use crate::view::message::empty;
use crate::view::page::Page;
use crate::view::table::{Cell, Pager};
use crate::view::text::counted;
use crate::visit::Visit;

/// Each row takes a request to the registry.
const ROWS: usize = 25;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let mut page = Page::new("Schemas");
    let Ok(registry) = visit.registry() else {
        let text = "Name one at the start, with --schema-registry URL. A broker serves one with \
                    --schema-registry-listen HOST:PORT.";
        page.add(Card::new("Subjects", empty("No schema registry", text)).html());
        return Ok(page);
    };

    let is_wanted = visit.filter();
    let mut subjects = registry.subjects().await?;
    subjects.retain(|subject| is_wanted(subject));

    let pager = Pager::new(visit.params, "schemas", "page", subjects.len(), ROWS);
    let shown = pager.of(&subjects);
    let latest = join_all(shown.iter().map(|subject| registry.version(subject, None))).await;

    let rows = shown.iter().zip(latest).map(|(subject, latest)| row(subject, latest));
    let body = match (shown.is_empty(), visit.params.text("search")) {
        (false, _) => pager.table(&["Subject", "Language", "#Latest version", "#Id"], rows),
        (true, "") => empty("No subjects yet", "A subject appears here with its first schema."),
        (true, _) => empty("No subject matches", "Change the filter."),
    };

    page.search = filter("schemas", &[Field::text("search", "Name")], visit.params, None);
    page.add(Card::new("Subjects", body).note(counted(subjects.len(), "subject")).html());
    Ok(page)
}

fn row(subject: &str, latest: Result<Version, RegistryError>) -> Vec<Cell> {
    let language = match &latest {
        Ok(latest) => Cell::text(latest.schema.kind.name()),
        Err(error) => Cell::muted(&error.to_string()),
    };
    let latest = latest.as_ref().ok();

    vec![
        Cell::Link(Link::subject(subject)),
        language,
        Cell::Text(latest.map(|it| it.version.to_string()).unwrap_or_default()),
        Cell::Text(latest.map(|it| it.id.to_string()).unwrap_or_default()),
    ]
}
