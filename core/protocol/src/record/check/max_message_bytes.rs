//! Refuses a batch that is larger than its topic allows.

use RefusedKind::MessageTooLarge;

use super::{Refused, RefusedKind, TopicRules};
use crate::record::batch::Batch;

/// Checks the size of the whole batch including its header, as Kafka does.
pub(super) fn check_size(batch: &Batch, rules: &TopicRules) -> Result<(), Refused> {
    if batch.size() <= rules.max_message_bytes {
        return Ok(());
    }

    let message = format!(
        "the record batch has {} bytes; max.message.bytes of the topic allows {}",
        batch.size(),
        rules.max_message_bytes
    );

    Err(Refused::batch(MessageTooLarge, message))
}
