//! A mock API server that lists Pods and forwards their ports to local listeners, in place of a kubelet.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use kube::Client;
use serde_json::{Value, json};
use tempfile::TempDir;

/// A Pod in the namespace `shop`.
#[derive(Clone)]
pub struct ForwardedPod {
    pub name: &'static str,
    pub phase: &'static str,
    /// The local address that stands in for the Pod's port.
    pub address: Option<String>,
}

/// Whose network the Pods use.
#[derive(Clone)]
enum Network {
    Pod,
    /// The node's network. Commands in a Pod reach the supervisor with this root directory, or are forbidden.
    Host(Option<PathBuf>),
}

/// The mock server. It runs until the test process exits.
pub struct PortForwardServer {
    dir: TempDir,
}

impl PortForwardServer {
    pub fn start(pods: Vec<ForwardedPod>) -> PortForwardServer {
        PortForwardServer::serve(pods, None, Network::Pod)
    }

    /// Like `start`, but the Pods have `hostNetwork`. With a supervisor's root directory, the server also runs commands.
    pub fn on_host_network(pods: Vec<ForwardedPod>, root: Option<PathBuf>) -> PortForwardServer {
        PortForwardServer::serve(pods, None, Network::Host(root))
    }

    /// Like `start`, but reads all objects from a real API server.
    pub fn in_front_of(client: Client, pods: Vec<ForwardedPod>) -> PortForwardServer {
        PortForwardServer::serve(pods, Some(client), Network::Pod)
    }

    fn serve(
        pods: Vec<ForwardedPod>,
        upstream: Option<Client>,
        network: Network,
    ) -> PortForwardServer {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let dir = tempfile::tempdir().expect("a directory");
        let text = format!(
            "{{current-context: a, contexts: [{{name: a, context: {{cluster: a, user: a, namespace: shop}}}}], \
             clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}]}}"
        );
        std::fs::write(dir.path().join("kubeconfig"), text).expect("a file");
        let pods = Arc::new(pods);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (pods, upstream, network) =
                    (Arc::clone(&pods), upstream.clone(), network.clone());
                std::thread::spawn(move || {
                    handle_connection(stream, &pods, upstream, &network);
                });
            }
        });
        PortForwardServer { dir }
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.path().join("kubeconfig")
    }
}

