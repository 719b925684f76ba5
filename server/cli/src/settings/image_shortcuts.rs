//! The variables with which Bitnami's, Confluent's and Apache's images set users and keystores. They
//! are not configs of Kafka: the images' scripts turn them into those.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quipu_base::config::value_validation::words;

use super::error::SettingsError;
use super::given::{Given, Origin};

/// Where Confluent's and Apache's images look for stores and their passwords.
const SECRETS: &str = "/etc/kafka/secrets";
/// Where Bitnami's image looks for stores.
const CERTIFICATES: [&str; 2] = ["/bitnami/kafka/config/certs", "/opt/bitnami/kafka/config/certs"];

/// Variables with the name of a store in [`SECRETS`], and their configs.
const STORES: [(&str, &str); 2] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
];
/// Variables with the name of a file there that holds a password.
const PASSWORDS: [(&str, &str); 3] = [
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

const USERS: &str = "KAFKA_CLIENT_USERS";
const USER_PASSWORDS: &str = "KAFKA_CLIENT_PASSWORDS";
const BROKER_USER: &str = "KAFKA_INTER_BROKER_USER";
const BROKER_PASSWORD: &str = "KAFKA_INTER_BROKER_PASSWORD";
const STORE_PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
const STORE_TYPE: &str = "KAFKA_TLS_TYPE";
const TRUSTSTORE: &str = "KAFKA_TLS_TRUSTSTORE_FILE";
/// All of Bitnami's. With `_FILE` after its name, each names a file with its value.
const OF_BITNAMI: [&str; 7] =
    [USERS, USER_PASSWORDS, BROKER_USER, BROKER_PASSWORD, STORE_PASSWORD, STORE_TYPE, TRUSTSTORE];

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const BITNAMIS_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";

/// The settings that shortcuts stand for.
pub(super) struct Shortcuts<'a> {
    variables: &'a BTreeMap<String, String>,
    /// The settings that name Kafka's own configs, in all sources. Later ones override earlier ones.
    explicit: &'a [Given],
    /// The directory that stands for `/`.
    root: &'a Path,
    pub(super) settings: Vec<Given>,
    used: BTreeSet<String>,
}

struct User {
    name: String,
    password: String,
}

/// Returns whether a variable is a shortcut.
pub(super) fn is_shortcut(variable: &str) -> bool {
    let mut names = STORES.iter().chain(&PASSWORDS).map(|(name, _)| *name).chain(OF_BITNAMI);
    let of_file = variable.strip_suffix("_FILE").is_some_and(|name| OF_BITNAMI.contains(&name));

    of_file || names.any(|name| name == variable)
}

impl<'a> Shortcuts<'a> {
    /// Reads the shortcuts. `is_bitnamis` tells whether the variables are for Bitnami's image, which
    /// finds its stores without any.
    pub(super) fn read(
        variables: &'a BTreeMap<String, String>,
        explicit: &'a [Given],
        root: &'a Path,
        is_bitnamis: bool,
    ) -> Result<Shortcuts<'a>, SettingsError> {
        let mut shortcuts =
            Shortcuts { variables, explicit, root, settings: Vec::new(), used: BTreeSet::new() };
        let listeners = shortcuts.listeners();

        if listeners.values().any(|protocol| protocol.ends_with("SSL")) {
            shortcuts.read_secrets()?;
            if is_bitnamis
                || [STORE_TYPE, STORE_PASSWORD].iter().any(|name| variables.contains_key(*name))
            {
                shortcuts.read_certificates()?;
            }
        }

        let controllers = shortcuts.config("controller.listener.names").unwrap_or_default();
        let is_for_clients =
            |name: &str| !words(controllers).any(|other| other.eq_ignore_ascii_case(name));
        let with_sasl = listeners
            .iter()
            .filter(|(name, protocol)| protocol.starts_with("SASL_") && is_for_clients(name));
        shortcuts.read_users(&with_sasl.map(|(name, _)| name.as_str()).collect::<Vec<_>>())?;

