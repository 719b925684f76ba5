//! Reads the records of the coordinators, in Kafka's formats, and writes JSON.

use std::ops::RangeInclusive;

use quipu_base::topic_names::{GROUP_OFFSETS, SHARE_STATE, TRANSACTION_STATE};
use quipu_protocol::ids::TopicId;
use quipu_protocol::record::varint;
use serde_json::Value;

use self::Kind::{Bytes, Id, Int, List, Name, Object, Text, Time};
use crate::formats::numbers;
use quipu_schemas::json_text::DECODED_BYTES;

#[derive(Clone, Copy)]
enum Kind {
    /// A number of so many bytes.
    Int(usize),
    /// One byte, for the name at that place.
    Name(&'static [&'static str]),
    Time,
    Text,
    /// Only their number is shown.
    Bytes,
    Id,
    List(&'static Kind),
    Object(&'static [Field]),
    /// A field that only these versions have.
    In(&'static RangeInclusive<i16>, &'static Kind),
}

type Field = (&'static str, Kind);

/// One kind of record.
struct Layout {
    topic: &'static str,
    /// The numbers with which its keys begin.
    types: RangeInclusive<i16>,
    name: &'static str,
    key: &'static [Field],
    /// The first version of the value with compact lengths and tags, which is the last that is known.
    flexible_from: i16,
    value: &'static [Field],
}

const GROUP: Field = ("group", Text);
const MEMBER: Field = ("member", Text);
const PARTITIONS: Kind = List(&Object(&[("topic_id", Id), ("partitions", List(&Int(4)))]));
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];
const DELIVERIES: [&str; 5] = ["available", "acquired", "acknowledged", "archiving", "archived"];

const CLASSIC_MEMBER: Kind = Object(&[
    MEMBER,
    ("instance", Kind::In(&(3..=4), &Text)),
    ("client_id", Text),
    ("host", Text),
    ("rebalance_timeout_ms", Kind::In(&(1..=4), &Int(4))),
    ("session_timeout_ms", Int(4)),
    ("subscription_bytes", Bytes),
    ("assignment_bytes", Bytes),
]);

const fn of_groups(
    key_type: i16,
    name: &'static str,
    key: &'static [Field],
    value: &'static [Field],
) -> Layout {
    Layout { topic: GROUP_OFFSETS, types: key_type..=key_type, name, key, flexible_from: 0, value }
}

const LAYOUTS: &[Layout] = &[
    Layout {
        topic: GROUP_OFFSETS,
        types: 0..=1,
        name: "committed offset",
        key: &[GROUP, ("topic", Text), ("partition", Int(4))],
        flexible_from: 4,
        value: &[
            ("offset", Int(8)),
            ("leader_epoch", Kind::In(&(3..=4), &Int(4))),
            ("metadata", Text),
            ("committed", Time),
            ("expires", Kind::In(&(1..=1), &Time)),
        ],
    },
    Layout {
        topic: GROUP_OFFSETS,
        types: 2..=2,
        name: "classic group",
        key: &[GROUP],
        flexible_from: 4,
        value: &[
            ("protocol_type", Text),
            ("generation", Int(4)),
            ("protocol", Text),
            ("leader", Text),
            ("since", Kind::In(&(2..=4), &Time)),
            ("members", List(&CLASSIC_MEMBER)),
        ],
    },
    of_groups(3, "group epoch", &[GROUP], &[("epoch", Int(4))]),
    of_groups(
        5,
        "member",
        &[GROUP, MEMBER],
        &[
            ("instance", Text),
            ("rack", Text),
            ("client_id", Text),
            ("host", Text),
            ("topics", List(&Text)),
            ("regex", Text),
            ("rebalance_timeout_ms", Int(4)),
            ("assignor", Text),
        ],
    ),
    of_groups(6, "assignment epoch", &[GROUP], &[("epoch", Int(4))]),
    of_groups(7, "target assignment", &[GROUP, MEMBER], &[("assigned", PARTITIONS)]),
    of_groups(
        8,
        "assignment",
        &[GROUP, MEMBER],
        &[
            ("epoch", Int(4)),
            ("previous_epoch", Int(4)),
            ("state", Name(&["stable", "revoking", "waiting"])),
            ("assigned", PARTITIONS),
            ("revoking", PARTITIONS),
        ],
    ),
    Layout { types: 3..=i16::MAX, ..of_groups(0, "other record of a group", &[GROUP], &[]) },
    Layout {
        topic: TRANSACTION_STATE,
        types: 0..=0,
        name: "transaction",
        key: &[("transactional_id", Text)],
        flexible_from: 1,
        value: &[
            ("producer_id", Int(8)),
            ("producer_epoch", Int(2)),
            ("timeout_ms", Int(4)),
            ("state", Name(&STATES)),
            ("partitions", List(&Object(&[("topic", Text), ("partitions", List(&Int(4)))]))),
            ("updated", Time),
            ("started", Time),
        ],
    },
    Layout {
        topic: SHARE_STATE,
        types: 0..=0,
        name: "share partition",
        key: &[GROUP, ("topic_id", Id), ("partition", Int(4))],
        flexible_from: 0,
        value: &[
            ("snapshot_epoch", Int(4)),
            ("state_epoch", Int(4)),
            ("leader_epoch", Int(4)),
            ("start_offset", Int(8)),
            ("created", Time),
            ("written", Time),
            (
                "records",
                List(&Object(&[
                    ("first", Int(8)),
                    ("last", Int(8)),
                    ("state", Name(&DELIVERIES)),
                    ("deliveries", Int(2)),
                ])),
            ),
        ],
    },
];

/// A record of an internal topic as JSON.
pub(super) struct InternalRecord {
    pub(super) name: &'static str,
    pub(super) key: String,
    /// `None` also if its format is not known.
    pub(super) value: Option<String>,
}

struct Reader<'a> {
    rest: &'a [u8],
    version: i16,
    is_flexible: bool,
    out: String,
}

