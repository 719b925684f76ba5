//! A process of its own for a test that limits or measures the whole process.

use std::process::Command;
use std::{env, thread};

/// The variable that is set in the child process.
const IS_CHILD: &str = "TESTS_OWN_PROCESS";

/// Starts this program again with only the calling test, and runs `test` there.
pub(crate) fn run(test: fn()) {
    if env::var_os(IS_CHILD).is_some() {
        return test();
    }

    let thread = thread::current();
    let name = thread.name().expect("a test's thread has the name of the test");
    let mut child = Command::new(env::current_exe().unwrap());
    let output = child.args(["--exact", name]).env(IS_CHILD, "1").output().unwrap();

    // A program that finds no test of this name succeeds too.
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.contains(" 1 passed;"), "{printed}{errors}");
}

#[test]
#[should_panic(expected = "failed in the child")]
fn failure_of_the_child_fails_the_test() {
    // The child expects a panic too, so only a panic with another text fails there.
    run(|| {
        println!("failed in the child");
        panic!("another text");
    });
}
