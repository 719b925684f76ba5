//! The identity of a log directory: `meta.properties`, as in Kafka, with a checksum in its last
//! line.

use bytes::Bytes;
use quipu_protocol::ids::base64;
use quipu_protocol::record::batch::crc32c;

use crate::disk::Disk;
use crate::error::{IdentityError, Refusal};
use crate::error::{LogDirFailure, StorageError};
use crate::files::{checksummed_file, names};
use crate::ops::Identity;

/// The version of the data format of a broker's only directory.
pub const FORMAT: u32 = 1;

/// The version of each directory of a broker that has several. Releases that know only one would
/// take the logs in the others for empty.
pub const SEVERAL_DIRS_FORMAT: u32 = 2;

/// The key that names the directory with the metadata, in the other ones.
const METADATA_DIRECTORY: &str = "metadata.directory.id";

/// The identity that a new log directory gets, and that an existing one must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreshIdentity {
    /// The cluster that the directory must belong to. `None` accepts the cluster of an existing
    /// directory, and uses `new_cluster_id` for a new one.
    pub cluster_id: Option<String>,
    /// The cluster id of a new directory if `cluster_id` is `None`.
    pub new_cluster_id: String,
    /// The `node.id` of the broker that the directory must belong to.
    pub node_id: i32,
    /// The id of a new directory. An existing directory keeps its own.
    pub directory_id: [u8; 16],
}

impl FreshIdentity {
    /// Returns the identity of a new directory.
    pub(crate) fn make(&self) -> Identity {
        Identity {
            format: FORMAT,
            cluster_id: self.cluster_id.clone().unwrap_or_else(|| self.new_cluster_id.clone()),
            node_id: self.node_id,
            directory_id: self.directory_id,
            metadata_directory_id: None,
        }
    }

    /// Returns an error if an existing directory belongs to another broker or cluster.
    pub(crate) fn check(&self, found: &Identity) -> Result<(), Refusal> {
        if found.node_id != self.node_id {
            return Err(Refusal::OtherBroker { found: found.node_id, expected: self.node_id });
        }

        match &self.cluster_id {
            Some(wanted) if *wanted != found.cluster_id => Err(Refusal::OtherCluster {
                found: found.cluster_id.clone(),
                expected: wanted.clone(),
            }),
            _ => Ok(()),
        }
    }
}

/// Reads the identity, or returns `None` if the directory has none yet.
pub(crate) fn load<D: Disk>(disk: &D) -> Result<Option<Identity>, StorageError> {
    match checksummed_file::read_whole(disk, names::IDENTITY)? {
        None => Ok(None),
        Some(bytes) => Ok(Some(parse(&bytes).map_err(Refusal::Identity)?)),
    }
}

/// Writes the identity, durably.
pub(crate) fn save<D: Disk>(disk: &D, identity: &Identity) -> Result<(), StorageError> {
    Ok(checksummed_file::replace_durably(disk, names::IDENTITY, Bytes::from(format(identity)))?)
}

/// Changes the id of the log directory, durably. The file is overwritten in place and needs no disk
/// space: its length stays the same, and it fits in one sector, which a disk writes whole or not at
/// all.
pub(crate) fn change_directory_id<D: Disk>(
    disk: &D,
    directory_id: [u8; 16],
) -> Result<(), LogDirFailure> {
    let before = load(disk).map_err(|error| LogDirFailure::IdentityUnreadable(error.into()))?;
    let before = before.ok_or(LogDirFailure::IdentityMissing)?;

    let file = disk.open(names::IDENTITY)?;
    let contents = Bytes::from(format(&Identity { directory_id, ..before }));
    assert!(contents.len() <= 512, "{} is longer than a sector", names::IDENTITY);

    disk.write_at(&file, 0, &[contents])?;
    Ok(disk.sync(&[file], &[])?)
}

