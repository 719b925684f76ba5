//! Counts, sizes, and lists of brokers and partitions, as messages name them.

/// Formats a number with a noun whose plural ends in s: `1 partition`, `3 partitions`.
pub fn counted(number: impl ToString, noun: &str) -> String {
    match number.to_string().as_str() {
        "1" => format!("1 {noun}"),
        number => format!("{number} {noun}s"),
    }
}

/// Formats a number of bytes: `512 B`, `1.5 MiB`.
pub fn size(bytes: i64) -> String {
    let units = [("TiB", 1_i64 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    match units.into_iter().find(|(_, unit)| bytes >= *unit) {
        Some((name, unit)) => format!("{:.1} {name}", bytes as f64 / unit as f64),
        None => format!("{bytes} B"),
    }
}

/// Returns milliseconds in the largest unit of which they are at least two.
pub fn duration(ms: i64) -> String {
    let units = [("days", 86_400_000), ("h", 3_600_000), ("min", 60_000)];
    let (name, unit_ms) =
        units.into_iter().find(|(_, unit_ms)| ms >= 2 * unit_ms).unwrap_or(("s", 1_000));

    format!("{} {name}", ms / unit_ms)
}

/// Formats an address as clients take it: `kafka:9092`, `[::1]:9092`.
pub fn host_and_port(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Joins numbers with commas: `1,2,3`.
pub fn list(numbers: &[i32]) -> String {
    numbers.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

/// Names partitions, which must be sorted: `orders-3; payments partitions 0-5,8`.
pub fn named(partitions: &[(String, i32)]) -> String {
    let of_topic = |of: &[(String, i32)]| match of {
        [(topic, partition)] => format!("{topic}-{partition}"),
        several => {
            let numbers: Vec<i32> = several.iter().map(|(_, partition)| *partition).collect();
            format!("{} partitions {}", several[0].0, ranges(&numbers))
        }
    };
    partitions.chunk_by(|a, b| a.0 == b.0).map(of_topic).collect::<Vec<_>>().join("; ")
}

/// Formats numbers in ascending order, with consecutive ones as a range: `0-5,8`.
fn ranges(numbers: &[i32]) -> String {
    let range = |run: &[i32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        one => list(one),
    };
    numbers.chunk_by(|a, b| a + 1 == *b).map(range).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_numbers_are_shown_as_a_range() {
        assert_eq!(ranges(&[0, 1, 2, 4, 7, 8]), "0-2,4,7-8");
        assert_eq!(ranges(&[3]), "3");
    }

    #[test]
    fn ipv6_address_is_in_brackets() {
        assert_eq!([host_and_port("::1", 1), host_and_port("kafka", 1)], ["[::1]:1", "kafka:1"]);
    }

    #[test]
    fn partitions_are_named_by_topic() {
        let of = |topic: &str, partition| (topic.to_string(), partition);
        let all = [of("orders", 3), of("payments", 0), of("payments", 1), of("payments", 8)];
        assert_eq!(named(&all), "orders-3; payments partitions 0-1,8");
    }
}
