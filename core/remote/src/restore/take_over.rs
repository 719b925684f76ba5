//! The take-over with which a restore begins, if the new cluster goes on in the old one's prefix.

use quipu_protocol::time::Instant;
use quipu_storage::remote::owner;
use quipu_storage::remote::sign_of_life::{Attempt, OwnerWatch, try_take_over};
use quipu_storage::remote::store::ObjectStore;

use crate::restore::choice;
use crate::restore::error::RestoreError;
use crate::restore::options::RestoreOptions;

/// A take-over that waits for the owner's sign of life to become stale.
#[derive(Debug)]
pub struct PendingTakeOver {
    token: u64,
    watch: OwnerWatch,
}

impl PendingTakeOver {
    /// Checks that the store has a manifest for these options, since wrong ones must fence nobody.
    ///
    /// # Errors
    /// It has none, or has failed.
    pub fn begin(store: &dyn ObjectStore, options: &RestoreOptions) -> Result<Self, RestoreError> {
        let owner = owner::current(store)?.ok_or(RestoreError::NoCluster)?;
        choice::choose(store, owner, options)?;

        Ok(PendingTakeOver { token: options.token, watch: OwnerWatch::default() })
    }

    /// Looks at the owner, and fences it once its sign is stale. Until then, returns the lifetime of
    /// that sign in milliseconds, and is to be called again after a pause.
    ///
    /// # Errors
    /// The owner is alive, another take-over was faster, or the store has failed.
    pub fn advance(
        &mut self,
        store: &dyn ObjectStore,
        clock: impl Fn() -> Instant,
    ) -> Result<Option<i64>, RestoreError> {
        let watched = self.watch.watched(clock());
        let owner = owner::current(store)?.ok_or(RestoreError::NoCluster)?;
        let Attempt::Saw(sign) = try_take_over(store, owner, watched, self.token)? else {
            return Ok(None);
        };

        self.watch.note(sign, clock());
        match self.watch.has_seen_life() {
            true => Err(RestoreError::OwnerIsAlive),
            false => Ok(Some(sign.lifetime_ms)),
        }
    }
}
