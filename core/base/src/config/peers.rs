//! The addresses of the other brokers and the voters, and checks of these configs.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;

use super::settings::Settings;
use super::value_validation::words;

const ADVERTISED: &str = "quipu.peer.advertised";
const LISTEN: &str = "quipu.peer.listen";

/// The reason why other brokers could not reach this one. `name` is the config with the address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum AddressError {
    #[error(
        "quipu.peer.advertised (--peer-advertise) is for a broker that is not among the voters: \
         others look for broker {0} where quipu.voters (--voters) says"
    )]
    AdvertisedByVoter(BrokerId),
    #[error(
        "quipu.peer.advertised (--peer-advertise) is for a broker that joins others: name those \
         that elect the controller in quipu.voters (--voters)"
    )]
    AdvertisedAlone,
    #[error(
        "broker {id} (node.id) is not among the voters ({}), so the others must be told where to \
         reach it: set --peer-listen (quipu.peer.listen); if it is to vote, quipu.voters \
         (--voters) must name it",
        .voters.join(", ")
    )]
    NoListener { id: BrokerId, voters: Vec<String> },
    #[error(
        "{name}: {address} is no address that other brokers can connect to: set --peer-advertise \
         (quipu.peer.advertised) to HOST:PORT where they reach broker {id}"
    )]
    AnyHost { name: &'static str, address: String, id: BrokerId },
    #[error("{name}: {address} must be HOST:PORT, where other brokers reach broker {id}")]
    Malformed { name: &'static str, address: String, id: BrokerId },
    #[error("{name}: {address} is the address of broker {voter} in quipu.voters (--voters)")]
    OfVoter { name: &'static str, address: String, voter: BrokerId },
}

/// Parses `id@host:port`.
pub(super) fn voter(word: &str) -> Option<(BrokerId, String)> {
    let (id, address) = word.split_once('@')?;
    let id = id.trim().parse().ok().filter(|id| *id >= 0 && is_address(address))?;
    Some((BrokerId(id), address.to_string()))
}

/// Returns true if the text is `host:port` with a port that can be connected to.
fn is_address(text: &str) -> bool {
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}

/// Returns true if the host stands for all addresses of the machine, so that no other broker can
/// connect to it.
fn is_any_host(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    ["", "0.0.0.0", "[::]", "::"].contains(&host)
}

fn given<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    settings.get(name).filter(|value| !value.is_empty())
}

/// Returns the address at which other brokers reach this one; see
/// [`super::BrokerConfig::peer_address`].
pub(super) fn peer_address(
    settings: &Settings,
    node: BrokerId,
    voters: &BTreeMap<BrokerId, String>,
) -> Option<String> {
    if voters.is_empty() {
        return None;
    }
    let configured =
        || given(settings, ADVERTISED).or_else(|| given(settings, LISTEN)).map(str::to_string);
    voters.get(&node).cloned().or_else(configured)
}

/// The configs about the other brokers and about how they reach this one.
#[derive(Clone, Copy)]
pub(super) struct Peers<'a> {
    pub(super) settings: &'a Settings,
    /// This broker.
    pub(super) node: BrokerId,
    pub(super) voters: &'a BTreeMap<BrokerId, String>,
}

/// Returns the errors in the voters and in this broker's peer address, one sentence each.
pub(super) fn check(peers: Peers<'_>) -> Vec<String> {
    let mut wrong = Vec::new();
    let named = words(peers.settings.get("quipu.voters").unwrap_or_default()).count();
    if named != peers.voters.len() {
        return vec![
            "quipu.voters (--voters) must be a list of id@host:port, each id once".to_string(),
        ];
    }

    wrong.extend(check_own(peers).err().map(|error| error.to_string()));
    let mut addresses = BTreeMap::new();
    for (id, address) in peers.voters {
        if let Some(other) = addresses.insert(address, id) {
            wrong.push(format!(
                "quipu.voters (--voters) gives brokers {other} and {id} the same address, {address}"
            ));
        }
    }

    wrong
}

/// Checks that other brokers can reach this one, and that its address is configured in only one
/// place.
fn check_own(peers: Peers<'_>) -> Result<(), AddressError> {
    let id = peers.node;
    let is_alone = peers.voters.is_empty();
    let is_voter = peers.voters.contains_key(&id);

    match given(peers.settings, ADVERTISED) {
        // A broker that has joined, and become a voter, keeps its flags.
        Some(address) if peers.voters.get(&id).is_some_and(|own| own == address) => Ok(()),
        Some(_) if is_voter => Err(AddressError::AdvertisedByVoter(id)),
        Some(_) if is_alone => Err(AddressError::AdvertisedAlone),
        _ if is_alone || is_voter => Ok(()),
        advertised => check_observer(peers, advertised),
    }
}

