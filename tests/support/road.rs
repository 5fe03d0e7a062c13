//! A TCP proxy in front of an API server, for fault injection.
//!
//! A test can close, pause or slow the proxy to simulate a dead, frozen or slow server without affecting other tests.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, Weak};
use std::time::Duration;

use rustix::net::{Shutdown, shutdown};

use super::api_server::ApiServer;
use super::port::Port;

/// An address to listen on or connect to.
#[derive(Debug, Clone)]
pub enum Place {
    /// A loopback port in the current network namespace.
    Port(u16),
    /// A Unix socket, which is reachable from every network namespace.
    File(PathBuf),
}

enum Listener {
    Port(TcpListener),
    File(UnixListener),
}

impl Place {
    fn listen(&self) -> std::io::Result<Listener> {
        match self {
            Place::Port(port) => {
                TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).map(Listener::Port)
            }
            Place::File(path) => UnixListener::bind(path).map(Listener::File),
        }
    }

    fn connect(&self) -> std::io::Result<File> {
        let socket = match self {
            Place::Port(port) => {
                let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, *port))?;
                stream.set_nodelay(true)?;
                OwnedFd::from(stream)
            }
            Place::File(path) => OwnedFd::from(UnixStream::connect(path)?),
        };
        Ok(File::from(socket))
    }
}

impl Listener {
    fn accept(&self) -> std::io::Result<File> {
        let socket = match self {
            Listener::Port(listener) => {
                let (stream, _) = listener.accept()?;
                stream.set_nodelay(true)?;
                OwnedFd::from(stream)
            }
            Listener::File(listener) => OwnedFd::from(listener.accept()?.0),
        };
        Ok(File::from(socket))
    }

    /// Stops accepting connections and wakes the thread that is blocked in `accept`.
    fn end(&self) {
        let _ = match self {
            Listener::Port(listener) => shutdown(listener, Shutdown::Both),
            Listener::File(listener) => shutdown(listener, Shutdown::Both),
        };
    }
}

/// The proxy state that is shared with the forwarding threads.
#[derive(Default)]
struct Traffic {
    now: Mutex<Now>,
    changed: Condvar,
}

#[derive(Default)]
struct Now {
    stands_still: bool,
    /// The delay before each chunk is forwarded.
    delay: Duration,
    listener: Option<Arc<Listener>>,
    connections: Vec<Weak<Connection>>,
}

/// The client socket and the server socket.
struct Connection([File; 2]);

impl Connection {
    fn end(&self) {
        for socket in &self.0 {
            let _gone = shutdown(socket, Shutdown::Both);
        }
    }
}

impl Traffic {
    fn wait_while_it_stands_still(&self) {
        let now = self.now.lock().expect("the lock is not poisoned");
        let going = self.changed.wait_while(now, |now| now.stands_still);
        drop(going.expect("the lock is not poisoned"));
    }

    /// Blocks while the proxy is paused, then sleeps for the configured delay.
    fn delay(&self) {
        self.wait_while_it_stands_still();
        let delay = self.now.lock().expect("the lock is not poisoned").delay;
        if !delay.is_zero() {
            std::thread::sleep(delay);
        }
    }

    /// Registers a connection from `listener`. Returns false if that listener is closed.
    fn add(&self, listener: &Arc<Listener>, connection: &Arc<Connection>) -> bool {
        let mut now = self.now.lock().expect("the lock is not poisoned");
        let is_open = now.listener.as_ref();
        let is_open = is_open.is_some_and(|open| Arc::ptr_eq(open, listener));
        if is_open {
            now.connections.retain(|other| other.strong_count() > 0);
            now.connections.push(Arc::downgrade(connection));
        }
        is_open
    }

    fn set_still(&self, stands_still: bool) {
        self.now.lock().expect("the lock is not poisoned").stands_still = stands_still;
        self.changed.notify_all();
    }
}

/// The proxy. Its threads exit on drop or with the test process.
pub struct Road {
    from: Place,
    to: Place,
    traffic: Arc<Traffic>,
    /// Keeps the port reserved while the proxy is closed.
    port: Option<Port>,
}

impl Road {
    /// Starts a proxy from a reserved port to `server`.
    pub fn to(server: &ApiServer) -> Road {
        let port = Port::reserve();
        let mut road = Road::between(Place::Port(port.number()), Place::Port(server.port()));
        road.port = Some(port);
        road
    }

    /// Starts a proxy from `from` to `to`.
    pub fn between(from: Place, to: Place) -> Road {
        let road = Road {
            from,
            to,
            traffic: Arc::default(),
            port: None,
        };
        road.open();
        road
    }

    /// Writes a copy of the server's kubeconfig that connects through the proxy.
    pub fn kubeconfig(&self, servers: &Path) -> PathBuf {
        let (Place::Port(from), Place::Port(to)) = (&self.from, &self.to) else {
            panic!("a kubeconfig requires a proxy between two TCP ports");
        };
        let text = std::fs::read_to_string(servers).expect("a kubeconfig");
        let own = servers.with_extension(from.to_string());
        std::fs::write(&own, text.replace(&format!(":{to}'"), &format!(":{from}'")))
            .expect("a file");
        own
    }

    /// Starts accepting and forwarding connections.
    pub fn open(&self) {
        self.open_to(self.to.clone());
    }

    /// Like `open`, but forwards to `to` until the proxy is closed.
    pub fn open_to(&self, to: Place) {
        let listener = Arc::new(self.from.listen().expect("the listen address is available"));
        self.traffic.now.lock().expect("the lock is not poisoned").listener = Some(Arc::clone(&listener));
        let traffic = Arc::clone(&self.traffic);
        std::thread::spawn(move || {
            while let Ok(client) = listener.accept() {
                traffic.wait_while_it_stands_still();
                // Drop the client if the server is unreachable.
                if let Ok(server) = to.connect() {
                    let connection = Arc::new(Connection([client, server]));
                    if traffic.add(&listener, &connection) {
                        carry_both_ways(&traffic, &connection);
                    }
                }
            }
        });
    }

    /// Closes all connections and refuses new connections.
    pub fn close(&self) {
        let mut now = self.traffic.now.lock().expect("the lock is not poisoned");
        if let Some(listener) = now.listener.take() {
            listener.end();
        }
        for connection in now.connections.drain(..) {
            if let Some(connection) = connection.upgrade() {
                connection.end();
            }
        }
    }

    /// Stops forwarding. Existing connections stay open, and new clients can still connect.
    pub fn pause(&self) {
        self.traffic.set_still(true);
    }

    /// Resumes forwarding.
    pub fn unpause(&self) {
        self.traffic.set_still(false);
    }

    /// Delays traffic in both directions. A delay of zero restores normal speed.
    pub fn slow(&self, delay: Duration) {
        self.traffic.now.lock().expect("the lock is not poisoned").delay = delay;
    }
}

impl Drop for Road {
    fn drop(&mut self) {
        self.unpause();
        self.close();
    }
}

/// Forwards data in both directions, with one thread for each direction.
fn carry_both_ways(traffic: &Arc<Traffic>, connection: &Arc<Connection>) {
    for way in [[0, 1], [1, 0]] {
        let (traffic, connection) = (Arc::clone(traffic), Arc::clone(connection));
        std::thread::spawn(move || {
            let [from, to] = way.map(|end| &connection.0[end]);
            carry(&traffic, from, to);
            connection.end();
        });
    }
}

fn carry(traffic: &Traffic, mut from: &File, mut to: &File) {
    let mut bytes = [0; 16 * 1024];
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        traffic.delay();
        if to.write_all(&bytes[..read]).is_err() {
            return;
        }
    }
}
