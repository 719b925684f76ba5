//! The figures of one world, as a row of a table, and their comparison with the recorded ones.

/// A figure may be worse than recorded by this many percent. Any change of the broker moves events
/// a little.
const TOLERANCE_PERCENT: u64 = 10;

/// The columns of the table. Only in the first one, more is better.
const COLUMNS: [&str; 8] =
    ["kB/s", "p50-us", "p99-us", "backlog-kB", "catch-up-ms", "left-isr", "new-leaders", "failed"];

/// What was measured in a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    /// The acknowledged values per second of load, in kilobytes.
    pub(super) throughput_kb: u64,
    pub(super) p50_us: u64,
    pub(super) p99_us: u64,
    /// The most kilobytes that have waited for one disk.
    pub(super) backlog_kb: u64,
    /// The time from the return of a broker until all replicas are in sync.
    pub(super) catch_up_ms: u64,
    /// The most replicas outside the ISR at one time.
    pub(super) left_isr: u64,
    /// The number of leader epochs that began under load.
    pub(super) new_leaders: u64,
    /// The records that were not acknowledged.
    pub(super) failed: u64,
}

/// Returns the first line of the table.
pub(super) fn header() -> String {
    line("world", COLUMNS)
}

fn line(name: &str, cells: [impl std::fmt::Display; COLUMNS.len()]) -> String {
    cells.iter().fold(format!("{name:<20}"), |line, cell| format!("{line}{cell:>13}"))
}

impl Figures {
    fn values(&self) -> [u64; COLUMNS.len()] {
        [
            self.throughput_kb,
            self.p50_us,
            self.p99_us,
            self.backlog_kb,
            self.catch_up_ms,
            self.left_isr,
            self.new_leaders,
            self.failed,
        ]
    }

    pub(super) fn row(&self, name: &str) -> String {
        line(name, self.values())
    }

    /// Returns a sentence for each figure that is worse than in a world's row of a table.
    pub(super) fn worse_than(&self, table: &str, name: &str) -> Vec<String> {
        let row =
            table.lines().map(str::split_whitespace).find(|row| row.clone().next() == Some(name));
        let recorded: Vec<u64> =
            row.into_iter().flatten().filter_map(|cell| cell.parse().ok()).collect();
        if recorded.len() != COLUMNS.len() {
            return vec![format!("{name} has no recorded figures")];
        }

        let compared = COLUMNS.into_iter().zip(self.values()).zip(recorded);
        let worse = compared.filter(|((column, now), then)| match *column == COLUMNS[0] {
            true => now * 100 < then * (100 - TOLERANCE_PERCENT),
            false => now * 100 > then * (100 + TOLERANCE_PERCENT),
        });
        worse
            .map(|((column, now), then)| format!("{name}: {column} is {now}, and was {then}"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_figures_beyond_the_tolerance_are_worse() {
        let recorded = Figures { throughput_kb: 100, p99_us: 100, ..Figures::default() };
        let table = format!("{}\n{}\n", header(), recorded.row("far"));
        let worse = |figures: Figures| figures.worse_than(&table, "far");

        assert!(worse(Figures { throughput_kb: 90, p99_us: 110, ..recorded }).is_empty());
        assert!(worse(Figures { throughput_kb: 500, p99_us: 1, ..recorded }).is_empty());
        assert_eq!(
            worse(Figures { throughput_kb: 89, ..recorded }),
            ["far: kB/s is 89, and was 100"]
        );
        assert_eq!(worse(Figures { left_isr: 1, ..recorded }), ["far: left-isr is 1, and was 0"]);
        assert_eq!(recorded.worse_than(&table, "near"), ["near has no recorded figures"]);
    }
}
