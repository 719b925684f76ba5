//! The workshop, where bugs are planted: a copy of the sources under `target`. It shares the
//! compiled external packages with the checkout's tests, and nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::patch::PlantedBug;
use super::switches::{SWITCH, SwitchedFile};

/// The program that is built. It runs seeds until a claim breaks that should detect the bug.
const PROGRAM: &str = "until_broken";

/// The configuration with which cargo builds the shell on madsim, as `cargo simtest` does.
const MADSIM: &str = ".cargo/madsim.toml";

/// Selects the tests of the shell on madsim.
const SHELL_TESTS: [&str; 2] = ["--test", "sim"];

/// The program through which cargo starts rustc for the packages of the copy. It adds optimization
/// and libFuzzer's counters.
///
/// Cargo identifies a package by its path within the workspace, which is the same in the copy and
/// in the checkout. Without a wrapper, the copy would overwrite the checkout's fingerprints, and
/// cargo would then look at the copy's files to decide whether the checkout has changed. Cargo
/// keeps the artifacts of each workspace wrapper apart, as it does for clippy.
const WORKSPACE_WRAPPER: &str = "fuzz/instrument";

/// A copy of the sources.
pub struct Workshop {
    root: PathBuf,
    tree: PathBuf,
    /// Where the sources themselves are built.
    target: PathBuf,
}

impl Workshop {
    /// Copies the sources to where they are built, `target`. The copy has the files of the working
    /// tree that are committed or could be. A copy that is already there is only updated, so that
    /// cargo builds no more than has changed.
    pub fn open(root: &Path, target: &Path) -> Result<Workshop, String> {
        Workshop::with_switches(root, target, &[])
    }

    /// Copies the sources like [`Workshop::open`], and plants each of the bugs behind a switch.
    pub fn with_switches(
        root: &Path,
        target: &Path,
        bugs: &[PlantedBug],
    ) -> Result<Workshop, String> {
        let workshop = Workshop::as_it_is(root, target)?;
        workshop.update(bugs)?;
        Ok(workshop)
    }

    /// Returns the workshop as the last build has left it.
    pub fn as_it_is(root: &Path, target: &Path) -> Result<Workshop, String> {
        std::fs::create_dir_all(target).map_err(|e| format!("{}: {e}", target.display()))?;
        let root = absolute(root)?;
        let target = absolute(target)?;
        Ok(Workshop { tree: target.join("mutants/tree"), root, target })
    }

    /// Brings the copy up to date, with exactly these bugs behind switches.
    pub(super) fn update(&self, bugs: &[PlantedBug]) -> Result<(), String> {
        let switched = self.switched_files(bugs)?;
        let mut names = self.sources()?;
        names.extend(switched.keys().cloned());

        self.clear(&self.tree, &names)?;
        names.iter().try_for_each(|name| match switched.get(name) {
            Some(text) => self.write(name, text.as_bytes()),
            None => self.restore(name),
        })
    }

    /// Returns the files that the switches change or add. The error has a line for each bug that
    /// cannot be planted.
    fn switched_files(&self, bugs: &[PlantedBug]) -> Result<BTreeMap<PathBuf, String>, String> {
        // Patches are applied elsewhere, because cargo would build the touched files again.
        let scratch = Workshop {
            root: self.root.clone(),
            tree: self.target.join("mutants/patched"),
            target: self.target.clone(),
        };

        let mut files = BTreeMap::new();
        let errors: Vec<String> =
            bugs.iter().filter_map(|bug| scratch.merge(bug, &mut files).err()).collect();
        if !errors.is_empty() {
            return Err(errors.join("\n"));
        }
        Ok(files.into_values().flat_map(SwitchedFile::into_files).collect())
    }

