//! The counters that a broker reports as the config `quipu.traffic`. A Kafka client with the right
//! ACL can read them, so the console needs no HTTP endpoint for its charts.

use std::fmt;

use crate::histogram::Durations;

/// The traffic of a broker since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes read from clients.
    pub bytes_in: u64,
    /// Bytes written to clients.
    pub bytes_out: u64,
    /// The times until produce requests were answered, without their sum.
    pub produce: Durations,
}

impl Traffic {
    /// Reads the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Traffic> {
        let field = |name: &str| text.split(' ').find_map(|field| field.strip_prefix(name));
        let counts = field("produce=")?.split(',').map(|count| count.parse().ok());
        let up_to = counts.collect::<Option<Vec<u64>>>()?.try_into().ok()?;

        Some(Traffic {
            bytes_in: field("in=")?.parse().ok()?,
            bytes_out: field("out=")?.parse().ok()?,
            produce: Durations { up_to, sum_us: 0 },
        })
    }

    /// Returns the traffic after an earlier reading. `None` if the broker has restarted since.
    pub fn since(&self, earlier: &Traffic) -> Option<Traffic> {
        let mut produce = Durations::default();
        for (at, count) in produce.up_to.iter_mut().enumerate() {
            *count = self.produce.up_to[at].checked_sub(earlier.produce.up_to[at])?;
        }

        Some(Traffic {
            bytes_in: self.bytes_in.checked_sub(earlier.bytes_in)?,
            bytes_out: self.bytes_out.checked_sub(earlier.bytes_out)?,
            produce,
        })
    }

    /// Adds the traffic of another broker.
    pub fn add(&mut self, other: &Traffic) {
        self.bytes_in = self.bytes_in.saturating_add(other.bytes_in);
        self.bytes_out = self.bytes_out.saturating_add(other.bytes_out);
        for (count, more) in self.produce.up_to.iter_mut().zip(other.produce.up_to) {
            *count = count.saturating_add(more);
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.produce.up_to.map(|count| count.to_string()).join(",");
        write!(f, "in={} out={} produce={counts}", self.bytes_in, self.bytes_out)
    }
}

#[test]
fn traffic_is_read_back_and_a_restart_is_no_difference() {
    let mut later = Traffic { bytes_in: u64::MAX, bytes_out: 7, ..Traffic::default() };
    later.produce.up_to[3..].fill(2);

    assert_eq!(Traffic::parse(&later.to_string()), Some(later));
    assert_eq!(later.since(&Traffic::default()), Some(later));
    assert_eq!(Traffic::default().since(&later), None);
    assert_eq!(Traffic::parse("in=1 out=2 produce=3"), None);
}
