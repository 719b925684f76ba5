//! The positions of `quipu group reset-offsets`, and a file of them as `kafka-consumer-groups
//! --export`, a spreadsheet or PowerShell saves it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use quipu_admin::offset_reset::{Position, ResetTarget};
use quipu_client::TopicPartition;

use crate::cells::row;
use crate::error::{ArgumentError, CommandError, PositionError};
use crate::lines::Lines;
use crate::moment;

/// The most bytes of a line, or of a file whose lines end with carriage returns.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// The names of a column of positions, in lower case and with letters only.
const POSITION_NAMES: [&str; 7] =
    ["newoffset", "to", "where", "position", "offset", "committed", "currentoffset"];

/// For each topic, the partitions that move and where to.
pub(crate) type Wanted = BTreeMap<String, Vec<Position>>;

/// Parses a position.
pub(crate) fn to(text: &str) -> Result<ResetTarget, ArgumentError> {
    if let Some(time) = moment::parse_position(text) {
        return time.map(|at| ResetTarget::Time(at.0));
    }

    match (text.to_lowercase().as_str(), text.parse::<i64>()) {
        ("earliest" | "beginning", _) => Ok(ResetTarget::Earliest),
        ("latest" | "end", _) => Ok(ResetTarget::Latest),
        (_, Ok(offset @ 0..)) if !text.starts_with('-') => Ok(ResetTarget::Offset(offset)),
        _ => Err(ArgumentError::InvalidResetTarget { text: text.to_string() }),
    }
}

/// Reads the positions of a group from a file.
pub(crate) fn read(path: &Path, group: &str) -> Result<Wanted, CommandError> {
    let rows =
        rows(path).map_err(|cause| CommandError::ReadPositions { path: path.into(), cause })?;
    let wanted = positions(&rows, group).map_err(|(line, cause)| {
        CommandError::InvalidPosition { line, path: path.into(), cause }
    })?;

    if wanted.is_empty() {
        return Err(CommandError::NoPositions { path: path.into() });
    }
    Ok(wanted)
}

/// Returns the cells of each line.
fn rows(path: &Path) -> io::Result<Vec<Vec<String>>> {
    let mut lines = Lines::new(Box::new(BufReader::new(File::open(path)?)), MAX_LINE_BYTES);
    let mut rows = Vec::new();
    while let Some(line) = lines.next()? {
        rows.extend(String::from_utf8_lossy(&line).split('\r').map(row));
    }

    Ok(rows)
}

/// Returns the positions in the rows, or the number of a wrong line with its mistake.
fn positions(rows: &[Vec<String>], group: &str) -> Result<Wanted, (usize, PositionError)> {
    let mut seen: BTreeMap<TopicPartition, (usize, ResetTarget)> = BTreeMap::new();
    let mut columns = None;

    // What stands above a header is a title, unless it is a position.
    let first_header = rows.iter().position(|cells| Columns::named_in(cells).is_some());
    for (index, cells) in rows.iter().enumerate().filter(|(_, cells)| !is_remark(cells)) {
        if let Some(named) = Columns::named_in(cells) {
            columns = Some(named);
            continue;
        }

        let line = index + 1;
        let (partition, to) = match position(cells, columns, group) {
            Ok(Some(position)) => position,
            Ok(None) => continue,
            Err(_) if first_header.is_some_and(|header| index < header) => continue,
            Err(mistake) => return Err((line, mistake)),
        };

        let (first, earlier) = *seen.entry(partition.clone()).or_insert((line, to));
        if earlier != to {
            return Err((line, PositionError::Contradiction { partition, first }));
        }
    }

    let mut wanted = Wanted::new();
    for (of, (_, to)) in seen {
        let position = Position { partitions: vec![of.partition], to };
        wanted.entry(of.topic.to_string()).or_default().push(position);
    }
    Ok(wanted)
}

/// Returns whether a row is empty, a comment, or Excel's `sep=;`.
fn is_remark(cells: &[String]) -> bool {
    let first = cells.iter().find(|cell| !cell.is_empty());
    first.is_none_or(|cell| cell.starts_with('#') || cell.starts_with("sep="))
}

/// The indexes of the cells that a header names.
#[derive(Clone, Copy)]
struct Columns {
    group: Option<usize>,
    topic: usize,
    partition: usize,
    position: usize,
    /// The number of cells in the header.
    count: usize,
}

