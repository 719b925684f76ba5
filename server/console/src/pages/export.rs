//! Exports all matches of a search as lines of JSON, with their keys and values decoded.

use std::time::Duration;

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::cluster::catalog::name_of;
use crate::error::ConsoleError;
use crate::formats::decoder::{Decoded, FORMATS, Format};
use crate::http::responses::{self, Chunks};
use crate::records::partition_scan::Stored;
use crate::records::request::WholeSearch;
use crate::visit::Visit;

/// The longest wait for a browser to take the next lines.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// The size from which lines are sent.
const CHUNK_BYTES: usize = 256 << 10;

/// Returns the topic of an export, unless the request is wrong.
pub(crate) async fn check(visit: &Visit<'_>) -> Result<MetadataResponseTopic, ConsoleError> {
    let topic = visit.cluster.client.topic(visit.params.name("topic")?).await?;

    WholeSearch::new(visit, &topic)?;
    Ok(topic)
}

/// Writes the file. One that is not whole ends with the reason, and as a failed download.
pub(crate) async fn write(visit: &Visit<'_>, topic: &MetadataResponseTopic, out: Chunks) {
    if let Err(why) = write_all(visit, topic, &out).await {
        let _ = send(&out, error_line(&why.to_string())).await;
        let _ = timeout(SEND_TIMEOUT, out.send(responses::broken())).await;
    }
}

async fn write_all(
    visit: &Visit<'_>,
    topic: &MetadataResponseTopic,
    out: &Chunks,
) -> Result<(), ConsoleError> {
    let format = visit.params.choice("format", &FORMATS)?;
    let mut search = WholeSearch::new(visit, topic)?;

    while let Some(scanned) = search.next().await?.filter(|_| !out.is_closed()) {
        let mut lines: String = scanned.problems.iter().map(|why| error_line(why)).collect();

        for stored in &scanned.records {
            visit.decoder.load_schemas([&stored.record]).await;

            lines += &line(visit, name_of(topic), stored, format);
            if lines.len() > CHUNK_BYTES {
                send(out, std::mem::take(&mut lines)).await?;
            }
        }
        send(out, lines).await?;
    }
    Ok(())
}

async fn send(out: &Chunks, lines: String) -> Result<(), ConsoleError> {
    let sent = timeout(SEND_TIMEOUT, out.send(responses::chunk(lines.into()))).await;
    sent.ok().and_then(Result::ok).ok_or(ConsoleError::Failed("The download has stalled.".into()))
}

fn error_line(why: &str) -> String {
    format!("{}\n", json!({"error": why}))
}

fn line(visit: &Visit<'_>, topic: &str, stored: &Stored, format: Format) -> String {
    let record = &stored.record;
    let headers = record.headers.iter().map(|header| {
        let text = |bytes: &Bytes| visit.decoder.decode(bytes, Format::Auto).text.into_owned();
        json!([String::from_utf8_lossy(&header.key), header.value.as_ref().map(text)])
    });

    let [key, value] = visit.decoder.decode_record(topic, record, format);
    format!(
        r#"{{"topic":{},"partition":{},"offset":{},"ts":{},"headers":{},{},{}}}"#,
        json!(topic),
        stored.partition,
        record.offset,
        record.timestamp.0,
        headers.collect::<Value>(),
        content("key", record.key.as_ref().zip(key)),
        content("value", record.value.as_ref().zip(value)),
    ) + "\n"
}

/// Returns the fields for a key or a value. JSON is copied as text, so that its numbers stay exact.
fn content(name: &str, content: Option<(&Bytes, Decoded<'_>)>) -> String {
    let Some((bytes, decoded)) = content else { return format!(r#""{name}":null"#) };
    let is_whole = std::str::from_utf8(bytes).is_ok();

    let (ending, json) = match decoded.format {
        Format::Json => ("", decoded.text.replace(['\n', '\r'], " ")),
        Format::Integer | Format::Float if decoded.text.parse().is_ok_and(f64::is_finite) => {
            ("", decoded.text.into_owned())
        }
        Format::Text if is_whole => ("", json!(decoded.text).to_string()),
        _ => ("_base64", json!(Base64::encode_string(bytes)).to_string()),
    };
    let how = decoded.problem.unwrap_or(decoded.decoder);
    format!(r#""{name}{ending}":{json},"{name}_format":{}"#, json!(how))
}
