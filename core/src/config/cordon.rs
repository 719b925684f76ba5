//! `cordoned.log.dirs`: a broker whose data directory is cordoned gets no new replicas (KIP-1066).

use super::error::ConfigError;
use super::list::words;
use super::settings::Settings;

/// The name of the config.
pub const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";
/// The value that cordons every directory.
const ALL: &str = "*";

/// Returns true if a checked value cordons the broker. A broker has one directory, so any entry
/// does.
pub fn cordons(value: &str) -> bool {
    words(value).next().is_some()
}

impl Settings {
    /// Returns the path of the data directory, as it is configured.
    pub fn log_dir(&self) -> String {
        let listed = self.get("log.dirs").and_then(|dirs| words(dirs).next());
        listed.map_or_else(|| self.text("log.dir"), str::to_string)
    }

    /// Returns the value of `cordoned.log.dirs` in the file, the environment or a flag.
    pub fn static_cordon(&self) -> &str {
        self.fixed().find(|(name, _)| *name == CORDONED_LOG_DIRS).map_or("", |(_, value)| value)
    }

    /// Checks a value of `cordoned.log.dirs` for this broker.
    ///
    /// # Errors
    /// Fails if it names another directory than the data directory.
    pub fn check_cordon(&self, value: &str) -> Result<(), ConfigError> {
        let own = self.log_dir();
        let is_own = |path: &&str| path.trim_end_matches('/') == own.trim_end_matches('/');

        match words(value).find(|path| !is_own(path)) {
            Some(other) if value.trim() != ALL => {
                Err(ConfigError::ForeignCordon { named: other.to_owned(), own })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
