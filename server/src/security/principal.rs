//! The user of a certificate: its subject, mapped by `ssl.principal.mapping.rules` (Kafka: `SslPrincipalMapper`).

use pkcs8::der::Decode;
use regex_lite::Regex;
use x509_cert::Certificate;

use super::java_regex::JavaRegex;

/// Rules such as `RULE:^CN=(.*?),OU=Staff$/$1/L,DEFAULT`. The first one that matches the whole subject applies.
#[derive(Debug)]
pub(super) struct MappingRules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    pattern: JavaRegex,
    replacement: String,
    case: fn(&str) -> String,
}

/// Returns the subject of a certificate, as in `CN=alice,OU=Staff` (RFC 4514).
pub(super) fn subject(certificate: &[u8]) -> Result<String, String> {
    let read =
        Certificate::from_der(certificate).map_err(|e| format!("a certificate cannot be read: {e}"))?;
    Ok(read.tbs_certificate.subject.to_string())
}

impl MappingRules {
    pub(super) fn parse(rules: Option<&str>) -> Result<MappingRules, String> {
        let pattern = |text| Regex::new(text).expect("the pattern is valid");
        let next = pattern(r"^\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)");
        let (mut rest, mut all) = (rules.unwrap_or("DEFAULT"), Vec::new());
        while !rest.is_empty() {
            let wrong = |why: &str| format!("ssl.principal.mapping.rules, at {rest}: {why}");
            let found =
                next.captures(rest).ok_or_else(|| wrong("write RULE:pattern/replacement/[LU] or DEFAULT"))?;
            let part = |at, default| found.get(at).map_or(default, |part| part.as_str());
            let case = match part(3, "") {
                "L" => str::to_lowercase,
                "U" => str::to_uppercase,
                _ => str::to_string,
            };

            let pattern = JavaRegex::new(part(1, "(?s).*")).map_err(|why| wrong(&why))?;
            let replacement = part(2, "$0").to_owned();
            pattern.check_replacement(&replacement).map_err(|why| wrong(&why))?;

            all.push(Rule { pattern, replacement, case });
            rest = &rest[found[0].len()..];
        }
        Ok(MappingRules(all))
    }

    pub(super) fn user(&self, subject: &str) -> Result<String, String> {
        let failed = |why| format!("ssl.principal.mapping.rules cannot be applied to {subject:?}: {why}");

        for rule in &self.0 {
            if rule.pattern.matches(subject).map_err(failed)? {
                return Ok((rule.case)(
                    &rule.pattern.replace_all(subject, &rule.replacement).map_err(failed)?,
                ));
            }
        }
        Err(format!("none of ssl.principal.mapping.rules matches {subject:?}"))
    }
}

#[test]
fn first_rule_that_matches_the_whole_subject_applies() {
    let rules = MappingRules::parse(Some(r"RULE:^CN=(.*?),OU=Staff$/$1_x\/y/L, RULE:CN=(\w+)/$1/U")).unwrap();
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
    let rules = |replacement: &str| MappingRules::parse(Some(&format!("RULE:^CN=(?<cn>.*)$/{replacement}/")));

    assert_eq!(rules(r"$cn-${cn}-${1}-\$x").unwrap().user("CN=a").as_deref(), Ok("a-a-a-$x"));
    for misspelt in ["$nc", "${nc}", "${2}"] {
        assert!(rules(misspelt).unwrap_err().contains("has no group"), "{misspelt}");
    }
}
