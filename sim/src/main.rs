//! `quipu-sim`: runs simulated clusters from many seeds, and checks the claims that must hold in
//! each.

use std::process::ExitCode;

use clap::Parser;
use mimalloc::MiMalloc;
use quipu_sim::command::Command;

/// The allocator. A simulated world consists of small objects that live for microseconds; with
/// glibc they take a seventh of the time of a sweep.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Runs simulated clusters: brokers, clients, network, clocks and disks drawn from one seed.
#[derive(Parser)]
#[command(name = "quipu-sim", version)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

fn main() -> ExitCode {
    match Args::parse().command.run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("quipu-sim: {why}");
            ExitCode::from(2)
        }
    }
}
