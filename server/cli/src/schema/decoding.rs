//! Replaces the keys and values of records by their JSON, for `consume` and `audit`.

use std::collections::BTreeMap;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use quipu_client::{Fetched, TopicPartition};
use quipu_protocol::record::Record;
use quipu_registry_client::requests::RegistryClient;
use quipu_schemas::codec::Codec;
use quipu_schemas::framing::{Framed, ID_HEADERS, SchemaId};

use super::error::SchemaError;
use super::location::{RegistryFlag, failed};
use crate::remote::Remote;
use crate::warning::warn;

/// The most schemas that are kept.
const SCHEMAS: usize = 1_024;

/// A part of a record that may have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    Key,
    Value,
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct DecodeFlags {
    /// Decode values with their Avro, Protobuf or JSON schemas, to JSON; --decode=key,value also
    /// decodes keys
    #[arg(
        long,
        value_enum,
        value_name = "PARTS",
        value_delimiter = ',',
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "value"
    )]
    decode: Vec<Part>,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// The schemas that records have named.
pub(crate) struct Decoding {
    client: RegistryClient,
    parts: Vec<Part>,
    codecs: BTreeMap<SchemaId, Codec>,
    has_warned: bool,
}

impl Part {
    pub(super) fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    fn of(self, record: &mut Record) -> &mut Option<Bytes> {
        match self {
            Part::Key => &mut record.key,
            Part::Value => &mut record.value,
        }
    }
}

impl DecodeFlags {
    pub(crate) fn open(&self, remote: &Remote) -> Result<Option<Decoding>, SchemaError> {
        if self.decode.is_empty() {
            return Ok(None);
        }

        Ok(Some(Decoding {
            client: remote.registry(&self.registry)?,
            parts: self.decode.clone(),
            codecs: BTreeMap::new(),
            has_warned: false,
        }))
    }
}

impl Decoding {
    /// Decodes a record. A part that names no schema stays as it is.
    pub(crate) async fn decode(
        &mut self,
        partition: &TopicPartition,
        fetched: &mut Fetched,
    ) -> Result<(), SchemaError> {
        let record = &mut fetched.record;
        let offset = record.offset;

        for part in [Part::Key, Part::Value] {
            let bytes = part.of(record).clone().filter(|_| self.parts.contains(&part));
            let Some(bytes) = bytes else { continue };

            let name = ID_HEADERS[part as usize];
            let header = record.headers.iter().rfind(|header| header.key == name);
            let header = header.and_then(|header| header.value.as_deref());
            let Some(Framed { id, payload }) = Framed::of(&bytes, header) else {
                if !std::mem::replace(&mut self.has_warned, true) {
                    warn(format_args!(
                        "{partition}, offset {offset}: this {} names no schema; it and others like \
                         it stay as they are",
                        part.name()
                    ));
                }
                continue;
            };

            let json = self.json(id, &payload).await.map_err(|why| SchemaError::Undecoded {
                partition: partition.clone(),
                offset,
                part: part.name(),
                id,
                why,
            })?;
            *part.of(record) = Some(json.into());
            record.headers.retain(|header| header.key != name);
        }
        Ok(())
    }

    async fn json(&mut self, id: SchemaId, payload: &[u8]) -> Result<String, String> {
        if !self.codecs.contains_key(&id) {
            let codec = self.client.codec_of(id).await;
            let codec = codec.map_err(|why| failed(&self.client)(why).to_string())?;

            if self.codecs.len() == SCHEMAS {
                self.codecs.clear();
            }
            self.codecs.insert(id, codec);
        }

        // Valid JSON has line breaks only between its tokens, and each record gets one line.
        Ok(self.codecs[&id].decode(payload)?.json.replace(['\r', '\n'], " "))
    }
}
