//! Text for a terminal: tables, lists, and the escaping of control characters.

/// Formats rows below a header, with two spaces between columns and no spaces at the end of a line.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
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
pub(crate) fn printable(name: &str) -> String {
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
pub(crate) fn printable_lines(text: &str) -> String {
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

/// Joins numbers with commas: `1,2,3`.
pub(crate) fn list(numbers: &[i32]) -> String {
    numbers.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

/// Names partitions, which must be sorted: `orders-3; payments partitions 0-5,8`.
pub(crate) fn named(partitions: &[(String, i32)]) -> String {
    let of_topic = |of: &[(String, i32)]| match of {
        [(topic, partition)] => format!("{topic}-{partition}"),
        several => {
            let numbers: Vec<i32> = several.iter().map(|(_, partition)| *partition).collect();
            format!("{} partitions {}", several[0].0, ranges(&numbers))
        }
    };
    partitions.chunk_by(|a, b| a.0 == b.0).map(of_topic).collect::<Vec<_>>().join("; ")
}

/// Formats numbers in ascending order, with consecutive ones as a range: `0-5,8`.
fn ranges(numbers: &[i32]) -> String {
    let range = |run: &[i32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        one => list(one),
    };
    numbers.chunk_by(|a, b| a + 1 == *b).map(range).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_numbers_are_shown_as_a_range() {
        assert_eq!(ranges(&[0, 1, 2, 4, 7, 8]), "0-2,4,7-8");
        assert_eq!(ranges(&[3]), "3");
    }

    #[test]
    fn partitions_are_named_by_topic() {
        let of = |topic: &str, partition| (topic.to_string(), partition);
        let all = [of("orders", 3), of("payments", 0), of("payments", 1), of("payments", 8)];
        assert_eq!(named(&all), "orders-3; payments partitions 0-1,8");
    }

    #[test]
    fn columns_fit_their_widest_cell() {
        let rows = vec![vec!["a".to_string(), "1".into()], vec!["longer".into(), "2".into()]];
        assert_eq!(table(&["NAME", "N"], &rows), "NAME    N\na       1\nlonger  2\n");
    }
}
