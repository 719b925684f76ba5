//! Work on several threads that end with it.

use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;

/// Calls `work` with each item, on a thread for each, and returns the results in order. If the
/// system refuses threads, the others do their work.
pub(super) fn map<T: Send, R: Send>(items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
    let count = items.len();
    let items = Mutex::new(items.into_iter().enumerate());
    let next = || items.lock().unwrap_or_else(PoisonError::into_inner).next();
    let serve =
        || std::iter::from_fn(next).map(|(index, item)| (index, work(item))).collect::<Vec<_>>();

    let mut results = thread::scope(|scope| {
        let spawn = |_| thread::Builder::new().name("recovery".into()).spawn_scoped(scope, serve);
        let threads: Vec<_> = (1..count).map(spawn).filter_map(Result::ok).collect();

        let mut results = serve();
        for thread in threads {
            results.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        results
    });

    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[test]
fn items_are_handled_at_the_same_time_and_returned_in_order() {
    let all_began = std::sync::Barrier::new(4);
    let double = |number: u32| {
        all_began.wait();
        2 * number
    };

    assert_eq!(map(vec![1, 2, 3, 4], double), [2, 4, 6, 8]);
}
