//! Replaces variables in values, as Kafka's config providers do: `${env:HOST}`,
//! `${file:/run/secrets/kafka:password}` and `${directory:/run/secrets:password}`.

use std::collections::BTreeMap;
use std::path::Path;

use quipu_base::config::value_validation::words;

use super::error::{ProviderError, SettingsError, VariableError};
use super::given::{Given, is_secret};
use super::properties;

/// A source of the values of variables. Each stands for a class of Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Provider {
    Environment,
    /// A key in a properties file.
    File,
    /// A whole file in a directory.
    Directory,
}

const CLASSES: [(&str, &str, Provider); 3] = [
    ("env", "org.apache.kafka.common.config.provider.EnvVarConfigProvider", Provider::Environment),
    ("file", "org.apache.kafka.common.config.provider.FileConfigProvider", Provider::File),
    (
        "directory",
        "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
        Provider::Directory,
    ),
];

/// Replaces the variables in all values.
///
/// `env`, `file` and `directory` need no `config.providers`; other names for them do, as in Kafka.
/// If a variable is not found, Kafka leaves it in the value, which then causes other errors. Here
/// that is an error by itself.
pub fn resolve(
    layers: &mut [Vec<Given>],
    environment: &BTreeMap<String, String>,
) -> Result<(), Vec<SettingsError>> {
    let providers = declared(layers);
    let mut wrong = Vec::new();
    for given in layers.iter_mut().flatten() {
        match replaced(&given.value, &providers, environment) {
            Ok(value) => given.value = value,
            // What looks like a variable may be a password, or reach into the next one because it
            // lacks its brace.
            Err(_)
                if is_secret(&given.name)
                    && !has_only_plain_variables(&given.value, &providers) =>
            {
                wrong.push(SettingsError::SecretVariable {
                    origin: given.origin.clone(),
                    name: given.name.to_string(),
                });
            }
            Err(why) => wrong.push(SettingsError::Variable {
                origin: given.origin.clone(),
                name: given.name.to_string(),
                cause: Box::new(why),
            }),
        }
    }

    if wrong.is_empty() { Ok(()) } else { Err(wrong) }
}

/// Replaces the variables in a client's file. As in Kafka, it must declare its providers: a
/// password may look like a variable.
pub(crate) fn resolve_for_client(given: Vec<Given>) -> Result<Vec<Given>, SettingsError> {
    if !given.iter().any(|one| is_declaration(&one.name)) {
        return Ok(given);
    }

    let mut resolved = resolve_here(given)?;
    resolved.retain(|one| !is_declaration(&one.name));
    Ok(resolved)
}

/// Replaces the variables in one file, with the environment of this process.
pub(crate) fn resolve_here(mut given: Vec<Given>) -> Result<Vec<Given>, SettingsError> {
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));

    resolve(std::slice::from_mut(&mut given), &environment.collect())
        .map_err(SettingsError::Several)?;
    Ok(given)
}

/// Returns whether each `${` begins a variable that consists of a declared provider and ordinary
/// names.
fn has_only_plain_variables(value: &str, providers: &BTreeMap<String, Option<Provider>>) -> bool {
    let is_name =
        |name: &str| name.chars().all(|next| next.is_alphanumeric() || "/._-".contains(next));

    value.split("${").skip(1).all(|rest| {
        let parts: Vec<&str> =
            rest.split_once('}').map_or("", |(inner, _)| inner).split(':').collect();

        match (providers.get(parts[0]), &parts[1..]) {
            (Some(Some(Provider::Environment)), [_, _, ..]) | (None, _) => false,
            (Some(_), names) => names.iter().copied().all(is_name),
        }
    })
}

/// Returns whether a setting declares config providers.
pub fn is_declaration(name: &str) -> bool {
    name == "config.providers" || name.starts_with("config.providers.") && name.ends_with(".class")
}

/// Returns the providers by the names that variables use. `None` is a class that this version does
/// not have.
fn declared(layers: &[Vec<Given>]) -> BTreeMap<String, Option<Provider>> {
    let mut providers: BTreeMap<String, Option<Provider>> =
        CLASSES.iter().map(|(name, _, provider)| (name.to_string(), Some(*provider))).collect();
    let value = |name: &str| {
        layers.iter().flatten().rev().find(|given| given.name == name).map(|g| g.value.trim())
    };

    for name in words(value("config.providers").unwrap_or_default()) {
        if let Some(class) = value(&format!("config.providers.{name}.class")) {
            let known = CLASSES.iter().find(|(_, known, _)| *known == class);
            providers.insert(name.to_string(), known.map(|(.., provider)| *provider));
        }
    }

    providers
}

