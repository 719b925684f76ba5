//! Measures how a broker handles thousands of connections. `CROWD_SILENT` sets how many are idle,
//! besides those that write (100 by default).

use quipu_end_to_end::environment::number;

#[test]
fn broker_serves_thousands_of_connections_and_recovers_from_overload() {
    quipu_end_to_end::many_connections::run(number("CROWD_SILENT").unwrap_or(100) as usize);
}
