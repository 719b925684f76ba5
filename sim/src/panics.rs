//! Keeps the message and place of a panic for the report instead of printing it at once. A panic
//! counts as a broken claim.

use std::cell::RefCell;

thread_local! {
    static STRUCK: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Stops printing panics from now on, and keeps them instead.
pub(crate) fn keep_quiet() {
    std::panic::set_hook(Box::new(|info| {
        let place =
            info.location().map(|l| format!("{}:{}", l.file(), l.line())).unwrap_or_default();
        STRUCK.with(|struck| {
            *struck.borrow_mut() =
                Some(format!("{} at {place}", info.payload_as_str().unwrap_or("a panic")))
        });
    }));
}

/// Returns and clears the last panic of this thread.
pub(crate) fn last() -> Option<String> {
    STRUCK.with(|struck| struck.borrow_mut().take())
}
