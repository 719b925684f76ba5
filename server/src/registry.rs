//! Starts the schema registry (`quipu-registry-server`) for `quipu serve`, `quipu dev` and
//! `quipu schema-registry`. All three turn their flags into the configs `quipu.schema.registry.*`.

pub(crate) mod error;
pub(crate) mod image_variables;
mod logins;
pub(crate) mod names;
pub(crate) mod plan;
pub(crate) mod running;
