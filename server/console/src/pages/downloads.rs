//! Downloads: the bytes of one key or value, or a page of records as lines of JSON.

use quipu_admin::envelope::envelope;
use quipu_client::{Fetched, TopicPartition};

use crate::error::ConsoleError;
use crate::http::responses::{self, Response};
use crate::records::request;
use crate::visit::Visit;

#[derive(Clone, Copy)]
enum Part {
    Page,
    Key,
    Value,
}

const PARTS: [(&str, Part); 3] = [("page", Part::Page), ("key", Part::Key), ("value", Part::Value)];

pub(crate) async fn download(visit: &Visit<'_>) -> Result<Response, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let part = visit.params.choice("part", &PARTS)?;
    if let Part::Page = part {
        return page(visit, topic).await;
    }

    let stored = request::one(visit).await?;
    let (name, bytes) = match part {
        Part::Key => ("key", stored.record.key),
        Part::Value | Part::Page => ("value", stored.record.value),
    };

    let bytes = bytes.ok_or_else(|| ConsoleError::NotFound(format!("The {name} is null.")))?;
    let file = format!("{topic}-{}-{}-{name}.bin", stored.partition, stored.record.offset);
    Ok(responses::download(&file, bytes))
}

/// Writes the records in the order of their offsets, so that `quipu produce` can send them again.
/// That would commit aborted and pending records, so those are left out.
async fn page(visit: &Visit<'_>, topic: &str) -> Result<Response, ConsoleError> {
    let mut scanned = request::whole_page(visit, &visit.cluster.client.topic(topic).await?).await?;
    if !scanned.rest.is_empty() {
        let text =
            "Not all of these records can be read at once now. Try again, or use `quipu consume`.";
        return Err(ConsoleError::Failed(text.into()));
    }

    scanned.records.retain(|stored| stored.state.is_committed());
    scanned.records.sort_by_key(|stored| (stored.partition, stored.record.offset));

    let mut lines = String::new();
    for stored in scanned.records {
        let fetched = Fetched {
            record: stored.record,
            append_time: stored.header.is_log_append_time(),
            leader_epoch: stored.header.leader_epoch,
            is_transactional: stored.header.is_transactional(),
        };
        lines += &envelope(&TopicPartition::new(topic, stored.partition), &fetched).to_string();
        lines.push('\n');
    }

    Ok(responses::download(&format!("{topic}.jsonl"), lines.into()))
}
