//! Builds ApiVersions responses from the table of requests alone.

use crate::record::check::{Itself, NodeIdentity};
use crate::wire::api::ApiKey;
use crate::wire::error::ErrorCode;
use crate::wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};

/// `metadata.version` of Kafka 4.3 (`MetadataVersion.IBP_4_3_IV0`).
const KAFKA_4_3: i16 = 30;
/// That of Kafka 4.4 (`IBP_4_4_IV2`).
const KAFKA_4_4: i16 = 33;

/// A feature of the cluster (KIP-584): the levels that this broker supports, and the level in
/// force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The name of the feature.
    pub name: &'static str,
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level.
    pub max: i16,
    /// The level in force.
    pub level: i16,
}

/// `transaction.version` with which a producer gets a new epoch for each transaction (KIP-890).
const NEW_EPOCH_EACH: i16 = 2;
/// `share.version` with dead-letter topics (KIP-1191).
const WITH_DEAD_LETTERS: i16 = 2;

/// Returns the features of a broker. Six are Kafka's: eligible leader replicas (KIP-966), three
/// group protocols (KIP-848, KIP-932, KIP-1071), voters that can be added and removed (KIP-853),
/// and a new producer epoch for each transaction, which also adds partitions by itself (KIP-890).
/// Tools show `metadata.version` as the version of a cluster, so it names the Kafka release whose
/// requests all brokers support. Quipu's own feature level says in which format the metadata is
/// written.
pub fn features(broker: &Itself) -> [Feature; 8] {
    let level = |level: u16| i16::try_from(level).unwrap_or(i16::MAX);
    [
        Feature { name: "eligible.leader.replicas.version", min: 0, max: 1, level: 1 },
        Feature { name: "group.version", min: 0, max: 1, level: 1 },
        Feature { name: "kraft.version", min: 0, max: 1, level: 1 },
        Feature { name: "metadata.version", min: KAFKA_4_3, max: KAFKA_4_4, level: KAFKA_4_4 },
        Feature {
            name: "quipu.feature.level",
            min: 1,
            max: level(broker.supported_level),
            level: level(broker.feature_level),
        },
        Feature { name: "share.version", min: 0, max: WITH_DEAD_LETTERS, level: WITH_DEAD_LETTERS },
        Feature { name: "streams.version", min: 0, max: 1, level: 1 },
        Feature { name: "transaction.version", min: 0, max: NEW_EPOCH_EACH, level: NEW_EPOCH_EACH },
    ]
}

/// Returns the response to an ApiVersions request of an accepted version.
pub fn answer(version: i16, request: &ApiVersionsRequest, broker: &Itself) -> ApiVersionsResponse {
    let names_half_a_node = request.cluster_id.is_some() != (request.node_id != -1);
    if version >= 3 && !names_software(request) || names_half_a_node {
        return ApiVersionsResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..Default::default()
        };
    }

    let response = ApiVersionsResponse { api_keys: api_keys(), ..Default::default() };
    if broker.feature_level == 0 {
        return response;
    }

    // Before version 4, Java clients fail on a feature whose lowest level is 0 (KAFKA-17011).
    let shown = features(broker).into_iter().filter(|feature| version >= 4 || feature.min > 0);
    let supported = |f: Feature| SupportedFeatureKey {
        name: f.name.to_owned(),
        min_version: f.min,
        max_version: f.max,
    };

    let finalized = |f: Feature| FinalizedFeatureKey {
        name: f.name.to_owned(),
        max_version_level: f.level,
        min_version_level: f.level,
    };

    ApiVersionsResponse {
        supported_features: shown.map(supported).collect(),
        finalized_features: features(broker).map(finalized).into(),
        // Of two responses, clients use the one with the later epoch. Only the feature level
        // changes, so it can serve as the epoch.
        finalized_features_epoch: i64::from(broker.feature_level),
        ..response
    }
}

/// Returns the response for a client that meant to connect to another broker or cluster, as when an
/// address was reused. It makes the client start again from its bootstrap servers (KIP-1242).
pub fn misrouted(request: &ApiVersionsRequest, own: &NodeIdentity) -> Option<ApiVersionsResponse> {
    let cluster_id = request.cluster_id.as_ref().filter(|_| request.node_id != -1)?;
    let is_meant = *cluster_id == own.cluster_id && request.node_id == own.node_id.0;

    (!is_meant).then(|| ApiVersionsResponse {
        error_code: ErrorCode::REBOOTSTRAP_REQUIRED,
        ..Default::default()
    })
}

/// Returns the response to an ApiVersions request of an unsupported version. It must be written in
/// version 0. The client picks a version from it and sends the request again (KIP-511).
pub fn unsupported() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: api_keys(),
        ..Default::default()
    }
}

/// Returns the requests that clients may send, with their versions. Those about transactions are
/// always among them: a client asks once a connection, and a new cluster enables them a moment
/// after its start. Until then, no coordinator of transactions is available.
fn api_keys() -> Vec<ApiVersion> {
    let entry = |key: &ApiKey| {
        let advertised = key.advertised();
        ApiVersion {
            api_key: key.number(),
            min_version: *advertised.start(),
            max_version: *advertised.end(),
        }
    };

    ApiKey::ALL.iter().map(entry).collect()
}

