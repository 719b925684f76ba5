//! The lines that `quipu dev` shows.

use std::io::{self, Write};

/// Standard output or standard error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stream {
    Output,
    Error,
}

/// Shows a line. An error is ignored: a closed terminal is no reason to stop.
pub(super) fn say(stream: Stream, line: &str) {
    let _ = if stream == Stream::Error {
        writeln!(io::stderr().lock(), "{line}")
    } else {
        let mut out = io::stdout().lock();
        writeln!(out, "{line}").and_then(|()| out.flush())
    };
}
