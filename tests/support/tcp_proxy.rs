//! A TCP proxy in front of an API server, for fault injection.
//!
//! A test can close, pause or slow the proxy to simulate a dead, frozen or slow server without affecting other tests.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, Weak};
use std::time::Duration;

use rustix::net::{Shutdown, shutdown};

use super::api_server::ApiServer;
use super::port::Port;

/// An address to listen on or connect to.
#[derive(Debug, Clone)]
pub enum ProxyAddress {
    /// A loopback port in the current network namespace.
    Port(u16),
    /// A Unix socket, which is reachable from every network namespace.
    File(PathBuf),
}

enum Listener {
    Port(TcpListener),
    File(UnixListener),
}

impl ProxyAddress {
    fn listen(&self) -> std::io::Result<Listener> {
        match self {
            ProxyAddress::Port(port) => {
                TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).map(Listener::Port)
            }
            ProxyAddress::File(path) => UnixListener::bind(path).map(Listener::File),
        }
    }

    fn connect(&self) -> std::io::Result<File> {
        let socket = match self {
            ProxyAddress::Port(port) => {
                let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, *port))?;
                stream.set_nodelay(true)?;
                OwnedFd::from(stream)
            }
            ProxyAddress::File(path) => OwnedFd::from(UnixStream::connect(path)?),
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
    state: Mutex<TrafficState>,
    changed: Condvar,
    bytes: AtomicUsize,
}

#[derive(Default)]
struct TrafficState {
    paused: bool,
    /// The delay before each chunk is forwarded.
    delay: Duration,
    listener: Option<Arc<Listener>>,
    connections: Vec<Weak<Connection>>,
}

struct Connection {
    /// The client socket and the server socket.
    sockets: [File; 2],
    /// Whether the proxy discards all data.
    is_dropped: AtomicBool,
}

impl Connection {
    fn end(&self) {
        for socket in &self.sockets {
            let _gone = shutdown(socket, Shutdown::Both);
        }
    }
}

impl Traffic {
    fn wait_while_paused(&self) {
        let state = self.state.lock().expect("the lock is not poisoned");
        let resumed = self.changed.wait_while(state, |state| state.paused);
        drop(resumed.expect("the lock is not poisoned"));
    }

    /// Blocks while the proxy is paused, then sleeps for the configured delay.
    fn delay(&self) {
        self.wait_while_paused();
        let delay = self.state.lock().expect("the lock is not poisoned").delay;
        if !delay.is_zero() {
            std::thread::sleep(delay);
        }
    }

    /// Registers a connection from `listener`. Returns false if that listener is closed.
    fn add(&self, listener: &Arc<Listener>, connection: &Arc<Connection>) -> bool {
        let mut state = self.state.lock().expect("the lock is not poisoned");
        let is_open = state.listener.as_ref();
        let is_open = is_open.is_some_and(|open| Arc::ptr_eq(open, listener));
        if is_open {
            state.connections.retain(|other| other.strong_count() > 0);
            state.connections.push(Arc::downgrade(connection));
        }
        is_open
    }

    fn set_paused(&self, paused: bool) {
        self.state.lock().expect("the lock is not poisoned").paused = paused;
        self.changed.notify_all();
    }
}

/// The proxy. Its threads exit on drop or with the test process.
pub struct TcpProxy {
    from: ProxyAddress,
    to: ProxyAddress,
    traffic: Arc<Traffic>,
    /// Keeps the port reserved while the proxy is closed.
    port: Option<Port>,
}

impl TcpProxy {
    /// Starts a proxy from a reserved port to `server`.
    pub fn to(server: &ApiServer) -> TcpProxy {
        let port = Port::reserve();
        let mut proxy = TcpProxy::between(
            ProxyAddress::Port(port.number()),
            ProxyAddress::Port(server.port()),
        );
        proxy.port = Some(port);
        proxy
    }

    /// Starts a proxy from `from` to `to`.
    pub fn between(from: ProxyAddress, to: ProxyAddress) -> TcpProxy {
        let proxy = TcpProxy {
            from,
            to,
            traffic: Arc::default(),
            port: None,
        };
        proxy.open();
        proxy
    }

