//! How the replay of a transcript can differ from what is written in its file.

use std::any::Any;
use std::fmt;

use crate::panics;

/// A part of every panic message that comes from the broker's own code: the messages name source
/// files.
const MACHINE: &str = " at core/";

/// The first difference between a replay and its transcript.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// A claim is broken.
    Broke {
        /// The claim.
        claim: String,
        /// What happened.
        story: String,
    },
    /// A line differs.
    Differs {
        /// The number of the line, from 1.
        line: usize,
        /// The line in the transcript; empty after its last line.
        was: String,
        /// The line in the replay; empty after its last line.
        is: String,
    },
    /// The broker panicked.
    Panicked {
        /// The message of the panic, and where it happened.
        story: String,
    },
    /// The replay cannot continue, which says nothing about the broker: a command makes no sense at
    /// this point, or does not exist.
    Stuck {
        /// The reason.
        why: String,
    },
}

impl Difference {
    /// Ends the replay with this difference.
    pub(super) fn raise(self) -> ! {
        // This calls no panic hook: whoever plays a transcript catches it.
        std::panic::resume_unwind(Box::new(self))
    }

    /// Returns the difference that ended a replay early. Without the hook of [`panics`], nobody
    /// knows where a panic happened.
    pub(crate) fn of_panic(panic: Box<dyn Any + Send>) -> Difference {
        let panic = match panic.downcast::<Difference>() {
            Ok(departure) => return *departure,
            Err(panic) => panic,
        };
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("a panic").to_string();
        match panics::last() {
            Some(story) if story.contains(MACHINE) => Difference::Panicked { story },
            story => Difference::Stuck { why: story.unwrap_or(text) },
        }
    }

    /// Returns the first line that differs.
    pub(super) fn between(was: &str, is: &str) -> Option<Difference> {
        let (mut old, mut new) = (was.lines(), is.lines());
        let mut line = 0;
        loop {
            line += 1;
            match (old.next(), new.next()) {
                (None, None) => return None,
                (was, is) if was == is => {}
                (was, is) => {
                    let (was, is) =
                        (was.unwrap_or_default().to_string(), is.unwrap_or_default().to_string());
                    return Some(Difference::Differs { line, was, is });
                }
            }
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Broke { claim, story } => write!(f, "{claim} does not hold: {story}"),
            Difference::Differs { line, was, is } => {
                write!(f, "line {line} was `{was}` and is now `{is}`")
            }
            Difference::Panicked { story } => write!(f, "panic: {story}"),
            Difference::Stuck { why } => write!(f, "it cannot continue: {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_different_line_is_reported() {
        let differs = |line, was: &str, is: &str| {
            Some(Difference::Differs { line, was: was.to_string(), is: is.to_string() })
        };
        assert_eq!(Difference::between("a\nb\n", "a\nb\n"), None);
        assert_eq!(Difference::between("a\nb\nc\n", "a\nx\ny\n"), differs(2, "b", "x"));
        assert_eq!(Difference::between("a\n", "a\nb\n"), differs(2, "", "b"));
        assert_eq!(Difference::between("a\nb\n", "a\n"), differs(2, "b", ""));
    }

    #[test]
    fn panics_of_the_broker_and_the_player_are_separate() {
        let broke = Difference::Broke { claim: "M4".into(), story: "so it went".into() };
        let caught =
            std::panic::catch_unwind(|| broke.clone().raise()).expect_err("it ended there");
        assert_eq!(Difference::of_panic(caught), broke);
        let said: Box<dyn Any + Send> = Box::new("no command is called `x`");
        let stuck = Difference::of_panic(said);
        assert_eq!(stuck.to_string(), "it cannot continue: no command is called `x`");
    }
}
