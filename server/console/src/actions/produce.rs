//! Writes a record that a visitor has entered, or a stored one once more.

use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use quipu_admin::error::{AdminError, BrokerError};
use quipu_client::{NewRecord, Outcome, ProducerSettings};
use quipu_protocol::record::RecordHeader;
use quipu_schemas::framing::frame;

use crate::actions::outcome::{Submitted, done};
use crate::error::ConsoleError;
use crate::http::params::url;
use crate::records::request;
use crate::view::form::{Field, Form};
use crate::view::link::Link;
use crate::view::text::shown;
use crate::visit::Visit;

/// The size limit of a request. The broker's own limit is usually lower, and its error names it.
pub(super) const REQUEST_BYTES: usize = 32 << 20;

#[derive(Clone, Copy)]
enum Encoding {
    Text,
    Json,
    Hex,
    /// JSON that is encoded with the latest version of a subject.
    WithSchema,
    Null,
}

const WITH_SCHEMA: (&str, Encoding) = ("JSON, encoded with a schema", Encoding::WithSchema);
const KEY_ENCODINGS: [(&str, Encoding); 3] =
    [("text", Encoding::Text), ("hex", Encoding::Hex), WITH_SCHEMA];
const VALUE_ENCODINGS: [(&str, Encoding); 5] = [
    ("text", Encoding::Text),
    ("JSON", Encoding::Json),
    ("hex", Encoding::Hex),
    ("null (a tombstone)", Encoding::Null),
    WITH_SCHEMA,
];

pub(super) async fn form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let has_registry = visit.registry().is_ok();

    // The last choice needs a registry. It is the default if the link has named a subject.
    let offered = |all: &'static [_]| &all[..all.len() - usize::from(!has_registry)];
    let mut value_format = Field::choice("value-format", "The value is", offered(&VALUE_ENCODINGS));
    if !visit.params.text("subject").is_empty() {
        value_format = value_format.with_default(WITH_SCHEMA.0);
    }

    let of_schema = [
        Field::text("subject", "Subject of the value")
            .help("Its latest version encodes the value. Leave it empty for the topic's own."),
        Field::text("message", "Protobuf message")
            .help("Leave it empty for the first of the schema."),
    ];
    let contents = [
        Field::text("key", "Key").help("Leave it empty for a record without a key."),
        Field::choice("key-format", "The key is", offered(&KEY_ENCODINGS)),
        Field::lines("value", "Value").help("Plain JSON is checked, and sent as it is written."),
        value_format,
    ];
    let others = [
        Field::lines("headers", "Headers").help("One on each line, as name=value."),
        Field::text("partition", "Partition")
            .help("Leave it empty to choose by the key, as Java's producer does."),
    ];

    let of_schema = of_schema.into_iter().filter(|_| has_registry);
    let form = Form::new("Produce a record".into(), Some(Link::topic(topic)), "Produce");
    Ok(form.fields(contents.into_iter().chain(of_schema).chain(others)))
}

pub(super) async fn produce(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let key = read_bytes(visit, "key", params.choice("key-format", &KEY_ENCODINGS)?).await?;
    let lines =
        params.get("headers").unwrap_or_default().lines().filter(|line| !line.trim().is_empty());

    let record = NewRecord {
        topic: params.name("topic")?.to_owned(),
        partition: params.number("partition")?,
        key: key.filter(|key| !key.is_empty()),
        value: read_bytes(visit, "value", params.choice("value-format", &VALUE_ENCODINGS)?).await?,
        headers: lines.map(read_header).collect::<Result<_, _>>()?,
        timestamp: None,
    };
    send(visit, record).await
}

pub(super) async fn again_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let params = visit.params;
    let topic = params.name("topic")?;
    let partition: i32 = params.required_number("partition")?;
    let offset: i64 = params.required_number("offset")?;

    let text = format!(
        "This sends the key, the value and the headers at offset {offset} of {}-{partition} byte for \
         byte, with a new timestamp. Consumers process the record again.",
        shown(topic)
    );
    let parent = Link::new("Record", params.url_with("record", &[]));
    Ok(Form::new("Send a record again".into(), Some(parent), "Send").intro(&text).fields([
        Field::text("to-topic", "To topic").with_default(topic),
        Field::text("to-partition", "Partition")
            .help("Leave it empty for the same partition of the same topic, or to choose by the key in another."),
    ]))
}

