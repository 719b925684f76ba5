//! Finds the files in other languages than Rust, and checks the syntax of the scripts among them
//! without running them.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::process::{command, exists, output, root};

/// A language besides Rust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    Go,
    JavaScript,
    Python,
    Shell,
}

/// Compiles files in memory. `python3 -m py_compile` would write a file beside each.
const COMPILE: &str = "import sys; [compile(open(f).read(), f, 'exec') for f in sys.argv[1:]]";

/// The interpreters, with the arguments that make each only check what follows.
const INTERPRETERS: [(Language, &str, &[&str]); 3] = [
    (Language::Shell, "bash", &["-n"]),
    (Language::Python, "python3", &["-c", COMPILE]),
    (Language::JavaScript, "node", &["--check"]),
];

/// Checks every script that git knows. The interpreters print what is wrong, and where.
pub(crate) fn check() -> Result<String, String> {
    let mut checked = 0;
    let mut wrong = Vec::new();
    let mut missing = Vec::new();

    for (language, interpreter, arguments) in INTERPRETERS {
        if !exists(interpreter, &["--version"]) {
            missing.push(interpreter);
            continue;
        }

        let scripts = files_in(language)?;
        checked += scripts.len();

        // Python starts slowly, and is the only one that takes several files.
        let at_once = if language == Language::Python { scripts.len().max(1) } else { 1 };
        for scripts in scripts.chunks(at_once) {
            let mut check = command(interpreter, arguments);
            check.args(scripts);
            wrong.extend(output(check).is_err().then_some(interpreter));
        }
    }

    match (&wrong[..], &missing[..]) {
        ([], []) => Ok(format!("{checked} scripts checked")),
        ([], _) => Ok(format!("{checked} scripts checked; not installed: {}", missing.join(", "))),
        _ => Err(format!("syntax errors, found by {}", wrong.join(", "))),
    }
}

/// Returns the files in a language that are committed or could be.
pub(crate) fn files_in(language: Language) -> Result<Vec<String>, String> {
    let listed =
        output(command("git", &["ls-files", "--cached", "--others", "--exclude-standard"]))?;

    let present = listed.lines().filter(|name| root().join(name).exists());
    let wanted = present.filter(|name| language_of(name, &first_line(name)) == Some(language));
    Ok(wanted.map(String::from).collect())
}

/// Returns the first line of a text file, which may name its interpreter.
fn first_line(name: &str) -> String {
    let mut line = String::new();
    // Only files without an extension name their interpreter in the text.
    if Path::new(name).extension().is_none()
        && let Ok(file) = File::open(root().join(name))
    {
        // A file that is not text has no first line.
        let _ = BufReader::new(file).read_line(&mut line);
    }
    line
}

fn language_of(name: &str, first_line: &str) -> Option<Language> {
    let extension = Path::new(name).extension().and_then(|extension| extension.to_str());

    match extension {
        Some("go") => Some(Language::Go),
        Some("js" | "cjs" | "mjs") => Some(Language::JavaScript),
        Some("py" | "pyi") => Some(Language::Python),
        Some("sh") => Some(Language::Shell),
        Some(_) => None,
        None if !first_line.starts_with("#!") => None,
        None => INTERPRETERS
            .iter()
            .find(|(_, interpreter, _)| first_line.trim_end().ends_with(interpreter))
            .map(|(language, ..)| *language),
    }
}

#[test]
fn scripts_are_found_by_extension_or_first_line() {
    let python = Some(Language::Python);

    assert_eq!(language_of("tests/clients/server.py", ""), python);
    assert_eq!(language_of("tests/clients/run", "#!/usr/bin/env python3\n"), python);
    assert_eq!(language_of(".ci/run", "#!/usr/bin/env bash\n"), Some(Language::Shell));
    assert_eq!([language_of("LICENSE", "Apache\n"), language_of("core/lib.rs", "")], [None, None]);
}
