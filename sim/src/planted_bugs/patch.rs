//! One planted bug: a patch, and what the head of the patch says.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::claims;
use crate::plan::brokers::Brokers;

/// The keys that a head may have. Those before `here` are required.
const KEYS: [&str; 8] =
    ["source", "cause", "symptom", "checkers", "here", "panic", "brokers", "shell"];
/// How many of these keys are required.
const NEEDED: usize = 4;

/// A planted bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlantedBug {
    /// Its id in the list of historical bugs.
    pub id: String,
    /// Its name.
    pub name: String,
    /// The claims that should detect it.
    pub checkers: Vec<String>,
    /// The words that a panic may have to count as detection by P1. If there are none, any panic
    /// counts, provided that P1 is named at all.
    pub panics: Vec<String>,
    /// How many brokers the plans have that should show it.
    pub brokers: Brokers,
    /// True if it is in the shell: its seeds run whole nodes on madsim.
    pub in_shell: bool,
    /// The files that it changes.
    pub files: Vec<PathBuf>,
    /// The path of the patch.
    pub path: PathBuf,
}

impl PlantedBug {
    /// Reads a patch. The name of its file has the id and the name of the bug, and its head says
    /// which claims should detect it.
    pub fn read(path: &Path) -> Result<PlantedBug, String> {
        let text = std::fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))?;
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        let path = path.to_path_buf();
        Ok(PlantedBug { path, ..PlantedBug::parse(stem, &text)? })
    }

    fn parse(stem: &str, text: &str) -> Result<PlantedBug, String> {
        let wrong = |what: String| format!("{stem}.patch: {what}");
        let (id, name) =
            stem.split_once('-').ok_or_else(|| wrong("call it ID-NAME.patch".into()))?;
        let mut said = head(text).map_err(wrong)?;
        if let Some(missing) = KEYS[..NEEDED].iter().find(|key| !said.contains_key(**key)) {
            return Err(wrong(format!("its head has no line `# {missing}: ..`")));
        }

        let checkers = words(&said, "checkers");
        let claims = claims::names();
        if let Some(unknown) = checkers.iter().find(|checker| !claims.contains(checker.as_str())) {
            let claims: Vec<&str> = claims.into_iter().collect();
            return Err(wrong(format!("there is no claim {unknown}, only {}", claims.join(" "))));
        }

        let files: Vec<PathBuf> = text
            .lines()
            .filter_map(|line| line.strip_prefix("+++ b/"))
            .map(PathBuf::from)
            .collect();
        if checkers.is_empty() || files.is_empty() {
            return Err(wrong("it names no claim, or changes nothing".into()));
        }

        let in_shell = said.contains_key("shell");
        let panics = said.remove("panic").unwrap_or_default();
        let brokers =
            said.get("brokers").and_then(|all| all.first()).map(|word| word.parse().map_err(wrong));
        let brokers = brokers.transpose()?.unwrap_or_default();

        Ok(PlantedBug {
            id: id.to_string(),
            name: name.to_string(),
            checkers,
            panics,
            brokers,
            in_shell,
            files,
            path: PathBuf::new(),
        })
    }

    /// Returns the path of the stored plan that detects it.
    pub fn plan_path(&self) -> PathBuf {
        self.path.with_extension("json")
    }

    /// Returns true if a claim that broke is one that should detect this bug.
    pub fn intends(&self, claim: &str, story: &str) -> bool {
        let words = self.panics.is_empty() || self.panics.iter().any(|words| story.contains(words));
        self.checkers.iter().any(|checker| checker == claim) && (claim != "P1" || words)
    }
}

/// Returns the words in all lines of a key.
fn words(said: &BTreeMap<&str, Vec<String>>, key: &str) -> Vec<String> {
    said.get(key)
        .into_iter()
        .flatten()
        .flat_map(|all| all.split_whitespace())
        .map(str::to_string)
        .collect()
}

