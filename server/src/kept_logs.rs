//! `quipu log`: lists, prints and removes the records that a broker has set aside.

mod batches;
mod print;
mod topic;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Subcommand;
use quipu_base::text::size;
use quipu_cli::table::{printable, printable_lines, table};
use quipu_disk::real_disk::RealDisk;
use quipu_storage::disk::DiskError;
use quipu_storage::kept;
use quipu_storage::ops::KeptRecords;
use serde_json::json;

/// The exit code of a print that has left out damaged bytes.
const INCOMPLETE: u8 = 3;

/// The commands. They work on files, also while their broker runs.
#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// List what is set aside in data directories.
    List {
        /// The data directories
        #[arg(value_name = "DATA-DIR", env = "QUIPU_DATA_DIR", default_value = "quipu-data")]
        dirs: Vec<PathBuf>,
        /// Only what belongs to this topic
        #[arg(short, long)]
        topic: Option<String>,
        /// The output format; paths has one a line, for `quipu log remove`
        #[arg(long, value_parser = ["text", "json", "paths"], default_value = "text")]
        format: String,
    },
    /// Print records as `quipu produce --json` reads them.
    #[command(after_help = "The exit code is 3 if damaged bytes were left out.")]
    Print {
        /// What `quipu log list` shows, or the directory or a segment of any partition
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<PathBuf>,
        /// Only the records of this topic. A PATH may then be a data directory, which stands for all
        /// that is set aside in it
        #[arg(short, long, conflicts_with = "any_topic")]
        topic: Option<String>,
        /// Also print transactions that are aborted, or whose commit is not in these files
        #[arg(long)]
        uncommitted: bool,
        /// Print an append journal, although its records are of any topic and do not name it
        #[arg(long)]
        any_topic: bool,
    },
    /// Delete records that are set aside, for good.
    Remove {
        /// What `quipu log list` shows; any other path is refused
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<PathBuf>,
    },
}

/// The reason why a command fails.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0} is no data directory: it has no meta.properties")]
    NoDataDir(PathBuf),
    #[error("nothing was removed: {0} is not set aside. `quipu log list DATA-DIR` shows what is")]
    NotKept(PathBuf),
    #[error(
        "{0} mixes the records of all topics, and most are still in their logs. Print the .holed \
         files that `quipu log list` shows: they have what each partition lacks. --any-topic \
         prints the journal all the same"
    )]
    Journal(PathBuf),
    #[error(
        "these paths have nothing of topic {0}; `quipu log list DATA-DIR` shows what is set aside"
    )]
    NothingOfTopic(String),
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl LogCommand {
    /// Runs the command.
    pub(crate) fn run(&self) -> ExitCode {
        let result = match self {
            LogCommand::List { dirs, topic, format } => list(dirs, topic.as_deref(), format),
            LogCommand::Print { paths, topic: Some(topic), uncommitted, .. } => {
                paths_of_topic(paths, topic).and_then(|paths| print_all(&paths, *uncommitted))
            }
            LogCommand::Print { paths, topic: None, uncommitted, any_topic } => {
                match paths.iter().find(|path| is_journal(path) && !any_topic) {
                    Some(journal) => Err(Failure::Journal(journal.clone())),
                    None => print_all(paths, *uncommitted),
                }
            }
            LogCommand::Remove { paths } => remove(paths),
        };

        result.unwrap_or_else(|why| {
            eprintln!("error: {}", printable(&why.to_string()));
            ExitCode::FAILURE
        })
    }
}

/// Returns the path and the size of all that is set aside in a data directory.
fn set_aside_in(dir: &Path) -> Result<Vec<(PathBuf, u64)>, Failure> {
    let all = kept::find_all(&open(dir)?)?.into_iter();

    Ok(all.map(|kept| (dir.join(kept.path), kept.bytes)).collect())
}

