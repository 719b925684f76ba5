//! The picture of a cluster as HTML: brokers as columns, partitions as rows, and a timeline.
//!
//! The console draws a live cluster with it, and the simulator a recorded run. It has no I/O, and
//! every text that it is given stays text.

pub mod picture;
pub mod replay;
pub mod timeline;

/// The colours, the type and the picture. A page that shows the picture includes this stylesheet.
pub const STYLE: &str =
    concat!(include_str!("../assets/theme.css"), include_str!("../assets/picture.css"));
