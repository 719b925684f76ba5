//! The offsets of a preview. They travel in its form, so that exactly what was shown is carried out.

use quipu_admin::offset_reset::OffsetChange;

use crate::error::ConsoleError;
use crate::view::form::Field;
use crate::view::html::Html;
use crate::view::table::{Cell, Table};
use crate::view::text::count;

/// The name of the field.
pub(super) const PLAN: &str = "plan";
/// The most rows of a preview.
const ROWS: usize = 500;

pub(super) fn field(plan: &[OffsetChange]) -> Field {
    let one = |it: &OffsetChange| {
        let from = it.from.map(|from| from.to_string()).unwrap_or_default();
        format!("{}:{from}:{}", it.partition, it.to)
    };

    Field::hidden(PLAN, &plan.iter().map(one).collect::<Vec<_>>().join(","))
}

pub(super) fn read(text: Option<&str>) -> Result<Vec<OffsetChange>, ConsoleError> {
    let one = |text: &str| {
        let (partition, offsets) = text.split_once(':')?;
        let (from, to) = offsets.split_once(':')?;
        let to = to.parse().ok().filter(|to| *to >= 0)?;
        Some(OffsetChange { partition: partition.parse().ok()?, from: from.parse().ok(), to })
    };

    let plan = text.and_then(|text| text.split(',').map(one).collect());
    plan.ok_or_else(|| {
        ConsoleError::invalid(PLAN, "The preview is gone. Begin again with the form before it.")
    })
}

/// Returns a table with these columns: the partition, both offsets, and what `effect` makes of the
/// distance between them.
pub(super) fn table(plan: &[OffsetChange], columns: [&str; 4], effect: fn(i64) -> String) -> Html {
    let rows = plan.iter().take(ROWS).map(|it| {
        vec![
            Cell::figure(Some(it.partition)),
            Cell::figure(it.from),
            Cell::figure(Some(it.to)),
            Cell::figure(it.from.map(|from| effect(it.to.saturating_sub(from)))),
        ]
    });

    let more = (plan.len() > ROWS)
        .then(|| vec![Cell::Muted(format!("and {} more", count(plan.len() - ROWS)))]);
    Table::html(&columns, rows.chain(more))
}