fn format(identity: &Identity) -> String {
    let mut body = format!(
        "# Whose log directory this is. Made by the first start; do not edit.\n\
         version={}\ncluster.id={}\nnode.id={}\ndirectory.id={}\n",
        identity.format,
        identity.cluster_id,
        identity.node_id,
        base64::encode16(&identity.directory_id)
    );

    if let Some(id) = &identity.metadata_directory_id {
        body += &format!("{METADATA_DIRECTORY}={}\n", base64::encode16(id));
    }

    let crc = crc32c(body.as_bytes());
    format!("{body}crc32c={crc:08x}\n")
}

fn parse(bytes: &[u8]) -> Result<Identity, IdentityError> {
    let text = std::str::from_utf8(bytes).map_err(|_| IdentityError::NotText)?;
    let field = |key: &'static str| {
        let line = text.lines().find_map(|l| l.strip_prefix(key)?.strip_prefix('='));
        line.ok_or(IdentityError::MissingKey(key))
    };
    let number = |key| field(key)?.parse::<i64>().map_err(|_| IdentityError::NotANumber(key));

    // Another format may have another checksum, so the version comes first.
    let found = number("version")?;
    let format = [FORMAT, SEVERAL_DIRS_FORMAT].into_iter().find(|known| i64::from(*known) == found);
    let format =
        format.ok_or(IdentityError::OtherFormat { found, expected: SEVERAL_DIRS_FORMAT })?;

    let sum = u32::from_str_radix(field("crc32c")?, 16)
        .map_err(|_| IdentityError::NotANumber("crc32c"))?;
    let body = text.find("crc32c=").map_or("", |at| &text[..at]);
    if crc32c(body.as_bytes()) != sum {
        return Err(IdentityError::ChecksumMismatch);
    }

    let id = |text| base64::decode16(text).ok_or(IdentityError::InvalidDirectoryId);
    Ok(Identity {
        format,
        cluster_id: field("cluster.id")?.to_string(),
        node_id: i32::try_from(number("node.id")?).map_err(|_| IdentityError::NodeIdTooLarge)?,
        directory_id: id(field("directory.id")?)?,
        metadata_directory_id: field(METADATA_DIRECTORY).ok().map(id).transpose()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Identity {
        Identity {
            format: FORMAT,
            cluster_id: "abc".into(),
            node_id: 3,
            directory_id: [9; 16],
            metadata_directory_id: None,
        }
    }

    #[test]
    fn an_identity_reads_back_and_an_edited_one_is_refused() {
        let text = format(&sample());
        assert_eq!(parse(text.as_bytes()), Ok(sample()));
        let edited = text.replace("node.id=3", "node.id=4");
        assert!(parse(edited.as_bytes()).unwrap_err().to_string().contains("checksum"));
    }

    #[test]
    fn further_directory_names_the_one_with_the_metadata() {
        let further = Identity { format: 2, metadata_directory_id: Some([1; 16]), ..sample() };

        assert!(format(&further).contains("\nmetadata.directory.id=AQEBAQEBAQEBAQEBAQEBAQ\n"));
        assert_eq!(parse(format(&further).as_bytes()), Ok(further));
    }

    #[test]
    fn a_newer_format_is_refused_by_its_number() {
        let newer = format(&Identity { format: 3, ..sample() });
        assert!(
            parse(newer.as_bytes())
                .unwrap_err()
                .to_string()
                .contains("version 3, this program knows only versions up to 2")
        );
    }

    #[test]
    fn another_broker_or_cluster_is_refused_with_what_to_do() {
        let fresh = FreshIdentity {
            cluster_id: Some("abc".into()),
            new_cluster_id: "new".into(),
            node_id: 3,
            directory_id: [1; 16],
        };

        assert_eq!(fresh.check(&sample()), Ok(()));
        let other = Identity { node_id: 5, ..sample() };
        assert!(fresh.check(&other).unwrap_err().to_string().contains("set node.id=5"));
        let other = Identity { cluster_id: "xyz".into(), ..sample() };
        assert!(fresh.check(&other).unwrap_err().to_string().contains("cluster xyz, not to abc"));
    }
}
