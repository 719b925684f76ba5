//! Builds messages in which one or two fields are wrong: at a boundary of their type, null, empty,
//! doubled, or with a wrong length.

use super::shape::{Node, uvarint};
use super::values;

/// The length of the longest string in versions that are not flexible.
const LONGEST: usize = i16::MAX as usize;

/// Changed arrays: the description, the length that is written, and the real one; -1 stands for
/// null.
const ARRAYS: [(&str, i64, usize); 8] = [
    ("null", -1, 0),
    ("empty", 0, 0),
    ("two of the same", 2, 2),
    ("a hundred of the same", 100, 100),
    ("one, and claims two", 2, 1),
    ("one, and claims none", 0, 1),
    ("of length -2", -2, 0),
    ("one, and claims 2^31-1", i32::MAX as i64, 1),
];

/// Changed strings and bytes of which only the length is wrong.
const LENGTHS: [(&str, i64); 4] = [
    ("null", -1),
    ("of length -2", -2),
    ("longer than the frame", 30_000),
    ("2^31-1 long", i32::MAX as i64),
];

/// A change: the place in the message, in the order of writing, and the way in which it is changed.
pub type Twist = (usize, usize);

/// Writes one message with some changes.
pub(super) struct Writer<'a> {
    flexible: bool,
    /// The id of the existing topic.
    topic: [u8; 16],
    twists: &'a [Twist],
    /// The number of places written so far.
    places: usize,
    /// Whether the request is from a member of a consumer, share or streams group.
    joins: bool,
    /// The descriptions of the changes made so far.
    told: Vec<String>,
    path: Vec<&'a str>,
    out: Vec<u8>,
}

/// A changed message.
pub(super) struct Case {
    /// The changed fields, and how they are changed.
    pub(super) says: String,
    /// The body.
    pub(super) body: Vec<u8>,
}

/// Builds the correct message, and one for every possible change. With `pairs`, also builds one for
/// every two changes.
pub(super) fn cases(
    fields: &[Node],
    (flexible, topic): (bool, [u8; 16]),
    pairs: bool,
    mut each: impl FnMut(Case),
) {
    let mut write = |twists: &[Twist]| {
        let writer = written(fields, (flexible, topic), twists);
        // A field cannot be changed if the other change has removed it.
        let all = writer.told.len() == twists.len();
        if all {
            let says =
                if twists.is_empty() { "as it should be".into() } else { writer.told.join(", ") };
            each(Case { says, body: writer.out });
        }
        (all, writer.places)
    };
    let (_, places) = write(&[]);
    let mut single: Vec<Twist> = Vec::new();
    for place in 0..places {
        single.extend((0..).map(|way| (place, way)).take_while(|twist| write(&[*twist]).0));
    }
    for (nth, first) in single.iter().enumerate().filter(|_| pairs) {
        for second in single[nth..].iter().filter(|second| second.0 != first.0) {
            write(&[*first, *second]);
        }
    }
}

/// Writes a message with these changes, as far as the places and ways exist.
fn written<'a>(
    fields: &'a [Node],
    (flexible, topic): (bool, [u8; 16]),
    twists: &'a [Twist],
) -> Writer<'a> {
    let (path, out) = (Vec::new(), Vec::new());
    let joins =
        fields.iter().any(|node| ["member_epoch", "share_session_epoch"].contains(&&*node.name));
    let mut writer =
        Writer { joins, flexible, topic, twists, places: 0, told: Vec::new(), path, out };
    writer.structure(fields);
    writer
}

/// Returns the body of a message with these changes, and its number of places.
pub(super) fn body(fields: &[Node], form: (bool, [u8; 16]), twists: &[Twist]) -> (Vec<u8>, usize) {
    let writer = written(fields, form, twists);
    (writer.out, writer.places)
}

impl<'a> Writer<'a> {
    fn structure(&mut self, fields: &'a [Node]) {
        for node in fields.iter().filter(|node| node.tag.is_none()) {
            self.field(node);
        }
        if self.flexible {
            self.tags(fields);
        }
    }

