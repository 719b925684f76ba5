//! The positions of `quipu group reset-offsets`, and a file of them as `kafka-consumer-groups
//! --export`, a spreadsheet or PowerShell saves it.

use std::collections::BTreeMap;
use std::path::Path;

use csv::{ReaderBuilder, Trim};
use quipu_admin::offset_reset::{Position, ResetTarget};
use quipu_client::TopicPartition;

use crate::error::{ArgumentError, CommandError, PositionError};
use crate::moment;

/// The names of the columns, in their order in a file without a header.
const COLUMNS: [&str; 3] = ["topic", "partition", "offset"];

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

/// Reads the positions in a file.
pub(crate) fn read(path: &Path) -> Result<Wanted, CommandError> {
    let text = quipu_text::read(path)
        .map_err(|cause| CommandError::ReadPositions { path: path.into(), cause })?;
    let wanted = positions(&text).map_err(|(line, cause)| CommandError::InvalidPosition {
        line,
        path: path.into(),
        cause,
    })?;

    if wanted.is_empty() {
        return Err(CommandError::NoPositions { path: path.into() });
    }
    Ok(wanted)
}

/// Returns the positions in a text, or the number of a wrong line with its mistake.
fn positions(text: &str) -> Result<Wanted, (usize, PositionError)> {
    let text = quipu_text::with_line_feeds(text);
    let mut rows = (1..).zip(text.lines().map(cells)).filter(|row| !row.1.is_empty()).peekable();

    // Every position has a number, and a header has none.
    let header = rows.next_if(|row| row.1.iter().all(|cell| cell.parse::<i64>().is_err()));
    let (line, names) = header.unwrap_or((0, COLUMNS.map(String::from).into()));
    let order = column_order(&names).ok_or((line, PositionError::WrongHeader))?;

    let mut seen: BTreeMap<TopicPartition, (usize, ResetTarget)> = BTreeMap::new();
    for (line, cells) in rows {
        let (partition, to) =
            position(&cells, order, names.len()).map_err(|mistake| (line, mistake))?;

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

/// Splits a line at its first kind of delimiter, and drops the empty cells at its end.
fn cells(line: &str) -> Vec<String> {
    let delimiter = line.bytes().find(|byte| b",;\t".contains(byte)).unwrap_or(b',');
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .trim(Trim::All)
        .from_reader(line.as_bytes());

    let record = reader.records().next().transpose().expect("one line of UTF-8 is valid CSV");
    let mut cells: Vec<String> = record.iter().flatten().map(str::to_owned).collect();
    while cells.pop_if(|cell| cell.is_empty()).is_some() {}
    cells
}

/// Returns the index of each of [`COLUMNS`] in a header that names each once. Other columns are
/// ignored, except for one of groups: its rows may be meant for another group.
fn column_order(names: &[String]) -> Option<[usize; 3]> {
    let indexes = |column| -> Vec<usize> {
        (0..names.len()).filter(|at| names[*at].eq_ignore_ascii_case(column)).collect()
    };

    match COLUMNS.map(indexes).each_ref().map(Vec::as_slice) {
        [[topic], [partition], [offset]] if indexes("group").is_empty() => {
            Some([*topic, *partition, *offset])
        }
        _ => None,
    }
}

/// Parses a row of a table that has `width` columns.
fn position(
    cells: &[String],
    order: [usize; 3],
    width: usize,
) -> Result<(TopicPartition, ResetTarget), PositionError> {
    let wanted = order.map(|index| cells.get(index).map_or("", String::as_str));
    if cells.len() > width || wanted.contains(&"") {
        return Err(PositionError::WrongCells);
    }

    let [topic, number, target] = wanted;
    let partition =
        number.parse().map_err(|_| PositionError::NotAPartition { text: number.into() })?;
    let target = to(target).map_err(PositionError::NotAPosition)?;
    Ok((TopicPartition::new(topic, partition), target))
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
        let wanted = positions(text).map_err(|(line, _)| line)?;
        Ok(wanted["t"].iter().map(|position| (position.partitions[0], position.to)).collect())
    }

    #[test]
    fn tables_are_read_as_spreadsheets_save_them() {
        for text in [
            "t,0,5\nt,1,7",
            "t;0;5;\r\n;;\r\n\r\n\"t\";\"1\";\"7\"",
            "t\t0\t5\rt\t1\t7\r",
            "\nOffset, Topic, Partition\n5, t, 0\n7, t, 1",
            "note,topic,partition,offset,by\n,t,0,5\nlate,t,1,7,ann",
        ] {
            let expected = vec![(0, ResetTarget::Offset(5)), (1, ResetTarget::Offset(7))];
            assert_eq!(offsets(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn ambiguous_rows_are_refused() {
        for wrong in ["t,1,1,234", "t;1;7,00", "t,1,\"1,234\"", "t,1,1.2E+07", "t,1,", "t,0,6"] {
            assert_eq!(offsets(&format!("t,0,5\n\n{wrong}")), Err(3), "{wrong}");
        }
    }

    #[test]
    fn unclear_header_is_refused() {
        for header in [
            "Offsets of May",
            "topic,partition,to",
            "group,topic,partition,offset",
            "topic,partition,offset,offset",
        ] {
            let refusal = positions(&format!("{header}\nt,0,5")).err();
            assert_eq!(refusal, Some((1, PositionError::WrongHeader)), "{header}");
        }
    }
}
