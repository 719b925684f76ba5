//! The throttled replicas of a topic, as listed in its configs (KIP-73).

use quipu_protocol::ids::BrokerId;

use super::list::words;

/// The replicas whose replication is throttled: `leader.replication.throttled.replicas` or
/// `follower.replication.throttled.replicas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// All replicas (`*`).
    All,
    /// Individual replicas: partitions, each with the broker of the replica. May be empty.
    These(Vec<(i32, BrokerId)>),
}

impl ThrottledReplicas {
    /// No replica is throttled.
    pub const NONE: ThrottledReplicas = ThrottledReplicas::These(Vec::new());

    /// Parses a config value, or returns `None` if it is invalid (Kafka:
    /// `ThrottledReplicaListValidator`).
    pub fn parse(value: &str) -> Option<ThrottledReplicas> {
        if value.trim() == "*" {
            return Some(ThrottledReplicas::All);
        }
        words(value).map(replica).collect::<Option<_>>().map(ThrottledReplicas::These)
    }

    /// Returns true if the replica of this partition on this broker is throttled.
    pub fn has(&self, partition: i32, broker: BrokerId) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::These(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

/// Parses `partition:broker`, where both are digits only.
fn replica(word: &str) -> Option<(i32, BrokerId)> {
    let number = |digits: &str| {
        digits.bytes().all(|b| b.is_ascii_digit()).then(|| digits.parse::<i32>().ok()).flatten()
    };
    let (partition, broker) = word.split_once(':')?;
    Some((number(partition)?, BrokerId(number(broker)?)))
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::BrokerId;

    use super::ThrottledReplicas;

    #[test]
    fn a_list_names_replicas_and_a_star_all_of_them() {
        let listed = ThrottledReplicas::parse("0:1, 12:3").unwrap();
        assert!(listed.has(0, BrokerId(1)) && listed.has(12, BrokerId(3)));
        assert!(!listed.has(0, BrokerId(3)) && !listed.has(1, BrokerId(1)));
        assert!(ThrottledReplicas::parse(" * ").unwrap().has(7, BrokerId(7)));
        assert_eq!(ThrottledReplicas::parse(""), Some(ThrottledReplicas::NONE));
        assert!(!ThrottledReplicas::NONE.has(0, BrokerId(0)));
    }

    #[test]
    fn invalid_throttled_replicas_are_refused() {
        for wrong in
            ["0", "0:", ":1", "0-1", "+0:1", "0:-1", "0: 1", "0:1,*", "0:1:2", "0:99999999999"]
        {
            assert_eq!(ThrottledReplicas::parse(wrong), None, "{wrong}");
        }
    }
}