/// Handles one request for each connection.
fn handle_connection(
    mut stream: TcpStream,
    pods: &[ForwardedPod],
    upstream: Option<Client>,
    network: &Network,
) {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") {
        if stream.read(&mut byte).unwrap_or_default() == 0 {
            return;
        }
        head.push(byte[0]);
    }
    let head = String::from_utf8(head).expect("text");
    let target = head.split(' ').nth(1).expect("a target").to_owned();
    let path = target.split('?').next().expect("a path");
    if let Some(rest) = path.strip_suffix("/portforward") {
        let name = rest.rsplit('/').next().expect("a name");
        let pod = pods.iter().find(|pod| pod.name == name).expect("a Pod");
        return forward(stream, &head, pod);
    }
    if path.ends_with("/exec") {
        return match network {
            Network::Host(Some(root)) => execute(stream, &head, &target, root),
            _ => drop(stream.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")),
        };
    }
    if let Some(client) = upstream {
        let request = http::Request::get(&target).body(Vec::new()).unwrap();
        return respond(
            stream,
            &crate::block_on(client.request_text(request)).unwrap(),
        );
    }
    assert_eq!(path, "/api/v1/namespaces/shop/pods");
    let is_selected = |pod: &&ForwardedPod| {
        let named = target.split("metadata.name%3D").nth(1);
        named.is_none_or(|named| named.split('&').next() == Some(pod.name))
    };
    // A client that uses the port of the proxy's probe is refused.
    let proxy =
        json!({"name": "proxy", "readinessProbe": {"httpGet": {"path": "/readyz", "port": 15021}}});
    let spec = json!({"hostNetwork": matches!(network, Network::Host(_)), "containers": [proxy, {"name": "app", "command": [BINARY, "run"]}]});
    let items: Vec<Value> = pods
        .iter()
        .filter(is_selected)
        .map(|pod| json!({"metadata": {"name": pod.name, "namespace": "shop"}, "spec": spec, "status": {"phase": pod.phase}}))
        .collect();
    let body =
        json!({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": items}).to_string();
    respond(stream, &body);
}

fn respond(mut stream: TcpStream, body: &str) {
    let length = body.len();
    let _ = write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
}

/// The path of kubesup in the container `app` of each Pod.
const BINARY: &str = "/kubesup/kubesup";

/// Accepts a WebSocket connection.
fn upgrade(stream: &mut TcpStream, head: &str) {
    let header = |name: &str| {
        let line = head.lines().find_map(|line| {
            let (key, value) = line.split_once(": ")?;
            key.eq_ignore_ascii_case(name).then_some(value)
        });
        line.expect("a header").to_owned()
    };
    let key = header("sec-websocket-key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    let digest = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, key.as_bytes());
    let accept = base64::engine::general_purpose::STANDARD.encode(digest);
    let _ = write!(
        stream,
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Accept: {accept}\r\nSec-WebSocket-Protocol: v4.channel.k8s.io\r\n\r\n"
    );
}

/// Forwards a Pod's port with the Kubernetes WebSocket subprotocol: data on channel 0 and errors on channel 1.
fn forward(mut stream: TcpStream, head: &str, pod: &ForwardedPod) {
    upgrade(&mut stream, head);
    let port = 9631_u16.to_le_bytes();
    send(&mut stream, 0, &port);
    send(&mut stream, 1, &port);
    let Some(mut upstream) = pod
        .address
        .as_ref()
        .filter(|_| head.contains("ports=9631"))
        .and_then(|address| TcpStream::connect(address).ok())
    else {
        send(&mut stream, 1, b"connection refused");
        return close(stream);
    };
    let (mut from, mut to) = (stream.try_clone().unwrap(), upstream.try_clone().unwrap());
    std::thread::spawn(move || {
        while let Some(bytes) = receive(&mut from) {
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
    let mut chunk = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = upstream.read(&mut chunk) {
        send(&mut stream, 0, &chunk[..length]);
    }
}

/// Runs the kubesup command of an `exec` request, and sends its stdout on channel 1.
fn execute(mut stream: TcpStream, head: &str, target: &str, root: &Path) {
    upgrade(&mut stream, head);
    let target = target.replace("%2F", "/").replace("%3D", "=");
    assert!(target.contains("container=app"), "{target}");
    let parameters = target.split(['?', '&']);
    let words: Vec<&str> = parameters
        .filter_map(|it| it.strip_prefix("command="))
        .collect();
    assert_eq!(words[0], BINARY);
    let root = root.display().to_string();
    let outcome = super::kubesup::command(&words[1..], &[("KUBESUP_ROOT", &root)]);
    send(&mut stream, 1, outcome.stdout.as_bytes());
    close(stream);
}

/// Performs the WebSocket closing handshake. After an abrupt close, kube discards the messages that it has not delivered.
fn close(mut stream: TcpStream) {
    let _ = stream.write_all(&[0x88, 0]);
    while receive(&mut stream).is_some() {}
}

fn send(stream: &mut TcpStream, channel: u8, bytes: &[u8]) {
    let length = bytes.len() + 1;
    let mut frame = vec![0x82];
    if let Ok(short @ ..126) = u8::try_from(length) {
        frame.push(short);
    } else {
        frame.push(127);
        frame.extend((length as u64).to_be_bytes());
    }
    frame.push(channel);
    frame.extend(bytes);
    // The client can disconnect at any time.
    let _ = stream.write_all(&frame);
}

/// Returns the next data from the client on channel 0, or `None` when the connection closes.
fn receive(stream: &mut TcpStream) -> Option<Vec<u8>> {
    loop {
        let mut head = [0; 2];
        stream.read_exact(&mut head).ok()?;
        let mut length = u64::from(head[1] & 0x7f);
        let length_bytes = match length {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        if length_bytes > 0 {
            let mut bytes = vec![0; length_bytes];
            stream.read_exact(&mut bytes).ok()?;
            length = bytes
                .iter()
                .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        }
        let mut mask = [0; 4];
        stream.read_exact(&mut mask).ok()?;
        let mut data = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut data).ok()?;
        for (index, byte) in data.iter_mut().enumerate() {
            *byte ^= mask[index % 4];
        }
        match head[0] & 0x0f {
            2 if data.first() == Some(&0) => return Some(data.split_off(1)),
            8 => return None,
            _ => {}
        }
    }
}