/// Parses the lines before the first change: `# key: text`. Indented lines continue the text.
fn head(text: &str) -> Result<BTreeMap<&str, Vec<String>>, String> {
    let mut said: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut last = None;
    for line in text.lines().take_while(|line| !line.starts_with("diff ")) {
        let told =
            line.strip_prefix("# ").ok_or_else(|| format!("`{line}` does not begin with `# `"))?;
        let more = last.filter(|_| told.starts_with("  "));
        match (more, told.split_once(": ").filter(|(key, _)| KEYS.contains(key))) {
            (Some(key), _) => {
                let text =
                    said.get_mut(key).and_then(|all| all.last_mut()).expect("it is there twice");
                text.push(' ');
                text.push_str(told.trim());
            }
            (None, Some((key, text))) => {
                said.entry(key).or_default().push(text.trim().to_string());
                last = Some(key);
            }
            (None, None) => {
                return Err(format!("`{line}` begins with none of {}", KEYS.join(", ")));
            }
        }
    }
    Ok(said)
}

/// Returns all planted bugs, in order of id.
pub(super) fn all(root: &Path) -> Result<Vec<PlantedBug>, String> {
    let dir = root.join("sim/mutants");
    let unreadable = |e: std::io::Error| format!("{}: {e}", dir.display());
    let dir = dir.canonicalize().map_err(unreadable)?;
    let mut all = Vec::new();
    for entry in std::fs::read_dir(&dir).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.extension().is_some_and(|ends| ends == "patch") {
            all.push(PlantedBug::read(&path)?);
        }
    }
    all.sort_by(|a, b| a.id.cmp(&b.id));
    match all.windows(2).find(|pair| pair[0].id == pair[1].id) {
        Some(pair) => Err(format!("there are two patches with the id {}", pair[0].id)),
        None => Ok(all),
    }
}

#[cfg(test)]
pub(super) mod for_tests {
    use super::*;

    /// Returns a bug that these claims should detect.
    pub(in crate::planted_bugs) fn meant(id: &str, checkers: &[&str]) -> PlantedBug {
        let head = "# source: x\n# cause: x\n# symptom: x\n";
        let change = "diff --git a/x b/x\n--- a/x\n+++ b/x\n";
        let text = format!("{head}# checkers: {}\n{change}", checkers.join(" "));
        PlantedBug::parse(&format!("{id}-a-name"), &text).expect("a planted bug")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "# source: a list\n# cause: a slip,\n#   and haste\n# symptom: none: yet\n";
    const CHANGE: &str = "diff --git a/x b/x\n--- a/x\n+++ b/x\n";

    fn parse(head: &str, change: &str) -> Result<PlantedBug, String> {
        PlantedBug::parse("C01-a-name", &format!("{head}{change}"))
    }

    #[test]
    fn patch_head_names_claims_and_panics() {
        let told = format!("{HEAD}# checkers: S1 P1\n# panic: at the end\n");
        let m = parse(&told, CHANGE).expect("a planted bug");
        assert_eq!((m.id.as_str(), m.name.as_str(), m.files.len()), ("C01", "a-name", 1));
        assert!(m.intends("S1", "") && m.intends("P1", "it ended at the end"));
        assert!(!m.intends("S2", "") && !m.intends("P1", "index out of bounds"));
        let any = parse(&format!("{HEAD}# checkers: P1\n"), CHANGE).expect("a planted bug");
        assert_eq!(m.brokers, Brokers::One);
        let three =
            parse(&format!("{HEAD}# checkers: P1\n# brokers: 3\n"), CHANGE).expect("a planted bug");
        assert_eq!(three.brokers, Brokers::Three);
        assert!(any.intends("P1", "whatever it says"));
    }

    #[test]
    fn incomplete_patch_head_is_refused() {
        let refused = |head: &str, change: &str, why: &str| {
            let told = parse(head, change).expect_err(why);
            assert!(told.contains(why), "{told}");
        };
        refused(HEAD, CHANGE, "no line `# checkers");
        refused(&format!("{HEAD}# checkers: S1 S99\n"), CHANGE, "no claim S99");
        refused(&format!("{HEAD}# checkers: \n"), CHANGE, "names no claim");
        refused(&format!("{HEAD}# checkers: S1\n"), "", "changes nothing");
        refused(&format!("{HEAD}# chekers: S1\n"), CHANGE, "begins with none of");
        refused(&format!("{HEAD}# checkers: S1\n# brokers: 4\n"), CHANGE, "4 brokers");
        refused("source: a list\n", CHANGE, "does not begin with `# `");
        assert!(
            PlantedBug::parse("nameless", CHANGE).is_err_and(|why| why.contains("ID-NAME.patch"))
        );
    }
}
