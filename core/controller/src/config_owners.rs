//! The owner of the configs that a request names: a topic, a broker, or all brokers.

use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::ConfigOwner;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::resource_type::{BROKER, BROKER_LOGGER, TOPIC};

use crate::ActiveController;

impl ActiveController {
    /// Returns the owner of a resource's configs. Describing uses the committed image; altering
    /// uses the draft, since a new active controller may not know yet what is committed.
    pub fn config_owner(
        &self,
        metadata: &Metadata,
        image: &MetadataImage,
        kind: i8,
        name: &str,
    ) -> Result<ConfigOwner, ApiError> {
        match kind {
            TOPIC => image.topic(name).map(|t| ConfigOwner::Topic(t.id)).ok_or_else(|| {
                match topic_names::refuse(name) {
                    Some(why) => (ErrorCode::INVALID_TOPIC_EXCEPTION, why),
                    None => (
                        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                        format!("There is no topic '{}'.", quoted(name)),
                    ),
                }
            }),
            BROKER if name.is_empty() => Ok(ConfigOwner::Cluster),
            BROKER if name.parse() == Ok(metadata.me().0) => Ok(ConfigOwner::Broker(metadata.me())),
            // The active controller also decides for other brokers.
            BROKER => match name.parse().map(BrokerId) {
                Ok(id) if self.is_active() && metadata.draft().brokers().contains_key(&id) => {
                    Ok(ConfigOwner::Broker(id))
                }
                _ => Err(not_known_here(metadata, name)),
            },
            BROKER_LOGGER => Err((
                ErrorCode::INVALID_REQUEST,
                "Log levels can only be altered with IncrementalAlterConfigs.".into(),
            )),
            other => Err((ErrorCode::INVALID_REQUEST, format!("Unknown resource type {other}"))),
        }
    }
}

/// Returns the error for a request that only another broker can answer.
pub fn not_known_here(metadata: &Metadata, broker: &str) -> ApiError {
    let why = format!(
        "Unexpected broker id, expected {} or empty string, but received {}",
        metadata.me(),
        quoted(broker)
    );
    (ErrorCode::INVALID_REQUEST, why)
}
