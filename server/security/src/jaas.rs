//! Finds the JAAS options of a SASL mechanism: in `sasl.jaas.config`, or in the file that
//! `KAFKA_OPTS` names.

use quipu_base::sasl::mechanisms::Mechanism;
use quipu_credentials::jaas::{self as syntax, Options};

use crate::error::{JaasFileError, SecurityError};
use crate::java_options::{JavaOptions, Property};
use crate::settings::SecuritySettings;

const SETTING: &str = "sasl.jaas.config";
const FILE: &str = "java.security.auth.login.config";

/// Returns the options of a listener. Kafka reads the setting only with the prefixes of the
/// listener and the mechanism, so without them it counts only if no file is named.
pub(crate) fn of_listener(
    settings: &SecuritySettings,
    mechanism: Mechanism,
) -> Result<Options, SecurityError> {
    if let Some(text) = settings.of_mechanism_only(mechanism.name(), SETTING) {
        return of_setting(text);
    }

    let Some(file) = settings.java.get(FILE) else {
        return settings.get(SETTING).map_or(Ok(Options::new()), of_setting);
    };

    if settings.get(SETTING).is_some() {
        tracing::warn!(
            target: "quipu::security::jaas",
            listener = settings.listener(),
            "{SETTING} is ignored, as in Kafka, because {} names a JAAS file",
            file.variable
        );
    }

    let own = format!("{}.KafkaServer", settings.listener().to_lowercase());
    of_file(file, &settings.java, &[&own, "KafkaServer"], mechanism)
}

/// Returns the options of the command line.
pub(crate) fn of_client(
    settings: &SecuritySettings,
    mechanism: Mechanism,
) -> Result<Options, SecurityError> {
    match (settings.get(SETTING), settings.java.get(FILE)) {
        (None, Some(file)) => of_file(file, &settings.java, &["KafkaClient"], mechanism),
        (text, _) => of_setting(text.unwrap_or_default()),
    }
}

fn of_setting(text: &str) -> Result<Options, SecurityError> {
    let entry = syntax::single_entry(text).ok_or(SecurityError::InvalidJaasConfig)?;
    let is_known =
        Mechanism::ALL.into_iter().any(|mechanism| entry.module.ends_with(module_of(mechanism)));

    if is_known { Ok(entry.options) } else { Err(SecurityError::InvalidJaasConfig) }
}

/// Returns the options of a mechanism's module in the first of these sections that the file has.
fn of_file(
    file: &Property,
    java: &JavaOptions,
    names: &[&str],
    mechanism: Mechanism,
) -> Result<Options, SecurityError> {
    // A second `=` tells Java to read no other file.
    let path = file.value.trim_start_matches('=').trim_start_matches("file:");
    let failed = |cause: JaasFileError| SecurityError::JaasFile {
        path: path.to_string(),
        variable: file.variable,
        cause,
    };

    let text = quipu_text::read(path).map_err(|error| failed(error.into()))?;
    let mut sections = syntax::file(&text).map_err(|error| failed(error.into()))?;
    let entries = names.iter().find_map(|name| sections.remove(*name));
    let entries = entries
        .ok_or_else(|| failed(JaasFileError::MissingSection { sections: names.join(" or ") }))?;

    // The first entry with an option decides it.
    let own =
        entries.into_iter().rev().filter(|entry| entry.module.ends_with(module_of(mechanism)));
    own.flat_map(|entry| entry.options)
        .map(|(name, value)| match with_properties(&value, java) {
            Some(value) => Ok((name, value)),
            None => Err(failed(JaasFileError::UnknownProperty { option: name.to_string() })),
        })
        .collect()
}

/// Replaces each `${name}` by a system property, as Java does in files.
fn with_properties(mut rest: &str, java: &JavaOptions) -> Option<String> {
    let mut out = String::new();

    while let Some((before, reference)) = rest.split_once("${")
        && let Some((name, after)) = reference.split_once('}')
    {
        out += before;
        out += &java.get(name)?.value;
        rest = after;
    }
    Some(out + rest)
}

fn module_of(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => "PlainLoginModule",
        Mechanism::Scram(_) => "ScramLoginModule",
        Mechanism::Bearer => "OAuthBearerLoginModule",
    }
}

#[test]
fn options_are_read_with_any_quotes_and_errors_show_none() {
    let read = of_setting(
        "a.PlainLoginModule required\n user_a=\"x; \\\"y\\\\\" user_b = 'it\"s' user_c=z ;",
    )
    .unwrap();
    assert_eq!(read.into_values().collect::<Vec<_>>(), ["x; \"y\\", "it\"s", "z"]);

    for wrong in
        ["required u=\"secret\"", "required u=\"secret;", "u=secret;", "required u=secret; more"]
    {
        assert!(
            !of_setting(&format!("PlainLoginModule {wrong}"))
                .unwrap_err()
                .to_string()
                .contains("secret")
        );
    }
    assert!(of_setting("JndiLoginModule required;").is_err());
}
