//! A piece of a page that a template has written.

use std::fmt;

use askama::Template;
use askama::filters::HtmlSafe;

/// HTML in which all text is escaped. It can only be made from a template.
#[derive(Clone, Debug, Default)]
pub(crate) struct Html(String);

impl Html {
    pub(crate) fn of(template: &impl Template) -> Html {
        Html(template.render().expect("formatting into a string does not fail"))
    }

    /// Returns the pieces one after another.
    pub(crate) fn join(pieces: impl IntoIterator<Item = Html>) -> Html {
        Html(pieces.into_iter().map(|piece| piece.0).collect())
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl HtmlSafe for Html {}
