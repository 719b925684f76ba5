//! The integration tests of the simulator, linked as one program. `cargo simtest` builds only the
//! tests of the shell, and `cargo test` only the others.

#[cfg(not(madsim))]
mod determinism;
#[cfg(not(madsim))]
mod planted_bugs;
#[cfg(not(madsim))]
mod scenarios;
#[cfg(not(madsim))]
mod seeds;
#[cfg(madsim)]
mod shell;
#[cfg(not(madsim))]
mod storage;
