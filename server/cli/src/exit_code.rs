//! Running a command, and turning its result into an exit code.

use std::future::Future;
use std::process::ExitCode;

use crate::error::CommandError;
use crate::table::printable;

/// Runs a command and returns its exit code. Errors are written to standard error, and their exit
/// code is 1.
pub(crate) fn run(command: impl Future<Output = Result<ExitCode, CommandError>>) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };

    match runtime.block_on(command) {
        Ok(code) => code,
        Err(error) => {
            for reason in error.lines() {
                eprintln!("error: {}", printable(&reason));
            }
            ExitCode::FAILURE
        }
    }
}
