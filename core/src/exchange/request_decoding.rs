//! Converting frames to requests for the machine: decoding, checking record batches and decoding
//! client metrics, outside the machine.

use bytes::Bytes;
use quipu_base::request::{OpenRequest, answer_versions};
use quipu_protocol::record::check::Rules;
use quipu_protocol::record::compress::Demand;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{self, ApiKey, Response, Unreadable, api_versions};
use quipu_step::interface::{Request, Telemetry};

use crate::exchange::batch_check_queue::Unchecked;
use crate::exchange::telemetry;

/// If batches may together decompress to more bytes than this, they are not checked in one go. The
/// estimate is far too high for most codecs; in practice such a check takes a few milliseconds.
pub const LONG_CHECK_BYTES: usize = 64 << 20;

/// A decoded and checked frame.
#[derive(Debug)]
pub enum Entry {
    /// A request for the machine.
    Ask {
        /// The data for writing the response.
        ask: OpenRequest,
        /// `client.id`, empty if the client sent none.
        client_id: String,
        /// The differences of this version of the request from the newest.
        version_flags: VersionFlags,
        /// The request.
        request: Request,
    },
    /// A request that is answered without the machine: ApiVersions.
    Answer {
        /// The data for writing the response.
        ask: OpenRequest,
        /// The response.
        response: Response,
        /// The name and version of the client software.
        software: Option<String>,
    },
}

/// A decoded frame whose record batches are still being checked, one after the other.
#[derive(Debug)]
pub struct Decoded {
    ask: OpenRequest,
    client_id: String,
    version_flags: VersionFlags,
    asked: RequestKind,
}

#[derive(Debug)]
enum RequestKind {
    /// A request without record batches.
    Api(wire::Request),
    Produce(Unchecked),
    /// PushTelemetry, once its metrics are decoded.
    Telemetry(Telemetry),
    /// ApiVersions in an unsupported version.
    Unsupported,
}

/// Decodes a frame and checks its batches by `rules` at the time `now`. The frame has taken `bytes`
/// from the shell's budget.
pub fn read(
    frame: &Bytes,
    bytes: usize,
    rules: &Rules,
    now: Timestamp,
) -> Result<Entry, Unreadable> {
    let mut decoded = decode(frame, bytes)?;
    while let Some(demand) = decoded.demand(rules) {
        decoded.check(rules, now, demand);
    }
    Ok(decoded.finish(rules))
}

/// Decodes a frame, which has taken `bytes` from the shell's budget.
pub fn decode(frame: &Bytes, bytes: usize) -> Result<Decoded, Unreadable> {
    let (header, request) = match wire::decode_request(frame) {
        Ok(decoded) => decoded,
        Err(Unreadable::ApiVersions { correlation_id, .. }) => {
            let ask = OpenRequest::of_unsupported_version(correlation_id, bytes);

            let version_flags = VersionFlags::of(ApiKey::ApiVersions, 0);
            return Ok(Decoded {
                ask,
                client_id: String::new(),
                version_flags,
                asked: RequestKind::Unsupported,
            });
        }
        Err(unreadable) => return Err(unreadable),
    };

    let ask = OpenRequest::new(&header, &request, bytes);

    let version_flags = VersionFlags::of(header.api_key, header.version);
    let asked = match request {
        wire::Request::Produce(produce) => {
            RequestKind::Produce(Unchecked::new(produce, frame.len(), &version_flags))
        }
        other => RequestKind::Api(other),
    };

    Ok(Decoded { ask, client_id: header.client_id.unwrap_or_default(), version_flags, asked })
}

impl Decoded {
    /// Returns the memory and the output size that checking the next batch needs, or `None` if all
    /// batches are checked.
    pub fn demand(&mut self, rules: &Rules) -> Option<Demand> {
        match &mut self.asked {
            RequestKind::Produce(unchecked) => unchecked.demand(rules),
            RequestKind::Api(wire::Request::PushTelemetry(push)) => {
                Some(telemetry::demand(push, rules.max_telemetry_bytes))
            }
            RequestKind::Api(_) | RequestKind::Telemetry(_) | RequestKind::Unsupported => None,
        }
    }

