//! Tables, and the pages into which long ones are divided.

use askama::Template;

use crate::http::params::Params;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::Tone;
use crate::view::text::{UNKNOWN, count, shown};

/// The rows of one page.
pub(crate) const PAGE_ROWS: usize = 50;

/// A table. A column whose title begins with `#` has numbers.
#[derive(Template)]
#[template(path = "table.html")]
pub(crate) struct Table {
    columns: Vec<String>,
    rows: Vec<Vec<Cell>>,
}

/// The content of a cell.
pub(crate) enum Cell {
    Text(String),
    Muted(String),
    Code(String),
    /// Lines of code, which are cut off and not wrapped.
    Lines(Vec<String>),
    Link(Link),
    Badge(Tone, String),
    /// A bar that is filled to this percentage, and a text.
    Meter(u8, String),
    /// A small chart, as the path of its line.
    Sparkline(String),
    /// Links to what can be done with the row.
    Actions(Vec<Link>),
}

/// The visible part of a list, and the links to the others.
#[derive(Template)]
#[template(path = "pager.html")]
pub(crate) struct Pager {
    rows: std::ops::Range<usize>,
    total: usize,
    previous: Option<String>,
    next: Option<String>,
}

impl Table {
    pub(crate) fn html(columns: &[&str], rows: impl IntoIterator<Item = Vec<Cell>>) -> Html {
        let columns = columns.iter().map(|title| title.to_string()).collect();
        Html::of(&Table { columns, rows: rows.into_iter().collect() })
    }

    fn class(&self, column: &usize) -> &'static str {
        if self.columns[*column].starts_with('#') { "number" } else { "" }
    }
}

impl Cell {
    pub(crate) fn text(text: &str) -> Cell {
        Cell::Text(shown(text))
    }

    pub(crate) fn muted(text: &str) -> Cell {
        Cell::Muted(shown(text))
    }

    pub(crate) fn code(text: &str) -> Cell {
        Cell::Code(shown(text))
    }

    pub(crate) fn badge(tone: Tone, text: &str) -> Cell {
        Cell::Badge(tone, shown(text))
    }

    /// Returns a figure that may be unknown.
    pub(crate) fn figure(figure: Option<impl ToString>) -> Cell {
        figure.map_or(Cell::Muted(UNKNOWN.into()), |figure| Cell::Text(figure.to_string()))
    }

    pub(crate) fn meter(part: i64, whole: i64, text: String) -> Cell {
        Cell::Meter((100.0 * part as f64 / whole.max(1) as f64).clamp(0.0, 100.0) as u8, text)
    }

    pub(crate) fn actions(links: impl IntoIterator<Item = Option<Link>>) -> Cell {
        Cell::Actions(links.into_iter().flatten().collect())
    }
}

impl Pager {
    /// Returns the page that the parameter `name` asks for, or the nearest one that exists.
    pub(crate) fn new(
        params: &Params,
        route: &str,
        name: &str,
        total: usize,
        size: usize,
    ) -> Pager {
        let last = total.div_ceil(size).max(1);
        let page = params.text(name).parse().unwrap_or(1).clamp(1, last);
        let link = |page: usize| params.url_with(route, &[(name, &page.to_string())]);

        Pager {
            rows: (page - 1) * size..(page * size).min(total),
            total,
            previous: (page > 1).then(|| link(page - 1)),
            next: (page < last).then(|| link(page + 1)),
        }
    }

    /// Returns the visible part of the list.
    pub(crate) fn of<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        &all[self.rows.clone()]
    }

    /// Returns a table with the links below it.
    pub(crate) fn below(&self, table: Html) -> Html {
        Html::join([table, Html::of(self)])
    }

    fn range(&self) -> String {
        format!("{}–{} of {}", count(self.rows.start + 1), count(self.rows.end), count(self.total))
    }
}
