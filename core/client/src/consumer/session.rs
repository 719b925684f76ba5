//! The client's side of fetch sessions (KIP-227). The first fetch names all partitions, and later
//! ones only those that have changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::interface::TopicPartition;
use quipu_protocol::ids::{Offset, TopicId};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic,
};

/// The fetch session with one broker. After a lost response it starts again with all partitions.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The session id from the broker, or 0 if there is no session.
    id: i32,
    /// The session epoch of the next fetch. 0 means that the fetch names all partitions.
    epoch: i32,
    said: BTreeMap<TopicPartition, Said>,
}

/// The state of one partition in the session.
#[derive(Debug, PartialEq)]
struct Said {
    topic_id: TopicId,
    asked: FetchPartition,
    /// The end of the partition for this consumer. The broker sends it again only if it changes.
    end: Option<Offset>,
}

impl Session {
    /// Shortens a fetch that names all partitions to those that have changed, if there is a
    /// session. Returns true if the fetch continues the session. The response then leaves out
    /// partitions without news.
    pub(super) fn shorten(&mut self, request: &mut FetchRequest) -> bool {
        if request.topics.iter().any(|topic| topic.topic_id.is_zero()) {
            // Sessions need topic ids, and this fetch has none. It names all partitions and closes
            // the session (epoch -1).
            request.session_id = self.id;
            request.session_epoch = -1;
            *self = Session::default();
            return false;
        }

        // A topic that was deleted and created again has a new id. The session then starts again.
        if request.topics.iter().any(|topic| self.is_another(topic)) {
            self.epoch = 0;
        }

        let goes_on = self.epoch > 0;
        request.session_id = self.id;
        request.session_epoch = self.epoch;

        let mut before = std::mem::take(&mut self.said);
        for topic in &mut request.topics {
            let name: Arc<str> = topic.topic.as_str().into();
            topic.partitions.retain(|asked| {
                let of = TopicPartition { topic: name.clone(), partition: asked.partition };
                let known = before.remove(&of).filter(|_| goes_on);
                let has_changed = known.as_ref().is_none_or(|said| said.asked != *asked);
                let end = known.and_then(|said| said.end);
                self.said.insert(of, Said { topic_id: topic.topic_id, asked: asked.clone(), end });
                has_changed
            });
        }

        request.topics.retain(|topic| !topic.partitions.is_empty());
        if goes_on {
            request.forgotten_topics_data =
                before.into_iter().map(|(of, said)| forgotten(of, said)).collect();
        }

        goes_on
    }

    fn is_another(&self, topic: &FetchTopic) -> bool {
        let name: Arc<str> = topic.topic.as_str().into();
        let known = |partition| self.said.get(&TopicPartition { topic: name.clone(), partition });
        let mut known = topic.partitions.iter().filter_map(|asked| known(asked.partition));
        known.any(|said| said.topic_id != topic.topic_id)
    }

    /// Returns the end of a partition for this consumer, as last sent by the broker.
    pub(super) fn end(&self, of: &TopicPartition) -> Option<Offset> {
        self.said.get(of).and_then(|said| said.end)
    }

    /// Stores the end of a partition.
    pub(super) fn ends_at(&mut self, of: &TopicPartition, end: Option<Offset>) {
        if let Some(said) = self.said.get_mut(of) {
            said.end = end;
        }
    }

    /// Updates the session with a response. Returns true if the broker no longer has the session,
    /// so that all partitions must be sent again at once.
    pub(super) fn answered(&mut self, response: &FetchResponse) -> bool {
        let is_over = matches!(
            response.error_code,
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND
                | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
        );

        if response.error_code != ErrorCode::NONE {
            self.lost();
        } else if response.session_id == 0 {
            self.id = 0;
            self.epoch = 0;
        } else {
            self.id = response.session_id;
            self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
        }

        is_over
    }

    /// Starts the session again, because it is unknown which requests the broker has received.
    pub(super) fn lost(&mut self) {
        self.epoch = 0;
    }
}

fn forgotten(of: TopicPartition, said: Said) -> ForgottenTopic {
    ForgottenTopic {
        topic: of.topic.to_string(),
        topic_id: said.topic_id,
        partitions: vec![of.partition],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch(partitions: &[(i32, i64)]) -> FetchRequest {
        let partitions = partitions.iter().map(|(partition, fetch_offset)| FetchPartition {
            partition: *partition,
            fetch_offset: *fetch_offset,
            ..Default::default()
        });

        let topic = FetchTopic {
            topic: "t".into(),
            topic_id: TopicId([1; 16]),
            partitions: partitions.collect(),
        };

        FetchRequest { topics: vec![topic], ..Default::default() }
    }

    fn said(request: &FetchRequest) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let named =
            request.topics.iter().flat_map(|t| &t.partitions).map(|p| p.partition).collect();
        let gone =
            request.forgotten_topics_data.iter().flat_map(|t| t.partitions.clone()).collect();
        (request.session_id, request.session_epoch, named, gone)
    }

    #[test]
    fn fetch_session_sends_only_changes_until_a_response_is_lost() {
        let mut session = Session::default();
        let request_id = |session: &mut Session, partitions: &[(i32, i64)]| {
            let mut request = fetch(partitions);
            let short = session.shorten(&mut request);
            (short, said(&request))
        };

        let given = FetchResponse { session_id: 9, ..Default::default() };
        assert_eq!(
            request_id(&mut session, &[(0, 0), (1, 0)]),
            (false, (0, 0, vec![0, 1], vec![]))
        );
        assert!(!session.answered(&given));
        assert_eq!(request_id(&mut session, &[(0, 5), (1, 0)]), (true, (9, 1, vec![0], vec![])));
        assert!(!session.answered(&given));
        assert_eq!(request_id(&mut session, &[(1, 0), (2, 0)]), (true, (9, 2, vec![2], vec![0])));
        session.lost();
        assert_eq!(
            request_id(&mut session, &[(1, 0)]),
            (false, (9, 0, vec![1], vec![])),
            "and that session may end"
        );

        let unknown = FetchResponse {
            error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
            ..Default::default()
        };
        assert!(session.answered(&unknown));
        assert_eq!(request_id(&mut session, &[(1, 0)]), (false, (9, 0, vec![1], vec![])));
        session.answered(&FetchResponse::default());
        assert_eq!(
            request_id(&mut session, &[(1, 0)]),
            (false, (0, 0, vec![1], vec![])),
            "the leader gives none"
        );
    }
}