    /// Plants a bug alone, and adds what it has changed to `files`.
    fn merge(
        &self,
        bug: &PlantedBug,
        files: &mut BTreeMap<PathBuf, SwitchedFile>,
    ) -> Result<(), String> {
        let read = |path: PathBuf| {
            std::fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))
        };

        self.uproot(bug).map_err(|why| format!("{}: {why}", bug.id))?;
        self.plant(bug)?;

        for name in &bug.files {
            let original = read(self.root.join(name))?;
            let file =
                files.entry(name.clone()).or_insert_with(|| SwitchedFile::new(name, original));
            file.add(&bug.id, &read(self.tree.join(name))?)?;
        }
        Ok(())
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
        let contents = std::fs::read(&from).map_err(|e| format!("{}: {e}", from.display()))?;
        self.write(name, &contents)
    }

    /// Writes a file of the copy, unless it has these contents already.
    fn write(&self, name: &Path, contents: &[u8]) -> Result<(), String> {
        let to = self.tree.join(name);
        if std::fs::read(&to).is_ok_and(|there| there == contents) {
            return Ok(());
        }

        let made = to.parent().map_or(Ok(()), std::fs::create_dir_all);
        // The file is written and not copied, because cargo goes by the time of the last change.
        made.and_then(|()| std::fs::write(&to, contents))
            .map_err(|e| format!("{}: {e}", to.display()))
    }

    /// Plants a bug without a switch. Refuses a patch that changes nothing, because it would prove
    /// nothing.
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

    /// Builds the simulator, and the programs that run the plans of these bugs.
    pub fn build(&self, bugs: &[PlantedBug], jobs: usize) -> Result<(), String> {
        if bugs.iter().any(|bug| !bug.in_shell) {
            self.compile(&["--bin", "quipu-sim"], false, jobs)?;
        }
        if bugs.iter().any(|bug| bug.in_shell) {
            self.compile(&SHELL_TESTS, true, jobs)?;
        }
        Ok(())
    }

    /// Builds the simulator and, beside it, the fuzz targets. They need a C++ compiler.
    pub fn build_fuzz_targets(&self, jobs: usize) -> Result<(), String> {
        let sources = self.sources()?;
        let files = sources.iter().filter(|name| name.starts_with("fuzz/fuzz_targets"));
        let targets = files.filter_map(|name| name.file_stem()?.to_str());

        let mut arguments = vec!["--bin", "quipu-sim", "--features", "quipu-fuzz/libfuzzer"];
        arguments.extend(targets.flat_map(|target| ["--bin", target]));
        self.compile(&arguments, false, jobs)
    }

    /// Runs the tests of the shell on madsim, with every bug switched off. Returns true if they pass.
    pub fn test_shell(&self) -> Result<bool, String> {
        let mut cargo = self.cargo("test", true);
        let status = cargo.args(SHELL_TESTS).env_remove(SWITCH).status();

        Ok(status.map_err(|e| format!("cargo: {e}"))?.success())
    }

    /// Returns the path of the program that runs the plans of a bug, once it is built.
    pub(super) fn program(&self, bug: &PlantedBug) -> PathBuf {
        self.programs(bug.in_shell).join("debug/examples").join(PROGRAM)
    }

    /// Returns the path of the file for a plan that is being tried.
    pub(super) fn trial_plan(&self, bug: &PlantedBug) -> PathBuf {
        self.target.join(format!("mutants/{}.json", bug.id))
    }

    fn compile(&self, arguments: &[&str], shell: bool, jobs: usize) -> Result<(), String> {
        let mut cargo = self.cargo("build", shell);
        cargo.args(["--example", PROGRAM]).args(arguments);
        finish(cargo, jobs)
    }

    /// Type-checks the copy in the same way as the sources themselves are checked.
    pub(super) fn type_check(&self, shell: bool, jobs: usize) -> Result<(), String> {
        let mut cargo = self.cargo("check", shell);
        cargo.args(["--example", PROGRAM]);
        // A check needs no counters, but still a wrapper.
        cargo.env("RUSTC_WORKSPACE_WRAPPER", "env");
        finish(cargo, jobs)
    }

    /// Returns the directory for the programs. Those of the checkout, of the copy and of the copy
    /// on madsim have the same names.
    fn programs(&self, shell: bool) -> PathBuf {
        self.target.join(if shell { "mutants/madsim" } else { "mutants" })
    }

    /// Returns a command of cargo in the copy. With the whole workspace selected, the external
    /// packages have the features with which `cargo test` compiles them.
    fn cargo(&self, verb: &str, shell: bool) -> Command {
        let mut cargo = Command::new("cargo");
        cargo.args([verb, "--workspace", "--quiet", "--locked", "--message-format=short"]);
        if shell {
            cargo.arg("--config").arg(self.root.join(MADSIM)).env_remove("RUSTC_WRAPPER");
        }

        let shared = std::env::var_os("CARGO_BUILD_BUILD_DIR");
        let shared = shared.map_or_else(|| self.target.clone(), |dir| self.root.join(dir));

        cargo.current_dir(&self.tree).env("CARGO_INCREMENTAL", "0");
        cargo.env("CARGO_BUILD_BUILD_DIR", shared).env("CARGO_TARGET_DIR", self.programs(shell));
        cargo.env("RUSTC_WORKSPACE_WRAPPER", self.root.join(WORKSPACE_WRAPPER));
        cargo
    }
}

/// Runs cargo. The error has those of the compiler. A patched body has the id of its bug in the
/// name of its file.
fn finish(mut cargo: Command, jobs: usize) -> Result<(), String> {
    let built =
        cargo.args(["--jobs", &jobs.to_string()]).output().map_err(|e| format!("cargo: {e}"))?;
    if built.status.success() {
        return Ok(());
    }

    let said = String::from_utf8_lossy(&built.stderr);
    let errors: Vec<&str> = said.lines().filter(|line| !line.contains("warning: ")).collect();
    Err(format!("the copy with the planted bugs does not build:\n{}", errors.join("\n")))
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
