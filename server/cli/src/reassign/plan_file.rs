//! Reads a plan in the JSON of `kafka-reassign-partitions`, which `--dry-run --format json` writes too.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

use quipu_admin::reassignments::assignments::Assignment;
use serde_json::Value;

use crate::error::CommandError;

const MOST_BYTES: u64 = 256 << 20;
const EXAMPLE: &str =
    r#"{"partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2]}]}"#;
/// The fields of a partition. The last is only for people.
const FIELDS: [&str; 5] = ["topic", "partition", "replicas", "log_dirs", "before"];

/// Reads a file, or standard input for `-`.
pub(super) fn read(path: &Path) -> Result<Vec<Assignment>, CommandError> {
    let mut bytes = Vec::new();
    let read = match path.to_str() {
        Some("-") => std::io::stdin().take(MOST_BYTES).read_to_end(&mut bytes),
        _ => {
            std::fs::File::open(path).and_then(|file| file.take(MOST_BYTES).read_to_end(&mut bytes))
        }
    };

    read.map_err(|why| why.to_string())
        .and_then(|_| parse(&bytes))
        .map_err(|reason| CommandError::InvalidPlan { path: path.into(), reason })
}

fn parse(bytes: &[u8]) -> Result<Vec<Assignment>, String> {
    let text = quipu_text::decode(bytes).map_err(|why| why.to_string())?;
    let plan: Value = serde_json::from_str(&text).map_err(|why| {
        format!("{why}; it must hold one plan and nothing else, such as {EXAMPLE}")
    })?;

    let listed = plan["partitions"].as_array().ok_or(format!("write a plan such as {EXAMPLE}"))?;
    if plan.get("version").is_some_and(|version| version != 1) {
        return Err("its version must be 1".into());
    }
    if listed.is_empty() {
        return Err("it names no partition".into());
    }
    if plan.get("directories").is_some() {
        return Err("its directories are only a report; name them in log_dirs".into());
    }

    let mut seen = BTreeSet::new();
    let mut assignments = Vec::new();
    for (number, entry) in (1..).zip(listed) {
        let assignment = assignment(entry).map_err(|why| format!("entry {number}: {why}"))?;

        let (topic, partition) = &assignment.partition;
        if !seen.insert(assignment.partition.clone()) {
            return Err(format!("it names {topic}-{partition} twice"));
        }
        assignments.push(assignment);
    }
    Ok(assignments)
}

fn assignment(entry: &Value) -> Result<Assignment, String> {
    let mut names = entry.as_object().into_iter().flat_map(|fields| fields.keys());
    if let Some(name) = names.find(|name| !FIELDS.contains(&name.as_str())) {
        return Err(format!("there is no field {name:?}; write {}", FIELDS[..4].join(", ")));
    }

    let number = |value: &Value| i32::try_from(value.as_u64()?).ok();
    let topic = entry["topic"].as_str().ok_or("its topic must be a name")?;
    let partition = number(&entry["partition"]).ok_or("its partition must be a number")?;

    let brokers = entry["replicas"].as_array().and_then(|all| all.iter().map(number).collect());
    let brokers: Vec<i32> = brokers
        .filter(|ids: &Vec<i32>| !ids.is_empty() && BTreeSet::from_iter(ids).len() == ids.len())
        .ok_or("its replicas must be a list of different brokers, as numbers without quotes")?;

    let dirs: Option<Vec<&str>> = match &entry["log_dirs"] {
        Value::Null => Some(vec!["any"; brokers.len()]),
        dirs => dirs.as_array().and_then(|all| all.iter().map(Value::as_str).collect()),
    };
    let dirs = dirs
        .filter(|dirs| dirs.len() == brokers.len())
        .ok_or(r#"its log_dirs must have a path or "any" for each replica"#)?;

    let dirs = dirs.into_iter().map(|dir| (dir != "any").then(|| dir.to_owned()));
    Ok(Assignment {
        partition: (topic.into(), partition),
        replicas: brokers.into_iter().zip(dirs).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(entries: &str) -> Result<Vec<Assignment>, String> {
        parse(
            format!(
                "\u{feff}{{\"version\": 1, \"partitions\": [{}]}}\r\n",
                entries.replace('\'', "\"")
            )
            .as_bytes(),
        )
    }

    #[test]
    fn any_leaves_the_directory_open() {
        let read =
            check("{'topic': 't', 'partition': 3, 'replicas': [2, 1], 'log_dirs': ['any', '/b']}");
        let replicas = vec![(2, None), (1, Some("/b".into()))];

        assert_eq!(read, Ok(vec![Assignment { partition: ("t".into(), 3), replicas }]));
    }

    #[test]
    fn mistakes_are_named() {
        let good = "{'topic': 't', 'partition': 0, 'replicas': [1]}";

        for (entries, words) in [
            (&*format!("{good}, {good}"), "t-0 twice"),
            (&format!("{good},"), "trailing comma"),
            (&good.replace("[1]", "[1, 1]"), "different brokers"),
            (&good.replace("[1]", "[]"), "different brokers"),
            (&good.replace('0', "'0'"), "entry 1: its partition"),
            (&good.replace("[1]", "[1], 'log_dir': ['/a']"), "no field \"log_dir\""),
            (&good.replace("[1]", "[1], 'log_dirs': []"), "for each replica"),
        ] {
            let error = check(entries).unwrap_err();
            assert!(error.contains(words), "{entries}: {error}");
        }
        assert!(parse(br#"{"topics": [{"topic": "t"}]}"#).unwrap_err().contains("write a plan"));
    }
}
