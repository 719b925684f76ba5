//! `quipu generate`: shell completion and man pages, from the definition of the command line.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Subcommand;
use clap_complete::Shell;
use quipu_cli::remote::put;

/// What to generate.
#[derive(Debug, Subcommand)]
pub(crate) enum Generate {
    /// Print the completion script for a shell
    Completion {
        /// The shell
        shell: Shell,
    },
    /// Write a man page for each command
    Man {
        /// The directory for the pages, created if it is missing
        dir: PathBuf,
    },
}

impl Generate {
    pub(crate) fn run(self, mut command: clap::Command) -> ExitCode {
        match self {
            Generate::Completion { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut command, "quipu", &mut script);
                put(String::from_utf8_lossy(&script).trim_end());
            }
            Generate::Man { dir } => {
                if let Err(e) = std::fs::create_dir_all(&dir)
                    .and_then(|()| clap_mangen::generate_to(command, &dir))
                {
                    eprintln!("error: cannot write man pages to {}: {e}", dir.display());
                    return ExitCode::FAILURE;
                }
            }
        }

        ExitCode::SUCCESS
    }
}
