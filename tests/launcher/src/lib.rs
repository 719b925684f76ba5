//! Starts the broker processes of tests, and reserves their addresses. It depends on no client and
//! on no part of Quipu. `launcher.py` does the same for the tests in Python.

pub mod addresses;
pub mod process;
