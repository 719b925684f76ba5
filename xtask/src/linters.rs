//! Linters and type checkers for the files in Python, Go and JavaScript.
//!
//! Files that are older than these checks keep their style, and are listed by name, because a
//! shallow clone cannot tell a file's age. Each check first has to refuse a bad sample, so that it
//! cannot pass by checking nothing.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::process::{command, exists, output, root};
use crate::report::Outcome;
use crate::scripts::{self, Language};

/// The files in Go and JavaScript that are not checked. `ruff.toml` lists those in Python.
const OLDER_FILES: [&str; 9] = [
    "tests/clients/go/chaos.go",
    "tests/clients/go/groups.go",
    "tests/clients/go/main.go",
    "tests/clients/go/pipeline.go",
    "tests/clients/go/secured.go",
    "tests/clients/go/share.go",
    "tests/clients/js/checks.js",
    "tests/clients/js/main.js",
    "tests/clients/js/secured.js",
];

/// The virtual environment with the tools for Python.
const PYTHON_TOOLS: &str = "target/lint/python";

/// The directory that the bad samples are written to.
const SAMPLES: &str = "target/lint/samples";

/// A linter or a type checker.
pub(crate) struct Linter {
    language: Language,
    scope: Scope,
    /// Returns the command that checks one file.
    command: fn(&str) -> Command,
    sample: Sample,
}

/// The new files that a linter checks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// All that are in no directory called `tests`.
    OutsideOfTests,
}

/// A file that a linter must refuse.
struct Sample {
    name: &'static str,
    text: &'static str,
    /// A part of the linter's output.
    finding: &'static str,
}

pub(crate) const RUFF: Linter = Linter {
    language: Language::Python,
    scope: Scope::All,
    command: |file| python(&["ruff", "check", "--quiet", "--no-cache", "--config=ruff.toml", file]),
    sample: Sample { name: "unused.py", text: "import os\n", finding: "F401" },
};

pub(crate) const MYPY: Linter = Linter {
    language: Language::Python,
    scope: Scope::OutsideOfTests,
    command: mypy,
    sample: Sample { name: "mistyped.py", text: "def f():\n    1 + ''\n", finding: "[operator]" },
};

/// Also checks types, and all other files of a new file's package.
pub(crate) const GO_VET: Linter = Linter {
    language: Language::Go,
    scope: Scope::All,
    command: go_vet,
    sample: Sample {
        name: "assignment.go",
        text: "package sample\n\nfunc f(a int) { a = a }\n",
        finding: "self-assignment",
    },
};

pub(crate) const ESLINT: Linter = Linter {
    language: Language::JavaScript,
    scope: Scope::All,
    command: |file| {
        node("eslint", &["--config=.ci/lint/eslint.config.mjs", "--max-warnings=0", file])
    },
    sample: Sample { name: "unused.js", text: "const a = 1;\n", finding: "no-unused-vars" },
};

pub(crate) const TSC: Linter = Linter {
    language: Language::JavaScript,
    scope: Scope::OutsideOfTests,
    command: tsc,
    sample: Sample { name: "mistyped.js", text: "Math.abs('a');\n", finding: "TS2345" },
};

impl Linter {
    /// Installs the linter and checks the new files.
    pub(crate) fn run(&self) -> Outcome {
        let (program, version) = match self.language {
            Language::Python => ("python3", "--version"),
            Language::JavaScript => ("npm", "--version"),
            Language::Go => ("go", "version"),
            Language::Shell => ("bash", "--version"),
        };
        if !exists(program, &[version]) {
            return Outcome::Skipped(format!("it needs {program}"));
        }

        match self.check() {
            Ok(count) => {
                println!("a bad sample was refused; {count} new files checked");
                Outcome::Passed
            }
            Err(why) => Outcome::Failed(why),
        }
    }

    /// Returns the number of files that were checked. The error names those with findings.
    fn check(&self) -> Result<usize, String> {
        install(self.language)?;
        self.check_sample()?;

        let older_python = fs::read_to_string(root().join("ruff.toml"))
            .map_err(|error| format!("ruff.toml: {error}"))?;
        let mut files = scripts::files_in(self.language)?;
        files.retain(|file| self.applies_to(file, &older_python));

        let mut refused = Vec::new();
        for file in &files {
            if let Some(findings) = self.findings(file)? {
                println!("{findings}");
                refused.push(file.as_str());
            }
        }

        if !refused.is_empty() {
            return Err(format!("findings in {}", refused.join(", ")));
        }
        Ok(files.len())
    }

