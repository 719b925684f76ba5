//! Reads a page of records from a topic, with a search or without. The work of one page is bounded,
//! and its cursor says exactly what is left: over all pages, each record is looked at and shown once.

pub(crate) mod cursor;
pub(crate) mod dead_letters;
pub(crate) mod partition_scan;
pub(crate) mod request;
pub(crate) mod scan;
pub(crate) mod search;
