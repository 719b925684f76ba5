//! Tuples that only pack several names into one parameter or one line.

use crate::repository::Repository;

/// The directories of the product's packages.
const PRODUCT: [&str; 3] = ["core/", "net/", "server/"];

/// Returns each parameter with a tuple pattern, and each `let (a, b) = (x, y)`, in the product.
pub(crate) fn packed_names(repository: &Repository) -> Vec<String> {
    let files = repository
        .rust_without_tests()
        .filter(|file| PRODUCT.iter().any(|directory| file.path.starts_with(directory)));
    let mut violations = Vec::new();

    for file in files {
        for line in &file.syntax.tuple_parameters {
            let place = file.at(*line);
            violations.push(format!("{place}: take separate parameters or a struct, not a tuple"));
        }
        for line in &file.syntax.tuple_lets {
            violations.push(format!("{}: bind one name a line", file.at(*line)));
        }
    }

    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(text: &str) -> usize {
        packed_names(&Repository::of(&[("server/admin/src/a.rs", text)])).len()
    }

    #[test]
    fn tuple_parameter_is_found() {
        assert_eq!(count("fn f((a, b): (u8, u8)) {}"), 1);
        assert_eq!(count("impl A { fn f(&self, (a, b): (u8, u8)) {} }"), 1);
        assert_eq!(count("fn f(pair: (u8, u8)) { g(|(a, b)| a + b) }"), 0);
    }

    #[test]
    fn tuple_let_is_found() {
        assert_eq!(count("fn f() { let (a, b) = (1, 2); }"), 1);
        assert_eq!(count("fn f() { let (a, b): (u8, u8) = (1, 2); }"), 1);
        assert_eq!(count("fn f() { let (a, b) = g(); }"), 0);
        assert_eq!(count("fn f() { let (Some(a), Some(b)) = (x, y) else { return }; }"), 0);
    }
}
