//! Runs a real etcd and kube-apiserver, either shared by all tests or dedicated to a test that kills them.
//!
//! The servers never outlive the test process: a shell kills them when a pipe from the test process closes.
#![expect(
    clippy::disallowed_methods,
    reason = "these processes are children of the test, not of kubesup"
)]

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{LazyLock, Mutex, OnceLock};

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::kubesup::http_post;
use super::port::Port;
use super::{SETUP_TIMEOUT, audit, block_on, network, tools, wait_for};

/// A user of the API server, authenticated by a static token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum User {
    /// Has all permissions.
    Admin,
    /// Has the permissions that the test's Role grants.
    Kubesup,
    /// A second kubesup, for tests that need separate permissions or audit entries.
    Second,
}

impl User {
    fn token(self) -> &'static str {
        match self {
            User::Admin => "admin-token",
            User::Kubesup => "kubesup-token",
            User::Second => "second-token",
        }
    }

    /// Returns the user name for role bindings.
    pub fn name(self) -> &'static str {
        match self {
            User::Admin => "admin",
            User::Kubesup => "kubesup",
            User::Second => "kubesup-second",
        }
    }
}

/// A minimal control plane that can create and watch objects.
pub struct ApiServer {
    dir: PathBuf,
    /// Removes the directory on drop, if this process created it.
    _temp_dir: Option<TempDir>,
    /// The ports stay reserved so that both servers can restart at the same addresses.
    port: Port,
    etcd_port: Port,
    peer_port: Port,
    etcd: Mutex<Option<Guarded>>,
    program: Mutex<Option<Guarded>>,
}

/// A process that is killed when the test process exits.
struct Guarded {
    shell: Child,
    pid_file: PathBuf,
}

impl Guarded {
    fn start(program: &Path, arguments: &[String], log: &Path) -> Guarded {
        let pid_file = log.with_extension("pid");
        // Forget the previous process, if there was one.
        let _ = fs::remove_file(&pid_file);
        let log = File::create(log).expect("a log file");
        let shell = Command::new("/bin/sh")
            .args([
                "-c",
                r#""$@" & pid=$!; echo $pid >"$0"; cat >/dev/null; kill -9 $pid; wait"#,
            ])
            .arg(&pid_file)
            .arg(program)
            .args(arguments)
            // With a single thread, Lease writes would queue behind large responses.
            .env_remove("GOMAXPROCS")
            // etcd 3.4 starts on arm64 only with this variable.
            .env("ETCD_UNSUPPORTED_ARCH", "arm64")
            .stdin(Stdio::piped())
            .stdout(log.try_clone().expect("a log file"))
            .stderr(log)
            .spawn()
            .expect("a shell");
        Guarded { shell, pid_file }
    }

    fn signal(&self, signal: Signal) {
        let pid = fs::read_to_string(&self.pid_file).expect("a pid file");
        let pid = pid.trim().parse().ok().and_then(Pid::from_raw);
        kill_process(pid.expect("a pid"), signal).expect("the process is running");
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        let _ = self.shell.wait();
    }
}

static ETCD: LazyLock<PathBuf> = LazyLock::new(|| tools::install("etcd"));
static KUBE_APISERVER: LazyLock<PathBuf> = LazyLock::new(|| tools::install("kube-apiserver"));