/// Returns `None` for other topics, and for keys that are not known.
pub(super) fn decode(topic: &str, key: &[u8], value: Option<&[u8]>) -> Option<InternalRecord> {
    let mut of_key = Reader::new(key, i16::MAX)?;
    let layout =
        LAYOUTS.iter().find(|it| it.topic == topic && it.types.contains(&of_key.version))?;
    of_key.object(layout.key)?;

    let value = value.filter(|_| !layout.value.is_empty()).and_then(|bytes| {
        let mut reader = Reader::new(bytes, layout.flexible_from)?;
        reader.object(layout.value)?;
        (reader.rest.is_empty() && reader.version <= layout.flexible_from).then_some(reader.out)
    });
    Some(InternalRecord { name: layout.name, key: of_key.out, value })
}

impl<'a> Reader<'a> {
    fn new(bytes: &'a [u8], flexible_from: i16) -> Option<Reader<'a>> {
        let (version, rest) = bytes.split_first_chunk()?;
        let version = i16::from_be_bytes(*version);

        Some(Reader { rest, version, is_flexible: version >= flexible_from, out: String::new() })
    }

    fn object(&mut self, fields: &[Field]) -> Option<()> {
        let mut separator = '{';
        for (name, kind) in fields {
            if !matches!(kind, Kind::In(versions, _) if !versions.contains(&self.version)) {
                self.out += &format!("{separator}\"{name}\":");
                self.value(*kind)?;
                separator = ',';
            }
        }

        self.out.push('}');
        for _ in 0..if self.is_flexible { self.varint()? } else { 0 } {
            self.varint()?;
            let size = self.varint()?;
            self.take(size)?;
        }
        Some(())
    }

    fn value(&mut self, kind: Kind) -> Option<()> {
        let value: Value = match kind {
            _ if self.out.len() > DECODED_BYTES => return None,
            Kind::In(_, kind) => return self.value(*kind),
            Object(fields) => return self.object(fields),
            List(item) => return self.list(*item),
            Int(bytes) => self.int(bytes)?.into(),
            Name(names) => {
                let number = self.int(1)?;
                names.get(number as usize).map_or(number.into(), |name| (*name).into())
            }
            Time => {
                let at = Some(self.int(8)?).filter(|ms| *ms >= 0);
                at.and_then(|ms| Some(jiff::Timestamp::from_millisecond(ms).ok()?.to_string()))
                    .into()
            }
            Text => self.sized(2)?.map(String::from_utf8_lossy).into(),
            Bytes => self.sized(4)?.map(<[u8]>::len).into(),
            Id => TopicId(self.take(16)?.try_into().ok()?).to_string().into(),
        };

        self.out += &value.to_string();
        Some(())
    }

    fn list(&mut self, item: Kind) -> Option<()> {
        self.out.push('[');
        for at in 0..self.length(4)? {
            self.out.extend((at > 0).then_some(','));
            self.value(item)?;
        }

        self.out.push(']');
        Some(())
    }

    /// Reads a length, and so many bytes. A negative one stands for null.
    fn sized(&mut self, length_bytes: usize) -> Option<Option<&'a [u8]>> {
        match self.length(length_bytes)? {
            ..0 => Some(None),
            size => self.take(size).map(Some),
        }
    }

    fn length(&mut self, bytes: usize) -> Option<i64> {
        if self.is_flexible { Some(self.varint()? - 1) } else { self.int(bytes) }
    }

    fn int(&mut self, bytes: usize) -> Option<i64> {
        numbers::signed(self.take(bytes as i64)?)
    }

    fn varint(&mut self) -> Option<i64> {
        varint::take_u32(&mut self.rest).ok().map(i64::from)
    }

    fn take(&mut self, size: i64) -> Option<&'a [u8]> {
        self.rest.split_off(..usize::try_from(size).ok()?)
    }
}

#[test]
fn committed_offset_is_read_and_a_short_or_long_one_is_not() {
    let key = b"\0\x01\0\x01g\0\x01t\0\0\0\x02";
    let value = b"\0\x03\0\0\0\0\0\0\0\x07\xff\xff\xff\xff\0\0\0\0\0\0\0\0\x03\xe8";
    let read = |value: &[u8]| decode(GROUP_OFFSETS, key, Some(value)).unwrap();

    assert_eq!(read(value).key, r#"{"group":"g","topic":"t","partition":2}"#);
    assert_eq!(
        read(value).value.unwrap(),
        r#"{"offset":7,"leader_epoch":-1,"metadata":"","committed":"1970-01-01T00:00:01Z"}"#
    );
    assert!((0..value.len()).all(|length| read(&value[..length]).value.is_none()));
    assert!(read(&[&value[..], b"x"].concat()).value.is_none());
    assert!(decode("orders", key, None).is_none());
}
