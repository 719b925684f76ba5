//! Reads the fields of a message in the format of Protocol Buffers, without allocating memory.

/// The error for bytes that are not such a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the bytes are not a message of Protocol Buffers")]
pub struct Malformed;

/// The value of a field, by its wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    /// A string, or another message.
    Bytes(&'a [u8]),
    Fixed32,
}

/// Returns the fields of a message with their numbers. It ends after the first error.
pub(super) fn fields(mut rest: &[u8]) -> impl Iterator<Item = Result<(u64, Value<'_>), Malformed>> {
    std::iter::from_fn(move || {
        let field = (!rest.is_empty()).then(|| take_field(&mut rest))?;
        Some(field.inspect_err(|_| rest = &[]))
    })
}

/// Returns the strings or messages in the field with this number.
pub(super) fn nested(
    message: &[u8],
    number: u64,
) -> impl Iterator<Item = Result<&[u8], Malformed>> {
    fields(message).filter_map(move |field| match field {
        Ok((found, Value::Bytes(bytes))) if found == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(malformed) => Some(Err(malformed)),
    })
}

fn take_field<'a>(rest: &mut &'a [u8]) -> Result<(u64, Value<'a>), Malformed> {
    let key = take_varint(rest)?;
    let value = match key & 7 {
        0 => Value::Varint(take_varint(rest)?),
        1 => Value::Fixed64(u64::from_le_bytes(take_array(rest)?)),
        2 => {
            let length = usize::try_from(take_varint(rest)?).map_err(|_| Malformed)?;
            Value::Bytes(rest.split_off(..length).ok_or(Malformed)?)
        }
        5 => take_array::<4>(rest).map(|_| Value::Fixed32)?,
        _ => return Err(Malformed),
    };

    match key >> 3 {
        0 => Err(Malformed),
        number => Ok((number, value)),
    }
}

fn take_varint(rest: &mut &[u8]) -> Result<u64, Malformed> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let [byte] = take_array(rest)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }

    Err(Malformed)
}

fn take_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], Malformed> {
    let (array, after) = rest.split_first_chunk().ok_or(Malformed)?;
    *rest = after;
    Ok(*array)
}
