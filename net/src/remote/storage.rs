//! The object store of a node.

use std::fmt::Debug;

use quipu_base::config::remote::AccessKeys;
use quipu_storage::remote::store::ObjectStore;

/// An object store with threads of its own. A store that hangs must not take the threads that read
/// from disk.
pub trait RemoteStorage: ObjectStore + Debug + Send + Sync + 'static {
    /// Runs work that may block on the store. The node bounds how much runs at once.
    fn spawn(&self, work: Box<dyn FnOnce() + Send>);

    /// Uses the keys that an operator has set while the broker runs, if the store needs any.
    fn set_keys(&self, _keys: Option<AccessKeys>) {}
}
