//! Names that are not allowed where they are: I/O in core, tokio in net, leftovers, vague names.

use crate::exceptions::{KAFKAS_NAMES, UNSAFE_FILES};
use crate::repository::{Repository, Source};
use crate::tokens::Exemption;

/// Modules, macros and keywords that core must not use, and why. Types are in `core/clippy.toml`.
const FORBIDDEN_IN_CORE: [(&str, &str); 15] = [
    ("std::thread", "the shell owns threads"),
    ("thread_local!", "the machine has no hidden state"),
    ("static mut", "the machine has no hidden state"),
    ("std::fs", "files are reached through `disk::Disk`"),
    ("std::net", "the shell owns sockets"),
    ("std::env", "configuration comes in as a value"),
    ("std::process", "the machine ends nothing"),
    ("tokio", "the shell owns the runtime"),
    ("async", "the machine is synchronous"),
    ("rand", "randomness is a hash of seed and place"),
    ("getrandom", "randomness is a hash of seed and place"),
    ("fastrand", "randomness is a hash of seed and place"),
    ("println!", "the machine speaks through effects"),
    ("eprintln!", "the machine speaks through effects"),
    ("tracing", "the machine speaks through effects"),
];

/// The only file of net that may name the runtime. There, madsim can replace it.
const RUNTIME_FILE: &str = "net/transport/src/rt.rs";

const RUNTIME: [&str; 6] =
    ["tokio", "madsim", "std::thread", "std::fs", "std::net::TcpStream", "std::net::TcpListener"];

/// Words that say nothing about the thing they name.
const VAGUE: [&str; 10] =
    ["manager", "handler", "util", "utils", "helper", "helpers", "common", "data", "info", "impl"];

/// Terms with such a word that users know from flags and configs.
const FIELD_TERMS: [&str; 1] = ["data dir"];

/// Returns uses of I/O, threads, randomness and the like in the packages below `core/`. Their unit
/// tests follow the same rule.
pub(crate) fn forbidden_in_core(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust_in("core/").filter(|file| file.package().is_some()) {
        for (name, why) in FORBIDDEN_IN_CORE {
            for line in lines_with(file, name) {
                violations.push(format!("{}: core may not name `{name}`: {why}", file.at(line)));
            }
        }

        let exemptions = file.tokens.exemptions.iter();
        for exemption in exemptions.filter(|one| one.text.contains("disallowed_types")) {
            let place = file.at(exemption.first_line);
            violations.push(format!("{place}: the banned types of core have no exceptions"));
        }
    }

    violations
}

/// Returns the places where the broker deletes records without a typed reason. The lanes only look
/// at such operations.
pub(crate) fn deletions_without_reason(repository: &Repository) -> Vec<String> {
    let operations =
        ["Trim", "Replace", "Truncate", "Restart", "FinishCopy", "AbandonCopy", "Vacate", "Remove"];
    let is_exempt = |file: &Source| file.path.ends_with("/deletions.rs");
    let files = repository
        .rust_without_tests()
        .filter(|file| file.path.starts_with("core/replicas/") && !is_exempt(file));
    let mut violations = Vec::new();

    for file in files {
        for line in operations.iter().flat_map(|name| lines_with(file, &format!("StoreOp::{name}")))
        {
            violations.push(format!("{}: delete records with `Deletion::of`", file.at(line)));
        }
    }

    violations
}

/// Returns uses of tokio, threads and the like in net outside of [`RUNTIME_FILE`].
pub(crate) fn runtime_in_net(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust_in("net/").filter(|file| file.path != RUNTIME_FILE) {
        for name in RUNTIME {
            for line in lines_with(file, name) {
                let place = file.at(line);
                violations.push(format!("{place}: `{name}` may stand only in {RUNTIME_FILE}"));
            }
        }
    }

    violations
}

/// Returns the lines that name a macro (`name!`), a keyword, or a path or a part of one.
fn lines_with(file: &Source, name: &str) -> Vec<usize> {
    if let Some(name) = name.strip_suffix('!') {
        let calls = file.tokens.macro_calls.iter().filter(|call| call.name.text == name);
        return calls.map(|call| call.name.line).collect();
    }

    let wanted: Vec<&str> = name.split("::").collect();
    let paths = file.syntax.paths.iter();
    let paths = paths.filter(|path| path.names.windows(wanted.len()).any(|part| part == wanted));
    let keywords = file.tokens.keywords.iter().filter(|keyword| keyword.text == name);

    paths.map(|path| path.line).chain(keywords.map(|keyword| keyword.line)).collect()
}

