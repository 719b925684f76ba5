//! Starts the web console (`quipu-console`) for `quipu serve`, `quipu dev` and `quipu console`. All
//! three turn their flags into the configs `quipu.console.*`.

pub(crate) mod error;
pub(crate) mod flags;
mod logins;
pub(crate) mod names;
pub(crate) mod plan;