    fn applies_to(&self, file: &str, ruff_toml: &str) -> bool {
        let is_older = OLDER_FILES.contains(&file) || ruff_toml.contains(&format!("\"{file}\""));
        let is_test = file.split('/').any(|part| part == "tests");

        !is_older && (self.scope == Scope::All || !is_test)
    }

    fn check_sample(&self) -> Result<(), String> {
        let Sample { name, text, finding } = self.sample;
        let directory = root().join(SAMPLES);

        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(directory.join("go.mod"), "module sample\n"))
            .and_then(|()| fs::write(directory.join(name), text))
            .map_err(|error| format!("{SAMPLES}: {error}"))?;

        match self.findings(&format!("{SAMPLES}/{name}"))? {
            Some(findings) if findings.contains(finding) => Ok(()),
            Some(findings) => Err(format!("a bad sample did not give `{finding}`:\n{findings}")),
            None => Err(format!("the bad sample {SAMPLES}/{name} was accepted")),
        }
    }

    /// Returns the output of the linter if it refuses the file.
    fn findings(&self, file: &str) -> Result<Option<String>, String> {
        let ran = (self.command)(file).output();
        let ran = ran.map_err(|error| format!("cannot start the linter: {error}"))?;

        let printed = [ran.stdout, ran.stderr].concat();
        Ok((!ran.status.success()).then(|| String::from_utf8_lossy(&printed).into_owned()))
    }
}

/// Installs the tools that `.ci/lint` names for a language.
fn install(language: Language) -> Result<(), String> {
    match language {
        Language::Python => install_once("requirements.txt", PYTHON_TOOLS, install_python_tools),
        Language::JavaScript => {
            install_once("package-lock.json", ".ci/lint/node_modules", install_javascript_tools)
        }
        Language::Go | Language::Shell => Ok(()),
    }
}

/// Installs the tools of a list, unless an earlier installation has left that list in `directory`.
fn install_once(
    list: &str,
    directory: &str,
    install: fn() -> Result<(), String>,
) -> Result<(), String> {
    let wanted = fs::read(root().join(".ci/lint").join(list));
    let wanted = wanted.map_err(|error| format!("{list}: {error}"))?;

    let stamp = root().join(directory).join(".installed");
    if fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }

    install()?;
    fs::write(stamp, wanted).map_err(|error| format!("{directory}: {error}"))
}

fn install_python_tools() -> Result<(), String> {
    output(command("python3", &["-m", "venv", "--clear", PYTHON_TOOLS]))?;

    let mut pip = python(&["pip", "install", "--quiet", "--disable-pip-version-check"]);
    pip.args(["--no-compile", "--requirement", ".ci/lint/requirements.txt"]);
    output(pip).map(drop)
}

fn install_javascript_tools() -> Result<(), String> {
    let mut npm = command("npm", &["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
    npm.current_dir(root().join(".ci/lint"));
    output(npm).map(drop)
}

/// Returns the command that runs a module of the installed Python tools.
fn python(module_and_arguments: &[&str]) -> Command {
    let program = root().join(PYTHON_TOOLS).join("bin/python");
    command(&program.to_string_lossy(), &[&["-m"], module_and_arguments].concat())
}

/// Returns the command that runs one of the installed JavaScript tools.
fn node(tool: &str, arguments: &[&str]) -> Command {
    let program = root().join(".ci/lint/node_modules/.bin").join(tool);
    command(&program.to_string_lossy(), arguments)
}

fn mypy(file: &str) -> Command {
    let mut mypy = python(&["mypy", "--check-untyped-defs", "--cache-dir=target/lint/mypy"]);
    // Libraries are not installed here, and an imported file is checked in its own turn.
    mypy.args(["--ignore-missing-imports", "--follow-imports=silent", file]);
    mypy
}

fn go_vet(file: &str) -> Command {
    let mut vet = command("go", &["vet", "."]);
    vet.current_dir(root().join(Path::new(file).parent().expect("a file has a directory")));
    vet
}

fn tsc(file: &str) -> Command {
    let mut tsc = node("tsc", &["--allowJs", "--checkJs", "--noEmit", "--skipLibCheck"]);
    tsc.args(["--module", "nodenext", "--target", "es2022"]);
    tsc.args(["--typeRoots", ".ci/lint/node_modules/@types", "--types", "node", file]);
    tsc
}

#[test]
fn older_files_are_left_alone_and_tests_are_only_linted() {
    let applies = |linter: &Linter, file| linter.applies_to(file, "exclude = [\"old.py\"]");

    assert!(applies(&RUFF, "new.py") && applies(&RUFF, "tests/new.py"));
    assert!(applies(&MYPY, "new.py") && !applies(&MYPY, "tests/new.py"));
    assert!(!applies(&RUFF, "old.py") && !applies(&ESLINT, "tests/clients/js/main.js"));
}
