//! Who owns a prefix. The first cluster claims it, and each take-over begins a new generation.

use bytes::Bytes;
use quipu_protocol::ids::{Offset, TopicId};
use serde::{Deserialize, Serialize};

use crate::migrate;
use crate::remote::keys::{ManifestId, Named, OWNERS, Owner};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// The first line of an owner's object. The second line has the store id, and the third the token of
/// the take-over, which means nothing in the first generation.
const FORMAT: &str = "quipu remote storage 2";
/// The object with which conditional puts are tried.
const PROBE: &str = "owners/probe";
/// The most keys that one listing asks for. It is also the most take-overs of one prefix.
pub(super) const PAGE_KEYS: usize = 1000;

/// A cluster's claim to a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The cluster.
    pub owner: Owner,
    /// Whether the cluster's objects are in some store. An empty prefix is then the wrong one.
    pub has_objects: bool,
    /// The newest manifest that the cluster knows to be stored.
    pub manifest: Option<ManifestId>,
    /// Whether a prefix without that manifest or a later one is an outdated copy of the store.
    pub needs_manifest: bool,
}

/// The wish to own a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeOver {
    /// A random number, by which a repeated attempt recognizes its own object.
    pub token: u64,
    /// Whether an operator has asked for it, and the owner has not shown itself alive since. Only then
    /// is it carried out.
    pub is_ordered: bool,
}

impl Claim {
    /// Checks that the prefix belongs to this cluster, and claims one that belongs to none. Returns
    /// the newest manifest of its generation.
    ///
    /// # Errors
    /// [`RemoteError::NotOwner`] if it does not, or the store has failed.
    pub fn check(&self, store: &dyn ObjectStore) -> RemoteResult<Option<ManifestId>> {
        self.check_owner(store)?;

        let newest = self.newest_manifest(store)?;
        if self.needs_manifest && newest < self.manifest {
            return refuse(
                "this broker's store is an outdated copy of the cluster's; give it the \
                 quipu.remote.storage.url and the endpoint of the other brokers",
            );
        }
        Ok(newest)
    }

    /// Returns the owner that this cluster would take the prefix from. A cluster without objects may
    /// have no prefix yet.
    pub(super) fn rival(&self, store: &dyn ObjectStore) -> RemoteResult<(Owner, Option<u64>)> {
        if !self.has_objects && current(store)?.is_none() {
            self.check_owner(store)?;
        }

        match current_with_token(store)? {
            Some((owner, _)) if owner.id != self.owner.id => refuse(OF_ANOTHER_CLUSTER),
            Some(found @ (owner, _)) if owner.generation >= self.owner.generation => Ok(found),
            _ => refuse(LACKS_OBJECTS),
        }
    }

    fn check_owner(&self, store: &dyn ObjectStore) -> RemoteResult<()> {
        let wanted = [(self.owner.key(), None), (self.owner.successor().key(), None)];
        let mut found = store.get_all(&wanted).into_iter().map(if_there);
        let own = found.next().expect("a result for each key")?;
        let successor = found.next().expect("a result for each key")?;

        let own = match own {
            Some(own) => own,
            None if successor.is_some() => return refuse(TAKEN_OVER),
            None if self.has_objects => {
                let is_own = self.newest_manifest(store)?.is_some();
                return refuse(if is_own { LACKS_OWNER } else { LACKS_OBJECTS });
            }
            None => put_once(store, self.owner, encode(self.owner.id, 0))?,
        };

        if read(&own).is_none_or(|(id, _)| id != self.owner.id) {
            refuse(OF_ANOTHER_CLUSTER)
        } else if successor.is_some() {
            refuse(TAKEN_OVER)
        } else {
            Ok(())
        }
    }

    fn newest_manifest(&self, store: &dyn ObjectStore) -> RemoteResult<Option<ManifestId>> {
        let generation = self.owner.generation;
        let number = Offset(self.manifest.map_or(0, |known| known.number.0 - 1).max(0));
        let after = self.owner.manifest_key(ManifestId { generation, number, stamp: None });

        let keys = store.list(&self.owner.manifests(), Some(&after), PAGE_KEYS)?;
        let ids = keys.iter().filter_map(|key| match self.owner.parse(key)? {
            Named::Manifest(id) => Some(id).filter(|id| id.generation == generation),
            _ => None,
        });
        Ok(ids.max())
    }
}

const LACKS_OBJECTS: &str = "the prefix lacks the objects of this cluster; check \
    quipu.remote.storage.url and its mount, or copy all objects from the former place";