/// Checks that other brokers can reach this one, which is not a voter.
fn check_observer(peers: Peers<'_>, advertised: Option<&str>) -> Result<(), AddressError> {
    let id = peers.node;
    let Some(listen) = given(peers.settings, LISTEN) else {
        let voters = peers.voters.keys().map(ToString::to_string).collect();
        return Err(AddressError::NoListener { id, voters });
    };

    let (name, reached) = match advertised {
        Some(address) => ("quipu.peer.advertised (--peer-advertise)", address),
        None => ("quipu.peer.listen (--peer-listen)", listen),
    };
    if is_any_host(reached) {
        return Err(AddressError::AnyHost { name, address: reached.to_owned(), id });
    }
    if !is_address(reached) {
        return Err(AddressError::Malformed { name, address: reached.to_owned(), id });
    }

    match peers.voters.iter().find(|(_, address)| *address == reached) {
        Some((other, _)) => {
            Err(AddressError::OfVoter { name, address: reached.to_owned(), voter: *other })
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{BrokerConfig, Settings};

    const THREE: &str = "1@a:9192,2@b:9192,3@c:9192";

    fn config(pairs: &[(&str, &str)]) -> BrokerConfig {
        let mut settings = Settings::new();
        pairs.iter().for_each(|(name, value)| settings.set(name, value).unwrap());
        BrokerConfig::new(settings)
    }

    fn errors(id: &str, voters: &str) -> String {
        config(&[("node.id", id), ("quipu.voters", voters)]).check().join("; ")
    }

    #[test]
    fn voters_need_unique_ids_and_addresses() {
        for good in ["", "2@a:9192", "1@a:9192,2@b:9192,3@[::1]:9192", " 1@a:9192, 2@a:9193 "] {
            assert_eq!(errors("2", good), "", "{good}");
        }

        for no_list in
            ["2", "2@a", "2@:9192", "2@a:0", "2@a:99999", "-2@a:9192", "x@a:9192", "2@a:1,2@b:1"]
        {
            assert!(
                errors("2", no_list).contains("a list of id@host:port, each id once"),
                "{no_list}"
            );
        }

        let same = errors("2", "1@a:9192,2@b:9192,3@b:9192");
        assert!(same.contains("brokers 2 and 3 the same address, b:9192"), "{same}");
    }

    #[test]
    fn observer_needs_a_reachable_address() {
        let four = |more: &[(&str, &str)]| {
            config(&[&[("node.id", "4"), ("quipu.voters", THREE)], more].concat())
        };
        let why = errors("4", THREE);
        assert!(why.contains("broker 4 (node.id) is not among the voters (1, 2, 3)"), "{why}");
        assert!(why.contains("--peer-listen") && why.contains("must name it"), "{why}");

        let listens = four(&[("quipu.peer.listen", "d:9192")]);
        assert_eq!((listens.check().join("; "), listens.is_voter()), (String::new(), false));
        assert_eq!(listens.peer_address.as_deref(), Some("d:9192"));

        for any in ["0.0.0.0:9192", ":9192", "[::]:9192"] {
            let why = four(&[("quipu.peer.listen", any)]).check().join("; ");
            assert!(why.contains("--peer-advertise"), "{why}");
        }

        let both = [("quipu.peer.listen", "0.0.0.0:9192"), ("quipu.peer.advertised", "d:9292")];
        assert_eq!(four(&both).check(), Vec::<String>::new());
        assert_eq!(four(&both).peer_address.as_deref(), Some("d:9292"));

        let why = four(&[("quipu.peer.listen", "d:0")]).check().join("; ");
        assert!(why.contains("must be HOST:PORT"), "{why}");
        let why = four(&[("quipu.peer.listen", "b:9192")]).check().join("; ");
        assert!(why.contains("the address of broker 2"), "{why}");
    }

    #[test]
    fn voters_address_comes_from_the_voter_list() {
        let voter =
            [("node.id", "2"), ("quipu.voters", THREE), ("quipu.peer.listen", "0.0.0.0:9192")];
        let voter = config(&voter);
        assert_eq!((voter.check(), voter.is_voter()), (vec![], true));
        assert_eq!(voter.peer_address.as_deref(), Some("b:9192"));

        let twice =
            [("node.id", "2"), ("quipu.voters", THREE), ("quipu.peer.advertised", "x:9192")];
        assert!(config(&twice).check().join("; ").contains("not among the voters"));

        let same = [("node.id", "2"), ("quipu.voters", THREE), ("quipu.peer.advertised", "b:9192")];
        assert!(config(&same).check().is_empty());

        let alone = config(&[("quipu.peer.advertised", "x:9192")]);
        assert!(alone.check().join("; ").contains("joins others") && alone.peer_address.is_none());
        assert!(alone.is_alone() && !config(&[("quipu.voters", "1@a:9192")]).is_alone());
    }
}
