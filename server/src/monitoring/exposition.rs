//! Writes Prometheus's text format, with a bound on the number and the size of series.

use std::fmt::{Display, Write};

use bytes::Bytes;
use quipu_transport::histogram::{BOUNDS_US, Durations};

/// A series counts once more for each so many bytes of its labels. A group id may have 32 KiB.
const LABEL_BYTES: usize = 256;

/// A page of metrics.
#[derive(Default)]
pub(super) struct Page {
    text: String,
    /// How many more series may be written, if that is limited.
    room: Option<usize>,
    dropped: usize,
}

/// The series of one metric.
pub(super) struct Family<'a> {
    page: &'a mut Page,
    name: &'a str,
}

/// Returns one label. Several are joined by commas.
pub(super) fn label(name: &str, value: &str) -> String {
    format!("{name}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

impl Page {
    pub(super) fn gauge<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, "gauge", help)
    }

    pub(super) fn counter<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, "counter", help)
    }

    pub(super) fn family<'a>(&'a mut self, name: &'a str, kind: &str, help: &str) -> Family<'a> {
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        Family { page: self, name }
    }

    /// Limits the number of series from here on.
    pub(super) fn allow_only(&mut self, series: usize) {
        self.room = Some(series);
    }

    /// Returns whether no further series fits.
    pub(super) fn is_full(&self) -> bool {
        self.room == Some(0)
    }

    /// Counts series that are left out together with the comments of their metric.
    pub(super) fn count_dropped(&mut self, series: usize) {
        self.dropped += series;
    }

    pub(super) fn finish(mut self) -> Bytes {
        let dropped = self.dropped;
        self.room = None;
        self.gauge(
            "quipu_metrics_dropped_series",
            "Series left out because of quipu.metrics.max.series.",
        )
        .one(dropped);
        self.text.into()
    }
}

impl Family<'_> {
    /// Writes the only series, which has no labels.
    pub(super) fn one(&mut self, value: impl Display) {
        self.series("", "", value);
    }

    /// Writes a series for each pair of labels and value.
    pub(super) fn each(&mut self, all: impl IntoIterator<Item = (impl AsRef<str>, impl Display)>) {
        all.into_iter().for_each(|(labels, value)| self.series("", labels.as_ref(), value));
    }

    /// Writes a histogram in seconds.
    pub(super) fn durations(&mut self, labels: &str, durations: &Durations) {
        let bounds =
            BOUNDS_US.iter().map(|us| (*us as f64 / 1e6).to_string()).chain(["+Inf".to_string()]);
        for (bound, count) in bounds.zip(durations.up_to) {
            self.series(
                "_bucket",
                format!("{labels},le=\"{bound}\"").trim_start_matches(','),
                count,
            );
        }

        self.series("_sum", labels, durations.sum_us as f64 / 1e6);
        self.series("_count", labels, durations.count());
    }

    pub(super) fn series(&mut self, suffix: &str, labels: &str, value: impl Display) {
        let Page { text, room, dropped } = &mut *self.page;
        let weight = 1 + labels.len() / LABEL_BYTES;
        match room {
            Some(room) if *room < weight => return *dropped += 1,
            Some(room) => *room -= weight,
            None => {}
        }

        text.extend([self.name, suffix]);
        if !labels.is_empty() {
            text.extend(["{", labels, "}"]);
        }
        let _ = writeln!(text, " {value}");
    }
}

#[test]
fn labels_stay_text_and_series_beyond_the_limit_are_counted() {
    let mut page = Page::default();
    page.allow_only(2);
    let groups = ["a\"} 1\n\\", &"x".repeat(300), "b", "c"];
    page.gauge("lag", "Help.").each(groups.map(|id| (label("g", id), 7)));
    let text = String::from_utf8(page.finish().into()).unwrap();
    let series: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(
        series,
        [r#"lag{g="a\"} 1\n\\"} 7"#, r#"lag{g="b"} 7"#, "quipu_metrics_dropped_series 2"]
    );
}