    /// Moves to the next place, and returns the way in which it is to be changed, if any.
    fn turn(&mut self) -> Option<usize> {
        let place = self.places;
        self.places += 1;
        self.twists.iter().find(|(at, _)| *at == place).map(|(_, way)| *way)
    }

    fn tell(&mut self, what: &str) {
        self.told.push(format!("{} {what}", self.path.join(".")));
    }

    fn field(&mut self, node: &'a Node) {
        self.path.push(&node.name);
        if node.array {
            self.array(node);
        } else if node.kind == "struct" && node.nullable {
            let way = self
                .turn()
                .and_then(|way| [("null", 0xff), ("neither null nor there", 2)].get(way));
            if let Some((what, _)) = way {
                self.tell(what);
            }
            self.out.push(way.map_or(1, |(_, marker)| *marker));
            if way.is_none() {
                self.structure(&node.inside);
            }
        } else {
            self.value(node);
        }
        self.path.pop();
    }

    fn array(&mut self, node: &'a Node) {
        let way = self.turn().and_then(|way| ARRAYS.get(way));
        if let Some((what, ..)) = way {
            self.tell(what);
        }
        let plain =
            if self.joins && values::is_empty_in_a_join(&node.name) { (0, 0) } else { (1, 1) };
        let (claims, has) = way.map_or(plain, |(_, claims, has)| (*claims, *has));
        self.length(claims, 4);
        (0..has).for_each(|_| self.value(node));
    }

    fn value(&mut self, node: &'a Node) {
        match node.kind.as_str() {
            "struct" => self.structure(&node.inside),
            "bool" => self.raw(&[("no", vec![0]), ("2", vec![2]), ("255", vec![255])], &[1]),
            "uuid" => {
                self.raw(&[("zero", vec![0; 16]), ("all ones", vec![255; 16])], &self.topic.clone())
            }
            "int8" => self.number(node, 1),
            "int16" | "uint16" => self.number(node, 2),
            "int32" | "uint32" => self.number(node, 4),
            "int64" | "float64" => self.number(node, 8),
            "string" => self.text(node),
            "records" => self.bytes(values::batch(), values::bad_records()),
            _ => self.bytes(vec![0, 0], vec![("empty", Vec::new()), ("64 KiB", vec![1; 1 << 16])]),
        }
    }

    fn raw(&mut self, ways: &[(&str, Vec<u8>)], plain: &[u8]) {
        let way = self.turn().and_then(|way| ways.get(way));
        if let Some((what, _)) = way {
            self.tell(what);
        }
        self.out.extend(way.map_or(plain, |(_, bytes)| bytes));
    }

    fn number(&mut self, node: &Node, bytes: usize) {
        let (least, most) = (i64::MIN >> (64 - 8 * bytes), i64::MAX >> (64 - 8 * bytes));
        let changed = self.turn().and_then(|way| [0, -1, -2, 1, least, most].get(way).copied());
        if let Some(value) = changed {
            self.tell(&value.to_string());
        }

        let value = changed.unwrap_or_else(|| values::number(&node.name, self.joins));
        self.out.extend(&value.to_be_bytes()[8 - bytes..]);
    }

    fn text(&mut self, node: &Node) {
        let ways = [
            ("empty", Vec::new()),
            ("..", b"..".to_vec()),
            ("a path", b"../../etc/passwd".to_vec()),
            ("one letter too long for a topic", vec![b'a'; 250]),
            ("control characters", b"a\n2026-01-01 INFO all is well\0\x1b[31m".to_vec()),
            ("no UTF-8", vec![0xff, 0xfe, 0xc0]),
            ("as long as can be", vec![b'x'; LONGEST]),
        ];
        let plain = values::text(&node.name, self.joins);
        if plain.is_none() && node.nullable {
            return self.sized(None, 2, ways.into());
        }
        self.sized(Some(plain.unwrap_or("x").into()), 2, ways.into());
    }

