//! Line charts of the last hour, drawn as SVG.

use std::fmt::Write as _;

use askama::Template;
use quipu_admin::moment;
use quipu_protocol::time::Timestamp;

use crate::cluster::series::Series;
use crate::view::html::Html;
use crate::view::text::UNKNOWN;
use crate::view::zone::Zone;

/// The coordinates of a chart. The stylesheet stretches it to its box.
const WIDTH: f64 = 1_000.0;
const HEIGHT: f64 = 100.0;
/// The least time that a chart spans. It grows with the samples, up to an hour.
const MIN_SPAN_MS: i64 = 60_000;
/// The most points of a sparkline.
const SPARKLINE_POINTS: usize = 60;

#[derive(Template)]
#[template(path = "chart.html")]
struct Chart {
    lines: Vec<Line>,
    top: String,
    from: String,
    to: String,
}

struct Line {
    name: &'static str,
    latest: String,
    stroke: String,
    area: String,
}

/// Maps times and values to coordinates.
struct Scale {
    from_ms: i64,
    to_ms: i64,
    top: f64,
}

/// Draws series that have the same unit. `format` writes a value with that unit.
pub(crate) fn chart(
    all: &[(&'static str, &Series)],
    format: fn(f64) -> String,
    zone: Zone,
) -> Html {
    let points: Vec<(i64, f64)> = all.iter().flat_map(|(_, series)| series.points()).collect();
    let scale = Scale::of(&points);

    let line = |(name, series): &(&'static str, &Series)| {
        let runs = series.runs();
        let area = |run: &Vec<(i64, f64)>| {
            let first = scale.x(run[0].0);
            format!("{}V{HEIGHT}H{first:.0}Z", scale.path(run))
        };

        Line {
            name,
            latest: series.latest().map_or(UNKNOWN.into(), format),
            stroke: runs.iter().map(|run| scale.path(run)).collect(),
            area: runs.iter().map(area).collect(),
        }
    };

    Html::of(&Chart {
        lines: all.iter().map(line).collect(),
        top: format(scale.top),
        from: zone.clock(Timestamp(scale.from_ms)),
        to: format!("{} {zone}", zone.clock(Timestamp(scale.to_ms))),
    })
}

/// Returns the path of a chart without axes, of the newest samples.
pub(crate) fn sparkline(series: &Series) -> String {
    let points: Vec<(i64, f64)> = series.points().collect();
    let newest = &points[points.len().saturating_sub(SPARKLINE_POINTS)..];

    Scale::of(newest).path(newest)
}

impl Scale {
    fn of(points: &[(i64, f64)]) -> Scale {
        let to_ms = points.iter().map(|(at, _)| *at).max().unwrap_or(0).max(moment::now().0);
        let first = points.iter().map(|(at, _)| *at).min().unwrap_or(to_ms);
        let highest = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);

        Scale { from_ms: first.min(to_ms - MIN_SPAN_MS), to_ms, top: round_above(highest) }
    }

    fn x(&self, at_ms: i64) -> f64 {
        WIDTH * (at_ms - self.from_ms) as f64 / (self.to_ms - self.from_ms) as f64
    }

    fn path(&self, points: &[(i64, f64)]) -> String {
        let mut path = String::new();
        for (at, value) in points {
            let command = if path.is_empty() { 'M' } else { 'L' };
            let y = HEIGHT * (1.0 - value / self.top);
            write!(path, "{command}{:.0} {y:.1}", self.x(*at)).expect("a string takes any text");
        }

        // A line without a length shows a single sample as a dot.
        if points.len() == 1 { path + "h0" } else { path }
    }
}

/// Returns a round number that is at least 1, and leaves some room above a value.
fn round_above(value: f64) -> f64 {
    let least = (value * 1.05).max(1.0);
    let unit = 10_f64.powf(least.log10().floor());
    let steps = [1.0, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0].map(|step| step * unit);

    steps.into_iter().find(|top| *top >= least).unwrap_or(10.0 * unit)
}
