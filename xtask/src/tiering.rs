//! The steps that test tiered storage and restores, with an S3 server and in the simulator.

use std::process::Command;

use crate::builds::tested_server;
use crate::process::{command, exists, in_ci, root};
use crate::simulators;

/// Returns the tests of every run. Only a developer's machine may lack the S3 server.
pub(crate) fn tests() -> Result<Command, String> {
    let has_server = exists("minio", &["--version"]) || root().join("target/minio/bin").exists();
    if !has_server && !in_ci() {
        return Err("it needs MinIO, such as conda-forge's minio-server in target/minio".into());
    }

    let binary = tested_server();
    Ok(command("python3", &["tests/tiering/run.py", "--binary", &binary.to_string_lossy()]))
}

/// Returns the test with gigabytes of records.
pub(crate) fn large() -> Result<Command, String> {
    let mut tests = tests()?;
    tests.arg("--large");
    Ok(tests)
}

/// Returns the sweep of every run. Its seeds are always the same.
pub(crate) fn seeds() -> Command {
    simulators::sweep(&(0..20), "tiered")
}

/// Returns a sweep of the seeds that the commit selects.
pub(crate) fn sweep() -> Command {
    simulators::sweep(&simulators::drawn(300), "tiered")
}