fn replaced(
    value: &str,
    providers: &BTreeMap<String, Option<Provider>>,
    environment: &BTreeMap<String, String>,
) -> Result<String, VariableError> {
    let mut out = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${") {
        let variable =
            after.split_once('}').and_then(|(inner, after)| Some((inner.split_once(':')?, after)));
        let Some(((name, what), after)) = variable else {
            // Without the name of a provider, the text is not a variable.
            out += before;
            out += "${";
            rest = after;
            continue;
        };

        let shown = format!("${{{name}:{what}}}");
        let found = match providers.get(name) {
            Some(Some(provider)) => provider.find(what, environment),
            Some(None) => Err(ProviderError::UnsupportedClass { name: name.to_string() }),
            None => Err(ProviderError::UnknownProvider { name: name.to_string() }),
        };

        out += before;
        out += &found.map_err(|cause| VariableError { variable: shown, cause })?;
        rest = after;
    }

    Ok(out + rest)
}

impl Provider {
    fn find(
        self,
        what: &str,
        environment: &BTreeMap<String, String>,
    ) -> Result<String, ProviderError> {
        match (self, what.split_once(':')) {
            (Provider::Environment, None) => environment
                .get(what)
                .cloned()
                .ok_or_else(|| ProviderError::NotSet { variable: what.to_string() }),
            (Provider::Environment, Some(_)) => Err(ProviderError::PathOfVariable),
            (Provider::File, Some((path, key))) => {
                let given = properties::read(Path::new(path), &read(Path::new(path))?)
                    .map_err(|cause| ProviderError::Properties(cause.into()))?;
                let found = given.into_iter().rev().find(|given| given.name == key);
                found.map(|given| given.value).ok_or_else(|| ProviderError::MissingKey {
                    path: path.to_string(),
                    key: key.to_string(),
                })
            }
            (Provider::Directory, Some((path, key))) => read(&Path::new(path).join(key)),
            (_, None) => Err(ProviderError::MissingPath),
        }
    }
}

fn read(path: &Path) -> Result<String, ProviderError> {
    std::fs::read(path)
        .and_then(|bytes| quipu_text::decode_properties(&bytes))
        .map(|text| quipu_text::with_line_feeds(&text))
        .map_err(|cause| ProviderError::Read { path: path.into(), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(file: &str) -> Result<Vec<(String, String)>, Vec<String>> {
        let mut layers = [properties::read(Path::new("p"), file).unwrap()];
        let environment = BTreeMap::from([("HOST".to_string(), "a.example".to_string())]);
        resolve(&mut layers, &environment).map_err(crate::settings::error::messages)?;
        Ok(layers.concat().into_iter().map(|given| (given.name, given.value)).collect())
    }

    fn value(file: &str) -> String {
        resolved(file).unwrap().pop().unwrap().1
    }

    #[test]
    fn variables_are_replaced_anywhere_in_a_value() {
        assert_eq!(
            value("a=x://${env:HOST}:1,y://${env:HOST}:2"),
            "x://a.example:1,y://a.example:2"
        );
        assert_eq!(value("a=${env:HOST}"), "a.example");
        for plain in ["$", "${", "${HOST}", "$env:HOST", "{env:HOST}"] {
            assert_eq!(value(&format!("a={plain}")), plain);
        }
    }

    #[test]
    fn secrets_are_read_from_files_and_directories() {
        let scratch = tempfile::tempdir().unwrap();
        std::fs::write(scratch.path().join("secrets"), "id=7\nkey=k\n").unwrap();
        let path = scratch.path().display();
        assert_eq!(value(&format!("a=${{file:{path}/secrets:id}}")), "7");
        assert_eq!(value(&format!("a=${{directory:{path}:secrets}}")), "id=7\nkey=k\n");
        let message = resolved(&format!("a=${{file:{path}/secrets:none}}")).unwrap_err();
        assert!(message[0].contains("has no none"), "{message:?}");
    }

    #[test]
    fn config_providers_are_named_by_the_file() {
        let named = |class: &str| {
            resolved(&format!(
                "config.providers=e\nconfig.providers.e.class={class}\na=${{e:HOST}}"
            ))
        };
        assert_eq!(named(CLASSES[0].1).unwrap()[2].1, "a.example");
        assert!(named("com.example.Vault").unwrap_err()[0].contains("not in this version"));
    }

    #[test]
    fn errors_show_no_part_of_a_secret() {
        for value in
            [r#"a="${env:A" b="sesame" c="${env:C}";"#, "${open:sesame}", "${env:A:-sesame}"]
        {
            let error = resolved(&format!("sasl.jaas.config={value}")).unwrap_err().concat();
            assert!(!error.contains("sesame"), "{error}");
        }

        assert!(resolved("ssl.key.password=${env:KEY}").unwrap_err()[0].contains("KEY is not set"));
    }

    #[test]
    fn missing_variable_is_reported_with_its_line() {
        let message = |file: &str| resolved(file).unwrap_err().join("; ");
        assert_eq!(
            message("a=${env:PORT}"),
            "p:1: a: ${env:PORT}: the environment variable PORT is not set"
        );
        assert!(message("a=${vault:x:y}").contains("there is no config provider vault"));
        assert!(message("a=${env:HOST:b}").contains("neither a path nor a default"));
    }
}
