//! The samples of one figure in the last hour.

use std::collections::VecDeque;

use quipu_admin::moment;

const HOUR_MS: i64 = 3_600_000;
/// The least time between two samples. With the hour, it bounds their number.
const SPACING_MS: i64 = 2_000;

/// Times in milliseconds since 1970, each with a value, or with none if it was not known then.
#[derive(Default)]
pub(crate) struct Series {
    samples: VecDeque<(i64, Option<f64>)>,
}

impl Series {
    /// Adds a sample for the present time.
    pub(crate) fn note(&mut self, value: Option<f64>) {
        self.note_at(moment::now().0, value);
    }

    fn note_at(&mut self, now_ms: i64, value: Option<f64>) {
        // The clock may also have been set back.
        self.samples.retain(|(at, _)| (now_ms - HOUR_MS..=now_ms).contains(at));

        match self.samples.back_mut() {
            Some((at, last)) if now_ms - *at < SPACING_MS => *last = value.or(*last),
            _ => self.samples.push_back((now_ms, value)),
        }
    }

    pub(crate) fn latest(&self) -> Option<f64> {
        self.samples.back()?.1
    }

    pub(crate) fn points(&self) -> impl Iterator<Item = (i64, f64)> {
        self.samples.iter().filter_map(|(at, value)| Some((*at, (*value)?)))
    }

    /// Returns the points, divided where a value was not known.
    pub(crate) fn runs(&self) -> Vec<Vec<(i64, f64)>> {
        let mut runs = vec![Vec::new()];
        for (at, value) in &self.samples {
            match (value, runs.last_mut()) {
                (Some(value), Some(run)) => run.push((*at, *value)),
                _ => runs.push(Vec::new()),
            }
        }

        runs.retain(|run| !run.is_empty());
        runs
    }
}

#[test]
fn series_keeps_an_hour_and_shows_gaps() {
    let mut series = Series::default();
    for second in 0..7_200 {
        series.note_at(second * 1_000, Some(1.0).filter(|_| !(5_000..5_100).contains(&second)));
    }

    assert_eq!(series.runs().iter().map(Vec::len).collect::<Vec<_>>(), [700, 1_050]);
}