/// Returns each `select!` that polls its branches in random order. A run with one cannot be
/// repeated.
pub(crate) fn unbiased_selects(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust() {
        for call in &file.tokens.macro_calls {
            if call.name.text == "select" && call.first_word.as_deref() != Some("biased") {
                let place = file.at(call.name.line);
                violations.push(format!("{place}: start this select! with `biased;`"));
            }
        }
    }

    violations
}

/// Returns files with `unsafe` that are not listed, listed files without it, and packages of core
/// that do not forbid it.
pub(crate) fn unsafe_code(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust() {
        let is_listed = UNSAFE_FILES.iter().any(|(path, _)| *path == file.path);
        match lines_with(file, "unsafe").first() {
            Some(line) if !is_listed => {
                let place = file.at(*line);
                violations.push(format!("{place}: unsafe code, and no reason in exceptions.rs"));
            }
            None if is_listed => {
                violations.push(format!("exceptions.rs: {} has no unsafe code", file.path));
            }
            _ => {}
        }
    }

    for root in repository.rust_in("core/").filter(|file| file.path.ends_with("/src/lib.rs")) {
        if !root.text.lines().any(|line| line == "#![forbid(unsafe_code)]") {
            violations.push(format!("{}: say #![forbid(unsafe_code)]", root.at(1)));
        }
    }

    violations
}

/// Returns unfinished code such as `todo!`, and lints and tests that are switched off without a
/// reason.
pub(crate) fn leftovers(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust() {
        for name in ["todo!", "unimplemented!", "dbg!"] {
            for line in lines_with(file, name) {
                violations.push(format!("{}: `{name}` was left here", file.at(line)));
            }
        }

        for exemption in file.tokens.exemptions.iter().filter(|one| !has_reason(file, one)) {
            let place = file.at(exemption.first_line);
            violations.push(format!("{place}: say why (a comment, or `reason = ..`)"));
        }
    }

    violations
}

/// Returns deprecated items, and re-exports of other packages of Quipu. The crates are no public
/// API, so their users change with them, and import from the package that defines a name.
pub(crate) fn second_names(repository: &Repository) -> Vec<String> {
    let is_second_name = |line: &str| {
        ["#[deprecated", "pub use quipu_"].iter().any(|start| line.trim_start().starts_with(start))
    };
    let mut violations = Vec::new();

    for file in repository.rust() {
        for (_, line) in file.text.lines().zip(1..).filter(|(text, _)| is_second_name(text)) {
            violations.push(format!("{}: delete this, and change its users", file.at(line)));
        }
    }

    violations
}

/// Returns whether there is a reason in the attribute, or a comment on its lines or the one above.
fn has_reason(file: &Source, exemption: &Exemption) -> bool {
    let lines = file.text.lines().take(exemption.last_line);
    let mut nearby = lines.skip(exemption.first_line.saturating_sub(2));

    exemption.text.contains('"') || nearby.any(|line| line.contains("//"))
}

/// Returns files and types whose name has a vague word.
pub(crate) fn vague_names(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust().filter(|file| !file.path.starts_with(KAFKAS_NAMES)) {
        let stem = file.path.rsplit('/').next().unwrap_or_default().trim_end_matches(".rs");
        let defined = file.tokens.definitions.iter().map(|name| (name.text.as_str(), name.line));

        for (name, line) in defined.chain([(stem, 1)]) {
            if let Some(word) = vague_word(name) {
                let place = file.at(line);
                violations
                    .push(format!("{place}: `{name}`: `{word}` says nothing; name what it is"));
            }
        }
    }

    violations
}

/// Returns a vague word of a name, unless it is part of a term that users know.
fn vague_word(name: &str) -> Option<String> {
    let plain = FIELD_TERMS.iter().fold(words(name).join(" "), |name, term| name.replace(term, ""));

    plain.split(' ').find(|word| VAGUE.contains(word)).map(String::from)
}

