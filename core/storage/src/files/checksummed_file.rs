//! A small file with a checksum: a header with version, length and CRC before the contents.
//!
//! The file is written under a temporary name, synced and then renamed, so that it is never
//! incomplete under its own name.

use bytes::Bytes;
use quipu_protocol::record::batch::crc32c;

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::error::ChecksumError;
use crate::files::names;

/// The size of the header: magic, version, length (8 bytes), and the CRC of everything but itself.
pub(crate) const FRAME_BYTES: usize = 20;
const MAGIC: &[u8; 4] = b"QPFR";

/// Returns the contents with a header before them.
pub(crate) fn seal(version: u32, contents: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(FRAME_BYTES + contents.len());
    out.extend_from_slice(&[0; FRAME_BYTES]);
    out.extend_from_slice(contents);

    seal_in_place(version, &mut out);
    Bytes::from(out)
}

/// Writes the header of a frame whose contents are in place already.
pub(crate) fn seal_in_place(version: u32, frame: &mut [u8]) {
    let length = (frame.len() - FRAME_BYTES) as u64;
    frame[..4].copy_from_slice(MAGIC);
    frame[4..8].copy_from_slice(&version.to_be_bytes());
    frame[8..16].copy_from_slice(&length.to_be_bytes());
    frame[16..20].fill(0);

    let crc = crc32c(frame);
    frame[16..20].copy_from_slice(&crc.to_be_bytes());
}

/// Returns whether bytes begin like a header of this version, in which one field may be damaged.
pub(crate) fn is_like_header(version: u32, bytes: &[u8]) -> bool {
    let Some(header) = bytes.get(..FRAME_BYTES) else { return false };
    let [magic, ours] = [&header[..4], MAGIC];
    let wrong_bytes = magic.iter().zip(ours).filter(|(found, right)| found != right).count();

    wrong_bytes == 0 || wrong_bytes == 1 && header[4..8] == version.to_be_bytes()
}

/// Returns the length of the contents, according to the header that `bytes` begin with.
pub(crate) fn length(bytes: &[u8]) -> Option<usize> {
    let header = bytes.get(..FRAME_BYTES).filter(|header| header.starts_with(MAGIC))?;
    let length: [u8; 8] = header[8..16].try_into().ok()?;
    usize::try_from(u64::from_be_bytes(length)).ok()
}

/// Returns the contents of a file, unless it is damaged or has another version.
pub(crate) fn unseal(version: u32, file: &Bytes) -> Result<Bytes, ChecksumError> {
    let bytes = file.len();
    if bytes < FRAME_BYTES || &file[..4] != MAGIC {
        return Err(ChecksumError::NoHeader { bytes });
    }

    let word = |at: usize| u32::from_be_bytes([file[at], file[at + 1], file[at + 2], file[at + 3]]);
    let claimed = (u64::from(word(8)) << 32) | u64::from(word(12));
    if claimed != (bytes - FRAME_BYTES) as u64 {
        return Err(ChecksumError::WrongLength { bytes, claimed, header: FRAME_BYTES });
    }

    // The checksum was computed with zeros in its own place.
    let mut copy = file.to_vec();
    copy[16..20].fill(0);
    if crc32c(&copy) != word(16) {
        return Err(ChecksumError::Mismatch);
    }

    if word(4) != version {
        return Err(ChecksumError::OtherVersion { found: word(4), expected: version });
    }
    Ok(file.slice(FRAME_BYTES..))
}

/// Reads a file with a checksum. Returns `None` if it is missing or damaged.
pub(crate) fn read_sealed<D: Disk>(
    disk: &D,
    path: &str,
    version: u32,
) -> DiskResult<Option<Bytes>> {
    let file = read_whole(disk, path)?;
    Ok(file.and_then(|bytes| unseal(version, &bytes).ok()))
}

/// Whether the contents of a file are synced before it gets its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Durability {
    Synced,
    Unsynced,
}

/// Writes a file, replacing one with the same name. The name is durable only after the caller has
/// synced the directory. If the disk is full, nothing has changed.
pub(crate) fn replace<D: Disk>(
    disk: &D,
    path: &str,
    contents: Bytes,
    durability: Durability,
) -> DiskResult<()> {
    let tmp = format!("{path}{}", names::TMP);
    let written = (|| {
        let file = disk.create(&tmp)?;
        disk.write_at(&file, 0, &[contents])?;
        if durability == Durability::Synced { disk.sync(&[file], &[]) } else { Ok(()) }
    })();

    match written {
        Ok(()) => disk.rename(&tmp, path),
        Err(e) if e.is_shortage() => {
            remove_if_there(disk, &tmp)?;
            Err(e)
        }
        Err(e) => Err(e),
    }
}

/// Replaces a file in the root of the log directory, and makes its contents and its name durable.
pub(crate) fn replace_durably<D: Disk>(disk: &D, name: &str, contents: Bytes) -> DiskResult<()> {
    replace(disk, name, contents, Durability::Synced)?;
    disk.sync(&[], &[""])
}

/// Creates a file. If the disk is full, it returns `None` and leaves no file.
pub(crate) fn write_new<D: Disk>(
    disk: &D,
    path: &str,
    contents: Bytes,
) -> DiskResult<Option<D::File>> {
    let written =
        disk.create(path).and_then(|file| disk.write_at(&file, 0, &[contents]).map(|()| file));
    match written {
        Ok(file) => Ok(Some(file)),
        Err(e) if e.is_shortage() => remove_if_there(disk, path).map(|()| None),
        Err(e) => Err(e),
    }
}

/// Reads a whole file, or returns `None` if it does not exist.
pub(crate) fn read_whole<D: Disk>(disk: &D, path: &str) -> DiskResult<Option<Bytes>> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(DiskError { kind: DiskErrorKind::NotFound, .. }) => return Ok(None),
        Err(e) => return Err(e),
    };
    let len = disk.len(&file)?;
    disk.read_at(&file, 0, usize::try_from(len).unwrap_or(usize::MAX)).map(Some)
}

/// Removes a file. A missing file is not an error.
pub(crate) fn remove_if_there<D: Disk>(disk: &D, path: &str) -> DiskResult<()> {
    match disk.remove(path) {
        Err(DiskError { kind: DiskErrorKind::NotFound, .. }) => Ok(()),
        other => other,
    }
}

/// Removes a directory. A missing directory is not an error.
pub(crate) fn remove_dir_if_there<D: Disk>(disk: &D, path: &str) -> DiskResult<()> {
    match disk.remove_dir(path) {
        Err(e) if e.kind == DiskErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_bit_anywhere_is_noticed() {
        let good = seal(3, b"the contents");
        assert_eq!(unseal(3, &good), Ok(Bytes::from_static(b"the contents")));
        for bit in 0..good.len() * 8 {
            let mut bad = good.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(unseal(3, &Bytes::from(bad)).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_file_cut_short_or_of_another_version_is_refused_with_the_reason() {
        let good = seal(3, b"the contents");
        assert!(
            unseal(3, &good.slice(..good.len() - 1))
                .unwrap_err()
                .to_string()
                .contains("header says 12")
        );

        assert!(unseal(3, &Bytes::new()).unwrap_err().to_string().contains("0 bytes"));
        assert!(unseal(4, &good).unwrap_err().to_string().contains("format version 3"));
    }
}