pub(super) async fn send_again(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let topic = params.required("to-topic")?;
    let stored = request::one(visit).await?;
    if stored.state.is_marker() {
        return Err(ConsoleError::Forbidden(
            "Only a coordinator writes the marker of a transaction.",
        ));
    }

    let same_partition = (topic == params.name("topic")?).then_some(stored.partition);
    let record = NewRecord {
        topic: topic.to_owned(),
        partition: params.number("to-partition")?.or(same_partition),
        key: stored.record.key,
        value: stored.record.value,
        headers: stored.record.headers,
        timestamp: None,
    };
    send(visit, record).await
}

/// Writes a record once, with `acks=all`.
async fn send(visit: &Visit<'_>, record: NewRecord) -> Submitted {
    let name = record.topic.clone();
    let partitions = visit.cluster.client.topic(&name).await?.partitions.len();
    if let Some(partition) = record.partition.filter(|it| *it as usize >= partitions) {
        return Err(AdminError::PartitionNotFound { topic: name, partition }.into());
    }

    // Without idempotence, the user needs no more than Write on the topic, also in old clusters.
    let connection = visit.cluster.client.for_change().await;
    let settings = ProducerSettings {
        idempotent: false,
        linger_ms: 0,
        request_max_bytes: REQUEST_BYTES,
        delivery_timeout_ms: connection.timeout.as_millis() as i64,
        ..ProducerSettings::default()
    };

    match connection.kafka.producer(settings).await.send(record).await.fate().await {
        Outcome::Done(placed) => {
            let partition = placed.partition.partition.to_string();
            let offset =
                placed.offset.map(|offset| format!(" at offset {offset}")).unwrap_or_default();
            let to = url("records", &[("topic", &name), ("partition", &partition)]);
            done(to, format!("Wrote the record to {}{offset}.", placed.partition))
        }
        Outcome::Failed(failure) if failure.code.is_err() => {
            Err(AdminError::Refused(BrokerError::new(failure.code, Some(&failure.text))).into())
        }
        Outcome::Failed(failure) => {
            Err(ConsoleError::Failed(format!("Nothing was written: {failure}")))
        }
        Outcome::Unknown(failure) => Err(ConsoleError::Failed(format!(
            "The record may have been written: {failure}. Look at the topic before you send it again."
        ))),
    }
}

async fn read_bytes(
    visit: &Visit<'_>,
    field: &'static str,
    encoding: Encoding,
) -> Result<Option<Bytes>, ConsoleError> {
    // A browser sends each line break of a form as CR LF.
    let text = visit.params.get(field).unwrap_or_default().replace("\r\n", "\n");
    let wrong = |why: String| ConsoleError::invalid(field, format!("The {field} {why}"));

    match encoding {
        Encoding::Text => Ok(Some(text.into())),
        Encoding::Json => match serde_json::from_str::<serde::de::IgnoredAny>(&text) {
            Ok(_) => Ok(Some(text.into())),
            Err(why) => Err(wrong(format!("is not JSON: {why}."))),
        },
        Encoding::Hex => {
            let digits = text.replace(char::is_whitespace, "");
            let why = "is not hex. Write two digits for each byte, as in 00 1f ff.";
            let bytes =
                HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).map_err(|_| wrong(why.into()))?;
            Ok(Some(bytes.into()))
        }
        Encoding::WithSchema if field == "key" && text.is_empty() => Ok(None),
        Encoding::WithSchema => encode(visit, field, &text).await.map(Some),
        Encoding::Null if text.is_empty() => Ok(None),
        Encoding::Null => Err(wrong("of a tombstone must be empty.".into())),
    }
}

/// Encodes a key with its topic's subject, and a value with the one that the form names.
async fn encode(visit: &Visit<'_>, field: &'static str, json: &str) -> Result<Bytes, ConsoleError> {
    let chosen =
        |name| Some(visit.params.text(name)).filter(|it| field == "value" && !it.is_empty());
    let of_topic = format!("{}-{field}", visit.params.name("topic")?);
    let subject = chosen("subject").unwrap_or(&of_topic);

    let registry = visit.registry()?;
    let version = registry.version(subject, None).await?;
    let payload = registry.codec(&version.schema).await?.encode(json, chosen("message"));

    payload.map(|payload| frame(version.id, &payload).into()).map_err(|why| {
        let schema = format!("version {} of {}", version.version, shown(subject));
        ConsoleError::invalid(field, format!("The {field} does not fit {schema}: {why}."))
    })
}

fn read_header(line: &str) -> Result<RecordHeader, ConsoleError> {
    let wrong =
        || ConsoleError::invalid("headers", format!("'{}' is not name=value.", shown(line)));
    let (name, value) = line.split_once('=').ok_or_else(wrong)?;

    Ok(RecordHeader { key: name.to_owned().into(), value: Some(value.to_owned().into()) })
}