/// Returns the words of a CamelCase or snake_case name, in lower case.
fn words(name: &str) -> Vec<String> {
    let mut snake_case = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() {
            snake_case.push('_');
        }
        snake_case.extend(letter.to_lowercase());
    }

    snake_case.split('_').filter(|word| !word.is_empty()).map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(rule: fn(&Repository) -> Vec<String>, path: &str, text: &str) -> usize {
        rule(&Repository::of(&[(path, text)])).len()
    }

    #[test]
    fn io_is_found_in_each_package_of_core() {
        for text in [
            "use rand::Rng;",
            "use std::{fmt, fs};",
            "async fn f() {}",
            "static mut A: u8 = 0;",
            "fn f() { println!() }",
            "fn f() { assert!(std::env::var(\"A\").is_ok()) }",
            "#[allow(clippy::disallowed_types)] fn f() {}",
        ] {
            assert_eq!(count(forbidden_in_core, "core/src/a.rs", text), 1, "{text}");
            assert_eq!(count(forbidden_in_core, "core/storage/src/a.rs", text), 1, "{text}");
            assert_eq!(count(forbidden_in_core, "sim/src/a.rs", text), 0, "{text}");
        }
    }

    #[test]
    fn fields_comments_and_strings_may_have_forbidden_names() {
        let text = "// std::fs\nfn f() { self.rand(\"tokio\", std::time::Duration::ZERO) }";

        assert_eq!(count(forbidden_in_core, "core/src/a.rs", text), 0);
    }

    #[test]
    fn runtime_is_found_outside_of_its_file() {
        let text = "use tokio::net;\n#[cfg(madsim)]\nfn f() {}";

        assert_eq!(count(runtime_in_net, "net/src/a.rs", text), 1);
        assert_eq!(count(runtime_in_net, RUNTIME_FILE, text), 0);
    }

    #[test]
    fn unbiased_select_is_found() {
        let text = "select! { biased; a = b => c }\ntokio::select! { a = b => c }";

        assert_eq!(count(unbiased_selects, "net/src/a.rs", text), 1);
    }

    #[test]
    fn unsafe_code_and_stale_exceptions_are_found() {
        assert_eq!(count(unsafe_code, "net/src/a.rs", "fn f() { unsafe {} }"), 1);
        assert_eq!(count(unsafe_code, UNSAFE_FILES[0].0, "fn f() {}"), 1);
        assert_eq!(count(unsafe_code, "core/storage/src/lib.rs", ""), 1);
    }

    #[test]
    fn deletion_without_a_reason_is_found() {
        let text = "fn f() { store(StoreOp::Remove { log }) }";

        assert_eq!(count(deletions_without_reason, "core/replicas/src/a.rs", text), 1);
        assert_eq!(count(deletions_without_reason, "core/replicas/src/deletions.rs", text), 0);
    }

    #[test]
    fn second_names_are_found() {
        let count = |text| count(second_names, "net/src/a.rs", text);

        assert_eq!(count("pub use quipu_base::config;\n#[deprecated]\nfn f() {}"), 2);
        assert_eq!(count("use quipu_base::config;\npub use crate::b::B;"), 0);
    }

    #[test]
    fn leftovers_are_found() {
        let count = |text| count(leftovers, "net/src/a.rs", text);

        assert_eq!(count("fn f() { todo!() }"), 1);
        assert_eq!(count("#![allow(dead_code)]\n#[ignore]\nfn f() {}"), 2);
        assert_eq!(count("// A reason.\n#[allow(dead_code)]\nfn f() {}"), 0);
        assert_eq!(count("#[ignore = \"a reason\"]\nfn f() {}"), 0);
    }

    #[test]
    fn vague_names_are_found() {
        let text = "struct OffsetManager; struct GroupMetadata; fn data() {}";

        assert_eq!(count(vague_names, "net/src/a.rs", text), 1);
        assert_eq!(count(vague_names, "net/src/utils.rs", ""), 1);
    }

    #[test]
    fn names_are_split_into_words() {
        assert_eq!(words("GroupMetadata"), ["group", "metadata"]);
        assert_eq!(words("log_dir_info"), ["log", "dir", "info"]);
    }
}
