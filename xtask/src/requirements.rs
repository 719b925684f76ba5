//! What steps require of the machine. Each error says why a step cannot run here.

use crate::dependencies;
use crate::process::{command, exists, output, root};

/// The targets for which the server is only type-checked.
const OTHER_TARGETS: [&str; 2] = ["aarch64-apple-darwin", "aarch64-unknown-linux-gnu"];

pub(crate) fn cargo_deny() -> Result<(), String> {
    let has_tool = output(dependencies::cargo_deny(&["--version"])).is_ok();
    require(has_tool, "cargo-deny, on the PATH or conda-forge's in target/cargo-deny")
}

pub(crate) fn advisories() -> Result<(), String> {
    cargo_deny()?;

    let is_fetched = output(dependencies::cargo_deny(&["fetch", "db"])).is_ok();
    require(is_fetched, "the database of advisories, which cannot be reached")
}

/// Requires Kafka's message definitions. Those are beside the repository on its authors' machines.
pub(crate) fn message_definitions() -> Result<(), String> {
    require(
        root().join("../shared/check-wire").exists(),
        "Kafka's message definitions and ../shared/check-wire, which are not in the repository",
    )
}

pub(crate) fn chromium() -> Result<(), String> {
    require(exists("chromium", &["--version"]), "chromium")
}

pub(crate) fn valgrind() -> Result<(), String> {
    require(exists("valgrind", &["--version"]), "valgrind")
}

pub(crate) fn minio() -> Result<(), String> {
    let has_server = exists("minio", &["--version"]) || root().join("target/minio/bin").exists();
    require(has_server, "MinIO, such as conda-forge's minio-server in target/minio")
}

pub(crate) fn object_stores() -> Result<(), String> {
    let has_server = exists("weed", &["version"]) || root().join("target/seaweedfs/bin").exists();

    minio()?;
    require(has_server, "SeaweedFS, such as conda-forge's seaweedfs in target/seaweedfs")
}

pub(crate) fn root_user() -> Result<(), String> {
    require(output(command("id", &["-u"])).is_ok_and(|id| id.trim() == "0"), "root")
}

pub(crate) fn soak() -> Result<(), String> {
    root_user().and_then(|()| minio())
}

pub(crate) fn helm() -> Result<(), String> {
    let has_helm = exists("helm", &["version"]) || root().join("target/helm/bin").exists();

    root_user()?;
    require(has_helm, "Helm, such as conda-forge's kubernetes-helm in target/helm")
}

pub(crate) fn containers() -> Result<(), String> {
    let has_tools =
        ["podman-compose", "buildah", "debootstrap"].iter().all(|tool| exists(tool, &["--help"]));

    root_user()?;
    require(has_tools, "podman-compose, buildah and debootstrap")
}

pub(crate) fn other_targets() -> Result<(), String> {
    let installed = output(command("rustup", &["target", "list", "--installed"]));
    let has_targets = installed.is_ok_and(|all| OTHER_TARGETS.iter().all(|one| all.contains(one)));

    require(
        has_targets || exists("micromamba", &["--version"]),
        &format!("micromamba, or `rustup target add {}`", OTHER_TARGETS.join(" ")),
    )
}

fn require(is_present: bool, what: &str) -> Result<(), String> {
    if is_present { Ok(()) } else { Err(format!("it needs {what}")) }
}