impl ApiServer {
    /// Returns the API server that all tests share, including tests in a network namespace. Each test uses a separate
    /// Kubernetes namespace.
    pub fn shared() -> &'static ApiServer {
        static SHARED: OnceLock<ApiServer> = OnceLock::new();
        SHARED.get_or_init(|| match network::outer_api_server() {
            None => ApiServer::start(),
            Some((dir, port)) => ApiServer::attach(dir, port),
        })
    }

    /// Attaches to an API server that another process started in `dir`. The port number is the same.
    fn attach(dir: PathBuf, port: Port) -> ApiServer {
        ApiServer {
            dir,
            _temp_dir: None,
            port,
            etcd_port: Port::reserve(),
            peer_port: Port::reserve(),
            etcd: Mutex::new(None),
            program: Mutex::new(None),
        }
    }

    /// Starts a dedicated API server, which the test may kill.
    pub fn start() -> ApiServer {
        let temp_dir = tempfile::tempdir().expect("a directory");
        let dir = temp_dir.path().to_owned();
        let line = |user: User, group: &str| {
            let name = user.name();
            format!("{},{name},{name}{group}\n", user.token())
        };
        let tokens = [
            line(User::Admin, ",system:masters"),
            line(User::Kubesup, ""),
            line(User::Second, ""),
        ]
        .concat();
        fs::write(dir.join("tokens.csv"), tokens).expect("a file");
        fs::write(dir.join("audit.yaml"), audit::policy()).expect("a file");
        let server = ApiServer {
            dir,
            _temp_dir: Some(temp_dir),
            port: Port::reserve(),
            etcd_port: Port::reserve(),
            peer_port: Port::reserve(),
            etcd: Mutex::new(None),
            program: Mutex::new(None),
        };
        server.start_etcd();
        server.resume();
        server
    }

    fn start_etcd(&self) {
        let dir = &self.dir;
        let client_url = format!("http://{}", self.etcd_port.address());
        let peer_url = format!("http://{}", self.peer_port.address());
        let arguments = [
            format!("--data-dir={}", dir.join("etcd").display()),
            format!("--listen-client-urls={client_url}"),
            format!("--advertise-client-urls={client_url}"),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
            format!("--initial-cluster=default={peer_url}"),
            "--unsafe-no-fsync".to_owned(),
            "--log-level=error".to_owned(),
        ];
        let log = dir.join("etcd.log");
        let etcd = Guarded::start(&ETCD, &arguments, &log);
        *self.etcd.lock().expect("the lock is not poisoned") = Some(etcd);
    }

    /// Backs up the etcd data.
    pub fn back_up(&self) {
        let etcd = |signal| {
            let etcd = self.etcd.lock().expect("the lock is not poisoned");
            etcd.as_ref().expect("etcd").signal(signal);
        };
        etcd(Signal::STOP);
        self.copy("etcd", "backup");
        etcd(Signal::CONT);
    }

    /// Kills the API server and etcd.
    pub fn kill_with_etcd(&self) {
        self.kill();
        drop(self.etcd.lock().expect("the lock is not poisoned").take());
    }

    /// Kills both servers, restores the etcd backup, and restarts them.
    pub fn restore(&self) {
        self.kill_with_etcd();
        fs::remove_dir_all(self.dir.join("etcd")).expect("the etcd data is removed");
        self.copy("backup", "etcd");
        self.start_etcd();
        self.resume();
    }

    fn copy(&self, from: &str, to: &str) {
        let dir = &self.dir;
        let copied = Command::new("cp")
            .arg("-a")
            .args([dir.join(from), dir.join(to)])
            .status();
        assert!(copied.expect("cp").success(), "cannot copy {from}");
    }

    /// Sends SIGSTOP to the API server. Connections stay open but get no response.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Sends SIGCONT to the API server.
    pub fn unpause(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let program = self.program.lock().expect("the lock is not poisoned");
        program.as_ref().expect("an API server").signal(signal);
    }

    /// Kills the API server. The etcd data is preserved.
    pub fn kill(&self) {
        drop(
            self.program
                .lock()
                .expect("the lock is not poisoned")
                .take(),
        );
    }

    /// Compacts the etcd history up to the latest etcd revision.
    pub fn compact(&self) {
        let post = |path: &str, body: Value| -> Value {
            let address = self.etcd_port.address();
            let (code, text) = http_post(&address, path, &body.to_string()).expect("a response");
            assert_eq!(code, 200, "{path}: {text}");
            serde_json::from_str(&text).expect("JSON")
        };
        // "AA==" is a key that consists of one zero byte.
        let now = post("/v3/kv/range", json!({"key": "AA=="}));
        let revision = &now["header"]["revision"];
        let compacted = json!({"revision": revision, "physical": true});
        post("/v3/kv/compaction", compacted);
    }

    /// Starts the API server on its reserved port and waits until it is ready.
    pub fn resume(&self) {
        let dir = &self.dir;
        let certificates = dir.join("certificates");
        let key = certificates.join("apiserver.key").display().to_string();
        let arguments = [
            format!("--etcd-servers=http://{}", self.etcd_port.address()),
            "--bind-address=127.0.0.1".to_owned(),
            // This address is never used, but the API server needs it to start on a machine without a default route.
            "--advertise-address=10.213.255.1".to_owned(),
            format!("--secure-port={}", self.port.number()),
            format!("--cert-dir={}", certificates.display()),
            "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
            format!("--service-account-signing-key-file={key}"),
            format!("--service-account-key-file={key}"),
            "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
            "--authorization-mode=RBAC".to_owned(),
            format!("--token-auth-file={}", dir.join("tokens.csv").display()),
            // No controller is running to create service accounts.
            "--disable-admission-plugins=ServiceAccount".to_owned(),
            "--shutdown-delay-duration=0s".to_owned(),
            format!("--audit-policy-file={}", dir.join("audit.yaml").display()),
            format!("--audit-log-path={}", self.audit_log().display()),
        ];
        let log = dir.join("kube-apiserver.log");
        let started = Guarded::start(&KUBE_APISERVER, &arguments, &log);
        *self.program.lock().expect("the lock is not poisoned") = Some(started);
        wait_for("the API server is ready", SETUP_TIMEOUT, || {
            let tail = || {
                fs::read_to_string(&log)
                    .unwrap_or_default()
                    .lines()
                    .rev()
                    .take(15)
                    .collect::<Vec<_>>()
                    .join("\n")
            };
            assert!(self.is_running(), "the API server exited:\n{}", tail());
            if !certificates.join("apiserver.crt").exists() {
                return Err(tail());
            }
            // Try a plain TCP connection first, because TLS handshakes take CPU time from the starting server.
            let listens = TcpStream::connect(self.port.address());
            let ready = listens.map_err(|error| error.to_string());
            let ready = ready.and_then(|_| self.is_ready());
            ready.map_err(|error| format!("{error}\n{}", tail()))
        });
    }

    /// Returns the path of the audit log of kubesup's requests. See [`audit`].
    pub fn audit_log(&self) -> PathBuf {
        self.dir.join("audit.log")
    }

    /// Returns whether the process exists and is not a zombie, or has not written its PID yet.
    fn is_running(&self) -> bool {
        let pid = fs::read_to_string(self.dir.join("kube-apiserver.pid")).unwrap_or_default();
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
        pid.is_empty() || stat.is_ok_and(|stat| !stat.contains(") Z "))
    }

    fn is_ready(&self) -> Result<(), String> {
        let request = http::Request::get("/readyz")
            .body(Vec::new())
            .expect("a request");
        let text = block_on(self.client().request_text(request));
        text.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Returns the directory that contains the server's files.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the path of the CA certificate.
    pub fn authority(&self) -> PathBuf {
        self.dir.join("certificates/apiserver.crt")
    }

    /// Returns the port on the loopback address.
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    /// Writes a kubeconfig file for `user` and returns its path.
    pub fn kubeconfig(&self, user: User) -> PathBuf {
        self.kubeconfig_with_token(&format!("{user:?}"), user.token())
    }

    /// Writes a kubeconfig file that contains `token`.
    pub fn kubeconfig_with_token(&self, name: &str, token: &str) -> PathBuf {
        self.write_kubeconfig(name, &format!("token: {token}"))
    }

    /// Writes a kubeconfig file that reads the token from a file, as in a Pod.
    pub fn kubeconfig_with_token_file(&self, name: &str, token: &Path) -> PathBuf {
        self.write_kubeconfig(name, &format!("tokenFile: '{}'", token.display()))
    }

    fn write_kubeconfig(&self, name: &str, credentials: &str) -> PathBuf {
        let path = self.dir.join(format!("kubeconfig-{name}"));
        let authority = self.authority();
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
             clusters: [{{name: test, cluster: {{server: 'https://{}', certificate-authority: '{}'}}}}]\n\
             users: [{{name: test, user: {{{credentials}}}}}]\n\
             contexts: [{{name: test, context: {{cluster: test, user: test}}}}]\n",
            self.port.address(),
            authority.display(),
        );
        // Write atomically, because tests run concurrently.
        let temp_file = tempfile::NamedTempFile::new_in(&self.dir).expect("a file");
        fs::write(temp_file.path(), text).expect("a file");
        temp_file.persist(&path).expect("a file");
        path
    }

    /// Returns a client with all permissions.
    pub fn client(&self) -> Client {
        client_of(&self.kubeconfig(User::Admin))
    }
}

/// Returns a client for a kubeconfig file.
pub fn client_of(kubeconfig: &Path) -> Client {
    let kubeconfig = Kubeconfig::read_from(kubeconfig).expect("a kubeconfig");
    // The client spawns a task, so it needs a runtime.
    block_on(async {
        let config =
            Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
        let mut config = config.expect("a valid kubeconfig");
        // Ignore the proxy variables, and return every error to the test.
        config.proxy_url = None;
        config.default_retry = false;
        Client::try_from(config).expect("a client")
    })
}
