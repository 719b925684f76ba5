//! The `quipu` binary: the broker and its command line.

mod addresses;
mod banner;
mod cli;
mod console;
mod data_dir;
mod descriptors;
mod dev;
mod disk;
mod endpoint;
mod entropy;
mod generate;
mod lane_count;
mod logs;
mod memory_limit;
mod monitoring;
mod plan;
mod platform;
mod resolver;
mod security;
mod serve;
mod settings;
mod signals;
mod systemd;
mod voter_search;

use std::process::ExitCode;

use clap::CommandFactory;
use mimalloc::MiMalloc;

use crate::cli::{Cli, Command, LocalCommand};

/// The global allocator is mimalloc, because one thread allocates the memory of a request and
/// another one, the lane, frees it.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    if resolver::IS_NEEDED {
        quipu_net::names::set_resolver(resolver::look_up);
    }

    if let Some(code) = cli::scripts::run_if_linked() {
        return code;
    }

    match Command::read() {
        Command::Serve(args) => serve::run(&args),
        Command::Generate(what) => what.run(Cli::command()),
        Command::Local(LocalCommand::Dev(args)) => dev::run(&args),
        Command::Local(LocalCommand::DevBroker { disk, serve }) => {
            disk.enter();
            serve::run(&serve)
        }
        Command::Local(LocalCommand::DevCleanup { name }) => dev::ephemeral::clean_up(&name),
        Command::Console(args) => args.run(),
        Command::Tool(tool) => {
            signals::end_as_process_1();
            tool.run()
        }
        Command::Kafka(args) => args.run(),
    }
}
