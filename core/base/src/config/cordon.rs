//! `cordoned.log.dirs`: a cordoned log directory gets no new replicas, and nor does a broker whose
//! directories are all cordoned (KIP-1066).

use std::collections::BTreeSet;

use super::error::ConfigError;
use super::list::words;
use super::settings::Settings;
use crate::config::disks::is_same_dir;

/// The name of the config.
pub const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";
/// The value that cordons every directory.
const ALL: &str = "*";

/// Returns true if a checked value cordons all of so many directories.
pub fn cordons(value: &str, dirs: usize) -> bool {
    let named = named_dirs(value);

    named.contains(ALL) || named.len() >= dirs
}

fn named_dirs(value: &str) -> BTreeSet<&str> {
    words(value).map(|path| path.trim_end_matches('/')).collect()
}

impl Settings {
    /// Returns whether one of this broker's directories is cordoned.
    pub fn cordons_dir(&self, path: &str) -> bool {
        words(&self.text(CORDONED_LOG_DIRS)).any(|named| named == ALL || is_same_dir(named, path))
    }

    /// Returns the value of `cordoned.log.dirs` in the file, the environment or a flag.
    pub fn static_cordon(&self) -> &str {
        self.fixed().find(|(name, _)| *name == CORDONED_LOG_DIRS).map_or("", |(_, value)| value)
    }

    /// Returns the number of directories that [`cordons`] needs for a stored value. It may still name
    /// some that have left `log.dirs`, and those must not count for the others.
    pub fn dirs_to_cordon(&self, value: &str) -> usize {
        let own = self.log_dirs();
        let has_left = |path: &&str| *path != ALL && !own.iter().any(|own| is_same_dir(own, path));

        own.len() + named_dirs(value).into_iter().filter(has_left).count()
    }

    /// Checks a value of `cordoned.log.dirs` for this broker.
    ///
    /// # Errors
    /// Fails if it names a directory that is not in `log.dirs`.
    pub fn check_cordon(&self, value: &str) -> Result<(), ConfigError> {
        let own = self.log_dirs();
        let is_own = |path: &&str| own.iter().any(|own| is_same_dir(own, path));

        match words(value).find(|path| !is_own(path)) {
            Some(other) if value.trim() != ALL => {
                Err(ConfigError::ForeignCordon { named: other.to_owned(), own: own.join(",") })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_is_cordoned_only_with_all_its_directories() {
        assert!(!cordons("", 1));
        assert!(!cordons("/a,/a/", 2));
        assert!(cordons("/a,/b", 2));
        assert!(cordons("*", 2));
    }

    #[test]
    fn cordon_of_a_removed_directory_does_not_cordon_the_broker() {
        let mut settings = Settings::new();
        settings.set("log.dirs", "/a").unwrap();
        let is_cordoned = |value| cordons(value, settings.dirs_to_cordon(value));

        assert_eq!(
            ["/removed", "/a,/removed", "/a", "*"].map(is_cordoned),
            [false, true, true, true]
        );
    }

    #[test]
    fn only_the_data_directory_can_be_cordoned() {
        let mut settings = Settings::new();
        assert_eq!(settings.check_cordon("./quipu-data"), Ok(()));
        settings.set("log.dirs", "/data").unwrap();

        for value in ["", "*", "/data", " /data/ "] {
            assert_eq!(settings.check_cordon(value), Ok(()), "{value}");
        }
        for value in ["/other", "/data,/other", "*,/data"] {
            assert!(
                settings.check_cordon(value).unwrap_err().to_string().contains("set it to /data"),
                "{value}"
            );
        }
    }
}
