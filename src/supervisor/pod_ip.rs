//! Determines this Pod's IP addresses without the API server.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// The port for a route lookup. Any port except 0 works.
const DISCARD_PORT: u16 = 9;

/// Returns the current address for each family in `cached`, in the same order. `pod_ip` takes precedence over the
/// interface address. The result is empty if the primary address is unknown.
pub(super) fn current(cached: &[String], pod_ip: Option<IpAddr>) -> Vec<IpAddr> {
    let cached = cached.iter().filter_map(|ip| ip.parse::<IpAddr>().ok());
    let current = |old: IpAddr| {
        let given = pod_ip.filter(|ip| ip.is_ipv6() == old.is_ipv6());
        given.or_else(|| source_address(old))
    };
    cached.map_while(current).collect()
}

/// Returns the address of the interface that has a route to `to`. If an interface still has the address `to`, the
/// result is that address. Sends no packet.
fn source_address(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, DISCARD_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_overrides_interface_address() {
        let current = |cached: &str, pod_ip| current(&[cached.to_owned()], pod_ip);
        let (interface, given) = (IpAddr::from([127, 0, 0, 1]), IpAddr::from([10, 0, 0, 7]));
        assert_eq!(current("127.0.0.1", None), [interface]);
        assert_eq!(current("127.0.0.2", None), [interface]);
        assert_eq!(current("127.0.0.1", Some(given)), [given]);
        // The kernel has no route to a link-local address without an interface.
        assert!(current("fe80::1", None).is_empty());
    }
}
