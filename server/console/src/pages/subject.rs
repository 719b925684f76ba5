//! A version of a subject, and how it differs from another one.

use askama::Template;
use quipu_registry_client::requests::{Reference, Version};
use quipu_schemas::differences;

use crate::error::ConsoleError;
use crate::http::params::url;
use crate::view::card::{Card, tile, tiles};
use crate::view::form::{Field, filter};
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::empty;
use crate::view::page::Page;
use crate::view::table::{Cell, Table};
use crate::view::text::{counted, shown, visible};
use crate::visit::Visit;

/// The most lines of a schema, bytes of a line, and references that are shown.
const LINES: usize = 5_000;
const LINE_BYTES: usize = 2_000;
const REFERENCES: usize = 100;

#[derive(Template)]
#[template(path = "schema.html")]
struct Lines {
    /// Each with its mark of a difference.
    lines: Vec<(char, String)>,
    left_out: usize,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let params = visit.params;
    let registry = visit.registry()?;
    let subject = params.name("subject")?;

    let (numbers, version, level) = tokio::join!(
        registry.versions(subject),
        registry.version(subject, params.number("version")?),
        registry.level(subject)
    );
    let numbers = numbers?;
    let version = version?;

    let mut page = Page::new(subject);
    let fields = [
        Field::hidden("subject", subject),
        Field::text("version", "Version").example("latest"),
        Field::text("against", "Compared with").example("the one before"),
    ];
    page.parent = Some(Link::new("Schemas", "schemas".into()));
    page.search = filter("subject", &fields, params, None);
    page.links = links(visit, &version, &numbers);

    page.add(tiles(&[
        tile(
            "Version",
            Some(format!("{} of {}", version.version, counted(numbers.len(), "version"))),
        ),
        tile("Id", Some(version.id.to_string())),
        tile("Language", Some(version.schema.kind.name().into())),
        tile("Compatibility", level.ok().map(|level| shown(&level))),
    ]));

    let before = numbers.iter().copied().rfind(|number| *number < version.version);
    if let Some(number) = params.number("against")?.or(before) {
        page.add(changes(&registry.version(subject, Some(number)).await?, &version));
    }

    let text = version.schema.readable();
    page.add(Card::new("Schema", lines(text.lines().map(|line| (' ', line)))).html());
    page.add(references(&version.schema.references));
    Ok(page)
}

fn links(visit: &Visit<'_>, version: &Version, numbers: &[i32]) -> Vec<Link> {
    let to = |number: &i32| version_link(&format!("Version {number}"), &version.subject, *number);
    let before = numbers.iter().rfind(|number| **number < version.version);
    let after = numbers.iter().find(|number| **number > version.version);

    let produce = version.subject.strip_suffix("-value").and_then(|topic| {
        visit.change("Produce", "produce", &[("topic", topic), ("subject", &version.subject)])
    });
    before.into_iter().chain(after).map(to).chain(produce).collect()
}

fn version_link(text: &str, subject: &str, number: i32) -> Link {
    Link::new(text, url("subject", &[("subject", subject), ("version", &number.to_string())]))
}

fn changes(old: &Version, new: &Version) -> Html {
    let texts = [old, new].map(|version| version.schema.readable());
    let compared = differences::compare(&texts[0], &texts[1]);

    let body = match compared.iter().all(|line| line.mark == ' ') {
        true => empty("The texts are equal", "Only their references may differ."),
        false => lines(differences::near_changes(&compared).map(|line| (line.mark, line.text))),
    };
    let note = format!("from version {} to version {}", old.version, new.version);
    Card::new("Differences", body).note(note).html()
}

fn lines<'a>(mut all: impl Iterator<Item = (char, &'a str)>) -> Html {
    let first = all.by_ref().take(LINES);
    let lines = first.map(|(mark, text)| (mark, visible(text, LINE_BYTES, &['\t']))).collect();

    Html::of(&Lines { lines, left_out: all.count() })
}

fn references(all: &[Reference]) -> Html {
    if all.is_empty() {
        return Html::default();
    }

    let row = |to: &Reference| {
        let link = version_link(&to.subject, &to.subject, to.version);
        vec![Cell::code(&to.name), Cell::Link(link), Cell::Text(to.version.to_string())]
    };
    let table = Table::html(&["Name", "Subject", "#Version"], all.iter().take(REFERENCES).map(row));
    Card::new("References", table).note(counted(all.len(), "reference")).html()
}
