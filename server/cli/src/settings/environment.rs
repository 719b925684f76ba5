//! Reads settings from the environment: `QUIPU_LOG_RETENTION_MS` is `log.retention.ms`.

use std::ffi::{OsStr, OsString};

use quipu_base::config::broker_table::broker_def;

use super::error::SettingsError;
use super::given::{Given, Origin};

const PREFIX: &str = "QUIPU_";

/// Variables named after a flag, and the config that the flag sets.
const FLAGS: &[(&str, &str)] = &[
    ("DATA_DIR", "log.dirs"),
    ("CONSOLE", "quipu.console.listen"),
    ("LISTEN", "listeners"),
    ("ADVERTISE", "advertised.listeners"),
    ("PEER_LISTEN", "quipu.peer.listen"),
    ("PEER_ADVERTISE", "quipu.peer.advertised"),
    ("VOTERS", "quipu.voters"),
    ("JOIN", "quipu.join"),
];

/// Variables that are not settings: those that the command line reads, those of other commands, and
/// those that container images set.
const NOT_SETTINGS: &[&str] = &[
    "CONFIG",
    "LOG_LEVEL",
    "LOG_FORMAT",
    "BOOTSTRAP",
    "SCHEMA_REGISTRY_URL",
    "VERSION",
    "HOME",
    "CONTAINER",
    "COMMAND_CONFIG",
    "BINARY",
    "FAULTS_URL",
    "FAULTS_TOKEN",
];

/// Returns the settings in these variables. Unknown configs are reported when the layers are
/// merged.
pub fn from_environment(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Vec<Given>, SettingsError> {
    let mut out = Vec::new();
    for (name, value) in variables {
        let Some(name) = name.to_str().filter(|name| name.starts_with(PREFIX)) else { continue };
        let rest = &name[PREFIX.len()..];
        if NOT_SETTINGS.contains(&rest) || is_of_a_service(rest, &value) {
            continue;
        }

        let value = value
            .into_string()
            .map_err(|_| SettingsError::VariableNotUtf8 { name: name.to_string() })?;
        out.push(Given { name: config(rest), value, origin: Origin::Variable(name.to_string()) });
    }

    // The environment has no fixed order, but error messages should have one.
    out.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(out)
}

/// Returns whether Kubernetes has set this variable for a Service of any name. It then ends like
/// `SERVICE_HOST`, `SERVICE_PORT_CLIENT`, `PORT=tcp://10.0.0.7:9092` or `PORT_9092_TCP_ADDR`.
pub fn is_of_a_service(name: &str, value: &OsStr) -> bool {
    let is_address = || value.to_str().is_some_and(|value| value.contains("://"));
    let is_port = |port: &str| port.starts_with(|first: char| first.is_ascii_digit());
    let mut endings = name.match_indices('_').map(|(at, _)| &name[at + 1..]).chain([name]);

    endings.any(|ending| {
        ending == "SERVICE_HOST"
            || ending.starts_with("SERVICE_PORT")
            || ending.strip_prefix("PORT_").is_some_and(is_port)
            || ending == "PORT" && is_address()
    })
}

/// Returns the config that a variable sets: `QUIPU_DURABILITY` is `quipu.durability`.
fn config(rest: &str) -> String {
    if let Some((_, name)) = FLAGS.iter().find(|(flag, _)| *flag == rest) {
        return (*name).to_string();
    }
    let name = rest.to_ascii_lowercase().replace('_', ".");
    let own = format!("quipu.{name}");
    if broker_def(&name).is_none() && broker_def(&own).is_some() { own } else { name }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::os::unix::ffi::OsStringExt;

    use super::from_environment;
    use crate::settings::merge;

    fn read(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        let variables = pairs.iter().map(|(n, v)| (OsString::from(n), OsString::from(v)));
        from_environment(variables).unwrap().into_iter().map(|g| (g.name, g.value)).collect()
    }

    #[test]
    fn underscore_in_a_variable_is_a_dot() {
        assert_eq!(
            read(&[("QUIPU_LOG_RETENTION_MS", "5")]),
            [("log.retention.ms".into(), "5".into())]
        );
        assert_eq!(
            read(&[("QUIPU_DURABILITY", "none")]),
            [("quipu.durability".into(), "none".into())]
        );
        assert_eq!(
            read(&[("QUIPU_QUIPU_DURABILITY", "none")]),
            [("quipu.durability".into(), "none".into())]
        );
        assert_eq!(read(&[("QUIPU_DATA_DIR", "/d")]), [("log.dirs".into(), "/d".into())]);
    }

    #[test]
    fn other_variables_are_ignored() {
        assert_eq!(
            read(&[("PATH", "/bin"), ("QUIPU_CONFIG", "x"), ("QUIPUS", "1"), ("KAFKA_X", "1")]),
            []
        );
        let of_kubernetes = [
            ("QUIPU_SERVICE_HOST", "10.0.0.7"),
            ("QUIPU_SERVICE_PORT", "9092"),
            ("QUIPU_SERVICE_PORT_CLIENT", "9092"),
            ("QUIPU_PORT", "tcp://10.0.0.7:9092"),
            ("QUIPU_PORT_9092_TCP", "tcp://10.0.0.7:9092"),
            ("QUIPU_PORT_9092_TCP_ADDR", "10.0.0.7"),
            ("QUIPU_BOOTSTRAP_PORT", "tcp://10.0.0.8:9092"),
            ("QUIPU_0_PORT_9092_TCP_PROTO", "tcp"),
            ("QUIPU_METRICS_SERVICE_HOST", "10.0.0.9"),
            ("QUIPU_VERSION", "1.0"),
        ];
        assert_eq!(read(&of_kubernetes), []);
        assert_eq!(read(&[("QUIPU_PORT", "9092")]), [("port".into(), "9092".into())]);
    }

    #[test]
    fn misspelt_variable_is_reported_by_its_own_name() {
        let variables = [(OsString::from("QUIPU_LOG_RETENSION_MS"), OsString::from("5"))];
        let message = merge(&[from_environment(variables.into_iter()).unwrap()])
            .map_err(crate::settings::error::messages)
            .unwrap_err();
        assert_eq!(
            message,
            ["environment variable QUIPU_LOG_RETENSION_MS: Unknown broker config \
              'log.retension.ms'; did you mean 'log.retention.ms'?"]
        );
        let binary = [(OsString::from("QUIPU_LISTEN"), OsString::from_vec(vec![0xff]))];
        assert!(
            from_environment(binary.into_iter()).unwrap_err().to_string().contains("not UTF-8")
        );
    }
}
