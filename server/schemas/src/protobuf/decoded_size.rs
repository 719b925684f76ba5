//! Estimates the memory of a Protobuf message before it is decoded. Two bytes can become a kilobyte.

use prost_reflect::{Kind, MessageDescriptor};
use protox::prost::encoding::{WireType, decode_key, decode_varint};

use crate::json_text::DECODED_DEPTH;

/// The most memory for a decoded message, in bytes.
const MEMORY_BYTES: usize = 32 << 20;
/// The memory of a message with a few fields, and of any other value.
const MESSAGE_BYTES: usize = 1024;
const VALUE_BYTES: usize = 128;

/// Returns whether a message may be decoded. The decoder reports bytes that are malformed.
pub(super) fn fits(descriptor: &MessageDescriptor, bytes: &[u8]) -> bool {
    let mut used = 0;

    add_message(&mut used, descriptor, bytes, 0);
    used <= MEMORY_BYTES
}

/// Adds the memory of a message to `used`, as far as it can be read.
fn add_message(
    used: &mut usize,
    descriptor: &MessageDescriptor,
    mut bytes: &[u8],
    depth: usize,
) -> Option<()> {
    *used += if depth > DECODED_DEPTH { MEMORY_BYTES } else { MESSAGE_BYTES };
    let mut type_url = &[][..];
    let mut packed = &[][..];

    while !bytes.is_empty() && *used <= MEMORY_BYTES {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let length = match wire_type {
            WireType::Varint => decode_varint(&mut bytes).map(|_| 0).ok()?,
            WireType::ThirtyTwoBit => 4,
            WireType::SixtyFourBit => 8,
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut bytes).ok()?).ok()?,
            // The fields of a group have other types. Each byte may begin a message.
            WireType::StartGroup | WireType::EndGroup => {
                *used += bytes.len() * MESSAGE_BYTES / 2;
                return None;
            }
        };

        let value = bytes.split_off(..length)?;
        let kind = descriptor.get_field(number).map(|field| field.kind());
        let kind = kind.or_else(|| descriptor.get_extension(number).map(|field| field.kind()));
        *used += VALUE_BYTES;

        match kind.filter(|_| wire_type == WireType::LengthDelimited) {
            Some(Kind::Message(inner)) => drop(add_message(used, &inner, value, depth + 1)),
            Some(Kind::String) => type_url = value,
            Some(Kind::Bytes) => packed = value,
            // A list of numbers, which may have one in each byte.
            Some(_) => *used += value.len() * VALUE_BYTES / 2,
            None => {}
        }
    }

    // The content of an `Any` is decoded when it is written.
    if descriptor.full_name() == "google.protobuf.Any" {
        let name = str::from_utf8(type_url).ok()?.rsplit('/').next()?;
        let inner = descriptor.parent_pool().get_message_by_name(name)?;

        add_message(used, &inner, packed, depth + 1);
    }
    Some(())
}
