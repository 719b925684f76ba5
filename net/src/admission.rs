//! Limits on the number of client connections, in total and per IP address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_protocol::record::check::Rules;
use quipu_transport::rt::Spawner;

use crate::connection_overrides;
use crate::limits::Limits;

/// The number of open connections, in total and per IP address.
#[derive(Debug)]
pub(crate) struct Admission {
    counted: Mutex<Counted>,
    limit: usize,
    limit_by_descriptors: usize,
    limit_per_ip: usize,
    overrides_at_start: BTreeMap<IpAddr, usize>,
}

/// `max.connections.per.ip.overrides` as it was altered at run time.
#[derive(Debug)]
struct AlteredOverrides {
    given: Vec<(String, u32)>,
    by_address: BTreeMap<IpAddr, usize>,
}

#[derive(Debug, Default)]
struct Counted {
    all: usize,
    by_ip: BTreeMap<IpAddr, usize>,
    /// The connections that the total limit has refused lately.
    refused: usize,
    overrides: Option<AlteredOverrides>,
}

/// A permit for one connection. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct Ticket {
    admission: Arc<Admission>,
    ip: IpAddr,
}

/// The limit that forbids another connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdmissionError {
    /// The broker has so many connections.
    #[error("{0} connections are open already (max.connections)")]
    Total(usize),
    /// The address has so many connections.
    #[error("{0} connections from this address are open already (max.connections.per.ip)")]
    PerAddress(usize),
}

impl Admission {
    pub(crate) fn new(limits: &Limits) -> Admission {
        Admission {
            counted: Mutex::default(),
            limit: limits.connections,
            limit_by_descriptors: limits.connections_by_descriptors,
            limit_per_ip: limits.connections_per_ip,
            overrides_at_start: limits.connections_per_ip_overrides.clone(),
        }
    }

    /// Admits a connection, or returns an error that names the config that forbids it. The limits in
    /// `rules` replace those of the start.
    pub(crate) fn admit(
        self: &Arc<Admission>,
        ip: IpAddr,
        rules: &Rules,
    ) -> Result<Ticket, AdmissionError> {
        let limit = rules.max_connections.map_or(self.limit, |altered| altered as usize);
        let usual_per_ip =
            rules.max_connections_per_ip.map_or(self.limit_per_ip, |altered| altered as usize);

        let mut counted = self.counted();
        if counted.all >= limit.min(self.limit_by_descriptors) {
            counted.refused += 1;
            return Err(AdmissionError::Total(counted.all));
        }

        let from_ip = counted.by_ip.get(&ip).copied().unwrap_or(0);
        let altered = counted.overrides.as_ref().map(|altered| &altered.by_address);
        let overrides = altered.unwrap_or(&self.overrides_at_start);
        let limit_per_ip = overrides.get(&ip).copied().unwrap_or(usual_per_ip);
        if from_ip >= limit_per_ip {
            return Err(AdmissionError::PerAddress(from_ip));
        }

        counted.all += 1;
        counted.by_ip.insert(ip, from_ip + 1);
        Ok(Ticket { admission: Arc::clone(self), ip })
    }

    /// Returns the number of connections that the total limit has refused since the last call.
    pub(crate) fn take_refused(&self) -> usize {
        std::mem::take(&mut self.counted().refused)
    }

    /// Applies the overrides in `rules`: addresses at once, and host names once they are looked up.
    pub(crate) fn set_overrides(self: &Arc<Admission>, rules: &Rules, spawner: &Spawner) {
        let mut counted = self.counted();
        let given = rules.max_connections_per_ip_overrides.as_ref();
        if counted.overrides.as_ref().map(|altered| &altered.given) == given {
            return;
        }

        counted.overrides = given.map(|given| AlteredOverrides {
            given: given.clone(),
            by_address: connection_overrides::without_names(given),
        });
        let Some(given) = given.cloned() else { return };
        let admission = Arc::clone(self);

        spawner.spawn_blocking(move || {
            let by_address = connection_overrides::by_address(&given);
            let mut counted = admission.counted();

            if let Some(altered) = counted.overrides.as_mut().filter(|it| it.given == given) {
                altered.by_address = by_address;
            }
        });
    }

    fn counted(&self) -> MutexGuard<'_, Counted> {
        self.counted.lock().expect("no panic under this lock")
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut counted = self.admission.counted();
        counted.all -= 1;
        let from_ip = counted.by_ip.get_mut(&self.ip).expect("an admitted connection is counted");
        *from_ip -= 1;
        if *from_ip == 0 {
            counted.by_ip.remove(&self.ip);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_at_its_connection_limit_is_refused() {
        let one = IpAddr::from([10, 0, 0, 1]);
        let two = IpAddr::from([10, 0, 0, 2]);
        let free = IpAddr::from([10, 0, 0, 3]);
        let limits = Limits {
            connections: 4,
            connections_per_ip: 1,
            connections_per_ip_overrides: BTreeMap::from([(free, 10)]),
            ..Limits::default()
        };

        let admission = Arc::new(Admission::new(&limits));
        let admit = |ip| admission.admit(ip, &Rules::default());
        let first = admit(one).unwrap();
        assert!(admit(one).unwrap_err().to_string().contains("max.connections.per.ip"));

        let _second = admit(two).unwrap();
        let _more = [admit(free).unwrap(), admit(free).unwrap()];
        assert!(admit(free).unwrap_err().to_string().contains("max.connections"));
        drop(first);
        assert!(admit(one).is_ok());
        assert_eq!(
            admission.counted.lock().unwrap().by_ip.len(),
            2,
            "an address without connections is forgotten"
        );
    }

    #[test]
    fn altered_limit_stays_within_the_descriptors() {
        let limits = Limits { connections: 1, connections_by_descriptors: 2, ..Limits::default() };
        let admission = Arc::new(Admission::new(&limits));
        let raised = Rules { max_connections: Some(5), ..Rules::default() };

        let tickets = [(); 3].map(|()| admission.admit(IpAddr::from([10, 0, 0, 1]), &raised));
        assert_eq!(tickets.each_ref().map(Result::is_ok), [true, true, false]);
    }
}
