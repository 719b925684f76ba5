//! Messages: errors, notes, and what stands in place of a list that is empty or still loading.

use std::collections::BTreeSet;

use askama::Template;

use crate::error::ConsoleError;
use crate::view::html::Html;
use crate::view::text::{some_of, visible};

/// The most bytes of a message. One may list thousands of partitions.
const MESSAGE_BYTES: usize = 1_200;
/// The most brokers that a message names.
const SILENT_BROKERS: usize = 5;

/// Whether something is good or bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Tone {
    #[strum(serialize = "")]
    Neutral,
    Good,
    Warn,
    Bad,
}

/// A text in which commands stand between backticks.
#[derive(Template)]
#[template(path = "prose.html")]
struct Prose<'a> {
    pieces: Vec<&'a str>,
}

#[derive(Template)]
#[template(path = "banner.html")]
struct Banner<'a> {
    tone: Tone,
    headline: &'a str,
    paragraphs: Vec<Html>,
}

#[derive(Template)]
#[template(path = "empty.html")]
struct Empty<'a> {
    class: &'a str,
    headline: &'a str,
    text: Html,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        self.into()
    }
}

pub(crate) fn prose(text: &str) -> Html {
    Html::of(&Prose { pieces: visible(text, MESSAGE_BYTES, &[]).split('`').collect() })
}

/// Returns a coloured box above the content of a page.
pub(crate) fn banner<T: AsRef<str>>(tone: Tone, headline: &str, paragraphs: &[T]) -> Html {
    let paragraphs = paragraphs.iter().map(|text| prose(text.as_ref())).collect();
    Html::of(&Banner { tone, headline, paragraphs })
}

pub(crate) fn error_banner(error: &ConsoleError) -> Html {
    banner(Tone::Bad, error.headline(), &[error.to_string()])
}

/// Names the brokers that have not answered although the metadata lists them, if there are any.
pub(crate) fn silent_banner(brokers: &BTreeSet<i32>) -> Html {
    if brokers.is_empty() {
        return Html::default();
    }

    let names: Vec<String> = brokers.iter().map(|id| format!("broker {id}")).collect();
    let text = "The cluster has not given these up yet. It cannot without a majority of its voters, \
                and its metadata then stays as it was. The overview tells more.";
    banner(Tone::Bad, &format!("No answer from {}", some_of(&names, SILENT_BROKERS)), &[text])
}

/// Returns the content of a card that has nothing to list.
pub(crate) fn empty(headline: &str, text: &str) -> Html {
    Html::of(&Empty { class: "", headline, text: prose(text) })
}

/// Returns the content of a card whose figures are on their way. The page asks again soon.
pub(crate) fn loading(headline: &str) -> Html {
    Html::of(&Empty { class: "loading", headline, text: Html::default() })
}

/// Returns the content of a card whose figures cannot be had.
pub(crate) fn failed(error: &ConsoleError) -> Html {
    Html::of(&Empty {
        class: "failed",
        headline: error.headline(),
        text: prose(&error.to_string()),
    })
}
