//! The trace of a run: a hash of all events, and their descriptions if they are printed.

/// The events so far.
#[derive(Debug, Default)]
pub struct Trace {
    hash: u64,
    told: u64,
    aloud: bool,
}

impl Trace {
    /// Creates an empty trace. If `aloud` is set, events are printed to the standard output as they
    /// happen.
    pub fn new(aloud: bool) -> Trace {
        Trace { hash: 0xcbf2_9ce4_8422_2325, told: 0, aloud }
    }

    /// Adds an event to the hash, identified by these numbers.
    pub fn mark(&mut self, words: &[u64]) {
        self.told += 1;
        for word in words {
            self.hash = (self.hash ^ word).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23);
        }
    }

    /// Adds an event with a description, which is built only if it is printed.
    pub fn say(&mut self, at: u64, words: impl FnOnce() -> String) {
        self.mark(&[at]);
        if self.aloud {
            println!("{:>12.6} s  {}", at as f64 / 1e6, words());
        }
    }

    /// Prints a detail of the last event.
    pub fn add(&self, words: impl FnOnce() -> String) {
        if self.aloud {
            println!("{:>15}{}", "", words());
        }
    }

    /// Returns whether events are printed.
    pub fn is_aloud(&self) -> bool {
        self.aloud
    }

    /// Returns the hash of all events so far.
    pub fn hash(&self) -> u64 {
        self.hash ^ self.told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_traces_have_different_hashes() {
        let hash = |events: &[u64]| {
            let mut trace = Trace::new(false);
            events.iter().for_each(|e| trace.mark(&[*e]));
            trace.hash()
        };
        assert_eq!(hash(&[1, 2]), hash(&[1, 2]));
        assert_ne!(hash(&[1, 2]), hash(&[2, 1]));
        assert_ne!(hash(&[1, 2]), hash(&[1, 2, 0]));
    }
}
