//! The text and the JSON of `quipu group describe`.

use quipu_admin::group_view::GroupView;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::describe_groups::DescribedGroupMember;
use serde_json::{Value, json};

use crate::table::{or_dash, printable, table};

/// Formats the state for users.
pub(crate) fn text(view: &GroupView) -> String {
    let group = &view.group;
    let protocol =
        if group.protocol_data.is_empty() { "-".into() } else { printable(&group.protocol_data) };
    let mut out = format!(
        "group {}  state {}  members {}  assignor {protocol}  total lag {}\n",
        printable(&group.group_id),
        group.group_state,
        group.members.len(),
        or_dash(view.total_lag())
    );

    let row = |of: &TopicPartition| {
        let reader = view.reader(of);
        vec![
            of.topic.to_string(),
            of.partition.to_string(),
            or_dash(view.committed.get(of)),
            or_dash(view.end(of)),
            or_dash(view.lag(of)),
            or_dash(reader.map(|m| &m.member_id)),
            or_dash(reader.map(|m| &m.client_host)),
        ]
    };

    let rows = view.partitions().into_iter().map(row);
    out += &table(&["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "HOST"], rows);
    for member in view.idle_members() {
        out.push_str(&format!(
            "member {} at {} reads nothing\n",
            printable(&member.member_id),
            member.client_host
        ));
    }

    out
}

/// Formats the state for programs.
pub(crate) fn json(view: &GroupView) -> Value {
    let partition = |of: &TopicPartition| {
        json!({
            "topic": &*of.topic,
            "partition": of.partition,
            "committed": view.committed.get(of),
            "end": view.end(of),
            "lag": view.lag(of),
            "member": view.reader(of).map(|m| &m.member_id),
        })
    };

    let member = |m: &DescribedGroupMember| {
        json!({
            "member": m.member_id,
            "client_id": m.client_id,
            "host": m.client_host,
            "instance": m.group_instance_id,
        })
    };

    json!({
        "group": view.group.group_id,
        "state": view.group.group_state,
        "assignor": view.group.protocol_data,
        "total_lag": view.total_lag(),
        "members": view.group.members.iter().map(member).collect::<Vec<_>>(),
        "partitions": view.partitions().into_iter().map(partition).collect::<Vec<_>>(),
    })
}
