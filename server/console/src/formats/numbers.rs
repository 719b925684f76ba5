//! Reads the numbers of Kafka's serializers: big-endian integers, floats and doubles.

use std::ops::Range;

/// The sizes of integers that ordinary programs write, and hashes or addresses seldom have.
const LIKELY_INT: u64 = 1 << 27;
const LIKELY_LONG: u64 = 1 << 53;
const LIKELY_DOUBLE: Range<f64> = 1e-9..1e15;

/// A number as text, and the name of its type.
pub(super) type Number = (String, &'static str);

pub(super) fn integer(bytes: &[u8]) -> Option<Number> {
    let name = match bytes.len() {
        2 => "short",
        4 => "int",
        8 => "long",
        _ => return None,
    };
    Some((signed(bytes)?.to_string(), name))
}

pub(super) fn float(bytes: &[u8]) -> Option<Number> {
    match (bytes.try_into(), bytes.try_into()) {
        (Ok(four), _) => Some((format!("{:?}", f32::from_be_bytes(four)), "float")),
        (_, Ok(eight)) => Some((format!("{:?}", f64::from_be_bytes(eight)), "double")),
        _ => None,
    }
}

/// Returns the number that bytes which are no text probably are.
pub(super) fn guess(bytes: &[u8]) -> Option<Number> {
    let size = || signed(bytes).map_or(0, i64::unsigned_abs);
    let is_double = |eight| LIKELY_DOUBLE.contains(&f64::from_be_bytes(eight).abs());

    match bytes.len() {
        4 if size() < LIKELY_INT => integer(bytes),
        8 if size() < LIKELY_LONG => integer(bytes),
        8 if bytes.try_into().is_ok_and(is_double) => float(bytes),
        _ => None,
    }
}

/// Reads a big-endian number of up to 8 bytes.
pub(crate) fn signed(bytes: &[u8]) -> Option<i64> {
    let (first, rest) = bytes.split_first()?;
    Some(rest.iter().fold(i64::from(*first as i8), |number, byte| number << 8 | i64::from(*byte)))
}

#[test]
fn ordinary_numbers_are_guessed_and_other_bytes_are_not() {
    assert_eq!(guess(&(-7_i32).to_be_bytes()), Some(("-7".into(), "int")));
    assert_eq!(guess(&1_790_000_000_000_i64.to_be_bytes()), Some(("1790000000000".into(), "long")));
    assert_eq!(guess(&12.5_f64.to_be_bytes()), Some(("12.5".into(), "double")));
    assert_eq!(guess(&[192, 168, 0, 1]), None);
    assert_eq!(guess(&[0x9e; 8]), None);
    assert_eq!(float(&0.1_f32.to_be_bytes()), Some(("0.1".into(), "float")));
}
