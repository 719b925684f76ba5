//! The system properties that Kafka's scripts would pass to Java, such as
//! `-Djava.security.auth.login.config` in `KAFKA_OPTS`.

use std::collections::BTreeMap;

/// The variables with options. Later ones take precedence.
const VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "KAFKA_OPTS", "EXTRA_ARGS"];

/// The system properties, by name.
#[derive(Clone, Default)]
pub struct JavaOptions(BTreeMap<String, Property>);

#[derive(Clone)]
pub(crate) struct Property {
    pub(crate) value: String,
    /// The environment variable that sets it.
    pub(crate) variable: &'static str,
}

impl JavaOptions {
    /// Reads the options. `value_of` returns the value of an environment variable.
    pub fn read(value_of: impl Fn(&str) -> Option<String>) -> JavaOptions {
        let mut properties = BTreeMap::new();

        for variable in VARIABLES {
            for word in
                value_of(variable).unwrap_or_default().replace(['"', '\''], "").split_whitespace()
            {
                if let Some((name, value)) =
                    word.strip_prefix("-D").and_then(|pair| pair.split_once('='))
                {
                    properties
                        .insert(name.to_owned(), Property { value: value.to_owned(), variable });
                }
            }
        }

        JavaOptions(properties)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Property> {
        self.0.get(name)
    }
}
