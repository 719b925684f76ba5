//! The lines that transcripts print for the responses to consumer, share and streams groups.

use quipu_protocol::wire::Response;
use quipu_protocol::wire::consumer_protocol::decode_assignment;
use quipu_protocol::wire::messages::streams_group_heartbeat::TaskIds;

use crate::scenarios::printed::code;

/// Returns a response in one line, if it answers a command of such a group.
pub(super) fn answer(response: &Response) -> Option<String> {
    Some(match response {
        Response::ConsumerGroupHeartbeat(r) => {
            let topics = r.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
            let partitions: Vec<&i32> = topics.flat_map(|topic| &topic.partitions).collect();
            format!(
                "heartbeat {}, epoch {}, partitions {partitions:?}",
                code(r.error_code),
                r.member_epoch
            )
        }
        Response::StreamsGroupHeartbeat(r) => {
            let [active, standby] =
                [&r.active_tasks, &r.standby_tasks].map(|all: &Option<Vec<TaskIds>>| {
                    all.iter().flatten().flat_map(|t| &t.partitions).collect::<Vec<_>>()
                });
            let status: String =
                r.status.iter().flatten().map(|s| format!(": {}", s.status_detail)).collect();
            format!(
                "heartbeat {}, epoch {}, active {active:?}, standby {standby:?}{status}",
                code(r.error_code),
                r.member_epoch
            )
        }
        Response::IncrementalAlterConfigs(r) => {
            format!("configs {}", code(r.responses[0].error_code))
        }
        Response::DeleteGroups(r) => format!("delete group {}", code(r.results[0].error_code)),
        Response::DeleteTopics(r) => format!("delete topic {}", code(r.responses[0].error_code)),
        Response::SyncGroup(r) => format!(
            "sync ok, partitions {:?}",
            decode_assignment(&r.assignment).ok()?.1.assigned_partitions.first()?.partitions
        ),
        other => return answer_about_shares(other),
    })
}

fn answer_about_shares(response: &Response) -> Option<String> {
    Some(match response {
        Response::ShareGroupHeartbeat(r) => format!("heartbeat {}", code(r.error_code)),
        Response::ShareFetch(r) if r.error_code.is_err() => format!("share {}", code(r.error_code)),
        Response::ShareFetch(r) => {
            let part = &r.responses[0].partitions[0];
            let each = part.acquired_records.iter().map(|a| {
                format!(", {}..={} in delivery {}", a.first_offset, a.last_offset, a.delivery_count)
            });
            format!("share {}{}", code(part.acknowledge_error_code), each.collect::<String>())
        }
        Response::DescribeShareGroupOffsets(r) => {
            let first = r.groups[0].topics.first().map(|topic| &topic.partitions[0]);
            first.map_or("no offsets".into(), |p| {
                format!("start offset {}, lag {}", p.start_offset, p.lag)
            })
        }
        Response::AlterShareGroupOffsets(r) => format!("reset {}", code(r.error_code)),
        _ => return None,
    })
}
