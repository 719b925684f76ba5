//! Checks the syntax of scripts in shell, Python and JavaScript without running them.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::process::{command, exists, output, root};

/// Compiles a file in memory. `python3 -m py_compile` would write a file beside it.
const COMPILE: &str = "import sys; compile(open(sys.argv[1]).read(), sys.argv[1], 'exec')";

/// The interpreters, with the arguments that make each only check the file that follows.
const INTERPRETERS: [(&str, &[&str]); 3] =
    [("bash", &["-n"]), ("python3", &["-c", COMPILE]), ("node", &["--check"])];

/// Checks every script that git knows. The interpreters print what is wrong, and the error names
/// the files.
pub(crate) fn check() -> Result<String, String> {
    let listed =
        output(command("git", &["ls-files", "--cached", "--others", "--exclude-standard"]))?;
    let mut checked = 0;
    let mut wrong = Vec::new();
    let mut missing = Vec::new();
    for (interpreter, arguments) in INTERPRETERS {
        let scripts = listed
            .lines()
            .filter(|name| interpreter_of(name, &first_line(name)) == Some(interpreter));
        if !exists(interpreter, &["--version"]) {
            missing.push(interpreter);
            continue;
        }
        for script in scripts {
            checked += 1;
            let check = command(interpreter, &[arguments, &[script]].concat());
            wrong.extend(output(check).is_err().then_some(script));
        }
    }
    match (&wrong[..], &missing[..]) {
        ([], []) => Ok(format!("{checked} scripts checked")),
        ([], _) => Ok(format!("{checked} scripts checked; not installed: {}", missing.join(", "))),
        _ => Err(format!("syntax errors in {}", wrong.join(", "))),
    }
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

fn interpreter_of(name: &str, first_line: &str) -> Option<&'static str> {
    let extension = Path::new(name).extension().and_then(|extension| extension.to_str());
    match extension {
        Some("sh") => Some("bash"),
        Some("py") => Some("python3"),
        Some("js") => Some("node"),
        Some(_) => None,
        None if !first_line.starts_with("#!") => None,
        None => INTERPRETERS
            .iter()
            .map(|(name, _)| *name)
            .find(|name| first_line.trim_end().ends_with(name)),
    }
}

#[test]
fn scripts_are_found_by_extension_or_first_line() {
    assert_eq!(interpreter_of("tests/clients/server.py", ""), Some("python3"));
    assert_eq!(interpreter_of("tests/clients/run", "#!/usr/bin/env python3\n"), Some("python3"));
    assert_eq!(interpreter_of(".ci/run", "#!/usr/bin/env bash\n"), Some("bash"));
    assert_eq!(
        [interpreter_of("LICENSE", "Apache\n"), interpreter_of("core/lib.rs", "")],
        [None, None]
    );
}
