//! The order of a table: by the column that a visitor has chosen, and by what its cells show.

use std::cmp::Reverse;

use crate::http::params::Params;

/// The units of the figures that pages show, in bytes, counts and seconds.
const UNITS: [(&str, f64); 10] = [
    ("KiB", 1024.0),
    ("MiB", (1 << 20) as f64),
    ("GiB", (1 << 30) as f64),
    ("TiB", (1_u64 << 40) as f64),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("min", 60.0),
    ("h", 3_600.0),
    ("days", 86_400.0),
];

/// The chosen order of one table.
#[derive(Clone)]
pub(super) struct Sorting {
    /// The title of the column, or nothing.
    title: String,
    is_descending: bool,
    /// The URL of the first page, up to the value of the parameter.
    url: String,
}

/// What a cell is sorted by: texts, each with the number after it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(Vec<(String, i128)>);

impl Sorting {
    /// Reads the order of the table whose page is the parameter `page`.
    pub(super) fn read(params: &Params, route: &str, page: &str) -> Sorting {
        let name = if page == "page" { "sort".into() } else { format!("{page}-sort") };
        let chosen = params.text(&name);

        let mut url = params.url_with(route, &[(page, ""), (&name, "-")]);
        url.pop();
        Sorting {
            title: chosen.trim_start_matches('-').into(),
            is_descending: chosen.starts_with('-'),
            url,
        }
    }

    pub(super) fn is_chosen(&self) -> bool {
        !self.title.is_empty()
    }

    pub(super) fn column(&self, columns: &[&str]) -> Option<usize> {
        columns.iter().position(|title| title.trim_start_matches('#') == self.title)
    }

    /// Returns the URL that sorts by a column, and its present order as `aria-sort` names it. Figures begin
    /// with the largest.
    pub(super) fn link(&self, column: &str) -> Option<(String, Option<&'static str>)> {
        let title = column.trim_start_matches('#');
        if title.is_empty() || title.starts_with('-') {
            return None;
        }

        let is_own = title == self.title;
        let descends = if is_own { !self.is_descending } else { column.starts_with('#') };
        let encoded: String = form_urlencoded::byte_serialize(title.as_bytes()).collect();
        let order = if self.is_descending { "descending" } else { "ascending" };

        Some((
            format!("{}{}{encoded}", self.url, if descends { "-" } else { "" }),
            is_own.then_some(order),
        ))
    }

    pub(super) fn sort<T>(&self, rows: &mut [T], key: impl Fn(&T) -> Option<Key>) {
        if self.is_descending {
            rows.sort_by_cached_key(|row| Reverse(key(row)));
        } else {
            rows.sort_by_cached_key(|row| key(row).ok_or(()));
        }
    }
}

impl Key {
    /// Returns the key of a figure such as `1.5 GiB`, or of a text in which `t-9` comes before `t-10`.
    pub(super) fn of(text: &str, is_figure: bool) -> Key {
        if let Some(thousandths) = magnitude(text).filter(|_| is_figure) {
            return Key(vec![(String::new(), thousandths)]);
        }

        let mut parts = Vec::new();
        let mut rest = text;
        while !rest.is_empty() {
            let (words, after) =
                rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
            let (digits, after) =
                after.split_at(after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len()));

            parts.push((words.to_lowercase(), digits.parse().unwrap_or(0)));
            rest = after;
        }
        Key(parts)
    }
}

/// Returns the figure at the beginning of a text, in thousandths. `A + B` is their sum.
fn magnitude(text: &str) -> Option<i128> {
    let one = |text: &str| {
        let mut words = text.split_whitespace();
        let number: f64 = words.next()?.replace([',', '×'], "").parse().ok()?;
        let unit = words.next().and_then(|word| UNITS.iter().find(|(name, _)| *name == word));

        Some((number * unit.map_or(1.0, |(_, factor)| *factor) * 1e3) as i128)
    };
    text.split('+').map(one).sum()
}

#[test]
fn cells_are_sorted_by_what_they_mean() {
    let is_sorted = |texts: &[&str], is_figure| {
        texts.is_sorted_by(|a, b| Key::of(a, is_figure) < Key::of(b, is_figure))
    };

    assert!(is_sorted(&["0 B", "999 B", "1.0 KiB", "900.0 MiB", "1.5 GiB"], true));
    assert!(is_sorted(&["0.5", "9", "0 + 700 without an offset", "1,000", "10.0 k"], true));
    assert!(is_sorted(&["119 s", "2 min", "3 h", "2 days"], true));
    assert!(is_sorted(&["a", "B-9", "b-10", "b-10x"], false));
}