    /// Checks the next batch, whose needs are `demand`, by `rules` at the time `now`. It continues
    /// with batches that need no more memory, as long as this does not take long.
    pub fn check(&mut self, rules: &Rules, now: Timestamp, demand: Demand) {
        if let RequestKind::Api(wire::Request::PushTelemetry(push)) = &self.asked {
            self.asked = RequestKind::Telemetry(telemetry::decode(push, rules.max_telemetry_bytes));
        }

        let RequestKind::Produce(unchecked) = &mut self.asked else { return };
        let mut output = demand.output;
        loop {
            unchecked.check_next(rules, now);
            let Some(next) = unchecked.demand(rules) else { return };
            output = output.saturating_add(next.output);
            if next.memory > demand.memory || output > LONG_CHECK_BYTES {
                return;
            }
        }
    }

    /// Returns the checked request.
    ///
    /// # Panics
    /// Panics if a batch has not been checked.
    pub fn finish(self, rules: &Rules) -> Entry {
        let Decoded { ask, client_id, version_flags, asked } = self;
        let request = match asked {
            RequestKind::Unsupported => {
                let response = Response::ApiVersions(api_versions::unsupported());
                return Entry::Answer { ask, response, software: None };
            }
            RequestKind::Api(wire::Request::ApiVersions(request)) => {
                let (response, software) = answer_versions(&ask, &request, rules);
                return Entry::Answer { ask, response, software: Some(software) };
            }
            RequestKind::Telemetry(pushed) => Request::Telemetry(pushed),
            RequestKind::Api(other) => Request::Api(other),
            RequestKind::Produce(unchecked) => Request::Produce(unchecked.finish()),
        };

        Entry::Ask { ask, client_id, version_flags, request }
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;
    use quipu_protocol::record::check::TopicRules;
    use quipu_protocol::record::{BatchBuilder, Codec};
    use quipu_protocol::wire::messages::produce::{
        PartitionProduceData, ProduceRequest, TopicProduceData,
    };
    use quipu_protocol::wire::{ErrorCode, Out, RequestHeader};

    use super::*;

    const ID: TopicId = TopicId([7; 16]);

    /// Returns the result of checking a batch without keys in a produce request of this version.
    fn validated(version: i16, codec: Codec) -> Result<(), i16> {
        validated_by(&Rules::default(), version, codec)
    }

    fn validated_by(rules: &Rules, version: i16, codec: Codec) -> Result<(), i16> {
        let mut batch = BatchBuilder::new().compression(codec, None);
        batch.push(Timestamp(1_000), None, Some(b"value"));
        let partition = PartitionProduceData { index: 0, records: Some(batch.build().to_bytes()) };
        let topic = TopicProduceData {
            name: "t".to_owned(),
            topic_id: ID,
            partition_data: vec![partition],
        };

        let request = ProduceRequest { acks: 1, topic_data: vec![topic], ..Default::default() };
        let header =
            RequestHeader { api_key: ApiKey::Produce, version, correlation_id: 1, client_id: None };
        let mut out = Out::new();
        wire::encode_request(&mut out, &header, &request.into()).unwrap();

        let frame = out.take_joined().slice(4..);
        let parsed = read(&frame, frame.len(), rules, Timestamp(1_000)).unwrap();
        let Entry::Ask { request: Request::Produce(mut produce), .. } = parsed else {
            panic!("{parsed:?}")
        };

        let (_, validated) = produce.topics.remove(0).partitions.remove(0);
        validated.map(drop).map_err(|refused| refused.code())
    }

    #[test]
    fn zstd_comes_in_from_produce_7_on_and_other_codecs_in_all_versions() {
        for version in ApiKey::Produce.accepted() {
            let expected =
                if version < 7 { Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.0) } else { Ok(()) };
            assert_eq!(validated(version, Codec::Zstd), expected, "version {version}");
            for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4] {
                assert_eq!(validated(version, codec), Ok(()), "{codec:?} in version {version}");
            }
        }
    }

    #[test]
    fn a_topics_rules_are_found_by_name_and_from_produce_13_on_by_id() {
        let compacted = TopicRules { compacted: true, ..TopicRules::default() };
        let mut by_name = Rules::default();
        let mut by_id = Rules::default();
        by_name.topics.insert("t".to_owned(), compacted.clone());
        by_id.by_id.insert(ID, compacted);

        let refused = Err(ErrorCode::INVALID_RECORD.0);
        for (version, named, identified) in [(12, refused, Ok(())), (13, Ok(()), refused)] {
            assert_eq!(validated_by(&by_name, version, Codec::None), named, "version {version}");
            assert_eq!(validated_by(&by_id, version, Codec::None), identified, "version {version}");
        }
    }
}
