//! The response that refuses a request, with the error wherever its API has a place for one (Kafka:
//! `getErrorResponse`).

use quipu_protocol::wire::{ErrorCode, Request as Api, Response};

/// Generates [`refusal`]. Each row gets the request and an empty response. The names at the top are
/// for all rows.
macro_rules! refusals {
    ($r:ident, $out:ident, $code:ident, $why:ident; $($($api:ident)|+ => $fill:expr;)*) => {
        /// Returns the response that refuses all parts of a request.
        pub fn refusal(api: &Api, $code: ErrorCode, why: &str) -> Response {
            let (mut response, $why) = (Response::empty(api.key()), || Some(why.to_owned()));
            match api {
                $($(Api::$api(_asked) => {
                    #[allow(unused_variables, reason = "some responses repeat nothing of the request")]
                    let ($r, Response::$api($out)) = (_asked, &mut response) else { unreachable!("it has the same key") };
                    $fill;
                })+)*
            }
            response
        }
    };
}

/// Adds a result for each item.
fn each<T: Default, I: IntoIterator>(
    results: &mut Vec<T>,
    items: I,
    fill: impl Fn(&mut T, I::Item),
) {
    results.extend(items.into_iter().map(|item| {
        let mut result = T::default();
        fill(&mut result, item);
        result
    }));
}