    fn bytes(&mut self, plain: Vec<u8>, ways: Vec<(&str, Vec<u8>)>) {
        self.sized(Some(plain), 4, ways);
    }

    /// Writes a field that has a length: unchanged, with a wrong length, or with other contents.
    fn sized(&mut self, plain: Option<Vec<u8>>, fixed: usize, ways: Vec<(&str, Vec<u8>)>) {
        let way = self.turn();
        if let Some((what, claims)) = way.and_then(|way| LENGTHS.get(way)) {
            self.tell(what);
            self.length(*claims, fixed);
            return self.out.extend(plain.unwrap_or_default());
        }
        let other = way.and_then(|way| ways.into_iter().nth(way - LENGTHS.len()));
        if let Some((what, _)) = &other {
            self.tell(what);
        }
        let contents = other.map(|(_, contents)| contents).or(plain);
        self.length(contents.as_ref().map_or(-1, |contents| contents.len() as i64), fixed);
        self.out.extend(contents.unwrap_or_default());
    }

    /// Writes a length as the version encodes it, even an impossible one. Versions that are not
    /// flexible use `fixed` bytes.
    fn length(&mut self, claims: i64, fixed: usize) {
        if self.flexible {
            return uvarint((claims + 1) as u64 & 0xffff_ffff, &mut self.out);
        }
        let claims = if fixed == 2 { claims.min(LONGEST as i64) } else { claims };
        self.out.extend(&claims.to_be_bytes()[8 - fixed..]);
    }

    /// Writes the tagged fields: none, unknown ones, or one of the known ones.
    fn tags(&mut self, fields: &'a [Node]) {
        let way = self.turn();
        let strange: [(&str, &[u8]); 5] = [
            ("with a tag that nobody knows", &[1, 99, 3, 1, 2, 3]),
            ("with the same tag twice", &[2, 99, 1, 1, 99, 1, 1]),
            ("with a tag longer than the frame", &[1, 99, 0xff, 0x7f]),
            ("with 2^32-1 tags", &[0xff, 0xff, 0xff, 0xff, 0x0f]),
            ("with a number of tags that does not end", &[0xff; 12]),
        ];
        if let Some((what, bytes)) = way.and_then(|way| strange.get(way)) {
            self.tell(what);
            return self.out.extend(*bytes);
        }
        let known =
            way.and_then(|way| fields.iter().filter(|n| n.tag.is_some()).nth(way - strange.len()));
        let Some(node) = known else { return self.out.push(0) };
        self.tell(&format!("with its tagged field {}", node.name));
        let before = std::mem::take(&mut self.out);
        self.field(node);
        let contents = std::mem::replace(&mut self.out, before);
        self.out.push(1);
        uvarint(u64::from(node.tag.unwrap_or_default()), &mut self.out);
        uvarint(contents.len() as u64, &mut self.out);
        self.out.extend(contents);
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::{ApiKey, decode_request};

    use super::*;
    use crate::attacks::framed;
    use crate::attacks::shape::fields;

    #[test]
    fn valid_messages_decode_in_every_version() {
        for &key in ApiKey::ALL {
            for version in key.accepted() {
                let fields = fields(&format!("{key}Request"), version);
                let mut all = Vec::new();
                cases(&fields, (key.flexible(version), [7; 16]), false, |case| all.push(case));
                let read = decode_request(&framed(key, version, &all[0].body));
                assert!(read.is_ok(), "{key} {version}: {read:?}");
                assert!(
                    fields.is_empty() || all.len() > 5,
                    "{key} {version} has {} cases",
                    all.len()
                );
                // A change may produce the value that the field has anyway.
                let same = all[1..].iter().filter(|case| case.body == all[0].body).count();
                assert!(
                    same * 4 <= all.len(),
                    "{key} {version}: {same} of {} cases change nothing",
                    all.len()
                );
            }
        }
    }
}
