//! For the benchmark: adds a million objects to a manifest file, spread over its remote logs.

use std::error::Error;

use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::RemoteRecord;
use quipu_metadata::cluster::remote::remote_log::RemoteChange;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::manifest::Manifest;
use quipu_storage::remote::segment::{RemoteSegment, SegmentId};

const OBJECTS: i64 = 1_000_000;
const RECORDS_AN_OBJECT: i64 = 65_000;
const MS_BETWEEN_OBJECTS: i64 = 60_000;

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::args().nth(1).ok_or("name a manifest file")?;
    let Manifest { head, snapshot, lifetime_ms } =
        Manifest::decode(&path, &std::fs::read(&path)?.into())?;
    let mut image = MetadataImage::decode(&snapshot)?;
    let logs: Vec<LogId> = image.remote().logs().keys().copied().collect();

    for (number, log) in (0..OBJECTS).zip(logs.iter().cycle()) {
        let base = image.remote().log(*log).ok_or("a log has gone")?.end;
        let time = Timestamp(head.written_at.0 - (OBJECTS + 100 - number) * MS_BETWEEN_OBJECTS);
        let id = SegmentId {
            base,
            generation: 0,
            seen: Offset(number),
            epoch: LeaderEpoch(0),
            attempt: number as u32,
        };
        let segment = RemoteSegment {
            id,
            end: base + RECORDS_AN_OBJECT,
            bytes: 64 << 20,
            index_bytes: 1_500,
            max_timestamp: time,
            uploaded_at: time,
            position: None,
        };

        let change = RemoteChange::Add(segment, None);
        let record = RemoteRecord::Changed { log: *log, at: Offset(0), change };
        image.apply(&MetadataRecord::Remote(record));
    }

    Ok(std::fs::write(path, head.seal(lifetime_ms, |start| image.encode_after(start)))?)
}
