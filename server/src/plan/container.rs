//! The defaults inside the container image, which sets `QUIPU_CONTAINER`: listeners that can be
//! reached from outside, and data on the volume that a compose file mounts for another image.

use std::path::Path;

use quipu_base::config::Settings;

use super::error::{PlanError, set};

/// Where Bitnami's, Confluent's and Apache's images keep their data, and last where this one does.
const DIRECTORIES: [&str; 6] = [
    "/bitnami/kafka/data",
    "/var/lib/kafka/data",
    "/tmp/kraft-combined-logs",
    "/tmp/kafka-logs",
    "/opt/kafka/data",
    OWN,
];
const OWN: &str = "/var/lib/quipu";
/// The HTTP endpoint, at the usual port of the JMX exporter.
pub(super) const HTTP: &str = ":9404";

/// Sets the listeners and the data directory, unless they are set.
pub(super) fn add_defaults(settings: &mut Settings) -> Result<(), PlanError> {
    if settings.get("listeners").is_none() {
        set(settings, "listeners", "PLAINTEXT://:9092")?;
        set(settings, "advertised.listeners", "PLAINTEXT://localhost:9092")?;
    }

    if settings.get("log.dirs").or(settings.get("log.dir")).is_none() {
        let mounts = std::fs::read_to_string("/proc/self/mounts")
            .map_err(|cause| PlanError::UnreadableMounts { cause })?;
        let has_data = |dir: &str| Path::new(dir).join("meta.properties").exists();
        set(settings, "log.dirs", data_dir(&mounts, has_data)?)?;
    }

    Ok(())
}

/// Returns the directory that has data, or else the first one on a volume.
fn data_dir(mounts: &str, has_data: impl Fn(&str) -> bool) -> Result<&'static str, PlanError> {
    let volumes = mounts
        .lines()
        .filter_map(|line| line.split(' ').nth(1))
        .filter(|at| !["/", "/tmp"].contains(at));
    let is_on_volume = |dir: &&str| volumes.clone().any(|at| Path::new(dir).starts_with(at));

    match DIRECTORIES.into_iter().filter(|dir| has_data(dir)).collect::<Vec<_>>()[..] {
        [] => Ok(DIRECTORIES.into_iter().find(is_on_volume).unwrap_or(OWN)),
        [only] => Ok(only),
        [one, other, ..] => Err(PlanError::SeveralVolumes { one, other }),
    }
}

#[test]
fn data_goes_to_the_mounted_volume_and_stays_where_it_is() {
    let mounts = |at: &str| {
        format!(
            "overlay / overlay ro\ntmpfs /tmp tmpfs rw\n/dev/a {OWN} ext4 rw\n/dev/a {at} ext4 rw"
        )
    };
    for (at, dir) in [
        ("/bitnami", "/bitnami/kafka/data"),
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/var/lib/kafka/data", "/var/lib/kafka/data"),
        ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
        ("/bitnami/kafka/config", OWN),
    ] {
        assert_eq!(data_dir(&mounts(at), |_| false).ok(), Some(dir));
        assert_eq!(data_dir(&mounts(at), |dir| dir == OWN).ok(), Some(OWN));
    }
    assert!(
        data_dir("", |dir| dir.starts_with("/var")).unwrap_err().to_string().contains("choose one")
    );
}
