//! Judges the ids of a topic, by themselves or against those of another one.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;

/// The most examples of one kind.
const EXAMPLES: usize = 10;
/// An id counts as one more record for each so many bytes, since it may be a whole value.
const ID_BYTES: usize = 128;

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// The records of a topic.
#[derive(Default)]
pub(super) struct Records {
    /// The places of each id. Those in one partition ascend.
    by_id: BTreeMap<Box<str>, Vec<Place>>,
    without_id: Vec<Place>,
    /// Where open transactions begin, and how many offsets they hide.
    pub(super) hidden: Vec<(Place, u64)>,
    count: usize,
    /// The number of records, with long ids counted as several.
    pub(super) weight: usize,
}

/// A kind of finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Kind {
    /// Further records with the same id, beyond those of the input
    Duplicates,
    /// Numbers that are missing between the lowest and the highest one
    Gaps,
    /// Records of the input that are missing
    Lost,
    /// Records whose id the input does not have
    Unexpected,
    /// Records that come after a later one in their partition
    Reordered,
    /// Records that have no id
    WithoutId,
    /// Offsets that an open transaction keeps from being read
    Unread,
    /// Records whose ids cannot show a loss or an order, or a topic without records
    Unjudged,
}

/// The result of an audit.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) records: usize,
    pub(super) ids: usize,
    /// The kinds that could be judged.
    pub(super) judged: Vec<Kind>,
    pub(super) found: BTreeMap<Kind, Finding>,
}

#[derive(Default)]
pub(super) struct Finding {
    /// The number of records.
    pub(super) count: u64,
    pub(super) examples: Vec<String>,
}

/// The first record of an id, with its position in the sequence that it must keep the order of.
struct Ranked<'a, S> {
    place: Place,
    sequence: S,
    rank: u64,
    id: &'a str,
}

impl Records {
    pub(super) fn add(&mut self, id: Option<String>, place: Place) {
        self.count += 1;
        self.weight += 1 + id.as_ref().map_or(0, |id| id.len() / ID_BYTES);

        match id {
            Some(id) => {
                self.by_id.entry(id.into()).or_insert_with(|| Vec::with_capacity(1)).push(place)
            }
            None => self.without_id.push(place),
        }
    }
}

impl Findings {
    /// Judges a topic by itself. Ids that differ only in the number at their end are a sequence.
    pub(super) fn of(topic: &Records) -> Findings {
        let mut findings = Findings::begin(topic, &[Kind::Duplicates]);
        for (id, places) in &topic.by_id {
            findings.note_duplicates(id, places, 1);
        }

        let ranked = topic.by_id.iter().map(|(id, places)| {
            let (sequence, rank) = split_number(id)?;
            Some(Ranked { place: places[0], sequence, rank, id })
        });
        if let Some(mut ranked) = ranked.collect::<Option<Vec<_>>>() {
            findings.judged.extend([Kind::Gaps, Kind::Reordered]);
            findings.note_gaps(&mut ranked);
            findings.note_lone_ids(&ranked);
            findings.note_reordered(ranked);
        }

        for (id, places) in topic.by_id.iter().filter(|(id, _)| split_number(id).is_none()) {
            findings.note(Kind::Unjudged, places.len() as u64, || {
                format!("{id:?} does not end in a number")
            });
        }
        findings
    }

    /// Judges what a pipeline has written. Each partition of its input is a sequence.
    pub(super) fn against(output: &Records, input: &Records) -> Findings {
        let kinds = [Kind::Lost, Kind::Duplicates, Kind::Unexpected, Kind::Reordered];
        let mut findings = Findings::begin(output, &kinds);
        findings.note_unjudged(input, " of the input");

        for (id, read) in &input.by_id {
            let written = output.by_id.get(id).map_or(0, Vec::len);
            let lost = read.len().saturating_sub(written) as u64;
            findings.note(Kind::Lost, lost, || format!("{id:?}, from {} of the input", read[0]));

            // One of them may be lost and another doubled, and nothing tells their order.
            let repeated = if read.len() > 1 { read.len() as u64 } else { 0 };
            findings.note(Kind::Unjudged, repeated, || {
                format!("{id:?} is in the input {repeated} times")
            });
        }

        let mut ranked = Vec::new();
        for (id, written) in &output.by_id {
            let Some(read) = input.by_id.get(id) else {
                findings.note(Kind::Unexpected, written.len() as u64, || {
                    format!("{id:?} at {}", written[0])
                });
                continue;
            };

            findings.note_duplicates(id, written, read.len());
            if let [Place { partition, offset }] = read[..] {
                ranked.push(Ranked {
                    place: written[0],
                    sequence: partition,
                    rank: offset as u64,
                    id,
                });
            }
        }

        findings.note_reordered(ranked);
        findings
    }

    fn begin(topic: &Records, judged: &[Kind]) -> Findings {
        let judged = [judged, &[Kind::WithoutId, Kind::Unread, Kind::Unjudged]].concat();
        let mut findings = Findings {
            records: topic.count,
            ids: topic.by_id.len(),
            judged,
            found: BTreeMap::new(),
        };

        findings.note_unjudged(topic, "");
        findings.note(Kind::Unjudged, u64::from(topic.count == 0), || {
            "the topic has no records".into()
        });
        findings
    }

    fn note_unjudged(&mut self, topic: &Records, whose: &str) {
        for place in &topic.without_id {
            self.note(Kind::WithoutId, 1, || format!("{place}{whose}"));
        }
        for (place, offsets) in &topic.hidden {
            self.note(Kind::Unread, *offsets, || {
                format!("an open transaction begins at {place}{whose}")
            });
        }
    }

