//! Opens a connection to another broker. The lookup of its name may take long; only connecting has
//! a short timeout.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quipu_transport::rt::{self, ReadSide, WriteSide};
use quipu_transport::security::Security;

/// How long a lookup may take before another one begins beside it.
const NEXT_LOOKUP: Duration = Duration::from_secs(3);
/// The most lookups for one connection. Together they get a minute.
const MAX_LOOKUPS: u32 = 20;

/// Opens and secures a connection. Each address of the host gets `limit`; the error after that
/// is [`ErrorKind::TimedOut`].
pub(super) async fn open(
    security: &Security,
    host: &str,
    port: u16,
    limit: Duration,
) -> io::Result<(ReadSide, WriteSide)> {
    let addresses = first_answer(NEXT_LOOKUP, || rt::addresses_of(host, port)).await?;
    let mut errors = Vec::new();

    for address in addresses {
        let opened = async { security.secure(host, rt::connect_to(address).await?).await };

        match rt::timeout(limit, opened).await {
            Some(Ok(halves)) => return Ok(halves),
            Some(Err(error)) => errors.push(error),
            None => errors.push(ErrorKind::TimedOut.into()),
        }
    }

    Err(most_telling(errors))
}

/// Returns the result of the first lookup that ends, and begins another one after each `interval`.
///
/// Earlier lookups go on, because with a name server down each one takes seconds. Later ones are
/// needed, because a lookup of a stopped container hangs even after the container is back.
async fn first_answer<T, F>(interval: Duration, look_up: impl Fn() -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let mut lookups = FuturesUnordered::new();

    for _ in 0..MAX_LOOKUPS {
        lookups.push(look_up());

        if let Some(answer) = rt::timeout(interval, lookups.next()).await.flatten() {
            return answer;
        }
    }

    let seconds = (interval * MAX_LOOKUPS).as_secs();
    Err(io::Error::other(format!("no name server has answered within {seconds} s")))
}

/// Chooses among the errors of a host's addresses. A refusal counts as proof that the broker is
/// gone, so it yields to an address at which the broker may run, but not to one without a route.
fn most_telling(errors: Vec<io::Error>) -> io::Error {
    let rank = |error: &io::Error| match error.kind() {
        ErrorKind::NetworkUnreachable | ErrorKind::AddrNotAvailable => 2,
        ErrorKind::ConnectionRefused => 1,
        _ => 0,
    };

    errors
        .into_iter()
        .min_by_key(rank)
        .unwrap_or_else(|| io::Error::other("the name has no address"))
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Returns the number of the lookup whose answer is used. `ends` gets the number of a lookup
    /// and how many have begun.
    fn answering(ends: fn(u32, u32) -> bool) -> io::Result<u32> {
        let begun = &Cell::new(0);
        let look_up = || {
            let number = begun.replace(begun.get() + 1);

            async move {
                while !ends(number, begun.get()) {
                    rt::sleep(Duration::from_millis(1)).await;
                }
                Ok(number)
            }
        };

        rt::block_on(first_answer(Duration::from_millis(5), look_up))
    }

    #[test]
    fn slow_lookup_is_waited_for() {
        assert_eq!(answering(|number, begun| number == 0 && begun > 3).unwrap(), 0);
    }

    #[test]
    fn hanging_lookup_is_overtaken() {
        assert_eq!(answering(|number, _| number == 2).unwrap(), 2);
    }

    #[test]
    fn lookups_are_bounded() {
        assert!(answering(|_, _| false).unwrap_err().to_string().contains("no name server"));
    }

    #[test]
    fn refusal_counts_unless_another_address_may_serve() {
        use ErrorKind::{ConnectionRefused, NetworkUnreachable, TimedOut};
        let chosen = |kinds: [ErrorKind; 2]| most_telling(kinds.map(io::Error::from).into()).kind();

        assert_eq!(chosen([ConnectionRefused, NetworkUnreachable]), ConnectionRefused);
        assert_eq!(chosen([ConnectionRefused, TimedOut]), TimedOut);
    }
}
