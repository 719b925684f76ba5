//! S40: no response on a connection shows an earlier end of a log than a response before it.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Request};

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The timestamp that asks for the end of a log.
const LATEST: i64 = -1;

/// The claim. The end of a log may fall with a new leader, so it compares a fetch only with the
/// later requests that were answered before it.
#[derive(Default)]
pub struct AnswersKeepTime {
    connections: BTreeMap<(usize, ConnId), Connection>,
    has_compared: bool,
}

/// The newest request of a connection for the ends of logs.
#[derive(Default)]
struct Connection {
    seq: u64,
    /// The ends in its response, by topic and partition.
    ends: BTreeMap<(String, i32), i64>,
}

impl Claim for AnswersKeepTime {
    fn id(&self) -> &'static str {
        "S40"
    }

    fn says(&self) -> &'static str {
        "the responses on one connection never go back in time"
    }

    fn has_applied(&self) -> bool {
        self.has_compared
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        match input {
            Input::Request {
                to, request: Request::Api(wire::Request::ListOffsets(list)), ..
            } => {
                let mut asked = list.topics.iter().flat_map(|topic| &topic.partitions);

                if list.isolation_level == 0 && asked.all(|it| it.timestamp == LATEST) {
                    let connection = Connection { seq: to.seq, ends: BTreeMap::new() };
                    self.connections.insert((server, to.conn), connection);
                }
            }
            Input::Gone { conn } => drop(self.connections.remove(&(server, *conn))),
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response } = effect else { return Ok(()) };
        let Some(connection) = self.connections.get_mut(&(scene.server, to.conn)) else {
            return Ok(());
        };

        self.has_compared |= matches!(response, Response::Fetch(_));
        connection.answered(*to, response)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.connections.retain(|(at, _), _| *at != server);
    }
}

impl Connection {
    fn answered(&mut self, to: Caller, response: &Response) -> Verdict {
        match response {
            Response::ListOffsets(list) if to.seq == self.seq => {
                for topic in &list.topics {
                    let listed = topic.partitions.iter().filter(|it| it.error_code.is_none());
                    self.ends.extend(
                        listed.map(|it| ((topic.name.clone(), it.partition_index), it.offset)),
                    );
                }
            }
            Response::Fetch(fetch) if to.seq < self.seq => {
                for topic in &fetch.responses {
                    for part in &topic.partitions {
                        let end = self.ends.get(&(topic.topic.clone(), part.partition_index));

                        if let Some(end) = end.filter(|end| **end < part.high_watermark) {
                            return Err(format!(
                                "{to:?} gets the high watermark {} of {}-{}, and the response \
                                 after it has the end {end}",
                                part.high_watermark, topic.topic, part.partition_index
                            ));
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::fetch::{
        FetchResponse, FetchableTopicResponse, PartitionData,
    };

    use super::*;

    /// Answers a fetch on a connection whose request 5 was told that the log ends at 7.
    fn fetched(seq: u64, high_watermark: i64) -> Verdict {
        let partitions = vec![PartitionData { high_watermark, ..Default::default() }];
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
        let response = FetchResponse { responses: vec![topic], ..Default::default() };

        let mut connection = Connection { seq: 5, ends: [(("t".into(), 0), 7)].into() };
        connection.answered(Caller { conn: ConnId(1), seq }, &response.into())
    }

    #[test]
    fn only_an_earlier_fetch_must_not_see_further() {
        assert!(fetched(4, 8).is_err());
        assert!(fetched(4, 7).is_ok());
        assert!(fetched(6, 8).is_ok());
    }
}
