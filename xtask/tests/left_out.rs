//! Not a test: says near the end of plain `cargo test` what that command leaves out.

const NOTE: &str = "
Plain `cargo test` leaves out what needs more than Rust and a C toolchain:

  cargo test -- --ignored          the tests marked `ignored` above: OpenSSL, git or clippy
  cargo test -p quipu-end-to-end   librdkafka against real brokers: make and a C++ compiler
  cargo xtask test                 all of these, clients in four more languages, the packages,
                                   chaos, fuzzing and more seeds: see CONTRIBUTING.md
";

fn main() {
    // With a filter or `--list`, the user has not asked for everything.
    if std::env::args().skip(1).all(|argument| argument == "--quiet") {
        println!("{NOTE}");
    }
}
