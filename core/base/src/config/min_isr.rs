//! The rule of `min.insync.replicas`: how many replicas must be in sync before anything is
//! committed (KIP-966).

/// The `min.insync.replicas` that applies to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MinIsr(usize);

/// The error for acks=all when too few replicas are in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooFew {
    /// The number of in-sync replicas.
    pub in_sync: usize,
    /// The number that is required.
    pub needed: usize,
}

impl MinIsr {
    /// Creates the rule from a value of the config.
    pub fn new(replicas: usize) -> MinIsr {
        MinIsr(replicas)
    }

    /// Returns the rule for a partition that has eligible leader replicas besides `in_sync`
    /// replicas in its ISR. Until another replica joins the ISR, nothing may be committed: an
    /// eligible replica may still be elected, and it has only what was committed before it left the
    /// ISR.
    ///
    /// The active controller keeps replicas eligible by its own value, which may differ from the
    /// one in this broker's file, as during a rolling restart that changes it.
    pub fn with_eligible_leaders(self, in_sync: usize) -> MinIsr {
        MinIsr(self.0.max(in_sync + 1))
    }

    /// Checks whether a partition with this many replicas has enough of them in sync. The config
    /// counts as at least 1 and at most the number of replicas (Kafka:
    /// `Partition.effectiveMinIsr`).
    ///
    /// # Errors
    /// Too few replicas are in sync: nothing more is committed, and acks=all is refused.
    pub fn check(self, in_sync: usize, replicas: usize) -> Result<(), TooFew> {
        let needed = self.0.clamp(1, replicas.max(1));
        if in_sync < needed { Err(TooFew { in_sync, needed }) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::{MinIsr, TooFew};

    #[test]
    fn values_above_the_number_of_replicas_count_as_that_number() {
        assert_eq!(MinIsr::new(5).check(3, 3), Ok(()));
        assert_eq!(MinIsr::new(5).check(2, 3), Err(TooFew { in_sync: 2, needed: 3 }));
        assert_eq!(MinIsr::new(2).check(1, 3), Err(TooFew { in_sync: 1, needed: 2 }));
    }

    #[test]
    fn an_empty_isr_is_never_enough() {
        assert_eq!(MinIsr::new(0).check(0, 1), Err(TooFew { in_sync: 0, needed: 1 }));
    }

    #[test]
    fn eligible_leader_replicas_require_one_more_in_sync_replica() {
        assert_eq!(
            MinIsr::new(1).with_eligible_leaders(1).check(1, 3),
            Err(TooFew { in_sync: 1, needed: 2 })
        );
        assert_eq!(MinIsr::new(1).with_eligible_leaders(1).check(2, 3), Ok(()));
    }
}
