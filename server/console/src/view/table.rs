//! Tables, and the pages into which long ones are divided.

use std::ops::Range;

use askama::Template;

use crate::http::params::Params;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::Tone;
use crate::view::sorting::{Key, Sorting};
use crate::view::text::{UNKNOWN, count, shown};

/// The rows of one page.
pub(crate) const PAGE_ROWS: usize = 50;
/// The most rows that are sorted. The figures of each must be requested.
const SORTED_ROWS: usize = 1_000;

/// A table. A column whose title begins with `#` has numbers, and one with `-` cannot be sorted.
#[derive(Template)]
#[template(path = "table.html")]
pub(crate) struct Table {
    columns: Vec<String>,
    rows: Vec<Vec<Cell>>,
    sorting: Option<Sorting>,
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
    rows: Range<usize>,
    total: usize,
    /// The rows that a sorted list leaves out.
    unsorted: usize,
    sorting: Option<Sorting>,
    previous: Option<String>,
    next: Option<String>,
}

impl Table {
    pub(crate) fn html(columns: &[&str], rows: impl IntoIterator<Item = Vec<Cell>>) -> Html {
        Html::of(&Table::new(columns, rows))
    }

    fn new(columns: &[&str], rows: impl IntoIterator<Item = Vec<Cell>>) -> Table {
        let columns = columns.iter().map(|title| title.to_string()).collect();
        Table { columns, rows: rows.into_iter().collect(), sorting: None }
    }

    /// Returns the URL that sorts by a column, and the column's present order.
    fn sort_link(&self, title: &str) -> Option<(String, Option<&'static str>)> {
        self.sorting.as_ref()?.link(title)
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

    fn key(&self, has_numbers: bool) -> Option<Key> {
        match self {
            Cell::Muted(text) if text == UNKNOWN => None,
            Cell::Sparkline(_) | Cell::Actions(_) | Cell::Lines(_) => None,
            Cell::Meter(_, text) => Some(Key::of(text, true)),
            Cell::Text(text)
            | Cell::Muted(text)
            | Cell::Code(text)
            | Cell::Badge(_, text)
            | Cell::Link(Link { text, .. }) => Some(Key::of(text, has_numbers)),
        }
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
            unsorted: 0,
            sorting: None,
            previous: (page > 1).then(|| link(page - 1)),
            next: (page < last).then(|| link(page + 1)),
        }
    }

    /// Does the same for a table that a visitor can sort.
    pub(crate) fn sorting(
        params: &Params,
        route: &str,
        name: &str,
        total: usize,
        size: usize,
    ) -> Pager {
        let sorting = Sorting::read(params, route, name);
        let sorted = if sorting.is_chosen() { total.min(SORTED_ROWS) } else { total };

        Pager {
            unsorted: total - sorted,
            sorting: Some(sorting),
            ..Pager::new(params, route, name, sorted, size)
        }
    }

    /// Returns the items that need rows: the visible ones, or all that are sorted.
    pub(crate) fn of<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        let is_sorted = self.sorting.as_ref().is_some_and(Sorting::is_chosen);
        &all[if is_sorted { 0..self.total } else { self.rows.clone() }]
    }

    /// Returns the table for the rows of those items, with the links below it.
    pub(crate) fn table(
        &self,
        columns: &[&str],
        rows: impl IntoIterator<Item = Vec<Cell>>,
    ) -> Html {
        let arranged = self.arrange(columns, rows.into_iter().map(|row| ((), row)));
        self.arranged_table(columns, arranged.into_iter().map(|((), row)| row).collect())
    }

    /// Sorts rows, and returns the visible ones. Unknown figures come last.
    pub(crate) fn arrange<T>(
        &self,
        columns: &[&str],
        rows: impl Iterator<Item = (T, Vec<Cell>)>,
    ) -> Vec<(T, Vec<Cell>)> {
        let mut rows: Vec<_> = rows.collect();
        let Some(sorting) = self.sorting.as_ref().filter(|it| it.is_chosen()) else { return rows };

        if let Some(at) = sorting.column(columns) {
            let is_meter = |row: &Vec<Cell>| matches!(row.get(at), Some(Cell::Meter(..)));
            let has_numbers =
                columns[at].starts_with('#') || rows.iter().any(|(_, row)| is_meter(row));
            sorting.sort(&mut rows, |(_, row)| row.get(at)?.key(has_numbers));
        }
        rows.drain(self.rows.clone()).collect()
    }

    /// Returns the table for the visible rows, with the links below it.
    pub(crate) fn arranged_table(&self, columns: &[&str], rows: Vec<Vec<Cell>>) -> Html {
        self.below(Html::of(&Table { sorting: self.sorting.clone(), ..Table::new(columns, rows) }))
    }

    /// Returns a table with the links below it.
    pub(crate) fn below(&self, table: Html) -> Html {
        Html::join([table, Html::of(self)])
    }

    fn range(&self) -> String {
        let range = format!(
            "{}–{} of {}",
            count(self.rows.start + 1),
            count(self.rows.end),
            count(self.total)
        );
        match self.unsorted {
            0 => range,
            more => format!(
                "{range}. Sorting leaves out the other {}: narrow the list first.",
                count(more)
            ),
        }
    }
}
