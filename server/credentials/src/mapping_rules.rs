//! The user of a certificate: its subject, mapped by `ssl.principal.mapping.rules` (Kafka:
//! `SslPrincipalMapper`).

use std::sync::LazyLock;

use regex::Regex;

use crate::java_regex::JavaRegex;
pub use crate::java_regex::RegexError;
use crate::subject::Subject;

/// The first rule of a list.
static RULE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"^(?-u:\s)*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))(?-u:\s)*(?:,|$)",
    )
    .expect("the pattern is valid")
});

/// Rules such as `RULE:^CN=(.*?),OU=Staff$/$1/L,DEFAULT`. The first one that matches the whole
/// subject applies.
#[derive(Debug)]
pub struct MappingRules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    pattern: JavaRegex,
    replacement: String,
    case: fn(&str) -> String,
}

/// The names of a certificate's user.
#[derive(Debug, PartialEq, Eq)]
pub struct UserNames {
    /// The name that Kafka gives it.
    pub name: String,
    /// The name that earlier releases gave it, if that is another one.
    pub former_name: Option<String>,
}

impl MappingRules {
    /// Parses the setting. Without it, a user is its subject.
    pub fn parse(rules: Option<&str>) -> Result<MappingRules, MappingError> {
        let mut rest = rules.unwrap_or("DEFAULT");
        let mut all = Vec::new();
        while !rest.is_empty() {
            let wrong = |cause| MappingError::InvalidPattern { rules: rest.into(), cause };
            let found = RULE
                .captures(rest)
                .ok_or_else(|| MappingError::InvalidRule { rules: rest.into() })?;
            let part = |at, default| found.get(at).map_or(default, |part| part.as_str());
            let case = match part(3, "") {
                "L" => str::to_lowercase,
                "U" => str::to_uppercase,
                _ => str::to_string,
            };

            let pattern = JavaRegex::new(part(1, "(?s).*")).map_err(wrong)?;
            let replacement = part(2, "$0").to_owned();
            pattern.check_replacement(&replacement).map_err(wrong)?;

            all.push(Rule { pattern, replacement, case });
            rest = &rest[found[0].len()..];
        }

        Ok(MappingRules(all))
    }

    /// Returns the user of a subject. The first rule that matches either spelling decides, so that
    /// rules which were written for the former spelling still apply.
    pub fn user_names(&self, subject: &Subject) -> Result<UserNames, MappingError> {
        let spelling = subject.spelling();
        let former_spelling = subject.former_spelling();

        for rule in &self.0 {
            let name = rule.apply(spelling)?;
            let former_name =
                if spelling == former_spelling { None } else { rule.apply(former_spelling)? };

            // With `OU=CN=admin`, a rule must not find the common name `admin`.
            let is_safe = |former: &String| {
                !subject.imitates_attribute
                    || former == former_spelling
                    || name
                        .as_deref()
                        .is_some_and(|name| name.replace(r"\=", "=").replace(r"\#", "#") == *former)
            };

            match (former_name.filter(is_safe), name) {
                (former_name, Some(name)) => {
                    return Ok(UserNames {
                        former_name: former_name.filter(|former| *former != name),
                        name,
                    });
                }
                (Some(name), None) => return Ok(UserNames { name, former_name: None }),
                (None, None) => {}
            }
        }

        Err(unmatched(spelling))
    }

    /// Applies the rules to one spelling of a subject, as Kafka does.
    pub fn user(&self, subject: &str) -> Result<String, MappingError> {
        let first = self.0.iter().find_map(|rule| rule.apply(subject).transpose());

        first.unwrap_or_else(|| Err(unmatched(subject)))
    }
}

impl Rule {
    /// Returns the user, or `None` if the rule does not match.
    fn apply(&self, subject: &str) -> Result<Option<String>, MappingError> {
        let failed = |cause| MappingError::NotApplicable { subject: subject.to_string(), cause };
        if !self.pattern.matches(subject).map_err(failed)? {
            return Ok(None);
        }

        let replaced = self.pattern.replace_all(subject, &self.replacement).map_err(failed)?;
        Ok(Some((self.case)(&replaced)))
    }
}

fn unmatched(subject: &str) -> MappingError {
    MappingError::NoMatch { subject: subject.to_string() }
}

