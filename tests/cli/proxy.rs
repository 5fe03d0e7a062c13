//! Tests the commands behind an HTTP, HTTPS or SOCKS5 proxy.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::group::{pod, supervisor};
use crate::support::api_server::{ApiServer, User};
use crate::support::forwarding::PortForwardServer;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{account, block_on};

/// The credentials that the proxy requires, and their form in a URL.
const CREDENTIALS: (&str, &str) = ("me:s3c@ret", "me:s3c%40ret");

/// An address of the loopback interface that the proxy variables do not exempt.
const REMOTE: &str = "0.0.0.0";

/// A proxy that opens tunnels only to loopback ports. It runs until the test process exits.
struct Proxy {
    url: String,
    /// The host of each tunnel.
    hosts: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    /// Starts a proxy. With the scheme `https`, it uses the API server's certificate.
    fn start(scheme: &'static str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let proxy = Proxy {
            url: format!("{scheme}://{}@{address}", CREDENTIALS.1),
            hosts: Arc::default(),
        };
        let hosts = Arc::clone(&proxy.hosts);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (hosts, tls) = (Arc::clone(&hosts), (scheme == "https").then(acceptor));
                let serving = async move {
                    client.set_nonblocking(true)?;
                    let client = TcpStream::from_std(client)?;
                    match tls {
                        Some(tls) => serve(tls.accept(client).await?, scheme, &hosts).await,
                        None => serve(client, scheme, &hosts).await,
                    }
                };
                std::thread::spawn(move || block_on(serving));
            }
        });
        proxy
    }

    /// Returns the distinct hosts since the last call.
    fn take_hosts(&self) -> Vec<String> {
        let mut hosts = std::mem::take(&mut *self.hosts.lock().expect("a lock"));
        hosts.dedup();
        hosts
    }
}

fn acceptor() -> TlsAcceptor {
    let authority = ApiServer::shared().authority();
    let certificates = CertificateDer::pem_file_iter(&authority).expect("a file");
    let key = PrivateKeyDer::from_pem_file(authority.with_extension("key"));
    #[expect(deprecated, reason = "see rustls in Cargo.toml")]
    let provider = rustls::crypto::ring::default_provider();
    let tls = ServerConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("TLS versions")
        .with_no_client_auth()
        .with_single_cert(certificates.flatten().collect(), key.expect("a key"));
    Arc::new(tls.expect("the key matches the certificate")).into()
}

async fn serve(
    mut client: impl AsyncRead + AsyncWrite + Unpin,
    scheme: &str,
    hosts: &Mutex<Vec<String>>,
) -> io::Result<()> {
    let (target, success): (_, &[u8]) = if scheme == "socks5" {
        (
            socks_target(&mut client).await?,
            &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0],
        )
    } else {
        (http_target(&mut client).await?, b"HTTP/1.1 200 OK\r\n\r\n")
    };
    let Some((host, port)) = target else {
        return client.shutdown().await;
    };
    hosts.lock().expect("a lock").push(host);
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.write_all(success).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

/// Returns the target of a `CONNECT` request, or rejects its credentials.
async fn http_target(
    client: &mut (impl AsyncRead + AsyncWrite + Unpin),
) -> io::Result<Option<(String, u16)>> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }
    if !head.contains(&format!(": Basic {}\r\n", STANDARD.encode(CREDENTIALS.0))) {
        client.write_all(b"HTTP/1.1 407 No\r\n\r\n").await?;
        return Ok(None);
    }
    let target = head
        .strip_prefix("CONNECT ")
        .and_then(|it| it.split(' ').next());
    let (host, port) = target.and_then(|it| it.split_once(':')).expect("a target");
    Ok(Some((host.to_owned(), port.parse().expect("a port"))))
}

