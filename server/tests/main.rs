//! The tests of the `quipu` binary as a process, linked as one program.

mod admin;
mod broker;
mod deployment;
mod dev;
mod registry;
mod scripts;
mod serve;
mod tools;