/// The reason why rules cannot be parsed or applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    /// A pattern cannot be matched against the subject.
    #[error("ssl.principal.mapping.rules cannot be applied to {subject:?}: {cause}")]
    NotApplicable {
        /// The subject of the certificate.
        subject: String,
        /// The cause.
        cause: RegexError,
    },

    /// No rule matches the subject.
    #[error("none of ssl.principal.mapping.rules matches {subject:?}")]
    NoMatch {
        /// The subject of the certificate.
        subject: String,
    },

    /// A rule has the wrong form.
    #[error(
        "ssl.principal.mapping.rules, at {rules}: write RULE:pattern/replacement/[LU] or DEFAULT"
    )]
    InvalidRule {
        /// The rules, from the invalid one on.
        rules: String,
    },

    /// The pattern or the replacement of a rule is invalid.
    #[error("ssl.principal.mapping.rules, at {rules}: {cause}")]
    InvalidPattern {
        /// The rules, from the invalid one on.
        rules: String,
        /// The cause.
        cause: RegexError,
    },
}

#[test]
fn first_rule_that_matches_the_whole_subject_applies() {
    let rules =
        MappingRules::parse(Some(r"RULE:^CN=(.*?),OU=Staff$/$1_x\/y/L, RULE:CN=(\w+)/$1/U"))
            .unwrap();
    assert_eq!(rules.user("CN=Ann,OU=Staff").as_deref(), Ok("ann_x/y"));
    assert_eq!(rules.user("CN=Bob").as_deref(), Ok("BOB"));
    assert!(rules.user("CN=Bob,OU=Guests").is_err());
    assert_eq!(MappingRules::parse(None).unwrap().user("CN=a,O=b").as_deref(), Ok("CN=a,O=b"));
    for wrong in ["RULE:a/b", "RULE:a)|(b/c/", "default"] {
        assert!(MappingRules::parse(Some(wrong)).is_err(), "{wrong}");
    }
}

#[test]
fn named_group_is_replaced_or_refused() {
    let rules = |replacement: &str| {
        MappingRules::parse(Some(&format!("RULE:^CN=(?<cn>.*)$/{replacement}/")))
    };

    assert_eq!(rules(r"$cn-${cn}-${1}-\$x").unwrap().user("CN=a").as_deref(), Ok("a-a-a-$x"));
    for misspelt in ["$nc", "${nc}", "${2}"] {
        assert!(rules(misspelt).unwrap_err().to_string().contains("has no group"), "{misspelt}");
    }
}

#[test]
fn former_spelling_gives_a_second_name() {
    const MAIL: &str = "1.2.840.113549.1.9.1=#1603614062,CN=a";

    for (rules, subject, name, former_name) in [
        ("DEFAULT", "CN=a", "CN=a", None),
        ("DEFAULT", MAIL, MAIL, Some("EMAIL=a@b,CN=a")),
        ("RULE:^.*CN=(.*)$/$1/", MAIL, "a", None),
        ("RULE:^CN=(.*)$/$1/", r"CN=svc\#1", r"svc\#1", Some("svc#1")),
        ("RULE:^EMAIL=(.*?),.*$/$1/", MAIL, "a@b", None),
        ("RULE:^EMAIL=(.*?),.*$/$1/,RULE:^.*$/guest/", MAIL, "a@b", None),
        ("RULE:^1.2.*,CN=(.*)$/$1/,RULE:^.*$/guest/", MAIL, "a", None),
        ("RULE:^CN=(.*)$/$1/", r"CN=YWJjZA\=\=", r"YWJjZA\=\=", Some("YWJjZA==")),
        ("RULE:^.*CN=(admin)$/$1/,RULE:^.*$/guest/", r"OU=CN\=admin", "guest", None),
        ("RULE:^.*CN=(.*)$/$1/", r"CN=a,OU=CN\=admin", r"a,OU=CN\=admin", None),
        ("DEFAULT", r"OU=CN\=admin", r"OU=CN\=admin", Some("OU=CN=admin")),
    ] {
        let names =
            MappingRules::parse(Some(rules)).unwrap().user_names(&Subject::parse(subject).unwrap());

        assert_eq!(
            names,
            Ok(UserNames { name: name.into(), former_name: former_name.map(Into::into) })
        );
    }
}
