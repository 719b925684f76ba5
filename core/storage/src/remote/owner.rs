//! Who owns a prefix. The first cluster claims it, and a restore may take it over.

use bytes::Bytes;
use quipu_protocol::ids::TopicId;

use crate::remote::keys::{OWNERS, Owner};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// The first line of an owner's object. The second has the store id.
const FORMAT: &str = "quipu remote storage 1";
/// The most take-overs of one prefix.
const MOST_GENERATIONS: usize = 1000;

/// A cluster's claim to a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The cluster.
    pub owner: Owner,
    /// Whether the metadata names any object. An empty prefix is then the wrong one.
    pub has_objects: bool,
}

impl Claim {
    /// Checks that the prefix belongs to this cluster, and claims one that belongs to none.
    ///
    /// # Errors
    /// [`RemoteError::NotOwner`] if it does not, or the store has failed.
    pub fn check(&self, store: &dyn ObjectStore) -> RemoteResult<()> {
        let wanted = [(self.owner.key(), None), (self.owner.successor().key(), None)];
        let mut found = store.get_all(&wanted).into_iter().map(if_there);
        let own = found.next().expect("a result for each key")?;
        let successor = found.next().expect("a result for each key")?;

        let own = match own {
            Some(own) => own,
            None if self.has_objects || successor.is_some() => {
                return refuse(
                    "the prefix lacks the objects of this cluster; check quipu.remote.storage.url \
                     and its mount, or copy all objects from the former place",
                );
            }
            None => {
                store.put_if_absent(&self.owner.key(), contents(self.owner))?;
                store.get(&self.owner.key(), None)?
            }
        };

        if own != contents(self.owner) {
            refuse(
                "the prefix belongs to another cluster; give this one its own \
                 quipu.remote.storage.url, or get the other's records with `quipu restore`",
            )
        } else if successor.is_some() {
            refuse(
                "a restored cluster has taken the prefix over, and deletes what it does not need; \
                 move the clients there, and stop this cluster",
            )
        } else {
            Ok(())
        }
    }
}

/// Returns the current owner of a prefix, if it has one.
///
/// # Errors
/// Its object is damaged or has a newer format, or the store has failed.
pub fn current(store: &dyn ObjectStore) -> RemoteResult<Option<Owner>> {
    let keys = store.list(OWNERS, None, MOST_GENERATIONS)?;
    let generations = keys.iter().filter_map(|key| key.rsplit_once('/')?.1.parse().ok());
    let Some(generation) = generations.max() else { return Ok(None) };

    let key = Owner { id: TopicId::ZERO, generation }.key();
    let bytes = store.get(&key, None)?;
    let text = std::str::from_utf8(&bytes).ok().and_then(|text| text.strip_prefix(FORMAT));

    match text.and_then(|text| TopicId::parse(text.trim())) {
        Some(id) => Ok(Some(Owner { id, generation })),
        None => Err(RemoteError::damaged(&key, format!("it does not begin with \"{FORMAT}\""))),
    }
}

/// Fences the owner of a prefix, and returns the new one.
///
/// # Errors
/// Another restore was faster, or the store has failed.
pub fn take_over(store: &dyn ObjectStore, owner: Owner) -> RemoteResult<Owner> {
    let successor = owner.successor();

    if store.put_if_absent(&successor.key(), contents(successor))? {
        Ok(successor)
    } else {
        refuse("another restore has just taken the prefix over; use its cluster, or try again")
    }
}

fn contents(owner: Owner) -> Bytes {
    format!("{FORMAT}\n{}\n", owner.id).into()
}

fn if_there(result: RemoteResult<Bytes>) -> RemoteResult<Option<Bytes>> {
    match result {
        Err(RemoteError::Missing(_)) => Ok(None),
        other => other.map(Some),
    }
}

fn refuse<T>(why: &str) -> RemoteResult<T> {
    Err(RemoteError::NotOwner(why.to_owned()))
}
