//! The boxes of a page: cards with a title, tiles with one figure, and rows of them.

use askama::Template;

use crate::view::html::Html;
use crate::view::link::Link;

/// A box with a title.
#[derive(Template)]
#[template(path = "card.html")]
pub(crate) struct Card {
    title: &'static str,
    note: String,
    links: Vec<Link>,
    body: Html,
}

/// A figure with its name.
pub(crate) struct Tile {
    pub(crate) label: &'static str,
    pub(crate) value: String,
}

#[derive(Template)]
#[template(path = "tiles.html")]
struct Tiles<'a> {
    tiles: &'a [Tile],
}

#[derive(Template)]
#[template(ext = "html", source = r#"<div class="{{ class }}">{{ content }}</div>"#)]
struct Group {
    class: &'static str,
    content: Html,
}

impl Card {
    pub(crate) fn new(title: &'static str, body: Html) -> Card {
        Card { title, note: String::new(), links: Vec::new(), body }
    }

    pub(crate) fn note(self, note: impl Into<String>) -> Card {
        Card { note: note.into(), ..self }
    }

    pub(crate) fn links(self, links: impl IntoIterator<Item = Link>) -> Card {
        Card { links: links.into_iter().collect(), ..self }
    }

    pub(crate) fn html(&self) -> Html {
        Html::of(self)
    }
}

pub(crate) fn tile(label: &'static str, value: Option<String>) -> Tile {
    Tile { label, value: value.unwrap_or_else(|| crate::view::text::UNKNOWN.into()) }
}

pub(crate) fn tiles(tiles: &[Tile]) -> Html {
    Html::of(&Tiles { tiles })
}

/// Puts cards of the same width side by side.
pub(crate) fn columns(cards: impl IntoIterator<Item = Html>) -> Html {
    Html::of(&Group { class: "columns", content: Html::join(cards) })
}

/// Puts a narrow card beside a wide one, or below it if the window is narrow.
pub(crate) fn beside(wide: Html, narrow: Html) -> Html {
    Html::of(&Group { class: "beside", content: Html::join([wide, narrow]) })
}
