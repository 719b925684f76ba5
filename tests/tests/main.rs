//! The tests of the shell on real sockets and of the codec, linked as one program.

mod client;
mod descriptors;
mod health_codes;
mod net;
mod own_process;
mod port;
mod reference;
mod server;
mod storm;
mod wire;
mod wire_memory;
