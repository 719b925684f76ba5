//! How a key or a value names its schema: with a zero and an id, or a one and a GUID. These bytes
//! come first, or are in a header.

use std::borrow::Cow;
use std::fmt;

/// The headers that name the schemas of a record's key and value.
pub const ID_HEADERS: [&str; 2] = ["__key_schema_id", "__value_schema_id"];

/// What a registry knows a schema by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// Its id in that registry.
    Id(u32),
    /// Its GUID.
    Guid(u128),
}

/// A key or a value with a schema.
pub struct Framed<'a> {
    /// The schema.
    pub id: SchemaId,
    /// What its codec decodes.
    pub payload: Cow<'a, [u8]>,
}

impl<'a> Framed<'a> {
    /// Finds the schema of a key or a value, given the value of its header in [`ID_HEADERS`]. Other
    /// formats often begin with a one, so only a header may have a GUID.
    pub fn of(bytes: &'a [u8], header: Option<&[u8]>) -> Option<Framed<'a>> {
        if let Some((id, indexes)) = header.and_then(take_id) {
            let payload =
                if indexes.is_empty() { bytes.into() } else { [indexes, bytes].concat().into() };
            return Some(Framed { id, payload });
        }

        let (id, payload) = take_id(bytes).filter(|(id, _)| matches!(id, SchemaId::Id(_)))?;
        Some(Framed { id, payload: payload.into() })
    }
}

/// Returns a key or a value with the schema of this id.
pub fn frame(id: u32, payload: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], payload].concat()
}

fn take_id(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            let id = u32::from_be_bytes(*id);

            (1..=i32::MAX as u32).contains(&id).then_some((SchemaId::Id(id), rest))
        }
        (1, rest) => {
            let (guid, rest) = rest.split_first_chunk()?;

            Some((SchemaId::Guid(u128::from_be_bytes(*guid)), rest))
        }
        _ => None,
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => write!(f, "{id}"),
            SchemaId::Guid(guid) => write!(f, "{}", quipu_registry::Guid(*guid)),
        }
    }
}

#[test]
fn header_comes_before_the_first_bytes() {
    let read = |bytes, header| Framed::of(bytes, header).map(|it| (it.id, it.payload.into_owned()));
    let guid = [&[1][..], &[0; 15], &[9], &[0]].concat();
    let framed = frame(7, b"a");

    assert_eq!(read(&framed, None), Some((SchemaId::Id(7), b"a".to_vec())));
    assert_eq!(read(b"a", Some(&guid)), Some((SchemaId::Guid(9), b"\0a".to_vec())));
    assert_eq!(
        [read(&guid, None), read(&[0; 8], None), read(b"a", Some(b"b"))],
        [None, None, None]
    );
}
