//! The workshop, where bugs are planted: a copy of the sources under `target`. It shares the
//! compiled external packages with the checkout, and nothing else.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::patch::PlantedBug;

/// The program that is built. It runs seeds until a claim breaks that should detect the bug.
const PROGRAM: &str = "until_broken";

/// The configuration with which cargo builds the shell on madsim, as `cargo simtest` does.
const MADSIM: &str = ".cargo/madsim.toml";

/// The packages that get small codegen units, so that a bug changes little compiled code. The
/// program is built from them again for each bug.
const REBUILT_PACKAGES: [&str; 4] = ["quipu-protocol", "quipu-storage", "quipu-core", "quipu-sim"];

/// The program through which cargo starts rustc for the packages of the copy. It changes nothing
/// but the names of their artifacts.
///
/// Cargo identifies a package by its path within the workspace, which is the same in the copy and
/// in the checkout. Without a wrapper, the copy would overwrite the checkout's fingerprints, and
/// cargo would then look at the copy's files to decide whether the checkout has changed. Cargo
/// keeps the artifacts of each workspace wrapper apart, as it does for clippy.
const WORKSPACE_WRAPPER: &str = "env";

/// A copy of the sources, as they are.
pub struct Workshop {
    root: PathBuf,
    tree: PathBuf,
    /// Where the sources themselves are built.
    target: PathBuf,
}

/// The result of planting bugs side by side.
pub(super) struct Together<'a> {
    /// The bugs that were planted: the first one, and all that do not touch lines of an earlier
    /// one.
    pub planted: Vec<&'a PlantedBug>,
    /// The bugs that were not planted.
    pub left: Vec<&'a PlantedBug>,
    /// Whether the sources compile with the planted bugs. The error says why not.
    pub checked: Result<(), String>,
}

impl Workshop {
    /// Copies the sources to where they are built, `target`. The copy has the files of the working
    /// tree that are committed or could be. A copy that is already there is only updated, so that
    /// cargo builds no more than has changed.
    pub fn open(root: &Path, target: &Path) -> Result<Workshop, String> {
        std::fs::create_dir_all(target).map_err(|e| format!("{}: {e}", target.display()))?;
        let root = absolute(root)?;
        let target = absolute(target)?;
        let workshop = Workshop { tree: target.join("mutants/tree"), root, target };

        let names = workshop.sources()?;
        workshop.clear(&workshop.tree, &names)?;
        names.iter().try_for_each(|name| workshop.restore(name))?;
        Ok(workshop)
    }

    fn sources(&self) -> Result<BTreeSet<PathBuf>, String> {
        let listed = Command::new("git")
            .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
            .current_dir(&self.root)
            .output()
            .map_err(|e| format!("git ls-files: {e}"))?;
        if !listed.status.success() {
            let why = String::from_utf8_lossy(&listed.stderr).trim().to_string();
            return Err(format!("git does not list the sources in {}: {why}", self.root.display()));
        }

        let names = String::from_utf8_lossy(&listed.stdout).into_owned();
        let names = names.split('\0').filter(|name| !name.is_empty()).map(PathBuf::from);
        Ok(names.filter(|name| self.root.join(name).is_file()).collect())
    }

    /// Removes files that are no longer among the sources.
    fn clear(&self, dir: &Path, names: &BTreeSet<PathBuf>) -> Result<(), String> {
        let failed = |e: std::io::Error| format!("{}: {e}", dir.display());
        if !dir.exists() {
            return Ok(());
        }
        for entry in std::fs::read_dir(dir).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            let name = path.strip_prefix(&self.tree).expect("it lies in the copy");
            if path.is_dir() {
                self.clear(&path, names)?;
            } else if !names.contains(name) {
                std::fs::remove_file(&path).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Restores a file to what it is in the sources.
    fn restore(&self, name: &Path) -> Result<(), String> {
        let from = self.root.join(name);
        let to = self.tree.join(name);

        let contents = std::fs::read(&from).map_err(|e| format!("{}: {e}", from.display()))?;
        if std::fs::read(&to).is_ok_and(|there| there == contents) {
            return Ok(());
        }

        let made = to.parent().map_or(Ok(()), std::fs::create_dir_all);
        // The file is written and not copied, because cargo goes by the time of the last change.
        made.and_then(|()| std::fs::write(&to, contents))
            .map_err(|e| format!("{}: {e}", to.display()))
    }

    /// Plants a bug. Refuses a patch that changes nothing, because it would prove nothing.
    pub fn plant(&self, bug: &PlantedBug) -> Result<(), String> {
        apply(&self.tree, bug, false)?;
        let read = |dir: &Path, name: &Path| std::fs::read(dir.join(name)).ok();
        let same = |name: &&PathBuf| read(&self.root, name) == read(&self.tree, name);
        match bug.files.iter().find(same) {
            None => Ok(()),
            Some(name) => Err(format!(
                "{}-{} was applied, but {} has not changed",
                bug.id,
                bug.name,
                name.display()
            )),
        }
    }

    /// Removes a bug again.
    pub fn uproot(&self, bug: &PlantedBug) -> Result<(), String> {
        bug.files.iter().try_for_each(|name| self.restore(name))
    }

    /// Plants a bug, builds, and removes the bug again. Returns the path of the program.
    pub(super) fn build(&self, bug: &PlantedBug, jobs: usize) -> Result<PathBuf, String> {
        let built = self.plant(bug).and_then(|()| self.compile(bug.in_shell, jobs));
        self.uproot(bug)?;
        built
    }

    /// Builds the sources without any bug.
    pub(super) fn build_clean(&self, shell: bool, jobs: usize) -> Result<PathBuf, String> {
        self.compile(shell, jobs)
    }

    /// Plants as many of these bugs as can be planted side by side, type-checks the sources, and
    /// removes the bugs again.
    pub(super) fn check<'a>(&self, bugs: &[&'a PlantedBug], jobs: usize) -> Together<'a> {
        let mut together = Together { planted: Vec::new(), left: Vec::new(), checked: Ok(()) };
        for bug in bugs {
            match self.plant(bug) {
                Err(why) if together.planted.is_empty() => {
                    return Together {
                        planted: vec![bug],
                        left: bugs[1..].to_vec(),
                        checked: Err(why),
                    };
                }
                Err(_) => together.left.push(bug),
                Ok(()) => together.planted.push(bug),
            }
        }

