//! Returns the memory that a thread no longer uses to the system.
//!
//! mimalloc has pages for each thread and size, and looks at them only while that thread allocates.
//! Most of a broker's threads allocate little, and other threads free their buffers. So their empty
//! pages would add up to several times the memory in use.

use std::cell::Cell;
use std::time::{Duration, Instant};

// The linker needs the library, also in a test with another allocator.
use mimalloc as _;

/// A busy thread takes the same pages again at once, so it returns them seldom.
const INTERVAL: Duration = Duration::from_secs(10);

thread_local! {
    static LAST_RELEASE: Cell<Option<Instant>> = const { Cell::new(None) };
}

#[expect(unsafe_code, reason = "the crate of mimalloc does not wrap this function")]
unsafe extern "C" {
    /// Frees the empty pages of the calling thread. Any thread may call it at any time.
    safe fn mi_collect(force: bool);
}

/// Returns the empty pages of this thread, unless it has done so recently. It is meant for a thread
/// that has just finished its work.
pub(crate) fn release() {
    // jemalloc has a thread for that.
    if cfg!(feature = "jemalloc") {
        return;
    }

    let now = Instant::now();
    let Some(last) = LAST_RELEASE.get() else { return LAST_RELEASE.set(Some(now)) };

    if now - last >= INTERVAL {
        LAST_RELEASE.set(Some(now));
        mi_collect(true);
    }
}