    fn note_duplicates(&mut self, id: &str, places: &[Place], expected: usize) {
        self.note(Kind::Duplicates, places.len().saturating_sub(expected) as u64, || {
            format!("{id:?} {} times, at {} and at {}", places.len(), places[0], places[expected])
        });
    }

    fn note_gaps(&mut self, ranked: &mut [Ranked<'_, &str>]) {
        ranked.sort_by_key(|it| (it.sequence, it.rank));

        for pair in ranked.windows(2).filter(|pair| pair[0].sequence == pair[1].sequence) {
            let missing = (pair[1].rank - pair[0].rank).saturating_sub(1);
            self.note(Kind::Gaps, missing, || {
                format!("{missing} between {:?} and {:?}", pair[0].id, pair[1].id)
            });
        }
    }

    /// An id that is alone in its sequence was compared with nothing. If most are, the number at
    /// their end is not their counter. `ranked` is ordered by sequence.
    fn note_lone_ids(&mut self, ranked: &[Ranked<'_, &str>]) {
        let sequences = ranked.chunk_by(|a, b| a.sequence == b.sequence);
        let lone: Vec<&str> = sequences.filter(|all| all.len() == 1).map(|all| all[0].id).collect();
        if lone.len() < 2 || lone.len() <= ranked.len() / 2 {
            return;
        }

        for id in lone {
            self.note(Kind::Unjudged, 1, || {
                format!("no other id differs from {id:?} only in the number at its end")
            });
        }
    }

    fn note_reordered<S: Ord + Copy>(&mut self, mut ranked: Vec<Ranked<'_, S>>) {
        ranked.sort_by_key(|it| it.place);
        let mut latest: BTreeMap<(i32, S), &Ranked<'_, S>> = BTreeMap::new();

        for record in &ranked {
            let before = latest.entry((record.place.partition, record.sequence)).or_insert(record);
            if record.rank < before.rank {
                self.note(Kind::Reordered, 1, || {
                    format!("{:?} at {}, after {:?}", record.id, record.place, before.id)
                });
            } else {
                *before = record;
            }
        }
    }

    fn note(&mut self, kind: Kind, records: u64, example: impl FnOnce() -> String) {
        if records == 0 {
            return;
        }

        let finding = self.found.entry(kind).or_default();
        finding.count = finding.count.saturating_add(records);
        if finding.examples.len() < EXAMPLES {
            finding.examples.push(example());
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}, offset {}", self.partition, self.offset)
    }
}

/// Splits an id into the number at its end and what is before that.
fn split_number(id: &str) -> Option<(&str, u64)> {
    let before = id.trim_end_matches(|c: char| c.is_ascii_digit());
    Some((before, id[before.len()..].parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::Kind::{Duplicates, Gaps, Lost, Reordered, Unexpected, Unjudged, WithoutId};
    use super::*;

    /// Returns a topic with the ids of each partition. `?` is a record without one.
    fn topic(partitions: &[&str]) -> Records {
        let mut records = Records::default();
        for (partition, ids) in (0..).zip(partitions) {
            for (offset, id) in (0..).zip(ids.split_whitespace()) {
                records.add((id != "?").then(|| id.into()), Place { partition, offset });
            }
        }
        records
    }

    fn counts(findings: &Findings) -> Vec<(Kind, u64)> {
        findings.found.iter().map(|(kind, finding)| (*kind, finding.count)).collect()
    }

    #[test]
    fn sequences_are_judged_each_by_itself() {
        let of = |partitions: &[&str]| counts(&Findings::of(&topic(partitions)));

        assert_eq!(of(&["a9 b1 a11", "a10 b2"]), []);
        assert_eq!(of(&["1 2 1 2 3"]), [(Duplicates, 2)]);
        assert_eq!(of(&["a1 a5 b7 ?"]), [(Gaps, 3), (WithoutId, 1)]);
        assert_eq!(of(&["1 3 2 4"]), [(Reordered, 1)]);
    }

    #[test]
    fn ids_without_numbers_have_no_gaps() {
        let findings = Findings::of(&topic(&["f1 f9 fa fa"]));

        assert_eq!(counts(&findings), [(Duplicates, 1), (Unjudged, 2)]);
        assert!(!findings.judged.contains(&Gaps));
    }

    #[test]
    fn counter_that_is_not_at_the_end_gets_no_verdict() {
        let of = |ids: &str| counts(&Findings::of(&topic(&[ids])));

        assert_eq!(of("1-v1 2-v1 9-v1 3-v1"), [(Unjudged, 4)]);
        assert_eq!(of("a1 a2 b1 c1"), []);
        assert_eq!(of("a1"), []);
    }

    #[test]
    fn pipeline_keeps_the_order_of_each_input_partition() {
        let input = topic(&["b a", "c"]);
        let of = |output: &str| counts(&Findings::against(&topic(&[output]), &input));

        assert_eq!(of("c b a"), []);
        assert_eq!(of("b c c x"), [(Duplicates, 1), (Lost, 1), (Unexpected, 1)]);
        assert_eq!(of("a b c"), [(Reordered, 1)]);
    }

    #[test]
    fn repeated_ids_and_empty_topics_get_no_verdict() {
        let against = Findings::against(&topic(&["b a b"]), &topic(&["a b", "b"]));

        assert_eq!(counts(&against), [(Unjudged, 2)]);
        assert_eq!(counts(&Findings::of(&topic(&[""]))), [(Unjudged, 1)]);
    }
}
