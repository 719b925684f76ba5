//! The rules for the source code: which file may import which, what core may not use, how large
//! files and types may be.
//!
//! Each rule returns a list of violations, and each violation begins with `path:line`. The tests
//! in this file apply the rules to the repository. The tests beside each rule show that it can
//! fail. Clippy bans the types that core may not use: see `banned_types.rs`.

mod banned_types;
mod cycles;
mod dead;
mod exceptions;
mod floors;
mod manifests;
mod names;
mod repository;
mod sizes;
mod syntax;
mod text;
mod tokens;
mod tuples;

use std::sync::LazyLock;

use repository::Repository;

static REPOSITORY: LazyLock<Repository> = LazyLock::new(Repository::read);

/// Applies a rule to the repository, and fails with one line for each violation.
#[track_caller]
fn check(rule: fn(&Repository) -> Vec<String>) {
    let violations = rule(&REPOSITORY);

    assert!(
        violations.is_empty(),
        "{} violation(s):\n  {}\n",
        violations.len(),
        violations.join("\n  ")
    );
}

#[test]
fn modules_of_core_import_only_from_lower_floors() {
    check(floors::upward_imports);
}

#[test]
fn files_of_a_package_import_without_cycles() {
    check(cycles::import_cycles);
}

#[test]
fn crates_depend_downwards_only() {
    check(manifests::upward_dependencies);
}

#[test]
fn core_names_no_thread_file_socket_runtime_or_rng() {
    check(names::forbidden_in_core);
}

#[test]
fn net_names_tokio_only_in_one_file() {
    check(names::runtime_in_net);
}

#[test]
fn every_deletion_has_a_typed_reason() {
    check(names::deletions_without_reason);
}

#[test]
fn nothing_is_kept_under_a_second_name() {
    check(names::second_names);
}

#[test]
fn every_select_is_biased() {
    check(names::unbiased_selects);
}

#[test]
fn unsafe_code_stands_only_where_a_reason_is_written() {
    check(names::unsafe_code);
}

#[test]
fn nothing_is_left_to_do_and_every_relaxed_lint_has_a_reason() {
    check(names::leftovers);
}

#[test]
fn files_and_types_have_names_that_say_what_they_are() {
    check(names::vague_names);
}

#[test]
fn no_file_has_more_than_450_lines_of_code() {
    check(sizes::long_files);
}

#[test]
fn parameters_and_bindings_are_not_packed_into_tuples() {
    check(tuples::packed_names);
}

#[test]
fn every_file_opens_with_its_caption() {
    check(text::missing_captions);
}

#[test]
fn nothing_names_a_path_of_one_machine() {
    check(text::machine_paths);
}

#[test]
fn every_rust_file_is_reached_by_a_module_declaration() {
    check(dead::unreached);
}

#[test]
fn dependencies_and_lints_come_only_from_the_workspace_table() {
    check(manifests::own_versions);
}

#[test]
fn plain_cargo_test_selects_every_package() {
    check(manifests::untested_packages);
}
