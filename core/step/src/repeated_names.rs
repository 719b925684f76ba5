//! Removal of repeated names from requests: everything is answered once, so that a response is
//! never larger than its content. Otherwise a frame of 8 MiB could ask for one large topic two
//! million times.

use std::collections::BTreeSet;

use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::{ErrorCode, Request};

/// Removes repeated names from a request, and keeps the first of each.
pub fn remove_repeated(request: &mut Request) {
    match request {
        Request::Metadata(r) => {
            if let Some(topics) = &mut r.topics {
                keep_first(topics, |t| (t.topic_id, t.name.clone()));
            }
        }
        Request::DescribeConfigs(r) => {
            keep_first(&mut r.resources, |c| (c.resource_type, c.resource_name.clone()))
        }
        Request::DescribeGroups(r) => keep_first(&mut r.groups, String::clone),
        Request::ConsumerGroupDescribe(r) => keep_first(&mut r.group_ids, String::clone),
        Request::ShareGroupDescribe(r) => keep_first(&mut r.group_ids, String::clone),
        Request::StreamsGroupDescribe(r) => keep_first(&mut r.group_ids, String::clone),
        Request::DescribeShareGroupOffsets(r) => keep_first(&mut r.groups, |g| g.group_id.clone()),
        Request::DeleteShareGroupOffsets(r) => keep_first(&mut r.topics, |t| t.topic_name.clone()),
        Request::DescribeTransactions(r) => keep_first(&mut r.transactional_ids, String::clone),
        Request::DescribeProducers(r) => {
            keep_first(&mut r.topics, |t| t.name.clone());
            r.topics.iter_mut().for_each(|t| keep_first(&mut t.partition_indexes, |p| *p));
        }
        Request::DescribeQuorum(r) => {
            keep_first(&mut r.topics, |t| t.topic_name.clone());
            r.topics.iter_mut().for_each(|t| keep_first(&mut t.partitions, |p| p.partition_index));
        }
        Request::OffsetFetch(r) => {
            keep_first(&mut r.groups, |g| g.group_id.clone());
            for topics in r.groups.iter_mut().filter_map(|g| g.topics.as_mut()) {
                keep_first(topics, |t| (t.topic_id, t.name.clone()));
                topics.iter_mut().for_each(|t| keep_first(&mut t.partition_indexes, |p| *p));
            }
        }
        // Every repetition in these would be written to the log, not only answered.
        Request::DeleteGroups(r) => keep_first(&mut r.groups_names, String::clone),
        Request::OffsetDelete(r) => {
            keep_first(&mut r.topics, |t| t.name.clone());
            r.topics.iter_mut().for_each(|t| keep_first(&mut t.partitions, |p| p.partition_index));
        }
        _ => {}
    }
}

/// Keeps the first item with each key.
pub fn keep_first<T, K: Ord>(list: &mut Vec<T>, key: impl Fn(&T) -> K) {
    let mut seen = BTreeSet::new();
    list.retain(|item| seen.insert(key(item)));
}

/// Returns the keys that occur more than once.
pub fn repeated<K: Ord + Clone>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(key.clone())).collect()
}

/// Returns the error for a name that a request has twice.
pub fn named_twice() -> ApiError {
    (ErrorCode::INVALID_REQUEST, "Duplicate topic name.".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest;
    use quipu_protocol::wire::messages::describe_groups::DescribeGroupsRequest;
    use quipu_protocol::wire::messages::offset_delete::{
        OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    };
    use quipu_protocol::wire::messages::offset_fetch::{
        OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
    };

    #[test]
    fn repeated_names_are_answered_once_in_order() {
        let groups = ["b", "a", "b", "a"].map(String::from).to_vec();
        let mut request = Request::from(DescribeGroupsRequest { groups, ..Default::default() });
        remove_repeated(&mut request);
        let Request::DescribeGroups(r) = request else { panic!() };
        assert_eq!(r.groups, ["b", "a"]);
    }

    #[test]
    fn repeated_names_are_deleted_once() {
        let groups_names = ["b", "a", "b"].map(String::from).to_vec();
        let mut request = Request::from(DeleteGroupsRequest { groups_names });
        remove_repeated(&mut request);

        let Request::DeleteGroups(r) = request else { panic!() };
        assert_eq!(r.groups_names, ["b", "a"]);
        let partition = |partition_index| OffsetDeleteRequestPartition { partition_index };
        let topic = OffsetDeleteRequestTopic {
            name: "t".into(),
            partitions: vec![partition(1), partition(1)],
        };
        let topics = vec![topic.clone(), topic];
        let mut request = Request::from(OffsetDeleteRequest { topics, ..Default::default() });

        remove_repeated(&mut request);
        let Request::OffsetDelete(r) = request else { panic!() };
        assert_eq!((r.topics.len(), r.topics[0].partitions.len()), (1, 1));
    }

    #[test]
    fn repeated_partitions_are_answered_once() {
        let topic = OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: vec![1, 0, 1, 1],
            ..Default::default()
        };

        let group = OffsetFetchRequestGroup {
            topics: Some(vec![topic.clone(), topic]),
            ..Default::default()
        };
        let mut request = Request::from(OffsetFetchRequest {
            groups: vec![group.clone(), group],
            ..Default::default()
        });

        remove_repeated(&mut request);
        let Request::OffsetFetch(r) = request else { panic!() };
        let topics = r.groups[0].topics.as_ref().unwrap();
        assert_eq!(
            (r.groups.len(), topics.len(), &topics[0].partition_indexes),
            (1, 1, &vec![1, 0])
        );
    }
}
