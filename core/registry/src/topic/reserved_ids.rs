//! The topic of ids: a copy of the highest id that was given out, which outlasts the schemas' topic.
//!
//! The transaction of a change also writes the copy, so its ids only grow. A lookup therefore needs
//! only the last committed record, and reads ever longer ends of the topic until it has one.

use bytes::Bytes;

use crate::records::NewRecord;
use crate::topic::calls::{self, Called, Failure, Step, Topic};
use crate::topic::fetching::{
    EARLIEST, LATEST, batches_of, fetch, fetched_part, list_offset, listed_offset, unreadable,
};

/// The key of all records. Their value is the id, as a decimal number.
const KEY: &[u8] = b"highest.id";
/// The number of offsets that are read first, and the factor by which each further try has more.
const TAIL: i64 = 16;

/// The result of a lookup.
#[derive(Clone, Copy)]
pub(super) struct Reserved {
    /// The highest id, or 0.
    pub(super) id: i32,
    /// The end of the topic.
    pub(super) end: i64,
}

/// What a lookup is asking for.
#[derive(Clone, Copy)]
pub(super) enum Lookup {
    End,
    Start { end: i64 },
    Records(Tail),
}

/// The offsets at the end of the topic that are being read.
#[derive(Clone, Copy)]
pub(super) struct Tail {
    /// The first offset of the topic.
    start: i64,
    from: i64,
    /// The next offset to read.
    position: i64,
    found: Reserved,
}

/// What follows a response.
pub(super) enum Progress {
    Next(Lookup),
    Found(Reserved),
}

/// Returns the record that reserves all ids up to this one.
pub(super) fn record(id: i32) -> NewRecord {
    (Bytes::from_static(KEY), Some(id.to_string().into()))
}

impl Lookup {
    /// Sends its request, and returns the tag.
    pub(super) fn ask(self, step: &mut Step<'_>) -> u64 {
        let leader = step.leader(Topic::Ids);
        let topic = step.name(Topic::Ids);

        match self {
            Lookup::End => step.call(leader, list_offset(topic, LATEST)),
            Lookup::Start { .. } => step.call(leader, list_offset(topic, EARLIEST)),
            Lookup::Records(tail) => step.call(leader, fetch(topic, tail.position)),
        }
    }

    /// Goes on with the response.
    pub(super) fn answered(self, step: &Step<'_>, called: Called) -> Result<Progress, Failure> {
        let doing = format!("read topic {}", step.name(Topic::Ids));
        let response = calls::response(called, &doing)?;

        match self {
            Lookup::End => {
                let end = listed_offset(&response, &doing)?;
                Ok(Progress::Next(Lookup::Start { end }))
            }
            Lookup::Start { end } => {
                let start = listed_offset(&response, &doing)?;
                Ok(Tail { start, from: end, position: end, found: Reserved { id: 0, end } }.next())
            }
            Lookup::Records(mut tail) => {
                let part = fetched_part(response, &doing)?;
                calls::check(part.error_code, &doing)?;
                let asked = tail.position;

                for batch in batches_of(part) {
                    let batch = batch.map_err(|why| unreadable(&doing, tail.position, &why))?;
                    let records = batch.committed.into_iter().flatten();
                    let ids =
                        records.filter_map(|it| str::from_utf8(&it.value?).ok()?.parse().ok());

                    tail.found.id = ids.fold(tail.found.id, i32::max);
                    tail.position = batch.header.next_offset().0;
                }

                if tail.position <= asked {
                    return Err(unreadable(&doing, asked, "its leader sends no records"));
                }
                Ok(tail.next())
            }
        }
    }
}

impl Tail {
    fn next(self) -> Progress {
        let end = self.found.end;
        if self.position < end {
            return Progress::Next(Lookup::Records(self));
        }
        if self.found.id > 0 || self.from <= self.start {
            return Progress::Found(self.found);
        }

        let length = (end - self.from).max(1).saturating_mul(TAIL);
        let from = self.start.max(end.saturating_sub(length));
        Progress::Next(Lookup::Records(Tail { from, position: from, ..self }))
    }
}
