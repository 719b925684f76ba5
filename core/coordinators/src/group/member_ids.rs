//! Unique member ids that need no random numbers.

use quipu_protocol::mix::mix;
use quipu_protocol::time::Instant;

/// The longest prefix of a member id. Longer ones are truncated, so that an id always fits into
/// Kafka's strings with 16-bit lengths.
const PREFIX_MAX: usize = 255;

/// The generator of member ids for one run of the broker.
#[derive(Debug)]
pub(crate) struct MemberIds {
    seed: u64,
    given: u64,
}

impl MemberIds {
    /// Creates the generator. `seed` must differ between runs, so the broker draws it when it
    /// starts.
    pub(crate) fn new(seed: u64) -> MemberIds {
        MemberIds { seed, given: 0 }
    }

    /// Returns the next id, `<prefix>-<128 bits formatted as a UUID>`, like Kafka's
    /// `ClassicGroup.generateMemberId`.
    pub(crate) fn next(&mut self, prefix: &str, now: Instant) -> String {
        self.given += 1;
        // The low half alone never repeats within a run: `mix` is a bijection, and the counter only
        // grows.
        let low = mix(self.seed.wrapping_add(self.given));
        let high = mix(self.seed ^ mix(self.given ^ mix(now.0)));
        let hex = format!("{high:016x}{low:016x}");
        let a = &hex[..8];
        let b = &hex[8..12];
        let c = &hex[12..16];
        let d = &hex[16..20];
        let e = &hex[20..];

        format!("{}-{a}-{b}-{c}-{d}-{e}", cut(prefix))
    }
}

/// Truncates a text to `PREFIX_MAX` bytes, at a character boundary.
fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(PREFIX_MAX)]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_id_is_given_out_twice_even_while_the_clock_stands_still() {
        let mut all = BTreeSet::new();
        for seed in [0, 1, 7, u64::MAX] {
            let mut ids = MemberIds::new(seed);
            for _ in 0..1000 {
                assert!(all.insert(ids.next("c", Instant(0))), "seed {seed}");
            }
        }
    }

    #[test]
    fn an_id_begins_with_the_client_and_looks_like_a_uuid() {
        let id = MemberIds::new(1).next("rdkafka", Instant(5));
        let tail = id.strip_prefix("rdkafka-").unwrap();
        let lengths: Vec<_> = tail.split('-').map(str::len).collect();
        assert_eq!(lengths, [8, 4, 4, 4, 12]);
    }

    #[test]
    fn a_huge_client_id_is_cut_at_a_whole_character() {
        let id = MemberIds::new(1).next(&"é".repeat(20_000), Instant(5));
        assert_eq!(id.len(), 254 + 37);
    }
}