        let shell = together.planted.iter().any(|bug| bug.in_shell);
        let checked = self.type_check(shell, jobs);
        let restored = together.planted.iter().try_for_each(|bug| self.uproot(bug));
        Together { checked: checked.and(restored), ..together }
    }

    fn compile(&self, shell: bool, jobs: usize) -> Result<PathBuf, String> {
        // The suite has compiled the dependencies with the server's features.
        let mut cargo =
            self.cargo(&["build", "--profile", "sim", "-p", "quipu-sim", "-p", "quipu"], shell);
        for package in REBUILT_PACKAGES {
            cargo.arg("--config").arg(format!("profile.sim.package.{package}.codegen-units=256"));
        }

        finish(cargo, jobs)?;
        Ok(self.target(shell).join("sim/examples").join(PROGRAM))
    }

    /// Type-checks the copy in the same way as the sources themselves are checked.
    fn type_check(&self, shell: bool, jobs: usize) -> Result<(), String> {
        finish(self.cargo(&["check", "--workspace"], shell), jobs)
    }

    /// Returns the directory in which the sources themselves are built, because it has all external
    /// packages already. The programs on madsim have their own, because their names are the same.
    fn target(&self, shell: bool) -> PathBuf {
        if shell { self.target.join("madsim") } else { self.target.clone() }
    }

    fn cargo(&self, what: &[&str], shell: bool) -> Command {
        let mut cargo = Command::new("cargo");
        cargo.args(what).args([
            "--quiet",
            "--locked",
            "--message-format",
            "short",
            "--example",
            PROGRAM,
        ]);
        if shell {
            cargo.arg("--config").arg(self.root.join(MADSIM)).env_remove("RUSTC_WRAPPER");
        }

        cargo.current_dir(&self.tree);
        cargo.env("CARGO_TARGET_DIR", self.target(shell)).env("CARGO_INCREMENTAL", "1");
        cargo.env("RUSTC_WORKSPACE_WRAPPER", WORKSPACE_WRAPPER);
        cargo
    }
}

/// Runs cargo. The error is the first one of the compiler.
fn finish(mut cargo: Command, jobs: usize) -> Result<(), String> {
    let built =
        cargo.args(["--jobs", &jobs.to_string()]).output().map_err(|e| format!("cargo: {e}"))?;
    if built.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&built.stderr).into_owned();
    let first = said.lines().find(|line| line.contains("error")).or(said.lines().last());
    Err(format!("it does not build: {}", first.unwrap_or("cargo does not say why")))
}

/// Checks that a patch can be applied to the sources.
pub(super) fn applies(root: &Path, bug: &PlantedBug) -> Result<(), String> {
    apply(&absolute(root)?, bug, true)
}

/// Returns an absolute path. Directories that git and cargo are told must not depend on where they
/// are started.
fn absolute(path: &Path) -> Result<PathBuf, String> {
    path.canonicalize().map_err(|e| format!("{}: {e}", path.display()))
}

fn apply(dir: &Path, bug: &PlantedBug, only_check: bool) -> Result<(), String> {
    let mut git = Command::new("git");
    git.arg("apply").args(only_check.then_some("--check")).arg(&bug.path).current_dir(dir);
    if let Some(above) = dir.parent() {
        // Inside a repository, git would only change paths of that repository.
        git.env("GIT_CEILING_DIRECTORIES", above);
    }
    let done = git.output().map_err(|e| format!("git apply: {e}"))?;
    if done.status.success() {
        return Ok(());
    }
    let why = String::from_utf8_lossy(&done.stderr).trim().replace('\n', "; ");
    Err(format!("{}-{} cannot be applied: {why}", bug.id, bug.name))
}
