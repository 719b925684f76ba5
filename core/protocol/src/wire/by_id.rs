//! Picks versions for requests that name topics by name up to one version, and by id from the next
//! on (KIP-516, KIP-848).

use crate::wire::api::Request;

/// Returns the newest version that can carry a request. If topic ids are missing, it is the last
/// version with topic names.
pub fn newest_version(request: &Request) -> i16 {
    let newest = *request.key().accepted().end();
    let (last_by_name, has_ids) = match request {
        Request::Produce(r) => (12, r.topic_data.iter().all(|t| !t.topic_id.is_zero())),
        Request::Fetch(r) => (12, r.topics.iter().all(|t| !t.topic_id.is_zero())),
        Request::OffsetCommit(r) => (9, r.topics.iter().all(|t| !t.topic_id.is_zero())),
        Request::TxnOffsetCommit(r) => (5, r.topics.iter().all(|t| !t.topic_id.is_zero())),
        // A request for all topics gets a response that names topics like the request does, so it
        // is sent in a version with names.
        Request::OffsetFetch(r) => (9, {
            let named = r.groups.iter().map(|group| group.topics.as_deref());
            named
                .into_iter()
                .all(|topics| topics.is_some_and(|t| t.iter().all(|t| !t.topic_id.is_zero())))
        }),
        _ => return newest,
    };

    if has_ids { newest } else { last_by_name }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::TopicId;
    use crate::wire::messages::fetch::{FetchRequest, FetchTopic};
    use crate::wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};

    #[test]
    fn a_request_with_ids_goes_out_in_the_newest_version_and_one_with_names_in_one_that_has_them() {
        let fetch = |topic_id| {
            let topic = FetchTopic { topic: "t".into(), topic_id, ..Default::default() };
            newest_version(&FetchRequest { topics: vec![topic], ..Default::default() }.into())
        };
        assert_eq!((fetch(TopicId::ZERO), fetch(TopicId::METADATA)), (12, 18));
    }

    #[test]
    fn all_offsets_of_a_group_are_asked_for_by_name() {
        let group = OffsetFetchRequestGroup { topics: None, ..Default::default() };
        let fetch = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        assert_eq!(newest_version(&fetch.into()), 9);
    }
}
