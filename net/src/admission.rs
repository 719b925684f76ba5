//! Limits on the number of client connections, in total and per IP address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use quipu_core::record::check::Rules;

use crate::limits::Limits;

/// The number of open connections, in total and per IP address.
#[derive(Debug)]
pub(crate) struct Admission {
    counted: Mutex<Counted>,
    limit: usize,
    limit_by_descriptors: usize,
    limit_per_ip: usize,
    overrides: BTreeMap<IpAddr, usize>,
}

#[derive(Debug, Default)]
struct Counted {
    all: usize,
    by_ip: BTreeMap<IpAddr, usize>,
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
            overrides: limits.connections_per_ip_overrides.clone(),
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

        let mut counted = self.counted.lock().expect("no panic under this lock");
        if counted.all >= limit.min(self.limit_by_descriptors) {
            return Err(AdmissionError::Total(counted.all));
        }

        let from_ip = counted.by_ip.get(&ip).copied().unwrap_or(0);
        let limit_per_ip = self.overrides.get(&ip).copied().unwrap_or(usual_per_ip);
        if from_ip >= limit_per_ip {
            return Err(AdmissionError::PerAddress(from_ip));
        }

        counted.all += 1;
        counted.by_ip.insert(ip, from_ip + 1);
        Ok(Ticket { admission: Arc::clone(self), ip })
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut counted = self.admission.counted.lock().expect("no panic under this lock");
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
