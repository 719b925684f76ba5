//! Checks what becomes outdated in documents: links to files and headings, and commands of
//! `cargo xtask`.

use std::fs;
use std::path::Path;

use crate::process::{command, output, root};

/// Checks every Markdown file that git knows. `steps` are the names of the suite's steps. The error
/// lists what is wrong.
pub(crate) fn check(steps: &[&str]) -> Result<String, String> {
    let listed = output(command(
        "git",
        &["ls-files", "--cached", "--others", "--exclude-standard", "*.md"],
    ))?;
    let names: Vec<&str> = listed.lines().filter(|name| root().join(name).exists()).collect();
    let mut wrong = Vec::new();
    for name in &names {
        let text =
            fs::read_to_string(root().join(name)).map_err(|error| format!("{name}: {error}"))?;
        for (at, line) in text.lines().enumerate() {
            let dead = links(line).filter_map(|link| dead_link(&root().join(name), link));
            wrong.extend(
                dead.chain(unknown_step(line, steps))
                    .map(|why| format!("{name}:{}: {why}", at + 1)),
            );
        }
    }
    if wrong.is_empty() {
        Ok(format!("{} documents checked", names.len()))
    } else {
        Err(format!("{} in documents:\n  {}", wrong.len(), wrong.join("\n  ")))
    }
}

/// Returns the targets of `[text](target)`.
fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split(')').next())
}

/// Returns why a link in the document `from` is dead, or `None` if it is not. Links to other hosts
/// are not followed.
fn dead_link(from: &Path, link: &str) -> Option<String> {
    if link.contains("://") || link.starts_with("mailto:") {
        return None;
    }
    let (file, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { from.to_path_buf() } else { from.parent()?.join(file) };
    if !target.exists() {
        return Some(format!("`{link}` leads to no file"));
    }
    let known = heading.is_empty()
        || fs::read_to_string(target).is_ok_and(|text| has_heading(&text, heading));
    (!known).then(|| format!("`{link}` leads to no heading"))
}

/// Returns whether a heading has this anchor. Anchors are formed as on GitHub: lower case, hyphens
/// for blanks, no other punctuation.
fn has_heading(text: &str, anchor: &str) -> bool {
    let anchors = text.lines().filter(|line| line.starts_with('#')).map(|line| {
        let kept = line.trim_start_matches('#').trim().to_lowercase();
        let kept = kept.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>()
    });
    anchors.into_iter().any(|known| known == anchor)
}

/// Reports a step after `cargo xtask test` that does not exist.
fn unknown_step(line: &str, steps: &[&str]) -> Option<String> {
    let rest = line.split_once("cargo xtask test ")?.1.trim_start_matches("--except ");
    let name = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').next()?;
    // Two or more blanks separate an explanation, and capitals stand for any name.
    let is_name =
        !name.is_empty() && name != "quick" && name.chars().all(|c| !c.is_ascii_uppercase());
    (is_name && !steps.contains(&name)).then(|| format!("no step is called `{name}`"))
}

#[test]
fn links_are_found_in_a_line() {
    assert_eq!(links("see [a](b.md) and [c](#d), (not) this").collect::<Vec<_>>(), ["b.md", "#d"]);
}

#[test]
fn headings_have_githubs_anchors() {
    let text = "# Coming from Apache Kafka\n## `log.dirs`: where, and how?\n";
    assert!(
        has_heading(text, "coming-from-apache-kafka") && has_heading(text, "logdirs-where-and-how")
    );
    assert!(!has_heading(text, "log"));
}

#[test]
fn links_to_missing_files_and_headings_are_found() {
    let from = root().join("README.md");
    assert_eq!(dead_link(&from, "ARCHITECTURE.md"), None);
    assert_eq!(dead_link(&from, "https://kafka.apache.org/nowhere"), None);
    assert!(
        dead_link(&from, "no-such.md").is_some() && dead_link(&from, "#no-such-heading").is_some()
    );
}

#[test]
fn named_steps_must_exist() {
    let unknown_step = |line| unknown_step(line, &["attacks", "end-to-end"]);

    assert_eq!(unknown_step("cargo xtask test --except end-to-end"), None);
    assert_eq!(unknown_step("cargo xtask test attacks       the same"), None);
    assert_eq!(unknown_step("cargo xtask test                  # everything"), None);
    assert!(
        unknown_step("run `cargo xtask test atacks`").is_some_and(|why| why.contains("`atacks`"))
    );
}
