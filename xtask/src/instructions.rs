//! Counts the instructions of a request with valgrind. The count hardly depends on the machine or
//! on its load, so it shows a change that makes the broker slower.

use std::fs;
use std::process::Stdio;

use crate::builds::target;
use crate::process::{command, root};

/// The recorded numbers.
const RECORDED: &str = "tests/bench/instructions.txt";
const PROGRAM: &str = "release/request_cost";
/// How many requests two runs handle. Their difference excludes the start of the broker.
const REQUESTS: [u64; 2] = [100, 600];
/// How much more than recorded is allowed, in percent. Another processor may have other variants of
/// some functions.
const TOLERANCE: u64 = 10;

/// Compares the counts with the recorded ones.
pub(crate) fn check() -> Result<String, String> {
    let text = fs::read_to_string(root().join(RECORDED))
        .map_err(|error| format!("{RECORDED}: {error}"))?;
    let mut wrong = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let recorded = parse(line).ok_or_else(|| {
            format!("{RECORDED}: `{line}` is no `produce|fetch RECORDS x BYTES = NUMBER`")
        })?;
        let [few, many] = REQUESTS.map(|requests| count(&recorded, requests));
        let each = many?.saturating_sub(few?) / (REQUESTS[1] - REQUESTS[0]);
        println!("{}: {each} instructions, {} recorded", recorded.request, recorded.instructions);
        if each * 100 > recorded.instructions * (100 + TOLERANCE) {
            wrong.push(format!(
                "{} takes {each} instructions, not {}",
                recorded.request, recorded.instructions
            ));
        }
    }
    if wrong.is_empty() {
        Ok(format!("the counts agree with {RECORDED}"))
    } else {
        Err(wrong.join("; "))
    }
}

struct Recorded<'a> {
    request: &'a str,
    /// The arguments of the program: what to ask for, the size of a record, and the number of
    /// records.
    arguments: [&'a str; 3],
    instructions: u64,
}

fn parse(line: &str) -> Option<Recorded<'_>> {
    let (request, instructions) = line.split_once(" = ")?;
    let words: Vec<&str> = request.split(' ').collect();
    let [what, records, "x", bytes] = words[..] else { return None };
    Some(Recorded {
        request,
        arguments: [what, bytes, records],
        instructions: instructions.parse().ok()?,
    })
}

fn count(of: &Recorded<'_>, requests: u64) -> Result<u64, String> {
    let mut valgrind = command("valgrind", &["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
    valgrind.arg(target().join(PROGRAM));
    valgrind.args(of.arguments).arg(requests.to_string()).stdout(Stdio::null());
    let out = valgrind.output().map_err(|error| format!("cannot start valgrind: {error}"))?;
    let said = String::from_utf8_lossy(&out.stderr);
    let collected =
        said.lines().find_map(|line| line.split_once("Collected : ")?.1.trim().parse().ok());
    collected
        .filter(|_| out.status.success())
        .ok_or_else(|| format!("{PROGRAM} failed under valgrind:\n{said}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_line_names_request_and_count() {
        let line = parse("produce 1000 x 100 = 31300").expect("it is valid");
        assert_eq!((line.arguments, line.instructions), (["produce", "100", "1000"], 31300));
        assert!(parse("produce 1000 = 31300").is_none() && parse("produce 1 x 1 = many").is_none());
    }
}
