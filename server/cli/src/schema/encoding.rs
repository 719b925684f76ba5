//! Encodes the JSON of keys and values with registered schemas, for `produce`.

use bytes::Bytes;
use clap::Args;
use quipu_client::NewRecord;
use quipu_schemas::codec::Codec;
use quipu_schemas::framing::frame;

use super::decoding::Part;
use super::error::SchemaError;
use super::location::{RegistryFlag, failed};
use crate::error::LineError;
use crate::remote::Remote;
use crate::table::printable;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Debug)]
pub(crate) struct EncodeFlags {
    /// Read values as JSON, and encode them with the latest schema of the subject TOPIC-value;
    /// --encode=key,value also encodes keys, with TOPIC-key
    #[arg(
        long,
        value_enum,
        value_name = "PARTS",
        value_delimiter = ',',
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "value"
    )]
    encode: Vec<Part>,
    /// With --encode, another subject for values
    #[arg(long, requires = "encode")]
    subject: Option<String>,
    /// With --encode, another version of the subject for values
    #[arg(long, value_name = "N", requires = "encode")]
    schema_version: Option<i32>,
    /// With --encode, the Protobuf message of values [default: the first of the schema]
    #[arg(long, value_name = "NAME", requires = "encode")]
    message: Option<String>,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// The schema of the keys, or of the values.
pub(crate) struct Encoder {
    part: Part,
    id: u32,
    codec: Codec,
    message: Option<String>,
}

impl EncodeFlags {
    pub(crate) fn encodes_values(&self) -> bool {
        self.encode.contains(&Part::Value)
    }

    /// Requests the schemas of the parts that are to be encoded.
    pub(crate) async fn open(
        &self,
        remote: &Remote,
        topic: &str,
    ) -> Result<Vec<Encoder>, SchemaError> {
        let mut encoders = Vec::new();

        for part in [Part::Key, Part::Value].into_iter().filter(|it| self.encode.contains(it)) {
            let chosen = Some(self).filter(|_| part == Part::Value);
            let subject = chosen.and_then(|it| it.subject.clone());
            let subject = subject.unwrap_or_else(|| format!("{topic}-{}", part.name()));

            let client = remote.registry(&self.registry)?;
            let version = client.version(&subject, chosen.and_then(|it| it.schema_version)).await;
            let version = version.map_err(failed(&client))?;
            let codec = client.codec(&version.schema).await.map_err(failed(&client))?;

            eprintln!(
                "note: encoding each {} with version {} of {}, id {} at {}",
                part.name(),
                version.version,
                printable(&subject),
                version.id,
                client.registry.url
            );
            let message = chosen.and_then(|it| it.message.clone());
            encoders.push(Encoder { part, id: version.id, codec, message });
        }
        Ok(encoders)
    }
}

impl Encoder {
    /// Replaces its part of a record. A missing key and a tombstone stay so.
    pub(crate) fn encode(&self, record: &mut NewRecord) -> Result<(), LineError> {
        let bytes = match self.part {
            Part::Key => &mut record.key,
            Part::Value => &mut record.value,
        };
        let Some(json) = bytes else { return Ok(()) };

        let text = str::from_utf8(json).map_err(|_| "it is not UTF-8".to_owned());
        let payload = text.and_then(|text| self.codec.encode(text, self.message.as_deref()));
        let payload = payload.map_err(|why| LineError::Misfit { part: self.part.name(), why })?;

        *json = Bytes::from(frame(self.id, &payload));
        Ok(())
    }
}