        Ok(shortcuts)
    }

    /// Returns the shortcuts that are set, and that no listener needs.
    pub(super) fn unused(&self) -> impl Iterator<Item = &String> {
        let set = self.variables.iter().filter(|(_, value)| !value.trim().is_empty());

        set.map(|(name, _)| name).filter(|name| is_shortcut(name) && !self.used.contains(*name))
    }

    /// Returns the protocol of each listener, both in upper case.
    fn listeners(&self) -> BTreeMap<String, String> {
        let list = |name| self.config(name).unwrap_or_default().to_uppercase();
        let map = list("listener.security.protocol.map");
        let map: BTreeMap<&str, &str> = words(&map).filter_map(|it| it.split_once(':')).collect();

        let addresses = [list("listeners"), list("advertised.listeners")].join(",");
        let names = words(&addresses).filter_map(|address| Some(address.split_once("://")?.0));
        names.map(|name| (name.into(), map.get(name).unwrap_or(&name).trim().into())).collect()
    }

    fn read_secrets(&mut self) -> Result<(), SettingsError> {
        for (variable, config) in STORES {
            if let Some(file) = self.value(variable)? {
                self.set(variable, config, &self.path(&format!("{SECRETS}/{file}")));
            }
        }

        for (variable, config) in PASSWORDS {
            if let Some(file) = self.value(variable)? {
                let password = read(variable, &self.path(&format!("{SECRETS}/{file}")))?;
                self.set(variable, config, &password);
            }
        }
        Ok(())
    }

    fn read_certificates(&mut self) -> Result<(), SettingsError> {
        let is_pem = match self.value(STORE_TYPE)?.map(|it| it.to_uppercase()).as_deref() {
            None | Some("JKS") => false,
            Some("PEM") => true,
            Some(_) => return Err(invalid(STORE_TYPE, "write JKS or PEM")),
        };
        let ending = if is_pem { "pem" } else { "jks" };
        let has_own_keystore = self.config("ssl.keystore.location").is_some()
            || self.config("ssl.keystore.key").is_some();

        let keystore = self.find(&format!("kafka.keystore.{ending}")).filter(|_| !has_own_keystore);
        match (keystore, self.find("kafka.keystore.key")) {
            (Some(chain), Some(key)) if is_pem => {
                self.set(STORE_TYPE, "ssl.keystore.certificate.chain", &read(STORE_TYPE, &chain)?);
                self.set(STORE_TYPE, "ssl.keystore.key", &read(STORE_TYPE, &key)?);
            }
            (Some(keystore), _) => self.set(STORE_TYPE, "ssl.keystore.location", &keystore),
            (None, _) => {}
        }

        let truststore =
            self.value(TRUSTSTORE)?.or(self.find(&format!("kafka.truststore.{ending}")));
        if let Some(path) =
            truststore.filter(|_| self.config("ssl.truststore.certificates").is_none())
        {
            self.set(TRUSTSTORE, "ssl.truststore.location", &path);
        }

        if let Some(password) = self.value(STORE_PASSWORD)? {
            let configs = PASSWORDS.iter().take(if is_pem { 1 } else { PASSWORDS.len() });
            configs.for_each(|(_, config)| self.set(STORE_PASSWORD, config, &password));
        }
        Ok(())
    }

    /// Bitnami's image has a default user with a well-known password. That one is never added.
    fn read_users(&mut self, listeners: &[&str]) -> Result<(), SettingsError> {
        if listeners.is_empty() {
            return Ok(());
        }

        let clients = self.users(USERS, USER_PASSWORDS)?;
        let brokers = self.users(BROKER_USER, BROKER_PASSWORD)?;
        let origin = match (&clients[..], &brokers[..]) {
            ([], []) => return Ok(()),
            ([], _) => BROKER_USER,
            _ => USERS,
        };

        self.set(origin, MECHANISMS, BITNAMIS_MECHANISMS);
        let mechanisms = self.config(MECHANISMS).unwrap_or(BITNAMIS_MECHANISMS).to_uppercase();
        let between_brokers = self.config("inter.broker.listener.name").unwrap_or("INTERNAL");

        for listener in listeners.iter().filter(|_| words(&mechanisms).any(|it| it == "PLAIN")) {
            let own = brokers.iter().filter(|_| listener.eq_ignore_ascii_case(between_brokers));
            let name = format!("listener.name.{}.plain.sasl.jaas.config", listener.to_lowercase());
            self.set(origin, &name, &plain_users(clients.iter().chain(own)));
        }

        let of_brokers = self.config("sasl.mechanism.inter.broker.protocol").unwrap_or_default();
        let mut entries = Vec::new();
        for mechanism in words(&mechanisms).filter(|it| it.starts_with("SCRAM-")) {
            let own = brokers.iter().filter(|broker| {
                mechanism.eq_ignore_ascii_case(of_brokers)
                    && clients.iter().all(|client| client.name != broker.name)
            });

            entries.extend(clients.iter().chain(own).map(|User { name, password }| {
                format!("{mechanism}=[name={name},password=\"{password}\"]")
            }));
        }

        if !entries.is_empty() {
            self.set(origin, "quipu.scram.initial.users", &entries.join(";"));
        }
        Ok(())
    }

    fn users(&mut self, of_names: &str, of_passwords: &str) -> Result<Vec<User>, SettingsError> {
        let split = |list: Option<String>| -> Vec<String> {
            let list = list.unwrap_or_default();
            list.split([',', ';', ' ']).filter(|it| !it.is_empty()).map(str::to_owned).collect()
        };
        let mut names = split(self.value(of_names)?);
        let passwords = split(self.value(of_passwords)?);

        if names.is_empty() && passwords.len() == 1 {
            names.push("user".into());
        }
        if names.len() != passwords.len() {
            let why = format!(
                "{of_passwords} must have one password for each of its names; commas, semicolons \
                 and spaces separate them"
            );
            return Err(invalid(of_names, &why));
        }

        let users = names.into_iter().zip(passwords);
        Ok(users.map(|(name, password)| User { name, password }).collect())
    }

    /// Returns the value of a shortcut, unless it is empty.
    fn value(&mut self, variable: &str) -> Result<Option<String>, SettingsError> {
        let of_file = format!("{variable}_FILE");
        let given =
            |name: &str| self.variables.get(name).map(|it| it.trim()).filter(|it| !it.is_empty());

        let value = match given(&of_file) {
            Some(path) => Some(read(&of_file, path)?),
            None => given(variable).map(str::to_owned),
        };
        self.used.extend([variable.to_owned(), of_file]);
        Ok(value)
    }

    fn config(&self, name: &str) -> Option<&'a str> {
        self.explicit.iter().rfind(|given| given.name == name).map(|given| given.value.as_str())
    }

    fn set(&mut self, variable: &str, config: &str, value: &str) {
        if self.config(config).is_none() {
            let origin = Origin::Variable(variable.into());
            self.settings.push(Given { name: config.into(), value: value.into(), origin });
        }
    }

    /// Returns the path of a file in one of Bitnami's directories.
    fn find(&self, file: &str) -> Option<String> {
        let mut paths = CERTIFICATES.iter().map(|dir| self.path(&format!("{dir}/{file}")));
        paths.find(|path| Path::new(path).exists())
    }

    fn path(&self, absolute: &str) -> String {
        self.root.join(absolute.trim_start_matches('/')).display().to_string()
    }
}