refusals! {
    r, out, code, why;
    Fetch | Heartbeat | LeaveGroup | SyncGroup | ListGroups | SaslHandshake | ApiVersions | AddOffsetsToTxn | EndTxn
        | DescribeLogDirs | ListTransactions | GetTelemetrySubscriptions | PushTelemetry | ListConfigResources
        | DescribeDelegationToken => out.error_code = code;
    JoinGroup => (out.error_code, out.protocol_name) = (code, None);
    DescribeAcls | SaslAuthenticate | DescribeQuorum | UpdateFeatures | DescribeCluster | UnregisterBroker | AddRaftVoter
        | ConsumerGroupHeartbeat | StreamsGroupTopologyDescriptionUpdate | UnregisterController
        | ShareGroupHeartbeat | ShareFetch | ShareAcknowledge | StreamsGroupHeartbeat | RemoveRaftVoter | ListPartitionReassignments => (out.error_code, out.error_message) = (code, why());
    DescribeClientQuotas => (out.error_code, out.error_message, out.entries) = (code, why(), None);
    InitProducerId => (out.error_code, out.producer_epoch) = (code, -1);
    RenewDelegationToken | ExpireDelegationToken => {
        (out.error_code, out.expiry_timestamp_ms) = (code, if code == ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED { -1 } else { 0 })
    };
    CreateDelegationToken => {
        (out.error_code, out.issue_timestamp_ms, out.expiry_timestamp_ms, out.max_timestamp_ms) = (code, -1, -1, -1)
    };
    Produce => each(&mut out.responses, &r.topic_data, |out, t| {
        (out.name, out.topic_id) = (t.name.clone(), t.topic_id);
        each(&mut out.partition_responses, &t.partition_data, |out, p| (out.index, out.error_code) = (p.index, code));
    });
    Metadata => each(&mut out.topics, r.topics.iter().flatten(), |out, t| {
        (out.name, out.topic_id, out.error_code) = (t.name.clone().filter(|_| t.topic_id.is_zero()), t.topic_id, code);
    });
    DescribeTopicPartitions => each(&mut out.topics, &r.topics, |out, t| (out.name, out.error_code) = (Some(t.name.clone()), code));
    ListOffsets => each(&mut out.topics, &r.topics, |out, t| {
        out.name.clone_from(&t.name);
        each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (p.partition_index, code));
    });
    OffsetCommit | TxnOffsetCommit => each(&mut out.topics, &r.topics, |out, t| {
        (out.name, out.topic_id) = (t.name.clone(), t.topic_id);
        each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (p.partition_index, code));
    });
    OffsetDelete => match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => each(&mut out.topics, &r.topics, |out, t| {
            out.name.clone_from(&t.name);
            each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (p.partition_index, code));
        }),
        _ => out.error_code = code,
    };
    OffsetFetch => each(&mut out.groups, &r.groups, |out, group| {
        out.group_id.clone_from(&group.group_id);
        out.error_code = if code == ErrorCode::TOPIC_AUTHORIZATION_FAILED { ErrorCode::NONE } else { code };
        each(&mut out.topics, group.topics.iter().flatten(), |out, t| {
            (out.name, out.topic_id) = (t.name.clone(), t.topic_id);
            each(&mut out.partitions, &t.partition_indexes, |out, p| {
                (out.partition_index, out.committed_offset, out.error_code) = (*p, -1, code);
            });
        });
    });
    FindCoordinator => each(&mut out.coordinators, &r.coordinator_keys, |out, key| {
        (out.key, out.node_id, out.port, out.error_code, out.error_message) = (key.clone(), -1, -1, code, why());
    });
    DescribeGroups => each(&mut out.groups, &r.groups, |out, id| (out.group_id, out.error_code) = (id.clone(), code));
    ConsumerGroupDescribe | ShareGroupDescribe | StreamsGroupDescribe => {
        each(&mut out.groups, &r.group_ids, |out, id| (out.group_id, out.error_code) = (id.clone(), code))
    };
    DescribeShareGroupOffsets => each(&mut out.groups, &r.groups, |out, g| {
        (out.group_id, out.error_code, out.error_message) = (g.group_id.clone(), code, why());
    });
    AlterShareGroupOffsets => match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => each(&mut out.responses, &r.topics, |out, t| {
            out.topic_name.clone_from(&t.topic_name);
            each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (p.partition_index, code));
        }),
        _ => (out.error_code, out.error_message) = (code, why()),
    };
    DeleteShareGroupOffsets => match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => each(&mut out.responses, &r.topics, |out, t| {
            (out.topic_name, out.error_code, out.error_message) = (t.topic_name.clone(), code, why());
        }),
        _ => (out.error_code, out.error_message) = (code, why()),
    };
    DeleteGroups => each(&mut out.results, &r.groups_names, |out, id| {
        (out.group_id, out.error_code, out.error_message) = (id.clone(), code, why());
    });
    CreateTopics => each(&mut out.topics, &r.topics, |out, t| {
        (out.name, out.error_code, out.error_message) = (t.name.clone(), code, why());
    });
    CreatePartitions => each(&mut out.results, &r.topics, |out, t| {
        (out.name, out.error_code, out.error_message) = (t.name.clone(), code, why());
    });
    DeleteTopics => each(&mut out.responses, &r.topics, |out, t| {
        (out.name, out.topic_id, out.error_code, out.error_message) = (t.name.clone(), t.topic_id, code, why());
    });
    DeleteRecords => each(&mut out.topics, &r.topics, |out, t| {
        out.name.clone_from(&t.name);
        each(&mut out.partitions, &t.partitions, |out, p| {
            (out.partition_index, out.low_watermark, out.error_code) = (p.partition_index, -1, code);
        });
    });
    OffsetForLeaderEpoch => each(&mut out.topics, &r.topics, |out, t| {
        out.topic.clone_from(&t.topic);
        each(&mut out.partitions, &t.partitions, |out, p| (out.partition, out.error_code) = (p.partition, code));
    });
    AddPartitionsToTxn => match code {
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => out.error_code = code,
        _ => each(&mut out.results_by_topic_v3_and_below, &r.v3_and_below_topics, |out, t| {
            out.name.clone_from(&t.name);
            each(&mut out.results_by_partition, &t.partitions, |out, p| (out.partition_index, out.partition_error_code) = (*p, code));
        }),
    };
    WriteTxnMarkers => each(&mut out.markers, &r.markers, |out, marker| {
        out.producer_id = marker.producer_id;
        each(&mut out.topics, &marker.topics, |out, t| {
            out.name.clone_from(&t.name);
            each(&mut out.partitions, &t.partition_indexes, |out, p| (out.partition_index, out.error_code) = (*p, code));
        });
    });
    CreateAcls => each(&mut out.results, &r.creations, |out, _| (out.error_code, out.error_message) = (code, why()));
    DeleteAcls => each(&mut out.filter_results, &r.filters, |out, _| (out.error_code, out.error_message) = (code, why()));
    DescribeConfigs => each(&mut out.results, &r.resources, |out, c| {
        (out.resource_type, out.resource_name) = (c.resource_type, c.resource_name.clone());
        (out.error_code, out.error_message) = (code, why());
    });
    AlterConfigs | IncrementalAlterConfigs => each(&mut out.responses, &r.resources, |out, c| {
        (out.resource_type, out.resource_name) = (c.resource_type, c.resource_name.clone());
        (out.error_code, out.error_message) = (code, why());
    });
    AlterReplicaLogDirs => each(&mut out.results, r.dirs.iter().flat_map(|dir| &dir.topics), |out, t| {
        out.topic_name.clone_from(&t.name);
        each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (*p, code));
    });
    ElectLeaders => {
        out.error_code = code;
        each(&mut out.replica_election_results, r.topic_partitions.iter().flatten(), |out, t| {
            out.topic.clone_from(&t.topic);
            each(&mut out.partition_result, &t.partitions, |out, p| (out.partition_id, out.error_code) = (*p, code));
        })
    };
    AlterPartitionReassignments => {
        (out.error_code, out.error_message) = (code, why());
        each(&mut out.responses, &r.topics, |out, t| {
            out.name.clone_from(&t.name);
            each(&mut out.partitions, &t.partitions, |out, p| (out.partition_index, out.error_code) = (p.partition_index, code));
        })
    };
    AlterClientQuotas => each(&mut out.entries, &r.entries, |out, entry| {
        (out.entity, out.error_code, out.error_message) = (entry.entity.clone(), code, why());
    });
    DescribeUserScramCredentials => {
        (out.error_code, out.error_message) = (code, why());
        each(&mut out.results, r.users.iter().flatten(), |out, _| out.error_code = code)
    };
    AlterUserScramCredentials => {
        let users = r.deletions.iter().map(|d| &d.name).chain(r.upsertions.iter().map(|u| &u.name));
        each(&mut out.results, users, |out, user| (out.user, out.error_code, out.error_message) = (user.clone(), code, why()))
    };
    DescribeProducers => each(&mut out.topics, &r.topics, |out, t| {
        out.name.clone_from(&t.name);
        each(&mut out.partitions, &t.partition_indexes, |out, p| (out.partition_index, out.error_code) = (*p, code));
    });
    DescribeTransactions => each(&mut out.transaction_states, &r.transactional_ids, |out, id| {
        (out.transactional_id, out.error_code) = (id.clone(), code);
    });
}
