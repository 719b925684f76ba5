//! Pseudo-random choices that depend only on the seed, and the back-off between retries.

/// Returns a pseudo-random number for the `n`th choice of a kind (the finaliser of splitmix64).
pub(crate) fn draw(seed: u64, kind: u64, n: u64) -> u64 {
    let mut z =
        seed ^ kind.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ n.wrapping_mul(0xd1b5_4a32_d192_ed03);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Exponential back-off with jitter, like Kafka's `ExponentialBackoff`. The wait doubles from
/// `first_ms` to `most_ms` and varies by up to 20% either way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    /// The first wait in milliseconds.
    pub(crate) first_ms: i64,
    /// The longest wait in milliseconds, without jitter.
    pub(crate) most_ms: i64,
    /// The seed of the jitter.
    pub(crate) seed: u64,
}

impl Backoff {
    /// Returns the wait before retry number `attempt`, counted from 0, in milliseconds.
    pub(crate) fn wait_ms(&self, attempt: u32) -> i64 {
        let doubled =
            self.first_ms.saturating_mul(1i64 << attempt.min(20)).min(self.most_ms).max(1);
        let jitter = (draw(self.seed, 1, u64::from(attempt)) % 401) as i64 - 200;
        (doubled + doubled.saturating_mul(jitter) / 1000).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_backoff_doubles_up_to_its_maximum() {
        let backoff = Backoff { first_ms: 100, most_ms: 1000, seed: 7 };
        for (attempt, mean) in [(0, 100), (1, 200), (2, 400), (3, 800), (4, 1000), (40, 1000)] {
            let wait = backoff.wait_ms(attempt);
            assert!(
                (mean * 8 / 10..=mean * 12 / 10).contains(&wait),
                "attempt {attempt} waits {wait} ms"
            );
        }
    }

    #[test]
    fn same_seed_gives_the_same_random_numbers() {
        assert_eq!(draw(1, 2, 3), draw(1, 2, 3));
        assert_ne!(draw(1, 2, 3), draw(1, 2, 4));
        assert_ne!(draw(1, 2, 3), draw(2, 2, 3));
    }
}