/// Returns true if the name and version of the client's software are valid (KIP-511): not empty,
/// and made of letters and digits with dots and dashes between them. Kafka checks them from version
/// 3 on.
fn names_software(request: &ApiVersionsRequest) -> bool {
    let fits = |text: &String| {
        let inner = |b: &u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.');
        let outer = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
        let bytes = text.as_bytes();
        outer(bytes.first()) && outer(bytes.last()) && bytes.iter().all(inner)
    };
    fits(&request.client_software_name) && fits(&request.client_software_version)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn software(name: &str, version: &str) -> ApiVersionsRequest {
        ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: version.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn software_names_are_checked_from_version_3_on() {
        for good in ["librdkafka", "a", "apache-kafka-java", "a..-b", "4.0.1", "7"] {
            assert_eq!(
                answer(3, &software(good, "1.0"), &broker()).error_code,
                ErrorCode::NONE,
                "{good}"
            );

            assert_eq!(
                answer(4, &software("x", good), &broker()).error_code,
                ErrorCode::NONE,
                "{good}"
            );
        }

        for bad in ["", "-a", "a-", ".a", "a.", "a b", "a_b", "ä", "a\n"] {
            assert_eq!(
                answer(3, &software(bad, "1.0"), &broker()).error_code,
                ErrorCode::INVALID_REQUEST,
                "{bad:?}"
            );

            assert_eq!(
                answer(4, &software("x", bad), &broker()).error_code,
                ErrorCode::INVALID_REQUEST,
                "{bad:?}"
            );

            assert_eq!(
                answer(2, &software(bad, bad), &broker()).error_code,
                ErrorCode::NONE,
                "{bad:?}"
            );
        }

        assert!(answer(3, &software("", ""), &broker()).api_keys.is_empty());
    }

    #[test]
    fn produce_and_join_group_are_advertised_from_version_0() {
        let answer = answer(4, &software("a", "1"), &broker());
        let entry =
            |key: ApiKey| answer.api_keys.iter().find(|a| a.api_key == key.number()).unwrap();
        assert_eq!(
            (entry(ApiKey::Produce).min_version, entry(ApiKey::Produce).max_version),
            (0, 13)
        );
        assert_eq!(entry(ApiKey::JoinGroup).min_version, 0);
    }

    #[test]
    fn what_is_advertised_is_what_is_accepted_but_for_produce() {
        for &key in ApiKey::ALL {
            let accepted = if key == ApiKey::Produce { 3..=13 } else { key.advertised() };
            assert_eq!(key.accepted(), accepted, "{key}");
        }
        assert!(ApiKey::ALL.is_sorted());
    }

    fn broker() -> Itself {
        Itself { feature_level: 1, supported_level: 2 }
    }

    #[test]
    fn a_feature_that_begins_at_0_is_hidden_before_version_4() {
        let names = |version| {
            let told = answer(version, &software("a", "1"), &broker()).supported_features;
            told.into_iter().map(|feature| feature.name).collect::<Vec<_>>()
        };
        assert_eq!(names(3), ["metadata.version", "quipu.feature.level"]);
        assert_eq!(names(4).len(), 8);
    }

    #[test]
    fn the_level_in_force_is_told_beside_the_supported_ones_once_it_is_known() {
        let told = answer(4, &software("a", "1"), &broker());
        let level = &told.finalized_features[4];
        let levels = &told.supported_features[4];
        assert_eq!((level.name.as_str(), level.max_version_level), ("quipu.feature.level", 1));
        assert_eq!(
            (levels.min_version, levels.max_version, told.finalized_features_epoch),
            (1, 2, 1)
        );
        let early = answer(4, &software("a", "1"), &Itself::default());

        assert_eq!((early.finalized_features_epoch, early.finalized_features.len()), (-1, 0));
    }

    #[test]
    fn client_that_meant_another_node_must_bootstrap_again() {
        let own = NodeIdentity { cluster_id: "ours".into(), node_id: crate::ids::BrokerId(1) };

        for (cluster_id, node_id, expected) in [
            (None, -1, ErrorCode::NONE),
            (Some("ours"), 1, ErrorCode::NONE),
            (Some("ours"), 2, ErrorCode::REBOOTSTRAP_REQUIRED),
            (Some("theirs"), 1, ErrorCode::REBOOTSTRAP_REQUIRED),
            (Some("ours"), -1, ErrorCode::INVALID_REQUEST),
            (None, 1, ErrorCode::INVALID_REQUEST),
        ] {
            let cluster_id = cluster_id.map(str::to_owned);
            let request = ApiVersionsRequest { cluster_id, node_id, ..software("a", "1") };
            let response =
                misrouted(&request, &own).unwrap_or_else(|| answer(5, &request, &broker()));

            assert_eq!(response.error_code, expected, "{request:?}");
        }
    }

    #[test]
    fn an_unsupported_version_is_answered_with_all_keys() {
        let answer = unsupported();
        assert_eq!(answer.error_code, ErrorCode::UNSUPPORTED_VERSION);
        assert!(answer.api_keys.iter().any(|a| a.api_key == 18 && a.max_version == 5));
    }
}
