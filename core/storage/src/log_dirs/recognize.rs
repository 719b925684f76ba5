//! Recognizing the listed directories by their identities: which are known, new or offline. Nothing
//! is written here.
//!
//! A known directory that cannot be used goes offline, and the broker starts without it. The same
//! trouble in a new one is a mistake in the configs, and refuses the start.

use quipu_protocol::ids::base64;

use crate::error::{LogDirsRefusal, StorageError};
use crate::files::placements::KnownDir;
use crate::ops::Identity;

/// What a listed directory holds.
pub(super) struct Probe {
    pub(super) path: String,
    /// Its identity, `None` if it has none, or why it cannot be read.
    pub(super) identity: Result<Option<Identity>, String>,
}

/// What a start does with a listed directory after the first one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It is opened, and has this id.
    Open([u8; 16]),
    /// It is created.
    Create,
    /// It stands for the known directory with this id, which cannot be used for this reason.
    Offline([u8; 16], String),
}

/// Checks that the first directory is the one with the metadata. Returns the identity of another
/// directory if the first one is empty because it was replaced.
pub(super) fn check_first<'a>(
    first: Option<&Identity>,
    others: &'a [Probe],
    replaced: &[String],
) -> Result<Option<&'a Identity>, StorageError> {
    if first.is_some_and(|first| first.metadata_directory_id.is_some()) {
        return Err(LogDirsRefusal::NotFirst.into());
    }

    let mut survivor = None;
    for (path, identity) in others.iter().filter_map(Probe::identified) {
        let Some(former) = &identity.metadata_directory_id else {
            return Err(LogDirsRefusal::HasMetadata { path: path.to_string() }.into());
        };
        survivor = survivor.or(Some((path, identity, base64::encode16(former))));
    }

    match survivor.filter(|_| first.is_none()) {
        None => Ok(None),
        Some((_, identity, id)) if replaced.contains(&id) => Ok(Some(identity)),
        Some((other, _, id)) => {
            Err(LogDirsRefusal::FirstIsEmpty { other: other.into(), id }.into())
        }
    }
}

/// Decides on each of the other directories of the broker with this identity.
pub(super) fn judge(
    broker: &Identity,
    others: &[Probe],
    known: &[KnownDir],
) -> Result<Vec<Verdict>, LogDirsRefusal> {
    let identified: Vec<(&str, &Identity)> = others.iter().filter_map(Probe::identified).collect();
    for (at, (path, identity)) in identified.iter().enumerate() {
        let is_same = |(_, other): &&(&str, &Identity)| other.directory_id == identity.directory_id;
        if let Some((earlier, _)) = identified[..at].iter().find(is_same) {
            return Err(LogDirsRefusal::Twice(earlier.to_string(), path.to_string()));
        }
    }

    let is_missing = |dir: &&KnownDir| {
        !dir.is_replaced && identified.iter().all(|(_, found)| found.directory_id != dir.id)
    };
    let judge_one = |probe: &Probe| {
        let missing = known.iter().filter(is_missing).find(|dir| dir.path == probe.path);
        match (probe.usable(broker, known), missing) {
            (Ok(Some(id)), _) => Ok(Verdict::Open(id)),
            (Ok(None), None) => Ok(Verdict::Create),
            (Ok(None), Some(dir)) => {
                Ok(Verdict::Offline(dir.id, "it is empty, as if its disk were not mounted".into()))
            }
            (Err(why), Some(dir)) => Ok(Verdict::Offline(dir.id, why)),
            (Err(why), None) => Err(LogDirsRefusal::Unusable { path: probe.path.clone(), why }),
        }
    };
    others.iter().map(judge_one).collect()
}

impl Probe {
    pub(super) fn has_id(&self, id: [u8; 16]) -> bool {
        self.identified().is_some_and(|(_, found)| found.directory_id == id)
    }
    fn identified(&self) -> Option<(&str, &Identity)> {
        Some((&self.path, self.identity.as_ref().ok()?.as_ref()?))
    }

    /// Returns the id of the directory, `None` if it is empty, or why the broker cannot use it.
    fn usable(&self, broker: &Identity, known: &[KnownDir]) -> Result<Option<[u8; 16]>, String> {
        let Some(found) = self.identity.clone()? else { return Ok(None) };

        if (found.node_id, &found.cluster_id) != (broker.node_id, &broker.cluster_id) {
            let Identity { node_id, cluster_id, .. } = found;
            return Err(format!("it belongs to broker {node_id} of the cluster {cluster_id:?}"));
        }
        if known.iter().any(|dir| dir.is_replaced && dir.id == found.directory_id) {
            return Err("it was declared replaced, and must be emptied first".into());
        }
        Ok(Some(found.directory_id))
    }
}