/// Returns the target of a SOCKS5 handshake (RFC 1928 and RFC 1929), or rejects its credentials.
async fn socks_target(
    client: &mut (impl AsyncRead + AsyncWrite + Unpin),
) -> io::Result<Option<(String, u16)>> {
    let (_version, _methods) = (client.read_u8().await?, field(client).await?);
    client.write_all(&[5, 2]).await?;
    let _version = client.read_u8().await?;
    let (user, password) = (field(client).await?, field(client).await?);
    if format!("{user}:{password}") != CREDENTIALS.0 {
        client.write_all(&[1, 1]).await?;
        return Ok(None);
    }
    client.write_all(&[1, 0]).await?;
    let host = match client.read_u32().await?.to_be_bytes() {
        [5, 1, 0, 1] => Ipv4Addr::from(client.read_u32().await?).to_string(),
        _ => field(client).await?,
    };
    Ok(Some((host, client.read_u16().await?)))
}

/// Reads a length, and that many bytes.
async fn field(client: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut bytes = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Writes a copy of a kubeconfig with another host and with a `proxy-url`, and returns its path.
fn kubeconfig(dir: &TestDir, original: &Path, host: &str, proxy_url: &str) -> String {
    let text = std::fs::read_to_string(original).expect("a kubeconfig");
    let fields = format!("{{proxy-url: '{proxy_url}', tls-server-name: kubernetes, server:");
    let text = text.replace("//127.0.0.1:", &format!("//{host}:"));
    dir.write("kubeconfig", &text.replace("{server:", &fields));
    dir.path().join("kubeconfig").display().to_string()
}

/// A namespace with a Pod and an empty rollout state.
struct Cluster {
    namespace: Namespace<'static>,
    dir: TestDir,
}

impl Cluster {
    fn new() -> Cluster {
        let namespace = Namespace::new(ApiServer::shared());
        namespace.member(0, json!({}));
        namespace.put::<ConfigMap>(json!({"metadata": {"name": "kubesup.demo.default.rollout"}}));
        let dir = TestDir::new();
        Cluster { namespace, dir }
    }

    fn kubeconfig(&self, host: &str, proxy_url: &str) -> String {
        let original = self.namespace.server.kubeconfig(User::Admin);
        kubeconfig(&self.dir, &original, host, proxy_url)
    }

    /// Runs one command with HTTP/2, and one with HTTP/1.1.
    fn run(&self, kubeconfig: &str, variables: &[(&str, &str)]) -> [Outcome; 2] {
        let common = ["--kubeconfig", kubeconfig, "-n", &self.namespace.name];
        [
            &["rollout", "status", "--service=demo"][..],
            &["status", "demo-0"],
        ]
        .map(|arguments| command(&[arguments, &common].concat(), variables))
    }

    #[track_caller]
    fn expect_response(&self, kubeconfig: &str, variables: &[(&str, &str)]) {
        let [rollout, status] = self.run(kubeconfig, variables);
        assert!(rollout.stdout.contains("Progressing"), "{rollout:?}");
        assert!(
            format!("{status:?}").contains("the Pod is Pending"),
            "{status:?}"
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn commands_use_proxy_url_and_variables() {
    let cluster = Cluster::new();
    for scheme in ["http", "https", "socks5"] {
        let proxy = Proxy::start(scheme);
        let kubeconfig = cluster.kubeconfig("localhost", &proxy.url);
        cluster.expect_response(&kubeconfig, &[("NO_PROXY", "*")]);
        assert_eq!(proxy.take_hosts(), ["localhost"], "{scheme}");

        let kubeconfig = cluster.kubeconfig(REMOTE, "");
        cluster.expect_response(&kubeconfig, &[("https_proxy", &proxy.url)]);
        assert_eq!(proxy.take_hosts(), [REMOTE], "{scheme}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn variables_skip_exempt_servers() {
    let (cluster, proxy) = (Cluster::new(), Proxy::start("http"));
    let https = ("HTTPS_PROXY", proxy.url.as_str());
    for (host, variables) in [
        ("127.0.0.1", &[https][..]),
        ("localhost", &[("HTTPS_PROXY", "not a URL")]),
        (REMOTE, &[https, ("no_proxy", "example.com, 0.0.0.0/8")]),
        (REMOTE, &[("HTTP_PROXY", &proxy.url)]),
    ] {
        cluster.expect_response(&cluster.kubeconfig(host, ""), variables);
        assert!(proxy.take_hosts().is_empty(), "{host} {variables:?}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn supervisor_uses_only_proxy_url() {
    let (cluster, proxy) = (Cluster::new(), Proxy::start("http"));
    cluster.namespace.endpoints(&[]);
    for (proxy_url, hosts) in [("", &[][..]), (&proxy.url, &[REMOTE])] {
        let kubeconfig = cluster.kubeconfig(REMOTE, proxy_url);
        let builder = cluster.namespace.kubesup_with(Path::new(&kubeconfig));
        let builder = builder.command(&["sleep", "600"]);
        builder.env("HTTPS_PROXY", &proxy.url).start().wait_ready();
        assert_eq!(proxy.take_hosts(), hosts);
    }
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
#[expect(
    clippy::disallowed_methods,
    reason = "the command is a child of the test, not of kubesup"
)]
fn command_with_service_account_ignores_variables() {
    let (namespace, dir) = (Namespace::new(ApiServer::shared()), TestDir::new());
    account::make(&namespace);
    let spec = json!({"serviceAccountName": account::ACCOUNT, "containers": [{"name": "demo", "image": "demo"}]});
    namespace.put::<Pod>(json!({"metadata": {"name": "job"}, "spec": spec}));
    let proxy = Proxy::start("http");
    let mut kubesup = account::in_pod(&namespace, "job", &dir).subcommand();
    kubesup.args(["rollout", "status", "--service=demo"]);
    kubesup.envs([
        ("KUBERNETES_SERVICE_HOST", REMOTE),
        ("HTTPS_PROXY", &proxy.url),
    ]);
    let log = String::from_utf8(kubesup.output().expect("kubesup").stderr).expect("text");
    // The API server has responded, although its certificate lacks this address.
    assert!(log.contains("cannot verify the API server"), "{log}");
    assert!(proxy.take_hosts().is_empty());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn errors_name_proxy_without_password() {
    let (cluster, closed) = (Cluster::new(), Port::reserve());
    let wrong = |scheme| Proxy::start(scheme).url.replace("%40", "");
    let unreachable = |scheme| format!("{scheme}://me:s3cret@{}", closed.address());
    let kubeconfig = cluster.kubeconfig(REMOTE, "");
    for (url, cause) in [
        (wrong("http"), "authentication failed"),
        (wrong("socks5"), "authentication failed"),
        (unreachable("http"), "Connection refused"),
        (unreachable("socks5"), "Connection refused"),
        (
            wrong("https").replace("127.0.0.1", REMOTE),
            "invalid peer certificate",
        ),
    ] {
        let proxy = url.replace("me:s3cret@", "");
        let expected = format!("cannot use the proxy {proxy} from HTTPS_PROXY: {cause}");
        for outcome in cluster.run(&kubeconfig, &[("HTTPS_PROXY", &url)]) {
            assert_eq!(outcome.code, Some(2), "{outcome:?}");
            assert!(outcome.log.contains(&expected), "{expected}: {outcome:?}");
            assert!(!format!("{outcome:?}").contains("s3c"), "{outcome:?}");
        }
    }
    for outcome in cluster.run(&kubeconfig, &[("HTTPS_PROXY", &unreachable("ftp"))]) {
        assert!(
            outcome.log.contains("invalid proxy URL in HTTPS_PROXY"),
            "{outcome:?}"
        );
        assert!(!outcome.log.contains("s3c"), "{outcome:?}");
    }
}

#[test]
fn port_forwarding_uses_proxy() {
    let (running, dir) = (supervisor("a", None), TestDir::new());
    let server = PortForwardServer::start(vec![pod("demo-0", Some(&running))]);
    let kubeconfig = kubeconfig(&dir, &server.kubeconfig(), REMOTE, "");
    for scheme in ["http", "socks5"] {
        let proxy = Proxy::start(scheme);
        let variables = [("KUBECONFIG", &*kubeconfig), ("HTTP_PROXY", &proxy.url)];
        let status = command(&["status", "demo-0"], &variables);
        assert_eq!(status.code, Some(0), "{status:?}");
        // One tunnel reads the Pod, and one forwards its port.
        assert_eq!(*proxy.hosts.lock().expect("a lock"), [REMOTE; 2]);
    }
}
