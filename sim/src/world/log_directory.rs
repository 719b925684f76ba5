//! Reads the partition from the name of a log directory, independently of the broker's own code.

use quipu_protocol::ids::{LogId, TopicId};

/// The number of characters of a topic id.
const ID_CHARS: usize = 22;

/// Returns the log in a directory with the name `<topic>-<partition>-<topic id>`.
pub(crate) fn log_of(dir: &str) -> Option<LogId> {
    let (name, id) = dir.split_at_checked(dir.len().checked_sub(ID_CHARS)?)?;
    let (_, partition) = name.strip_suffix('-')?.rsplit_once('-')?;
    Some(LogId { topic: TopicId::parse(id)?, partition: partition.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_name_identifies_its_log() {
        let topic = TopicId::parse("-b-DEFGHIJKLMNOPQRST-A").unwrap();
        assert_eq!(log_of(&format!("a-1-b-7-{topic}")), Some(LogId { topic, partition: 7 }));
        assert_eq!(log_of(&format!("7-{topic}")), None);
        assert_eq!(log_of(&format!("a-7-{topic}.1.deleted")), None);
        assert_eq!(log_of("größe-größe-größe-größe"), None);
    }
}
