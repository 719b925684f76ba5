//! Protobuf messages in Confluent's framing, to JSON and from it.

use std::io;

use base64ct::{Base64, Encoding};
use prost_reflect::{
    DescriptorPool, DynamicMessage, FileDescriptor, MessageDescriptor, SerializeOptions,
};
use protox::prost::Message;
use protox::prost::encoding::{decode_varint, encode_varint};
use serde_json::ser::Formatter;

use crate::json_text::{DECODED_BYTES, DECODED_DEPTH};
use crate::protobuf::compiler::{self, CompileError, MAIN};
use crate::protobuf::decoded_size;

const ANY: &str = "google.protobuf.Any";
const PLAIN_ANY: &str = "google.protobuf.PlainAny";

/// A compiled schema.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    file: FileDescriptor,
    /// The same with each `Any` as a plain message, for records with a type that the schema lacks.
    with_plain_any: Option<FileDescriptor>,
    /// The text, unless the schema came compiled.
    text: Option<String>,
}

/// The reason why a schema cannot be used, or bytes do not fit it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProtobufError {
    #[error(transparent)]
    Schema(#[from] CompileError),
    #[error("it is too large or nested too deeply to be shown")]
    TooLarge,
    #[error("it names a message that the schema lacks")]
    UnknownMessage,
    #[error("the schema has no message '{name}', but: {known}")]
    NoSuchMessage { name: String, known: String },
    #[error(transparent)]
    Decode(#[from] protox::prost::DecodeError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

/// JSON that is refused once it is too long.
struct BoundedOutput(Vec<u8>);

/// A format that refuses deep nesting. The decoder has a limit, but an `Any` begins anew.
struct BoundedDepth(usize);

pub(crate) fn compile<'a>(
    text: &'a str,
    references: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<ProtobufSchema, ProtobufError> {
    let file = compiler::compile(text, &Vec::from_iter(references))?;

    Ok(ProtobufSchema {
        with_plain_any: with_plain_any(file.parent_pool()),
        file,
        text: Base64::decode_vec(text).is_err().then(|| text.to_owned()),
    })
}

/// Renames `Any`, so that it is written as its URL and its bytes. `None` if the schema has none.
fn with_plain_any(pool: &DescriptorPool) -> Option<FileDescriptor> {
    pool.get_message_by_name(ANY)?;

    let mut files: Vec<_> = pool.file_descriptor_protos().cloned().collect();
    let mut messages: Vec<_> = files.iter_mut().flat_map(|file| &mut file.message_type).collect();
    while let Some(message) = messages.pop() {
        for field in &mut message.field {
            field.type_name = field.type_name.take().map(|name| {
                if name.trim_start_matches('.') == ANY { format!(".{PLAIN_ANY}") } else { name }
            });
        }
        messages.extend(&mut message.nested_type);
    }

    let of_any = files.iter_mut().find(|file| file.name() == "google/protobuf/any.proto")?;
    of_any.message_type.first_mut()?.name = PLAIN_ANY.rsplit('.').next().map(str::to_owned);

    let mut plain = DescriptorPool::new();
    plain.add_file_descriptor_protos(files).ok()?;
    plain.get_file_by_name(MAIN)
}

pub(crate) fn decode(schema: &ProtobufSchema, bytes: &[u8]) -> Result<String, ProtobufError> {
    let text = schema.text.as_deref();

    match (decode_with(&schema.file, text, bytes), &schema.with_plain_any) {
        (Err(ProtobufError::Json(_)), Some(plain)) => decode_with(plain, text, bytes),
        (decoded, _) => decoded,
    }
}

/// Returns the full name of the message that these bytes say they are.
pub(crate) fn message_name(schema: &ProtobufSchema, mut bytes: &[u8]) -> Option<String> {
    let message = take_descriptor(&schema.file, schema.text.as_deref(), &mut bytes).ok()?;
    Some(message.full_name().to_owned())
}

fn decode_with(
    file: &FileDescriptor,
    text: Option<&str>,
    mut bytes: &[u8],
) -> Result<String, ProtobufError> {
    let descriptor = take_descriptor(file, text, &mut bytes)?;
    if !decoded_size::fits(&descriptor, bytes) {
        return Err(ProtobufError::TooLarge);
    }

    let message = DynamicMessage::decode(descriptor, bytes)?;

    let options = SerializeOptions::new()
        .stringify_64_bit_integers(false)
        .use_proto_field_name(true)
        .skip_default_fields(false);
    let mut json =
        serde_json::Serializer::with_formatter(BoundedOutput(Vec::new()), BoundedDepth(0));
    message.serialize_with_options(&mut json, &options)?;

    Ok(String::from_utf8_lossy(&json.into_inner().0).into_owned())
}

/// Reads which message of the file follows: a count, and an index for each level. The count 0 stands
/// for the first message.
fn take_descriptor(
    file: &FileDescriptor,
    text: Option<&str>,
    bytes: &mut &[u8],
) -> Result<MessageDescriptor, ProtobufError> {
    // These numbers are in zigzag encoding, and never negative.
    let mut next = || decode_varint(bytes).map(|zigzag| (zigzag >> 1) as usize);
    let count = next()?;

    let mut message = file.messages().nth(if count == 0 { 0 } else { next()? });
    for _ in 1..count {
        let outer = message.ok_or(ProtobufError::UnknownMessage)?;
        message = outer.child_messages().filter(|it| is_declared(it, text)).nth(next()?);
    }

    message.ok_or(ProtobufError::UnknownMessage)
}

/// Serializers count what the text declares, and not the types that the compiler makes for maps.
fn is_declared(message: &MessageDescriptor, text: Option<&str>) -> bool {
    !message.is_map_entry() || text.is_none_or(|text| text.contains(message.name()))
}

/// Writes JSON as the message with this name, or as the first of the file.
pub(crate) fn encode(
    schema: &ProtobufSchema,
    name: Option<&str>,
    json: &str,
) -> Result<Vec<u8>, ProtobufError> {
    let (descriptor, indexes) = find(schema, name)?;
    let mut reader = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(descriptor, &mut reader)?;
    reader.end()?;

    let indexes = if indexes == [0] { &[] } else { &indexes[..] };
    let mut bytes = Vec::new();
    for number in [indexes.len()].iter().chain(indexes) {
        encode_varint(*number as u64 * 2, &mut bytes);
    }

    bytes.extend(message.encode_to_vec());
    Ok(bytes)
}

/// Returns a message by its name or its full name, with its index on each level.
fn find(
    schema: &ProtobufSchema,
    name: Option<&str>,
) -> Result<(MessageDescriptor, Vec<usize>), ProtobufError> {
    let mut all: Vec<_> = schema.file.messages().zip(0..).map(|(it, at)| (it, vec![at])).collect();
    let mut next = 0;

    while let Some((message, indexes)) = all.get(next).cloned() {
        if name.is_none_or(|name| [message.name(), message.full_name()].contains(&name)) {
            return Ok((message, indexes));
        }

        let inner = message.child_messages().filter(|it| is_declared(it, schema.text.as_deref()));
        all.extend(inner.zip(0..).map(|(it, at)| (it, [&indexes[..], &[at]].concat())));
        next += 1;
    }

    let known = Vec::from_iter(all.iter().map(|(it, _)| it.full_name())).join(", ");
    Err(ProtobufError::NoSuchMessage { name: name.unwrap_or_default().into(), known })
}

impl io::Write for BoundedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() > DECODED_BYTES {
            return Err(io::Error::other("it is too large to be shown"));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Formatter for BoundedDepth {
    fn begin_object<W: ?Sized + io::Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.0 += 1;
        if self.0 > DECODED_DEPTH {
            return Err(io::Error::other("it is nested too deeply to be shown"));
        }
        out.write_all(b"{")
    }

    fn end_object<W: ?Sized + io::Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.0 -= 1;
        out.write_all(b"}")
    }
}

#[cfg(test)]
mod tests {
    use protox::prost_reflect::prost_types::Any;

    use super::*;

    fn schema() -> ProtobufSchema {
        let text = "syntax = 'proto3'; import 'google/protobuf/any.proto'; import 'id.proto';
            import 'confluent/meta.proto';
            message First { google.protobuf.Any any = 1; }
            message Outer {
                map<string, string> tags = 1;
                message Inner { Id order_id = 1 [(confluent.field_meta).doc = 'a']; }
            }";
        let id = ("id.proto", "syntax = 'proto3'; message Id { int64 n = 1; }");

        compile(text, [id].into_iter()).unwrap()
    }

    #[test]
    fn nested_message_with_an_import_is_found_by_its_indexes() {
        let largest = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
        let bytes = [&[4, 2, 0, 0x0a, 10, 0x08][..], &largest].concat();

        assert_eq!(decode(&schema(), &bytes).unwrap(), r#"{"order_id":{"n":9223372036854775807}}"#);
        assert!(matches!(decode(&schema(), &[2, 4]), Err(ProtobufError::UnknownMessage)));
    }

    #[test]
    fn many_empty_messages_are_not_decoded() {
        let text = "syntax = 'proto3'; message List { repeated List items = 1; }";
        let schema = compile(text, [].into_iter()).unwrap();
        let list = |items: usize| [vec![0], [0x0a, 0].repeat(items)].concat();

        assert_eq!(decode(&schema, &list(1)).unwrap(), r#"{"items":[{"items":[]}]}"#);
        assert!(matches!(decode(&schema, &list(500_000)), Err(ProtobufError::TooLarge)));
    }

    #[test]
    fn any_within_any_is_bounded() {
        let type_url = "type.googleapis.com/google.protobuf.Any".to_owned();
        let wrap = |value| Any { type_url: type_url.clone(), value }.encode_to_vec();
        let nested = (0..2 * DECODED_DEPTH).fold(Vec::new(), |inner, _| wrap(inner));

        let mut bytes = vec![0];
        protox::prost::encoding::bytes::encode(1, &nested, &mut bytes);
        let error = decode_with(&schema().file, None, &bytes).unwrap_err();
        assert!(error.to_string().contains("too deeply"));
    }

    #[test]
    fn any_of_an_unknown_type_stays_bytes() {
        let any = Any { type_url: "type.googleapis.com/Other".into(), value: vec![8, 1] };
        let mut bytes = vec![0];
        protox::prost::encoding::message::encode(1, &any, &mut bytes);

        assert_eq!(
            decode(&schema(), &bytes).unwrap(),
            r#"{"any":{"type_url":"type.googleapis.com/Other","value":"CAE="}}"#
        );
    }

    #[test]
    fn entry_of_a_map_counts_if_the_text_declares_it() {
        let text = "syntax = 'proto3'; message Outer {
            repeated TagsEntry tags = 1;
            message TagsEntry { option map_entry = true; string key = 1; string value = 2; }
            message Inner { int32 n = 1; }
        }";
        let schema = compile(text, std::iter::empty()).unwrap();

        assert_eq!(decode(&schema, &[4, 0, 2, 8, 7]).unwrap(), r#"{"n":7}"#);
    }
}
