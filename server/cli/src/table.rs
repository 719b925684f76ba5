//! Text for a terminal: tables, lists, and the escaping of control characters.

/// The width of a column.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Width {
    /// Longer cells push the rest of their row to the right.
    Fixed(usize),
    /// The column grows with its widest cell.
    AtLeast(usize),
}

/// Returns the header and the rows, with padded cells.
pub(crate) fn padded(
    columns: &[(&str, Width)],
    rows: &[Vec<String>],
    separator: &str,
) -> Vec<String> {
    let escaped = |row: &Vec<String>| row.iter().map(|cell| printable(cell)).collect();
    let rows: &[Vec<String>] = &Vec::from_iter(rows.iter().map(escaped));
    let width = |(i, (head, width)): (usize, &(&str, Width))| match *width {
        Width::Fixed(width) => width,
        Width::AtLeast(least) => {
            let cells = rows.iter().filter_map(|row| row.get(i));
            cells.map(|cell| cell.chars().count()).fold(least.max(head.len()), usize::max)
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

/// Formats rows below a header, with two spaces between columns and no spaces at the end of a line.
pub fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let columns = Vec::from_iter(head.iter().map(|name| (*name, Width::AtLeast(0))));
    let lines = padded(&columns, &Vec::from_iter(rows), "  ");

    lines.iter().map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// Formats a cell that may be unknown.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or("-".into(), |value| value.to_string())
}

/// Escapes only what a terminal would act on, so that a name can be copied into another command.
pub fn printable(name: &str) -> String {
    name.chars()
        .map(|c| if is_acted_on(c) { c.escape_default().to_string() } else { c.into() })
        .collect()
}

/// Returns whether a character is a control character, or changes the direction of the text after
/// it.
fn is_acted_on(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the control characters of a whole output, except for line breaks and tabs. JSON keeps
/// its meaning.
pub fn printable_lines(text: &str) -> String {
    let mut out = String::with_capacity(text.len());

    for character in text.chars() {
        if is_acted_on(character) && !matches!(character, '\n' | '\t') {
            out += &format!("\\u{:04x}", u32::from(character));
        } else {
            out.push(character);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_their_widest_cell() {
        let rows = vec![vec!["a".to_string(), "1".into()], vec!["longer".into(), "2".into()]];
        assert_eq!(table(&["NAME", "N"], rows), "NAME    N\na       1\nlonger  2\n");
    }
}
