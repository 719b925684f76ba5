//! Writes a record as kcat's JSON envelope, which `quipu produce` reads back.

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_client::{Fetched, TopicPartition};
use quipu_protocol::record::RecordHeader;
use serde_json::{Map, Value, json};

/// Returns kcat's JSON envelope. Bytes that are not UTF-8 are written as base64 under another name,
/// so that nothing is lost.
pub fn envelope(of: &TopicPartition, fetched: &Fetched) -> Value {
    let record = &fetched.record;
    let kind = if fetched.append_time { "logappend" } else { "create" };
    let mut object = Map::new();
    object.insert("topic".into(), json!(&*of.topic));
    object.insert("partition".into(), json!(of.partition));
    object.insert("offset".into(), json!(record.offset.0));
    object.insert("tstype".into(), json!(if record.timestamp.0 < 0 { "unknown" } else { kind }));
    object.insert("ts".into(), json!(record.timestamp.0));
    object.insert("leader_epoch".into(), json!(fetched.leader_epoch.0));

    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let headers = record
        .headers
        .iter()
        .flat_map(|h| [json!(lossy(&h.key)), json!(h.value.as_deref().map(lossy))]);

    object.insert("headers".into(), Value::from(headers.collect::<Vec<_>>()));
    if let Some(exact) = binary_headers(&record.headers) {
        object.insert("headers_base64".into(), exact);
    }

    field(&mut object, "key", record.key.as_deref());
    field(&mut object, "payload", record.value.as_deref());
    Value::from(object)
}

fn field(object: &mut Map<String, Value>, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(|b| (std::str::from_utf8(b), b)) {
        None => object.insert(name.into(), Value::Null),
        Some((Ok(text), _)) => object.insert(name.into(), json!(text)),
        Some((Err(_), bytes)) => {
            object.insert(format!("{name}_base64"), json!(Base64::encode_string(bytes)))
        }
    };
}

/// Returns all names and values of the headers in base64, unless all of them are UTF-8.
fn binary_headers(headers: &[RecordHeader]) -> Option<Value> {
    let parts = || headers.iter().flat_map(|header| [Some(&header.key), header.value.as_ref()]);
    let is_text = parts().flatten().all(|bytes| std::str::from_utf8(bytes).is_ok());
    let encoded = |part: Option<&Bytes>| json!(part.map(|bytes| Base64::encode_string(bytes)));

    (!is_text).then(|| parts().map(encoded).collect())
}
