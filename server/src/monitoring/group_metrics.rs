//! The offsets and the lag of the groups that this broker coordinates, with the names of
//! kafka_exporter.

use quipu_admin::lag::records_behind;
use quipu_coordinators::group::GroupOffsets;
use quipu_protocol::ids::Offset;

use super::exposition::{Page, label};
use super::offset_ranges::Ranges;

/// A topic, a partition and the offset that a group has committed there.
type Committed = (String, i32, Offset);

/// Writes the metrics. A lag that is not known is left out, and so is a sum that would lack it.
pub(super) fn write(page: &mut Page, groups: &[GroupOffsets], ranges: &Ranges<'_>) {
    let members = groups.iter().map(|group| (label("consumergroup", &group.id), group.members));
    page.gauge("kafka_consumergroup_members", "Members of a group.").each(members);

    let lag = |(topic, index, offset): &Committed| {
        let range = ranges[&(topic.as_str(), *index)].as_ref()?;
        Some(records_behind(offset.0, range))
    };
    write_offsets(
        page,
        groups,
        "kafka_consumergroup_lag",
        "Records after the committed offset that are not deleted.",
        lag,
    );

    write_offsets(
        page,
        groups,
        "kafka_consumergroup_current_offset",
        "The committed offset.",
        |(.., at)| Some(at.0),
    );
}

/// Writes a value for each committed offset, after their sums by topic.
fn write_offsets(
    page: &mut Page,
    groups: &[GroupOffsets],
    name: &str,
    help: &str,
    value: impl Fn(&Committed) -> Option<i64>,
) {
    let topics = || {
        groups.iter().flat_map(|group| {
            group.offsets.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
                let labels = format!(
                    "{},{}",
                    label("consumergroup", &group.id),
                    label("topic", &of_topic[0].0)
                );
                (labels, of_topic.iter().filter(|(.., offset)| offset.0 >= 0))
            })
        })
    };

    let sums = topics().filter_map(|(labels, all)| {
        Some((labels, all.map(|one| value(one).map(i128::from)).sum::<Option<i128>>()?))
    });
    page.gauge(&format!("{name}_sum"), "The sum over the partitions of a topic.").each(sums);

    let mut family = page.gauge(name, help);
    for (labels, all) in topics() {
        family.each(
            all.filter_map(|one| Some((format!("{labels},partition=\"{}\"", one.1), value(one)?))),
        );
    }
}
