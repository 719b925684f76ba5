//! The checks of dependencies: banned crates, crates that the binary contains in two versions, and
//! features that cause a second build. cargo-deny checks licences, sources and advisories.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use crate::features::{self, tree};
use crate::process::{command, root};

/// The features of the packaged server, whose dependencies count as well.
const PACKAGED: &str = "--features=quipu/jemalloc";

/// Crates that our packages must not depend on directly, and why. Other crates may depend on them.
const NOT_DIRECTLY: [(&str, &str); 6] = [
    ("ahash", "its hasher differs between runs"),
    ("fastrand", "a global generator that no seed reaches"),
    ("getrandom", "entropy comes in as a seed"),
    ("hashbrown", "its order differs between runs"),
    ("lazy_static", "std has LazyLock"),
    ("async-trait", "the traits of the shell are plain"),
];

/// Crates that must not be in the production binary at all, and why.
const NOT_SHIPPED: [(&str, &str); 6] = [
    ("madsim", "the simulator stays out of production"),
    ("madsim-tokio", "the simulator stays out of production"),
    ("proptest", "for tests alone"),
    ("kafka-protocol", "for tests alone"),
    ("rdkafka", "for tests alone"),
    ("openssl-sys", "no C library that the machine must bring"),
];

/// Crates that the binary contains in two versions, with the reason. The list grows only if no choice
/// of versions avoids it.
const TWICE: [(&str, &str); 10] = [
    ("base64", "object_store has a newer one than jsonwebtoken and prost-reflect"),
    ("block-buffer", NEWER_MD5),
    ("crypto-common", NEWER_MD5),
    ("digest", NEWER_MD5),
    ("cpufeatures", NEWER_RAND),
    ("getrandom", NEWER_RAND),
    ("rand_core", NEWER_RAND),
    ("lock_api", OLDER_LOCKS),
    ("parking_lot", OLDER_LOCKS),
    ("parking_lot_core", OLDER_LOCKS),
];
const OLDER_LOCKS: &str = "the parking_lot of jsonschema is older than that of object_store";
const NEWER_MD5: &str = "the md-5 of object_store is newer than the crates for keystores";
const NEWER_RAND: &str = "the rand of object_store is newer than ring and the crates for keystores";

/// The crates of a dependency tree, with their versions.
type Crates<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Checks all dependencies. The error lists every violation.
pub(crate) fn check() -> Result<String, String> {
    let direct = tree(&["--workspace", "--depth=1", "--target=all"])?;
    let shipped = tree(&["--package=quipu", "--edges=normal,no-proc-macro", PACKAGED])?;
    let shipped = crates(&shipped);

    let mut wrong = features::violations()?;
    wrong.extend(banned(&crates(&direct), &NOT_DIRECTLY, "is a direct dependency"));
    wrong.extend(banned(&shipped, &NOT_SHIPPED, "reaches the binary"));
    wrong.extend(second_versions(&shipped, &TWICE));

    if wrong.is_empty() {
        Ok(format!("{} crates reach the binary", shipped.len()))
    } else {
        Err(format!("{} offence(s):\n  {}", wrong.len(), wrong.join("\n  ")))
    }
}

/// Returns a command of cargo-deny: the one that CI installs in `target`, or the one on the PATH.
pub(crate) fn cargo_deny(arguments: &[&str]) -> Command {
    let installed = root().join("target/cargo-deny/bin/cargo-deny");
    let program = if installed.exists() { installed } else { "cargo-deny".into() };

    let mut deny = command(&program.to_string_lossy(), &["--workspace", "--locked"]);
    deny.args(arguments);
    deny
}

fn crates(tree: &str) -> Crates<'_> {
    let mut crates = Crates::new();

    for line in tree.lines() {
        let mut words = line.split([' ', ':']);
        if let (Some(name), Some(version)) = (words.next(), words.next()) {
            crates.entry(name).or_default().insert(version);
        }
    }
    crates
}

fn banned(crates: &Crates<'_>, list: &[(&str, &str)], offence: &str) -> Vec<String> {
    let present = list.iter().filter(|(name, _)| crates.contains_key(name));
    present.map(|(name, why)| format!("{name} {offence}: {why}")).collect()
}

/// Returns the differences between the crates that have several versions, and the known ones.
fn second_versions(shipped: &Crates<'_>, known: &[(&str, &str)]) -> Vec<String> {
    let known: BTreeSet<&str> = known.iter().map(|(name, _)| *name).collect();
    let found = shipped.iter().filter(|(_, versions)| versions.len() > 1);
    let found: BTreeSet<&str> = found.map(|(name, _)| *name).collect();

    let new = found.difference(&known).map(|name| format!("the binary has {name} twice"));
    let gone = known.difference(&found).map(|name| format!("remove {name} from the list TWICE"));
    new.chain(gone).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: &str = "a v1.0.0: std\nb v1.0.0: \n\na v2.0.0: \nb v1.0.0:  (*)";

    #[test]
    fn banned_crate_is_found() {
        assert_eq!(banned(&crates(TREE), &[("b", "why"), ("c", "")], "is"), ["b is: why"]);
    }

    #[test]
    fn second_versions_must_be_the_known_ones() {
        assert_eq!(second_versions(&crates(TREE), &[("a", "")]), [""; 0]);
        assert_eq!(
            second_versions(&crates(TREE), &[("b", "")]),
            ["the binary has a twice", "remove b from the list TWICE"]
        );
    }
}