impl Columns {
    /// Returns the columns if the row is a header.
    fn named_in(cells: &[String]) -> Option<Columns> {
        let letters = |cell: &String| cell.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
        let names: Vec<String> = cells.iter().map(letters).collect();
        let column = |name: &str| names.iter().position(|cell| cell == name);

        Some(Columns {
            group: column("group"),
            topic: column("topic")?,
            partition: column("partition")?,
            position: POSITION_NAMES.into_iter().find_map(column)?,
            count: cells.len(),
        })
    }
}

/// Returns the position in a row, or `None` if it belongs to another group.
fn position(
    cells: &[String],
    columns: Option<Columns>,
    group: &str,
) -> Result<Option<(TopicPartition, ResetTarget)>, PositionError> {
    let columns = columns.unwrap_or_else(|| {
        let topic = cells.iter().take_while(|cell| cell.is_empty()).count();
        Columns { group: None, topic, partition: topic + 1, position: topic + 2, count: topic + 3 }
    });

    // One more cell may be the rest of a number such as 1,234.
    if cells.iter().skip(columns.count).any(|cell| !cell.is_empty()) {
        return Err(PositionError::WrongCells);
    }

    let cell = |index: usize| {
        cells.get(index).filter(|cell| !cell.is_empty()).ok_or(PositionError::WrongCells)
    };
    if columns.group.map(cell).transpose()?.is_some_and(|named| named != group) {
        return Ok(None);
    }

    if cell(columns.partition)?.eq_ignore_ascii_case("partition") {
        return Err(PositionError::NoPositionColumn);
    }

    let topic = cell(columns.topic)?;
    let number = whole(cell(columns.partition)?);
    let target = whole(cell(columns.position)?);

    let partition =
        number.parse().map_err(|_| PositionError::NotAPartition { text: number.into() })?;
    let target = to(target).map_err(PositionError::NotAPosition)?;
    Ok(Some((TopicPartition::new(topic.as_str(), partition), target)))
}

/// Removes the decimals of a whole number. Three zeros stay: they may be thousands.
fn whole(cell: &str) -> &str {
    match cell.rsplit_once(['.', ',']) {
        Some((digits, "0" | "00")) if digits.parse::<u64>().is_ok() => digits,
        _ => cell,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_target_has_four_forms() {
        assert_eq!(
            [to("earliest"), to("latest")],
            [Ok(ResetTarget::Earliest), Ok(ResetTarget::Latest)]
        );
        assert_eq!(
            [to("12"), to("@1000")],
            [Ok(ResetTarget::Offset(12)), Ok(ResetTarget::Time(1000))]
        );
        assert!(to("-3").is_err() && to("@x").is_err() && to("stored").is_err());
    }

    fn offsets(text: &str) -> Result<Vec<(i32, ResetTarget)>, usize> {
        let rows: Vec<Vec<String>> = text.lines().map(row).collect();
        let wanted = positions(&rows, "g").map_err(|(line, _)| line)?;
        Ok(wanted["t"].iter().map(|position| (position.partitions[0], position.to)).collect())
    }

    #[test]
    fn tables_are_read_as_spreadsheets_save_them() {
        for text in [
            "t,0,5\nt,1,7",
            "sep=;\nt;0;5;\n;;\n\"t\";\"1\";\"7,0\"",
            "# before the release\n\tt\t0\t5.0\n\tt\t1\t7",
            "Offsets of May\nOffset,Note,Topic,Partition\n5,\"a, b\",t,0\n7,,t,1",
            "GROUP,TOPIC,PARTITION,NEW-OFFSET\ng,t,0,5\nother,t,0,9\ng,t,1,7",
        ] {
            let expected = vec![(0, ResetTarget::Offset(5)), (1, ResetTarget::Offset(7))];
            assert_eq!(offsets(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn ambiguous_rows_are_refused() {
        for wrong in ["t,1,1,234", "t;1;1.000", "t,1,\"1,234\"", "t,1,1.2E+07", "t,1,", "t,0,6"] {
            assert_eq!(offsets(&format!("t,0,5\n{wrong}")), Err(2), "{wrong}");
        }
    }
}
