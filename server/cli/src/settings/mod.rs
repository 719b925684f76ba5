//! The sources of the broker's settings. Each overrides those after it: flags, `QUIPU_*`, the
//! config file, `KAFKA_*`.

mod environment;
pub mod error;
mod given;
mod image_shortcuts;
pub mod kafka_environment;
mod obsolete;
mod properties;
mod providers;
mod toml_file;

use std::path::Path;

use quipu_base::config::Settings;
use quipu_text::{decode, decode_properties, with_line_feeds};

use self::error::SettingsError;
use obsolete::is_obsolete;

pub use environment::{from_environment, is_of_a_service};
pub use given::{Given, Origin, is_secret};
pub use obsolete::is_meaningless;
pub use providers::{is_declaration, resolve};
pub(crate) use providers::{resolve_for_client, resolve_here};

/// Merges the layers; later layers override earlier ones. Returns all errors at once.
pub fn merge(layers: &[Vec<Given>]) -> Result<Settings, Vec<SettingsError>> {
    // The other lines of such a key would be printed as unknown names.
    let is_cut = |given: &&Given| {
        given.value.contains("PRIVATE KEY-----")
            && !given.name.starts_with("-----END")
            && !given.value.contains("-----END")
    };
    if let Some(Given { origin, .. }) = layers.iter().flatten().find(is_cut) {
        return Err(vec![SettingsError::TruncatedKey { origin: origin.clone() }]);
    }

    let mut settings = Settings::new();
    let mut wrong = Vec::new();
    for given in layers.iter().flatten().filter(|given| !is_obsolete(&given.name)) {
        if let Err(why) = settings.set(&given.name, &given.value) {
            let is_quoted =
                given.value.len() > 1 && given.value.starts_with('"') && given.value.ends_with('"');
            let hint = if is_quoted {
                ". The quotes are a part of the value here: leave them out"
            } else {
                ""
            };

            wrong.push(SettingsError::InvalidValue {
                origin: given.origin.clone(),
                reason: why.to_string(),
                hint,
            });
        }
    }

    wrong.extend(obsolete::set_listeners(&mut settings, layers).err());
    if wrong.is_empty() { Ok(settings) } else { Err(wrong) }
}

/// Reads a config file: TOML, or Java properties as in Kafka's `server.properties`. The file
/// extension decides. A file with another extension is read as TOML if that is possible, else as
/// properties.
pub fn from_file(path: &Path) -> Result<Vec<Given>, SettingsError> {
    let ending = path.extension().and_then(|ending| ending.to_str());
    let decode = if ending == Some("toml") { decode } else { decode_properties };
    let text = std::fs::read(path)
        .and_then(|bytes| decode(&bytes))
        .map(|text| with_line_feeds(&text))
        .map_err(|cause| SettingsError::Read { path: path.into(), cause })?;

    match ending {
        Some("properties") => properties::read(path, &text),
        Some("toml") => toml_file::read(path, &text),
        _ => toml_file::read(path, &text).or_else(|_| properties::read(path, &text)),
    }
}

/// Parses the settings of `--set name=value`.
pub fn from_sets(sets: &[String]) -> Result<Vec<Given>, SettingsError> {
    let read = |text: &String| match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok(Given {
            name: name.trim().into(),
            value: value.trim().into(),
            origin: Origin::Flag("--set"),
        }),
        _ => Err(SettingsError::InvalidSet { text: text.to_string() }),
    };

    sets.iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Given, Origin, from_file, from_sets, merge};

    fn given(name: &str, value: &str, origin: Origin) -> Given {
        Given { name: name.into(), value: value.into(), origin }
    }

    #[test]
    fn higher_layer_overrides_lower_ones() {
        let file = vec![given("num.partitions", "2", Origin::Line("f".into(), 1))];
        let environment =
            vec![given("num.partitions", "3", Origin::Variable("QUIPU_NUM_PARTITIONS".into()))];
        let flags = from_sets(&["num.partitions = 4".into()]).unwrap();
        let settings = merge(&[file.clone(), environment.clone(), flags]).unwrap();
        assert_eq!(settings.get("num.partitions"), Some("4"));
        assert_eq!(merge(&[file.clone(), environment]).unwrap().get("num.partitions"), Some("3"));
        assert_eq!(merge(&[file]).unwrap().get("num.partitions"), Some("2"));
    }

    #[test]
    fn wrong_settings_are_reported_with_their_source() {
        let file =
            vec![given("log.retension.ms", "1", Origin::Line("server.properties".into(), 7))];
        let environment =
            vec![given("num.partitions", "many", Origin::Variable("QUIPU_NUM_PARTITIONS".into()))];
        let message =
            merge(&[file, environment]).map_err(crate::settings::error::messages).unwrap_err();
        assert_eq!(
            message[0],
            "server.properties:7: Unknown broker config 'log.retension.ms'; did you mean \
             'log.retention.ms'?"
        );
        assert!(
            message[1].starts_with("environment variable QUIPU_NUM_PARTITIONS: Invalid value many"),
            "{message:?}"
        );
    }

    #[test]
    fn key_without_continued_lines_is_not_printed() {
        for gap in ["", "\n"] {
            let text = format!(
                "ssl.keystore.key={gap}-----BEGIN PRIVATE KEY-----\nMIIEsecret\n-----END PRIVATE \
                 KEY-----"
            );
            let message = merge(&[super::properties::read(Path::new("f"), &text).unwrap()])
                .map_err(crate::settings::error::messages)
                .unwrap_err()
                .concat();
            assert!(message.contains("cut short") && !message.contains("secret"), "{message}");
        }
    }

    #[test]
    fn set_without_a_value_is_refused() {
        assert_eq!(
            from_sets(&["num.partitions".into()]).unwrap_err().to_string(),
            "--set num.partitions: expected name=value"
        );
        assert!(from_sets(&["=1".into()]).is_err());
        assert_eq!(from_sets(&["a=b=c".into()]).unwrap()[0].value, "b=c");
    }

    #[test]
    fn config_format_is_chosen_by_extension_or_contents() {
        let scratch = tempfile::tempdir().unwrap();
        let read = |name: &str, text: &str| {
            let path = scratch.path().join(name);
            std::fs::write(&path, text).unwrap();
            from_file(&path).unwrap().into_iter().map(|g| (g.name, g.value)).collect::<Vec<_>>()
        };
        let expected = [("log.dirs".to_string(), "/var/quipu".to_string())];
        assert_eq!(read("a.toml", "log.dirs = \"/var/quipu\""), expected);
        assert_eq!(read("a.properties", "log.dirs=/var/quipu"), expected);
        assert_eq!(read("conf", "log.dirs=/var/quipu"), expected);
        assert_eq!(read("conf", "log.dirs=\"/var/quipu\""), expected);
        assert!(
            from_file(Path::new("/nowhere/x.toml"))
                .unwrap_err()
                .to_string()
                .contains("cannot read the config file")
        );
    }
}