fn plain_users<'a>(users: impl Iterator<Item = &'a User>) -> String {
    let option = |User { name, password }: &User| {
        format!(" user_{name}=\"{}\"", password.replace('\\', "\\\\").replace('"', "\\\""))
    };
    let options: String = users.map(option).collect();

    format!("org.apache.kafka.common.security.plain.PlainLoginModule required{options};")
}

fn read(variable: &str, path: &str) -> Result<String, SettingsError> {
    match quipu_text::read(path) {
        Ok(text) => Ok(text.trim().to_owned()),
        Err(why) => Err(invalid(variable, &format!("cannot read {path}: {why}"))),
    }
}

fn invalid(variable: &str, reason: &str) -> SettingsError {
    let origin = Origin::Variable(variable.into());
    SettingsError::InvalidValue { origin, reason: reason.into(), hint: "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the settings as lines, with `@` for the root. Names in lower case are explicit configs.
    fn check(given: &str, files: &[&str]) -> Result<Vec<String>, String> {
        let root = tempfile::tempdir().unwrap();
        let shown = root.path().to_str().unwrap();
        for file in files {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, format!("in-{}\r\n", path.file_name().unwrap().display()))
                .unwrap();
        }

        let given = given.replace('@', shown);
        let pairs = given.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        let variables: BTreeMap<String, String> =
            pairs.map(|(n, v)| (n.into(), v.into())).collect();
        let explicit: Vec<Given> = variables
            .iter()
            .filter(|(name, _)| !name.starts_with("KAFKA"))
            .map(|(name, value)| Given {
                name: name.clone(),
                value: value.clone(),
                origin: Origin::Flag(""),
            })
            .collect();

        let read = Shortcuts::read(&variables, &explicit, root.path(), true)
            .map_err(|why| why.to_string())?;
        let settings =
            read.settings.iter().map(|it| format!("{}={}", it.name, it.value.replace(shown, "@")));
        Ok(settings.chain(read.unused().map(|name| format!("unused {name}"))).collect())
    }

    #[test]
    fn confluents_files_are_below_its_secrets() {
        let given = "advertised.listeners=SSL://a:1 KAFKA_SSL_KEYSTORE_FILENAME=a.jks KAFKA_SSL_KEYSTORE_CREDENTIALS=creds";

        assert_eq!(
            check(given, &["etc/kafka/secrets/creds"]).unwrap(),
            ["ssl.keystore.location=@/etc/kafka/secrets/a.jks", "ssl.keystore.password=in-creds"]
        );
        assert!(
            check(given, &[]).unwrap_err().contains("KAFKA_SSL_KEYSTORE_CREDENTIALS: cannot read")
        );
    }

    #[test]
    fn bitnamis_stores_are_found_by_their_names() {
        let files = ["keystore.jks", "keystore.pem", "keystore.key", "truststore.pem"]
            .map(|file| format!("opt/bitnami/kafka/config/certs/kafka.{file}"));
        let check = |more: &str| {
            let given = format!("listeners=A://:1 listener.security.protocol.map=A:SSL {more}");
            check(&given, &files.each_ref().map(String::as_str))
        };

        assert_eq!(
            check("KAFKA_CERTIFICATE_PASSWORD=x ssl.key.password=own").unwrap(),
            [
                "ssl.keystore.location=@/opt/bitnami/kafka/config/certs/kafka.keystore.jks",
                "ssl.keystore.password=x",
                "ssl.truststore.password=x"
            ]
        );
        assert_eq!(
            check("KAFKA_TLS_TYPE=PEM").unwrap(),
            [
                "ssl.keystore.certificate.chain=in-kafka.keystore.pem",
                "ssl.keystore.key=in-kafka.keystore.key",
                "ssl.truststore.location=@/opt/bitnami/kafka/config/certs/kafka.truststore.pem"
            ]
        );
        assert_eq!(check("ssl.keystore.key=own").unwrap(), [""; 0]);
        assert!(check("KAFKA_TLS_TYPE=P12").unwrap_err().contains("JKS or PEM"));
    }

    #[test]
    fn user_of_the_brokers_may_use_only_their_listener() {
        let given = "listeners=IN://:1,OUT://:2,C://:3 inter.broker.listener.name=IN controller.listener.names=C
            listener.security.protocol.map=IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT,C:SASL_PLAINTEXT
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512 KAFKA_CLIENT_USERS=ann KAFKA_CLIENT_PASSWORDS=a\"b
            KAFKA_INTER_BROKER_PASSWORD_FILE=@/secret";
        let module =
            "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required";

        assert_eq!(
            check(given, &["secret"]).unwrap(),
            [
                format!(
                    r#"listener.name.in.plain.{module} user_ann="a\"b" user_user="in-secret";"#
                ),
                format!(r#"listener.name.out.plain.{module} user_ann="a\"b";"#),
                r#"quipu.scram.initial.users=SCRAM-SHA-512=[name=ann,password="a"b"]"#.into()
            ]
        );
    }

    #[test]
    fn users_need_passwords_and_a_listener() {
        let error = check(
            "listeners=SASL_SSL://:1 KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=secret",
            &[],
        );
        assert!(
            error
                .is_err_and(|why| why.contains("one password for each") && !why.contains("secret"))
        );

        assert_eq!(check("listeners=SASL_SSL://:1", &[]).unwrap(), [""; 0]);
        assert_eq!(
            check("listeners=PLAINTEXT://:1 KAFKA_CLIENT_USERS=a", &[]).unwrap(),
            ["unused KAFKA_CLIENT_USERS"]
        );
    }
}