    /// Writes a copy of the server's kubeconfig that connects through the proxy.
    pub fn kubeconfig(&self, server_kubeconfig: &Path) -> PathBuf {
        let (ProxyAddress::Port(from), ProxyAddress::Port(to)) = (&self.from, &self.to) else {
            panic!("a kubeconfig requires a proxy between two TCP ports");
        };
        let text = std::fs::read_to_string(server_kubeconfig).expect("a kubeconfig");
        let proxied = server_kubeconfig.with_extension(from.to_string());
        std::fs::write(
            &proxied,
            text.replace(&format!(":{to}'"), &format!(":{from}'")),
        )
        .expect("a file");
        proxied
    }

    /// Starts accepting and forwarding connections.
    pub fn open(&self) {
        self.open_to(self.to.clone());
    }

    /// Like `open`, but forwards to `to` until the proxy is closed.
    pub fn open_to(&self, to: ProxyAddress) {
        let listener = Arc::new(self.from.listen().expect("the listen address is available"));
        self.traffic
            .state
            .lock()
            .expect("the lock is not poisoned")
            .listener = Some(Arc::clone(&listener));
        let traffic = Arc::clone(&self.traffic);
        std::thread::spawn(move || {
            while let Ok(client) = listener.accept() {
                traffic.wait_while_paused();
                // Drop the client if the server is unreachable.
                if let Ok(server) = to.connect() {
                    let connection = Arc::new(Connection {
                        sockets: [client, server],
                        is_dropped: AtomicBool::new(false),
                    });
                    if traffic.add(&listener, &connection) {
                        forward_both_directions(&traffic, &connection);
                    }
                }
            }
        });
    }

    /// Closes all connections and refuses new connections.
    pub fn close(&self) {
        let mut state = self.traffic.state.lock().expect("the lock is not poisoned");
        if let Some(listener) = state.listener.take() {
            listener.end();
        }
        for connection in state.connections.drain(..) {
            if let Some(connection) = connection.upgrade() {
                connection.end();
            }
        }
    }

    /// Discards all further data of the existing connections without closing them. New connections work.
    pub fn drop_silently(&self) {
        let state = self.traffic.state.lock().expect("the lock is not poisoned");
        for connection in state.connections.iter().filter_map(Weak::upgrade) {
            connection.is_dropped.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the number of bytes that the proxy has forwarded in both directions.
    pub fn bytes(&self) -> usize {
        self.traffic.bytes.load(Ordering::Relaxed)
    }

    /// Stops forwarding. Existing connections stay open, and new clients can still connect.
    pub fn pause(&self) {
        self.traffic.set_paused(true);
    }

    /// Resumes forwarding.
    pub fn unpause(&self) {
        self.traffic.set_paused(false);
    }

    /// Delays traffic in both directions. A delay of zero restores normal speed.
    pub fn slow(&self, delay: Duration) {
        self.traffic
            .state
            .lock()
            .expect("the lock is not poisoned")
            .delay = delay;
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.unpause();
        self.close();
    }
}

/// Forwards data in both directions, with one thread for each direction.
fn forward_both_directions(traffic: &Arc<Traffic>, connection: &Arc<Connection>) {
    for direction in [[0, 1], [1, 0]] {
        let (traffic, connection) = (Arc::clone(traffic), Arc::clone(connection));
        std::thread::spawn(move || {
            forward(&traffic, &connection, direction);
            connection.end();
        });
    }
}

fn forward(traffic: &Traffic, connection: &Connection, direction: [usize; 2]) {
    let [mut from, mut to] = direction.map(|end| &connection.sockets[end]);
    let mut bytes = [0; 16 * 1024];
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        if connection.is_dropped.load(Ordering::Relaxed) {
            continue;
        }
        traffic.delay();
        traffic.bytes.fetch_add(read, Ordering::Relaxed);
        if to.write_all(&bytes[..read]).is_err() {
            return;
        }
    }
}
