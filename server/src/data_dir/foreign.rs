//! Recognizes a data directory of Apache Kafka by its files. Writes nothing.

use std::fs;
use std::path::Path;

use super::error::DataDirError;

/// Files that Kafka keeps beside its logs, and Quipu does not.
const OF_KAFKA: [&str; 5] = [
    "__cluster_metadata-0",
    "bootstrap.checkpoint",
    "cleaner-offset-checkpoint",
    "log-start-offset-checkpoint",
    "recovery-point-offset-checkpoint",
];

/// Returns an error for the user if the directory belongs to Kafka, else `None`.
pub(super) fn refusal(path: &Path) -> Option<DataDirError> {
    let entries: Vec<String> = fs::read_dir(path)
        .ok()?
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();

    let is_marked = entries.iter().any(|name| OF_KAFKA.contains(&name.as_str()));
    let logs = entries.iter().filter(|name| is_log(&path.join(name), name)).count();
    if !is_marked && logs == 0 {
        return None;
    }

    Some(DataDirError::OfKafka { path: path.to_path_buf(), logs })
}

/// Returns whether a folder is a log of Kafka: named `topic-partition`, with segments in it. Quipu
/// appends the topic id, whose last character is not a digit.
fn is_log(path: &Path, name: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_named = name
        .rsplit_once('-')
        .is_some_and(|(topic, partition)| !topic.is_empty() && is_number(partition));
    let is_segment = |entry: fs::DirEntry| {
        entry.file_name().to_string_lossy().strip_suffix(".log").is_some_and(is_number)
    };

    is_named
        && fs::read_dir(path).is_ok_and(|mut files| files.any(|file| file.is_ok_and(is_segment)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the error for a directory with these files.
    fn message(files: &[&str]) -> Option<String> {
        let scratch = tempfile::tempdir().unwrap();
        for file in files {
            let path = scratch.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        refusal(scratch.path()).map(|error| error.to_string())
    }

    #[test]
    fn kafkas_data_directories_are_recognised() {
        for files in [
            &["orders-0/00000000000000000000.log", "orders-11/00000000000000000000.log"][..],
            &["__cluster_metadata-0/00000000000000000000.log"],
            &["recovery-point-offset-checkpoint", "meta.properties"],
            &["bootstrap.checkpoint", "meta.properties"],
        ] {
            assert!(message(files).is_some_and(|why| why.contains("MirrorMaker 2")), "{files:?}");
        }
    }

    #[test]
    fn other_directories_are_not_taken_for_kafkas() {
        for files in [
            &[][..],
            &["orders-0-7sZ2xGd3SZqk1cW0n9bYNg/00000000000000000000.log", "meta.properties"],
            &["photos-2024/a.jpg", "logs-2024/server.log", "notes"],
        ] {
            assert_eq!(message(files), None, "{files:?}");
        }
    }
}
