//! The broker and its command line, which the `quipu` binary runs.
//!
//! This is a library so that the static binary of the packages is only linked again, and not
//! compiled again.

mod addresses;
mod banner;
mod cli;
mod console;
mod data_dir;
mod dev;
mod endpoint;
mod file_modes;
mod free_memory;
mod generate;
mod initial_users;
mod kept_logs;
mod lane_count;
mod logs;
mod memory_limit;
mod monitoring;
mod plan;
mod registry;
mod remote_storage;
mod resolver;
mod restore;
mod serve;
mod systemd;
mod voter_search;
mod web_service;

use std::fmt::Display;
use std::process::ExitCode;

use clap::CommandFactory;
use quipu_cli::{scripts, signals};

use crate::cli::local_broker::ThisBroker;
use crate::cli::{Cli, Command, LocalCommand};
use crate::registry::image_variables;

/// How the binary is linked with the C library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Linking {
    /// It loads the system's library.
    Dynamic,
    /// It contains the library, and so must not use the system's resolver.
    Static,
}

/// Runs the command of this process's arguments.
pub fn run(linking: Linking) -> ExitCode {
    if linking == Linking::Static {
        quipu_transport::names::set_resolver(resolver::look_up);
    }

    if let Some(code) = scripts::run_if_linked(&ThisBroker) {
        return code;
    }

    match Command::read() {
        Command::Serve(_) if is_image_of_registry() => exit_code(cli::registry::run_as_image()),
        Command::Serve(args) => serve::run(&args),
        Command::Restore(args) => args.run(),
        Command::Undelete(args) => args.run(),
        Command::Log(command) => command.run(),
        Command::Generate(what) => what.run(Cli::command()),
        Command::Local(LocalCommand::Dev(args)) => exit_code(dev::run(&args)),
        Command::Local(LocalCommand::DevBroker { disk, serve }) => {
            disk.enter();
            serve::run(&serve)
        }
        Command::Local(LocalCommand::DevCleanup { name }) => dev::ephemeral::clean_up(&name),
        Command::Console(args) => exit_code(args.run()),
        Command::SchemaRegistry(args) => exit_code(args.run()),
        Command::Ready(args) => args.run(),
        Command::Tool(tool) => {
            signals::end_as_process_1();
            tool.run(&ThisBroker)
        }
        Command::Kafka(args) => args.run(&ThisBroker),
    }
}

/// Prints the error of a command that has failed.
fn exit_code(outcome: Result<(), impl Display>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether this is the image's own command, with the variables of a schema registry.
fn is_image_of_registry() -> bool {
    std::env::args_os().len() == 2
        && image_variables::ask_for_registry(&image_variables::of_process())
}
