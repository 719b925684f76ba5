//! Reports which lines of core the simulators reach. The compiler adds the counters, and LLVM's
//! tools evaluate them.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::process::{cargo, command, output, root, run};

const LIMIT: Duration = Duration::from_secs(2 * 3600);
/// The directory for builds with counters. In the usual directory, they would replace the other
/// builds.
const TARGET: &str = "target/lines";
/// Excludes files outside of core, and core's tests.
const OTHERS: &str = r"--ignore-filename-regex=(\.cargo|rustc|/sim/|/net/|/server/|tests?/)";

/// Runs this many seeds of one, three and five brokers, all attacks and all regressions. Prints how
/// many lines were reached in each file of core, and writes the lines that were not to
/// `target/lines/unreached.txt`.
pub(crate) fn reached(args: &[&str]) -> Result<(), String> {
    let seeds: u32 = match args {
        [] => 100,
        [number] => number.parse().map_err(|_| format!("`{number}` is no number of seeds"))?,
        other => return Err(format!("lines takes a number of seeds, not `{}`", other.join(" "))),
    };
    let profdata = tool("llvm-profdata")?;
    let cov = tool("llvm-cov")?;
    let simulator = build()?;
    let raw = root().join(TARGET).join("raw");
    let _ = fs::remove_dir_all(&raw);
    let range = format!("0..{seeds}");
    let sweep = |brokers| vec!["sweep", "--seeds", &range, "--brokers", brokers];
    for arguments in [sweep("1"), sweep("3"), sweep("5"), vec!["attacks"], vec!["regressions"]] {
        let mut simulate = command(&simulator, &arguments);
        simulate.env("LLVM_PROFILE_FILE", raw.join("%p.profraw"));
        run(simulate, LIMIT).1?;
    }
    let merged = format!("{TARGET}/all.profdata");
    let mut merge = command(&profdata, &["merge", "-sparse", "-o", &merged]);
    merge.arg(raw);
    run(merge, LIMIT).1?;
    let counts = format!("-instr-profile={merged}");
    let ask = |what| output(command(&cov, &[what, &simulator, &counts, OTHERS]));
    print!("{}", ask("report")?);
    let list = root().join(TARGET).join("unreached.txt");
    fs::write(&list, unreached(&ask("show")?))
        .map_err(|error| format!("{}: {error}", list.display()))?;
    println!("the lines that were not reached: {TARGET}/unreached.txt");
    Ok(())
}

/// Builds the simulator with counters and returns its path.
fn build() -> Result<String, String> {
    let mut build = cargo(&["build", "-p", "quipu-sim", "--release", "--target-dir", TARGET]);
    build.env("RUSTFLAGS", "-C instrument-coverage");
    // Build scripts have counters too. Their counts go to the same directory as those of earlier
    // runs.
    build.env("LLVM_PROFILE_FILE", root().join(TARGET).join("raw/%p.profraw"));
    run(build, LIMIT).1?;
    Ok(root().join(TARGET).join("release/quipu-sim").display().to_string())
}

/// Returns the path of a tool from the compiler's own LLVM. Tools of other versions may not know
/// the format of the counts.
fn tool(name: &str) -> Result<String, String> {
    let libraries = output(command("rustc", &["--print", "target-libdir"]))?;
    let path = PathBuf::from(libraries.trim()).with_file_name("bin").join(name);
    if path.exists() {
        Ok(path.display().to_string())
    } else {
        Err(format!("{name} is missing: rustup component add llvm-tools"))
    }
}

/// Returns the lines with a count of zero from sources with counts, below the name of their file.
fn unreached(shown: &str) -> String {
    let mut list = String::new();
    for line in shown.lines() {
        let mut columns = line.splitn(3, '|').map(str::trim);
        if line.starts_with('/') {
            list.extend(["\n", line, "\n"]);
        } else if let (Some(number), Some("0"), Some(_)) =
            (columns.next(), columns.next(), columns.next())
        {
            let text = line.splitn(3, '|').nth(2).unwrap_or_default();
            list.extend([number, " ", text, "\n"]);
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::unreached;

    #[test]
    fn uncovered_lines_are_listed_by_file() {
        let shown =
            "/a/b.rs:\n    1|       |// a | b\n    2|      0|    never() | 0\n    3|  1.2k|often\n";
        assert_eq!(unreached(shown), "\n/a/b.rs:\n2     never() | 0\n");
    }
}
