//! The only source of randomness in a simulated world. A seed gives the same numbers on every
//! machine and in every version.

use rand::{Rng as _, SeedableRng};
use rand_xoshiro::SplitMix64;

/// A sequence of numbers drawn from a seed.
#[derive(Clone, Debug)]
pub struct Rng(SplitMix64);

impl Rng {
    /// Creates the sequence of this seed.
    pub fn new(seed: u64) -> Rng {
        Rng(SplitMix64::seed_from_u64(seed))
    }

    /// Returns the next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number below `n`, or 0 if `n` is 0.
    ///
    /// This is a plain remainder, since `rand` may change how it draws from a range, and the same
    /// seed would then give other numbers.
    pub fn below(&mut self, n: u64) -> u64 {
        if n == 0 { 0 } else { self.bits() % n }
    }

    /// Returns one of the values.
    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u64) as usize]
    }

    /// Returns true `chance` times in a hundred.
    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_gives_the_same_numbers() {
        let mut rng = Rng::new(0);
        assert_eq!(rng.bits(), 0xe220_a839_7b1d_cdaf, "SplitMix64's published first value");
        assert_eq!(rng.below(1_000), 0x6e78_9e6a_a1b9_65f4 % 1_000);
        assert_ne!(Rng::new(1).bits(), Rng::new(2).bits());
    }
}