/// Returns the paths that belong to a topic, with what is set aside in place of each data directory.
fn paths_of_topic(paths: &[PathBuf], name: &str) -> Result<Vec<PathBuf>, Failure> {
    let mut found = Vec::new();
    for path in paths {
        let full = path.canonicalize().map_err(|error| Failure::Io(path.clone(), error))?;

        match open(&full) {
            Ok(_) => found.extend(set_aside_in(&full)?.into_iter().map(|(path, _)| path)),
            Err(Failure::Io(_, error)) if full.is_dir() => return Err(Failure::Io(full, error)),
            Err(_) => found.push(full),
        }
    }

    found.retain(|path| topic::belongs_to(path, name));
    if found.is_empty() { Err(Failure::NothingOfTopic(name.to_owned())) } else { Ok(found) }
}

fn list(dirs: &[PathBuf], topic: Option<&str>, format: &str) -> Result<ExitCode, Failure> {
    let mut found = Vec::new();
    for dir in dirs {
        let all = set_aside_in(dir)?.into_iter();
        let wanted = all.filter(|(path, _)| topic.is_none_or(|name| topic::belongs_to(path, name)));
        found.extend(wanted.map(|(path, bytes)| (path.display().to_string(), bytes)));
    }

    let text = if format == "paths" {
        found.iter().map(|(path, _)| format!("{}\n", printable(path))).collect()
    } else if format == "json" {
        let objects = found.iter().map(|(path, bytes)| json!({ "path": path, "bytes": bytes }));
        printable_lines(&format!("{}\n", json!(objects.collect::<Vec<_>>())))
    } else if found.is_empty() {
        "nothing is set aside\n".to_owned()
    } else {
        let rows = found.into_iter().map(|(path, bytes)| vec![path, size(bytes as i64)]);
        table(&["PATH", "SIZE"], rows)
    };

    // A reader may close the pipe early.
    let _ = io::stdout().write_all(text.as_bytes());
    Ok(ExitCode::SUCCESS)
}

fn is_journal(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("append-journal"))
}

fn print_all(paths: &[PathBuf], with_uncommitted: bool) -> Result<ExitCode, Failure> {
    let mut code = ExitCode::SUCCESS;

    for path in paths {
        let left_out = match print::print(path, with_uncommitted) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
            printed => printed.map_err(|error| Failure::Io(path.clone(), error))?,
        };

        let path = printable(&path.display().to_string());
        if left_out.uncommitted > 0 {
            eprintln!(
                "{path}: {} records are in transactions without a commit; --uncommitted prints them",
                left_out.uncommitted
            );
        }
        if left_out.damaged_bytes > 0 {
            eprintln!("{path}: {} bytes are damaged, and were left out", left_out.damaged_bytes);
            code = INCOMPLETE.into();
        }
    }
    Ok(code)
}

fn remove(paths: &[PathBuf]) -> Result<ExitCode, Failure> {
    let found = paths.iter().map(|path| find(path)).collect::<Result<Vec<_>, _>>()?;

    for (disk, records) in found {
        kept::remove(&disk, &records)?;
        eprintln!("removed {} ({})", printable(&records.path), size(records.bytes as i64));
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the data directory that has set this path aside, and what it has there.
fn find(path: &Path) -> Result<(RealDisk, KeptRecords), Failure> {
    let full = path.canonicalize().map_err(|error| Failure::Io(path.to_owned(), error))?;
    let mut parents = full.ancestors().skip(1).take(2);
    let not_kept = || Failure::NotKept(path.to_owned());

    let (dir, disk) = parents.find_map(|dir| Some((dir, open(dir).ok()?))).ok_or_else(not_kept)?;
    let found = kept::find_all(&disk)?.into_iter().find(|kept| dir.join(&kept.path) == full);
    Ok((disk, found.ok_or_else(not_kept)?))
}

fn open(dir: &Path) -> Result<RealDisk, Failure> {
    match dir.join("meta.properties").try_exists() {
        Ok(true) => Ok(RealDisk::new(dir.to_owned(), 1)),
        Ok(false) => Err(Failure::NoDataDir(dir.to_owned())),
        Err(error) => Err(Failure::Io(dir.to_owned(), error)),
    }
}
