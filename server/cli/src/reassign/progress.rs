//! Formats planned moves, the reassignments in progress, and how much of them is copied.

use std::collections::BTreeMap;

use quipu_admin::reassignments::placement::Move;
use quipu_admin::reassignments::progress::{Partition, Reassignment};
use quipu_base::text::{counted, list, named};
use serde_json::{Value, json};

use crate::table::table;

/// Describes how much of all reassignments is copied.
pub(super) fn summary(ongoing: &BTreeMap<Partition, Reassignment>) -> String {
    let mut summary = format!("{} under way", counted(ongoing.len(), "partition"));

    // Partitions of unknown size may have anything left to copy.
    let known = ongoing.values().filter_map(|state| state.copied);
    let (copied, whole) = known.fold((0, 0), |(a, b), (copied, whole)| (a + copied, b + whole));
    if copied < whole || ongoing.values().all(|state| state.copied.is_some()) {
        summary += &format!(", {} copied", share(Some((copied, whole))));
    }

    let stuck: Vec<Partition> =
        ongoing.iter().filter(|(_, state)| state.lacks_source).map(|(of, _)| of.clone()).collect();
    if !stuck.is_empty() {
        summary += &format!(
            "; no source to copy from for {}: start a broker that has the records, or give them \
             up with `quipu cluster elect --unclean -t TOPIC`",
            named(&stuck)
        );
    }

    summary
}

/// Formats a share, such as `37 % of 12 MiB`.
pub(super) fn share(copied: Option<(i64, i64)>) -> String {
    match copied {
        Some((copied, whole)) if whole > 0 => {
            let percent = i128::from(copied) * 100 / i128::from(whole);
            let size = match whole {
                0..=0xf_ffff => format!("{} KiB", (whole + 1023) >> 10),
                0x10_0000..=0x3fff_ffff => format!("{} MiB", whole >> 20),
                _ => format!("{:.1} GiB", whole as f64 / f64::from(1 << 30)),
            };
            format!("{percent} % of {size}")
        }
        Some(_) => "all".into(),
        None => "unknown".into(),
    }
}

/// Formats planned moves as a table.
pub(crate) fn plan(moves: &[Move]) -> String {
    let row = |m: &Move| vec![m.topic.clone(), m.partition.to_string(), list(&m.from), list(&m.to)];
    table(&["TOPIC", "PARTITION", "FROM", "TO"], moves.iter().map(row))
}

/// Formats planned moves as kafka-reassign-partitions reads them, with one more field.
pub(crate) fn plan_json(moves: &[Move]) -> Value {
    let one = |m: &Move| {
        json!({
            "topic": m.topic,
            "partition": m.partition,
            "replicas": m.to,
            "before": m.from,
        })
    };

    moves.iter().map(one).collect()
}

/// Formats the reassignments as a table.
pub(super) fn text(ongoing: &BTreeMap<Partition, Reassignment>) -> String {
    let some = |ids: &[i32]| if ids.is_empty() { "-".to_string() } else { list(ids) };
    let row = |((topic, partition), state): (&Partition, &Reassignment)| {
        let stays: Vec<i32> =
            state.replicas.iter().copied().filter(|id| !state.removing.contains(id)).collect();
        let share = match state {
            Reassignment { adding, .. } if adding.is_empty() => "-".into(),
            Reassignment { lacks_source: true, .. } => "no source".into(),
            Reassignment { copied, .. } => share(*copied),
        };

        vec![
            topic.clone(),
            partition.to_string(),
            some(&stays),
            some(&state.adding),
            some(&state.removing),
            share,
        ]
    };

    let rows = ongoing.iter().map(row);
    table(&["TOPIC", "PARTITION", "REPLICAS", "ADDING", "REMOVING", "COPIED"], rows)
}

/// Formats the reassignments for programs.
pub(super) fn json(ongoing: &BTreeMap<Partition, Reassignment>) -> Value {
    let one = |((topic, partition), state): (&Partition, &Reassignment)| {
        json!({
            "topic": topic,
            "partition": partition,
            "replicas": state.replicas,
            "adding": state.adding,
            "removing": state.removing,
            "bytes_copied": state.copied.map(|c| c.0),
            "bytes": state.copied.map(|c| c.1),
            "has_source": !state.lacks_source,
        })
    };

    Value::from(ongoing.iter().map(one).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_a_percentage_of_all_bytes() {
        let state = |copied| Reassignment { adding: vec![4], copied, ..Default::default() };
        let of = |partition| ("t".to_string(), partition);
        let both = BTreeMap::from([
            (of(0), state(Some((1 << 20, 3 << 20)))),
            (of(1), state(Some((0, 1 << 20)))),
        ]);
        assert_eq!(summary(&both), "2 partitions under way, 25 % of 4 MiB copied");
        let unknown = BTreeMap::from([(of(0), state(None))]);
        assert!(text(&unknown).ends_with("unknown\n"), "{}", text(&unknown));
        assert_eq!(summary(&unknown), "1 partition under way");
    }
}
