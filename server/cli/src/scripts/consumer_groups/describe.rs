//! The tables of `kafka-consumer-groups --describe`.

use quipu_admin::connection::Connection;
use quipu_admin::group_view::GroupView;
use quipu_admin::groups;
use quipu_admin::lag::records_behind;
use quipu_admin::share_groups::SHARE;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::describe_groups::DescribedGroupMember;

use crate::error::CommandError;
use crate::remote::put;
use crate::table::Width::{self, AtLeast, Fixed};
use crate::table::{or_dash, padded};

const OFFSET_COLUMNS: [(&str, Width); 9] = [
    ("GROUP", AtLeast(15)),
    ("TOPIC", AtLeast(15)),
    ("PARTITION", Fixed(10)),
    ("CURRENT-OFFSET", Fixed(15)),
    ("LOG-END-OFFSET", Fixed(15)),
    ("LAG", Fixed(15)),
    ("CONSUMER-ID", AtLeast(15)),
    ("HOST", AtLeast(15)),
    ("CLIENT-ID", Fixed(0)),
];
const MEMBER_COLUMNS: [(&str, Width); 5] = [
    ("GROUP", AtLeast(15)),
    ("CONSUMER-ID", AtLeast(15)),
    ("HOST", AtLeast(15)),
    ("CLIENT-ID", AtLeast(15)),
    ("#PARTITIONS", Fixed(16)),
];
const STATE_COLUMNS: [(&str, Width); 5] = [
    ("GROUP", AtLeast(15)),
    ("COORDINATOR (ID)", AtLeast(25)),
    ("ASSIGNMENT-STRATEGY", Fixed(20)),
    ("STATE", Fixed(20)),
    ("#MEMBERS", Fixed(0)),
];

pub(super) fn offsets(view: &GroupView) {
    let row = |of: &TopicPartition| {
        let reader = view.reader(of);

        // Kafka's script counts deleted records too.
        let offsets = view.committed.get(of).zip(view.end(of));
        let with_deleted = offsets
            .filter(|_| view.group.protocol_type != SHARE)
            .map(|(committed, end)| records_behind(*committed, &(0..end)));
        vec![
            view.group.group_id.clone(),
            of.topic.to_string(),
            of.partition.to_string(),
            or_dash(view.committed.get(of)),
            or_dash(view.end(of)),
            or_dash(with_deleted.or(view.lag(of))),
            or_dash(reader.map(|m| &m.member_id)),
            or_dash(reader.map(|m| &m.client_host)),
            or_dash(reader.map(|m| &m.client_id)),
        ]
    };

    let rows: Vec<_> = view.partitions().into_iter().map(row).collect();
    if !rows.is_empty() {
        show(&OFFSET_COLUMNS, &rows);
    }
}

pub(super) fn members(view: &GroupView) {
    let members = &view.group.members;
    let partitions = view.partitions();
    let row = |member: &DescribedGroupMember| {
        let readers = partitions.iter().filter_map(|of| view.reader(of));
        vec![
            view.group.group_id.clone(),
            member.member_id.clone(),
            member.client_host.clone(),
            member.client_id.clone(),
            readers.filter(|reader| reader.member_id == member.member_id).count().to_string(),
        ]
    };

    let mut columns = MEMBER_COLUMNS.to_vec();
    let mut rows = members.iter().map(row).collect::<Vec<_>>();
    if members.iter().any(|member| member.group_instance_id.is_some()) {
        columns.insert(2, ("GROUP-INSTANCE-ID", AtLeast(17)));
        for (row, member) in rows.iter_mut().zip(members) {
            row.insert(2, member.group_instance_id.clone().unwrap_or_default());
        }
    }

    show(&columns, &rows);
}

pub(super) async fn state(cluster: &Connection, view: &GroupView) -> Result<(), CommandError> {
    let group = &view.group;
    let coordinator = groups::coordinator(cluster, &group.group_id).await?;
    let row = vec![
        group.group_id.clone(),
        or_dash(coordinator.map(|c| format!("{}:{}  ({})", c.host, c.port, c.node_id))),
        or_dash(Some(&group.protocol_data).filter(|assignor| !assignor.is_empty())),
        group.group_state.clone(),
        group.members.len().to_string(),
    ];

    show(&STATE_COLUMNS, &[row]);
    Ok(())
}

fn show(columns: &[(&str, Width)], rows: &[Vec<String>]) {
    put(format!("\n{}", padded(columns, rows, " ").join("\n")));
}
