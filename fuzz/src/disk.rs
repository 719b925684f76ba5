//! Fuzzes the files in a data directory. After any change, the broker starts and reports what is
//! wrong, or refuses to start and says why.

use bytes::Bytes;
use quipu_sim::disk::SimDisk;
use quipu_sim::scenarios::Solo;
use quipu_storage::disk::Disk;

use crate::actions::{FORMS, TOPIC};
use crate::broken_claims;

/// The number of records that are written before the changes.
const RECORDS: usize = 12;
/// The maximum number of changes.
const CHANGES: usize = 8;

/// Runs one input, which consists of changes of five bytes or more: the file, the kind of change,
/// the position (two bytes), the number of bytes that follow, and these bytes.
pub fn run(data: &[u8]) {
    broken_claims::reporting(|| play(data));
}

fn play(data: &[u8]) {
    let mut solo = Solo::with_topic(TOPIC);
    let topic = solo.topic_id(TOPIC);
    let newest = |name: &str| FORMS.iter().rfind(|form| form.is_of(name)).expect("an API");
    for _ in 0..RECORDS {
        solo.ask(&newest("Produce").request(topic, &[]));
    }
    solo.ask(&newest("OffsetCommit").request(topic, &[]));
    // This causes a checkpoint, and writes a record after it.
    solo.pass(61_000);
    solo.ask(&newest("Produce").request(topic, &[]));
    solo.damage(|disk| change(disk, data));
    if solo.is_up() {
        for form in ["Fetch", "Produce", "OffsetFetch", "ListOffsets"].map(newest) {
            solo.ask(&form.request(topic, &[]));
        }
        solo.pass(61_000);
    }
}

fn change(disk: &SimDisk, mut data: &[u8]) {
    for _ in 0..CHANGES {
        let [which, how, high, low, count, rest @ ..] = data else { return };
        let (new, after) = rest.split_at(rest.len().min(usize::from(*count)));
        data = after;
        let paths = disk.paths();
        let Some((path, length)) = paths.iter().nth(usize::from(*which) % paths.len().max(1))
        else {
            return;
        };
        let at = (u64::from(*high) << 8 | u64::from(*low)) % (length + 1);
        let Ok(file) = disk.open(path) else { continue };
        let done = match how % 5 {
            0 => disk.set_len(&file, at),
            1 => disk.set_len(&file, length + at),
            2 => disk.remove(path),
            _ => disk.write_at(&file, at, &[Bytes::copy_from_slice(new)]),
        };
        let _ = done.and_then(|()| disk.sync(&[file], &[]));
    }
}
