//! Temporary directories for the data and the logs of a test.

use tempfile::TempDir;

/// Creates a temporary directory whose name begins with `name`.
pub(crate) fn create(name: &str) -> TempDir {
    TempDir::with_prefix(format!("{name}-")).expect("a temporary directory can be created")
}
