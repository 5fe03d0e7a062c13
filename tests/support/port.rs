//! Reserves TCP ports for programs that need a fixed listen address.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A port that stays reserved until drop.
///
/// The kernel never assigns a bound port automatically. A server that sets `SO_REUSEADDR` can still bind the port
/// explicitly, because the reserving socket does not listen.
pub struct Port(TcpSocket);

impl Port {
    pub fn reserve() -> Port {
        Port::reserve_number(0)
    }

    /// Reserves a specific port. Use this only in an isolated network namespace.
    pub fn reserve_number(number: u16) -> Port {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("an option");
        // Bind all addresses, or the kernel could assign the same port on another address.
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, number));
        socket.bind(any).expect("a free port");
        Port(socket)
    }

    pub fn number(&self) -> u16 {
        self.0.local_addr().expect("an address").port()
    }

    /// Returns the loopback address with this port.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.number())
    }
}
