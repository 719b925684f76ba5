//! The parts that pages are made of. Only templates produce HTML, and they escape every text.

pub(crate) mod card;
pub(crate) mod chart;
pub(crate) mod form;
pub(crate) mod html;
pub(crate) mod link;
pub(crate) mod message;
pub(crate) mod page;
mod sorting;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod zone;
