//! Chooses the version of each request: the newest that client and broker support.

use std::collections::BTreeMap;

use quipu_protocol::wire::ApiKey;

/// The versions that one broker supports, from its ApiVersions response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    ranges: BTreeMap<ApiKey, (i16, i16)>,
}

/// The reason why a request cannot be sent to a broker in any version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum VersionError {
    #[error("the broker does not offer {0}")]
    NotOffered(ApiKey),
    #[error("the broker offers {key} in versions {low}-{high}, this client speaks {first}-{last}")]
    NoneInCommon { key: ApiKey, low: i16, high: i16, first: i16, last: i16 },
}

impl Versions {
    /// Takes API keys with their lowest and highest version. Keys that this client does not know
    /// are skipped.
    pub(crate) fn new(ranges: impl Iterator<Item = (i16, i16, i16)>) -> Versions {
        let known =
            ranges.filter_map(|(key, low, high)| Some((ApiKey::from_number(key)?, (low, high))));
        Versions { ranges: known.collect() }
    }

    /// Returns the newest version of `key` that both sides support and that is at most `cap`.
    pub(crate) fn choose(&self, key: ApiKey, cap: i16) -> Result<i16, VersionError> {
        let ours = key.accepted();
        let Some((low, high)) = self.ranges.get(&key).copied() else {
            return Err(VersionError::NotOffered(key));
        };

        let chosen = high.min(*ours.end()).min(cap);
        if chosen < low.max(*ours.start()) {
            let first = *ours.start();
            let last = *ours.end().min(&cap);
            return Err(VersionError::NoneInCommon { key, low, high, first, last });
        }

        Ok(chosen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_common_version_is_chosen() {
        let broker = Versions::new([(3, 0, 5), (1, 4, 99), (0, 0, 2), (9999, 0, 1)].into_iter());
        assert_eq!(broker.choose(ApiKey::Metadata, i16::MAX), Ok(5));
        assert_eq!(broker.choose(ApiKey::Fetch, i16::MAX), Ok(*ApiKey::Fetch.accepted().end()));
        assert_eq!(broker.choose(ApiKey::Fetch, 12), Ok(12));
        assert!(
            broker.choose(ApiKey::Produce, i16::MAX).is_err(),
            "an advertised but unknown old version is not spoken"
        );
        assert!(broker.choose(ApiKey::JoinGroup, i16::MAX).is_err());
    }
}