const LACKS_OWNER: &str = "the prefix has lost the object that names its owner; check the lifecycle \
    rules of the bucket, and run `quipu bucket take-over`";
const OF_ANOTHER_CLUSTER: &str = "the prefix belongs to another cluster; give this one its own \
    quipu.remote.storage.url, or get the other's records with `quipu restore`";
const TAKEN_OVER: &str = "a restored or copied cluster has taken the prefix over; move the clients \
    there and stop this cluster, or take it back with `quipu bucket take-over`";

/// Returns the current owner of a prefix, if it has one.
///
/// # Errors
/// Its object is damaged or has a newer format, or the store has failed.
pub fn current(store: &dyn ObjectStore) -> RemoteResult<Option<Owner>> {
    Ok(current_with_token(store)?.map(|(owner, _)| owner))
}

/// Fences an owner, and returns the new one. An attempt with the same token may be repeated.
pub(super) fn fence(store: &dyn ObjectStore, owner: Owner, token: u64) -> RemoteResult<Owner> {
    let successor = owner.successor();
    let contents = encode(successor.id, token);

    match put_once(store, successor, contents.clone())? == contents {
        true => Ok(successor),
        false => refuse("another cluster has just taken the prefix over; use it, or try again"),
    }
}

/// Returns the current owner, with the token of the take-over that has made it.
///
/// # Errors
/// As for [`current`].
pub fn current_with_token(store: &dyn ObjectStore) -> RemoteResult<Option<(Owner, Option<u64>)>> {
    let keys = store.list(OWNERS, None, PAGE_KEYS)?;
    let generations = keys.iter().filter_map(|key| key.rsplit_once('/')?.1.parse().ok());
    let Some(generation) = generations.max() else {
        return Ok(by_manifests(store)?.map(|owner| (owner, None)));
    };

    let key = Owner { id: TopicId::ZERO, generation }.key();
    match read(&store.get(&key, None)?) {
        Some((id, token)) => {
            Ok(Some((Owner { id, generation }, (generation > 0).then_some(token))))
        }
        None => Err(RemoteError::damaged(&key, format!("it is no \"{FORMAT}\""))),
    }
}

/// Returns the owner of a prefix that has lost its owners' objects, but not its manifests.
fn by_manifests(store: &dyn ObjectStore) -> RemoteResult<Option<Owner>> {
    let owner_of = |key: &String| {
        let owner = Owner { id: TopicId::parse(key.split_once('/')?.0)?, generation: 0 };

        match owner.parse(key)? {
            Named::Manifest(ManifestId { generation, .. }) => Some(Owner { generation, ..owner }),
            _ => None,
        }
    };

    Ok(store.list("", None, PAGE_KEYS)?.iter().filter_map(owner_of).max_by_key(|it| it.generation))
}

fn encode(id: TopicId, token: u64) -> Bytes {
    format!("{FORMAT}\n{id}\n{token}\n").into()
}

/// Returns the store id and the token in an owner's object.
fn read(object: &[u8]) -> Option<(TopicId, u64)> {
    let text = migrate::owner(std::str::from_utf8(object).ok()?);

    match text.strip_prefix(FORMAT)?.split_whitespace().collect::<Vec<_>>()[..] {
        [id, token] => Some((TopicId::parse(id)?, token.parse().ok()?)),
        _ => None,
    }
}

/// Stores an owner's object unless there is one, and returns what the store then has. The answer to
/// the put does not count: a repeated request may have met its own first attempt.
fn put_once(store: &dyn ObjectStore, owner: Owner, contents: Bytes) -> RemoteResult<Bytes> {
    let probe = || store.put_if_absent(PROBE, Bytes::from_static(b"conditional puts work\n"));

    if probe()? && probe()? {
        return refuse(
            "the store ignores If-None-Match, so two clusters could own one prefix and delete each \
             other's records; use a server that has conditional puts",
        );
    }

    store.put_if_absent(&owner.key(), contents)?;
    store.get(&owner.key(), None)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_an_owner_have_these_bytes() {
        let id = TopicId([7; 16]);
        let second = "quipu remote storage 2\nBwcHBwcHBwcHBwcHBwcHBw\n12\n";

        assert_eq!(encode(id, 12), second);
        assert_eq!(read(second.as_bytes()), Some((id, 12)));
        assert_eq!(read(b"quipu remote storage 1\nBwcHBwcHBwcHBwcHBwcHBw\n"), Some((id, 0)));

        for first_line in ["quipu remote storage 1", "quipu remote storage 3"] {
            assert_eq!(read(second.replace(FORMAT, first_line).as_bytes()), None);
        }
    }
}
