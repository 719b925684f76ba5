//! Text for a terminal: tables, lists, and the escaping of control characters.

/// Formats rows below a header, with two spaces between columns and no spaces at the end of a line.
pub fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let rows = &printable_rows(rows);
    let cell = |row: &[String], i: usize| row.get(i).map_or(0, |c| c.chars().count());
    let widths: Vec<usize> = head
        .iter()
        .enumerate()
        .map(|(i, h)| rows.iter().map(|r| cell(r, i)).max().unwrap_or(0).max(h.len()))
        .collect();

    let head: Vec<String> = head.iter().map(|h| h.to_string()).collect();
    let mut out = String::new();
    for row in std::iter::once(&head).chain(rows) {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths) {
            line.push_str(&format!("{cell:width$}  "));
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }

    out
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

pub(crate) fn printable_rows(rows: &[Vec<String>]) -> Vec<Vec<String>> {
    rows.iter().map(|row| row.iter().map(|cell| printable(cell)).collect()).collect()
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
        assert_eq!(table(&["NAME", "N"], &rows), "NAME    N\na       1\nlonger  2\n");
    }
}
