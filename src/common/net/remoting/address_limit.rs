//! Limits connections per IP address, so that one client cannot use up all connection slots.
//!
//! Invariant: an address without connections takes no memory.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_base::log_throttle::LogThrottle;

/// Connection counts per IP address.
pub struct AddressLimit {
    max: usize,
    taken: Mutex<BTreeMap<IpAddr, usize>>,
    throttle: Mutex<LogThrottle>,
}

/// A permit for one connection from an address, released on drop.
pub struct AddressPermit {
    limit_per_address: Arc<AddressLimit>,
    address: IpAddr,
}

impl AddressLimit {
    /// At most `max` connections for each address; zero stands for no limit.
    pub fn new(max: usize) -> Arc<AddressLimit> {
        Arc::new(AddressLimit { max, taken: Mutex::default(), throttle: Mutex::default() })
    }

    /// Acquires a permit for a new connection. Logs a warning and returns `None` if the address is at its limit.
    pub fn take(self: &Arc<Self>, address: IpAddr) -> Option<AddressPermit> {
        let address = address.to_canonical();
        let mut taken = self.taken.lock();
        let connections = taken.entry(address).or_default();
        if self.max > 0 && *connections >= self.max {
            drop(taken);
            self.warn_of(address);
            return None;
        }
        *connections += 1;
        Some(AddressPermit { limit_per_address: Arc::clone(self), address })
    }

    fn warn_of(&self, address: IpAddr) {
        if self.throttle.lock().is_due(address.to_string()) {
            tracing::warn!(
                %address,
                client_connections_max = self.max,
                "an address reached its connection limit; further connections are closed"
            );
        }
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        let mut taken = self.limit_per_address.taken.lock();
        if let Some(connections) = taken.get_mut(&self.address) {
            *connections -= 1;
            if *connections == 0 {
                taken.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_limited_per_ip_and_closing_one_frees_its_permit() {
        let limit_per_address = AddressLimit::new(2);
        let (one, other) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let first = limit_per_address.take(one);
        let mapped = limit_per_address.take("::ffff:10.0.0.1".parse().expect("an address"));
        assert!(first.is_some() && mapped.is_some());
        assert!(limit_per_address.take(one).is_none());
        assert!(limit_per_address.take(other).is_some());
        drop(first);
        assert!(limit_per_address.take(one).is_some());
        drop(mapped);
        assert!(limit_per_address.taken.lock().is_empty());
        let any = AddressLimit::new(0);
        let open: Vec<_> = (0..100).map(|_| any.take(one)).collect();
        assert!(open.iter().all(Option::is_some));
    }
}
