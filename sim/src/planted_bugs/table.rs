//! The table that `quipu-sim mutants` prints: each planted bug, and which claim has detected it.

use super::{PlantedBug, Row};

const HEAD: [&str; 7] = ["id", "bug", "meant to see it", "seen by", "in seed", "seeds", "CPU s"];
/// The greatest widths of `seen by`, `in seed`, `seeds` and `CPU s`.
const NARROW: [usize; 4] = [7, 12, 6, 6];

/// A table that is printed line by line.
pub struct Table {
    widths: [usize; 7],
    /// How many seeds it took to detect each bug that was detected.
    seeds: Vec<u64>,
    rows: usize,
}

impl Table {
    /// Returns an empty table for these bugs.
    pub fn of(bugs: &[PlantedBug]) -> Table {
        let widest = |head: &str, of: &dyn Fn(&PlantedBug) -> usize| {
            bugs.iter().map(of).chain([head.len()]).max().unwrap_or_default()
        };
        let words: [usize; 3] = [
            widest(HEAD[0], &|bug| bug.id.len()),
            widest(HEAD[1], &|bug| bug.name.len()),
            widest(HEAD[2], &|bug| bug.checkers.join(" ").len()),
        ];
        let widths = [words[0], words[1], words[2], NARROW[0], NARROW[1], NARROW[2], NARROW[3]];
        Table { widths, seeds: Vec::new(), rows: 0 }
    }

    /// Returns the first two lines.
    pub fn head(&self) -> String {
        let rule = self.widths.map(|width| "-".repeat(width));
        format!("{}\n{}", self.line(&HEAD), self.line(&rule.each_ref().map(String::as_str)))
    }

    /// Returns the line of a bug.
    pub fn row(&mut self, row: &Row) -> String {
        self.rows += 1;
        let [claim, seed, seeds, cpu] = match &row.outcome {
            Ok(detection) => {
                self.seeds.push(detection.seeds);
                [
                    detection.claim.clone(),
                    detection.seed.to_string(),
                    detection.seeds.to_string(),
                    format!("{:.2}", detection.cpu.as_secs_f64()),
                ]
            }
            Err(_) => ["NOBODY".to_string(), String::new(), String::new(), String::new()],
        };

        let bug = &row.bug;
        self.line(&[&bug.id, &bug.name, &bug.checkers.join(" "), &claim, &seed, &seeds, &cpu])
    }

    /// Returns the last lines.
    pub fn foot(&self) -> String {
        let mut seeds = self.seeds.clone();
        seeds.sort_unstable();
        let seen = seeds.len();
        let rows = self.rows;
        let middle = seeds.get(seen.saturating_sub(1) / 2).copied().unwrap_or(0);
        let most = seeds.last().copied().unwrap_or(0);

        format!(
            "{seen} of {rows} planted bugs were seen, half of them within {middle} seeds, all \
             within {most}\n\
             checks: {seen} passed, {} failed, 0 skipped",
            rows - seen
        )
    }

    fn line(&self, cells: &[&str; 7]) -> String {
        let cells: Vec<String> =
            cells.iter().zip(self.widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        format!("| {} |", cells.join(" | "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planted_bugs::Detection;
    use crate::planted_bugs::patch::for_tests::meant;

    #[test]
    fn table_lists_detected_and_undetected_bugs() {
        let all = ["C01", "C02", "C03", "C04"].map(|id| meant(id, &["S1", "H1"]));
        let mut table = Table::of(&all);
        let head = table.head();

        let detection = |seed: u64| {
            Ok(Detection {
                claim: "H1".into(),
                seed,
                seeds: seed + 1,
                others: vec![],
                cpu: std::time::Duration::ZERO,
            })
        };
        let outcomes =
            [detection(6), Err("nothing broke".to_string()), detection(99), detection(0)];
        let rows = all.into_iter().zip(outcomes).map(|(bug, outcome)| Row { bug, outcome });
        let lines: Vec<String> = rows.map(|row| table.row(&row)).collect();
        assert!(
            lines[0].starts_with("| C01 | a-name | S1 H1           | H1      | 6 "),
            "{}",
            lines[0]
        );
        assert!(lines[1].contains("| NOBODY "), "{}", lines[1]);

        let straight = |line: &str| line.len() == lines[0].len();
        assert!(
            head.lines().chain(lines.iter().map(String::as_str)).all(straight),
            "{head}\n{lines:?}"
        );

        let foot = "3 of 4 planted bugs were seen, half of them within 7 seeds, all within 100\n\
                    checks: 3 passed, 1 failed, 0 skipped";
        assert_eq!(table.foot(), foot);
    }
}
