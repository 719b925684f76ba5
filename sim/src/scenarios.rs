//! Transcripts: files that list commands and everything that happened. Those in tests/scenarios are
//! for one broker. Those in tests/scenarios/cluster are for several brokers, and list the important
//! events only.
//!
//! A file has a heading, then blocks: lines of commands, `----`, and the recorded output. When it
//! is played again, the output must be the same.

mod arguments;
mod cluster;
mod commands;
mod difference;
mod newer_groups;
mod printed;
mod printed_groups;
mod requests;
mod sample_bucket;
mod stage;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

pub use cluster::solo::{Met, Solo};
pub use difference::Difference;
pub use sample_bucket::sample_bucket;

use cluster::Cluster;
use stage::Stage;

/// The config that keeps the producer ids in transcripts readable.
const SHORT_PRODUCER_IDS: (&str, &str) = ("quipu.producer.ids.from.zero", "true");

/// The directories of transcripts below the root of the sources: for several brokers, and for one.
const PLACES: [(&str, Cast); 2] =
    [("tests/scenarios/cluster", Cast::Cluster), ("tests/scenarios", Cast::Alone)];

/// The kind of cluster that plays a transcript.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cast {
    /// One broker.
    Alone,
    /// Several.
    Cluster,
}

/// A transcript.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// Its name: the file name without the extension.
    pub name: String,
    /// Its path.
    pub path: PathBuf,
    /// Its text.
    pub text: String,
    /// The kind of cluster that plays it.
    pub cast: Cast,
}

impl Scenario {
    /// Reads all transcripts of one kind, in order of name.
    pub fn all(root: &Path, cast: Cast) -> Result<Vec<Scenario>, String> {
        let mut all = Vec::new();
        for (dir, _) in PLACES.iter().filter(|(_, of)| *of == cast) {
            let dir = root.join(dir);
            let unreadable = |e: std::io::Error| format!("{}: {e}", dir.display());
            for entry in fs::read_dir(&dir).map_err(unreadable)? {
                let path = entry.map_err(unreadable)?.path();
                if path.extension().is_some_and(|ends| ends == "txt") {
                    all.push(Scenario::read(path, cast)?);
                }
            }
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    fn read(path: PathBuf, cast: Cast) -> Result<Scenario, String> {
        let text = fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Scenario { name, path, text, cast })
    }

    /// Plays the transcript, and returns its text with the new output in place of the recorded one.
    /// `heard` receives every line as it is done. Fails if a claim breaks or something panics.
    pub fn play(&self, heard: impl FnMut(&str)) -> Result<String, Difference> {
        let played = || match self.cast {
            Cast::Alone => {
                let mut stage = Stage::default();
                play(&self.text, heard, |line| stage.perform(line))
            }
            Cast::Cluster => {
                let mut cluster = Cluster::new(0, Vec::new());
                play(&self.text, heard, |line| cluster.perform(line))
            }
        };
        catch_unwind(AssertUnwindSafe(played)).map_err(Difference::of_panic)
    }

    /// Plays the transcript, and returns where the output differs from the recorded one; `None` if
    /// it does not.
    pub fn departure(&self, heard: impl FnMut(&str)) -> Option<Difference> {
        match self.play(heard) {
            Ok(now) => Difference::between(&self.text, &now),
            Err(departure) => Some(departure),
        }
    }
}

fn play(
    text: &str,
    mut heard: impl FnMut(&str),
    mut perform: impl FnMut(&str) -> Vec<String>,
) -> String {
    let mut out = String::new();
    let mut commands: Vec<&str> = Vec::new();
    let mut recorded = false;
    for line in text.lines() {
        match line {
            "----" => {
                out.push_str("----\n");
                for command in commands.drain(..) {
                    heard(command);
                    for told in perform(command) {
                        heard(&format!("    {told}"));
                        out.push_str(&format!("{told}\n"));
                    }
                }
                recorded = true;
            }
            // The recorded output ends with an empty line.
            "" => {
                out.push('\n');
                recorded = false;
            }
            _ if recorded => {}
            comment if comment.starts_with('#') => out.push_str(&format!("{comment}\n")),
            command => {
                commands.push(command);
                out.push_str(&format!("{command}\n"));
            }
        }
    }
    out
}
