//! The layout of Kafka's output: its tables, and the order of its hash maps.

use crate::table::printable_rows;

/// The width of a column.
#[derive(Clone, Copy, Debug)]
pub(super) enum Width {
    /// Longer cells push the rest of their row to the right.
    Fixed(usize),
    /// The column grows with its widest cell.
    AtLeast(usize),
}

/// Returns the header and the rows, with padded cells.
pub(super) fn padded(
    columns: &[(&str, Width)],
    rows: &[Vec<String>],
    separator: &str,
) -> Vec<String> {
    let rows = &printable_rows(rows);
    let width = |(i, (head, width)): (usize, &(&str, Width))| match *width {
        Width::Fixed(width) => width,
        Width::AtLeast(least) => {
            rows.iter().map(|row| row[i].chars().count()).fold(least.max(head.len()), usize::max)
        }
    };

    let widths: Vec<usize> = columns.iter().enumerate().map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join(separator)
    };
    let head = columns.iter().map(|(head, _)| head.to_string()).collect();

    std::iter::once(&head).chain(rows).map(line).collect()
}

/// Sorts items as a Java `HashMap` with these keys returns them. A line with several configs has
/// this order.
pub(super) fn sort_as_hash_map<T>(items: &mut [T], key: fn(&T) -> &str) {
    let buckets = (items.len() * 4).div_ceil(3).next_power_of_two().max(16);
    items.sort_by_key(|item| {
        let hash = key(item)
            .encode_utf16()
            .fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        (hash ^ (hash >> 16)) as usize % buckets
    });
}
