//! Reading logs from any thread, while their lanes write them.

mod aborted_lookup;
pub(crate) mod batches;
pub(crate) mod consumer_view;
mod time_lookup;

pub use batches::{Chunks, Reader, Sources, Stretch};
