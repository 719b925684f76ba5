//! The configs of log compaction (`log.cleaner.*`). Those of a topic are in its own config.

use super::settings::Settings;

/// The configs of the log cleaner. It uses one thread, whatever `log.cleaner.threads` says.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerConfig {
    /// `log.cleaner.enable`.
    pub enabled: bool,
    /// `log.cleaner.backoff.ms`: how often it looks for logs to compact.
    pub backoff_ms: i64,
    /// `log.cleaner.dedupe.buffer.size`: the memory for the keys of a log.
    pub keys_bytes: usize,
    /// `log.cleaner.io.buffer.size`: how much it reads at once.
    pub step_bytes: usize,
    /// `quipu.cleaner.replica.timeout.ms`: how long a replica whose broker is away holds back the
    /// compaction watermark.
    pub replica_timeout_ms: i64,
    /// `log.cleaner.io.max.bytes.per.second`, for what it reads and writes.
    pub bytes_per_second: f64,
}

impl CleanerConfig {
    pub(super) fn new(s: &Settings) -> CleanerConfig {
        CleanerConfig {
            enabled: s.flag("log.cleaner.enable"),
            backoff_ms: s.number("log.cleaner.backoff.ms"),
            replica_timeout_ms: s.number("quipu.cleaner.replica.timeout.ms"),
            keys_bytes: s.number::<usize>("log.cleaner.dedupe.buffer.size").max(1 << 10),
            // A step reads at least one batch, and does not hold the whole log.
            step_bytes: s.number::<usize>("log.cleaner.io.buffer.size").clamp(1, 1 << 30),
            bytes_per_second: s
                .text("log.cleaner.io.max.bytes.per.second")
                .trim()
                .parse()
                .expect("the value passed its checks"),
        }
    }

    /// Returns how long the cleaner rests after it has read and written so many bytes, in
    /// milliseconds.
    pub fn pause_ms(&self, bytes: usize) -> i64 {
        (bytes as f64 * 1000.0 / self.bytes_per_second.max(1.0)) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleaner_rests_as_long_as_its_limit_says() {
        let mut settings = Settings::new();
        assert_eq!(
            CleanerConfig::new(&settings).pause_ms(1 << 30),
            0,
            "there is no limit by default"
        );

        settings.set("log.cleaner.io.max.bytes.per.second", "1000000").expect("valid");
        assert_eq!(CleanerConfig::new(&settings).pause_ms(500_000), 500);
    }
}
