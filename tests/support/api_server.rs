//! A real etcd and kube-apiserver, started once for all tests, or for one test that kills it. They never outlive the test
//! process: a shell reads from a pipe that only this process holds, and kills them when it closes.
#![expect(
    clippy::disallowed_methods,
    reason = "these are no children of kubesup: the test may wait for them"
)]

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::kubesup::http_post;
use super::port::Port;
use super::{audit, block_on, network, repository, wait_for};

/// A user of the API server, by its token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum User {
    /// May do everything.
    Admin,
    /// May do what a test's Role grants.
    Kubesup,
    /// Another kubesup, whose rights and requests a test wants to tell from the first one's.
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

    /// The name that Roles are bound to.
    pub fn name(self) -> &'static str {
        match self {
            User::Admin => "admin",
            User::Kubesup => "kubesup",
            User::Second => "kubesup-second",
        }
    }
}

/// One control plane: enough of it to create and watch objects.
pub struct ApiServer {
    folder: PathBuf,
    /// What removes the folder, where it is ours.
    _kept: Option<TempDir>,
    assets: PathBuf,
    /// As `nice` counts.
    niceness: i8,
    /// They stay ours while nobody listens there: both programs are killed and come back at the same place.
    port: Port,
    etcd_port: Port,
    peer_port: Port,
    etcd: Mutex<Option<Guarded>>,
    program: Mutex<Option<Guarded>>,
}

/// A program that ends with the test process.
struct Guarded {
    shell: Child,
    pid_file: PathBuf,
}

impl Guarded {
    fn start(program: &Path, arguments: &[String], log: &Path, niceness: i8) -> Guarded {
        let pid_file = log.with_extension("pid");
        let log = File::create(log).expect("a log file");
        let shell = Command::new("/bin/sh")
            .args([
                "-c",
                r#""$@" & pid=$!; echo $pid >"$0"; cat >/dev/null; kill -9 $pid; wait"#,
            ])
            .arg(&pid_file)
            // Who may not have that is told so, and the program runs all the same.
            .args(["nice", "-n", &niceness.to_string()])
            .arg(program)
            .args(arguments)
            // With one thread the write of a Lease would wait behind each large answer.
            .env_remove("GOMAXPROCS")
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
        kill_process(pid.expect("a pid"), signal).expect("it runs");
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        let _ = self.shell.wait();
    }
}

/// The directory with `etcd` and `kube-apiserver`: what `make test` has built, or is built now.
fn assets() -> &'static Path {
    static ASSETS: OnceLock<PathBuf> = OnceLock::new();
    ASSETS.get_or_init(|| {
        if let Some(directory) = std::env::var_os("KUBESUP_TEST_ASSETS") {
            return directory.into();
        }
        let script = repository().join("tests/kubernetes/build.sh");
        let built = Command::new(script)
            .stderr(Stdio::inherit())
            .output()
            .expect("bash");
        assert!(
            built.status.success(),
            "the control plane cannot be built; see above, and `make test`"
        );
        PathBuf::from(String::from_utf8(built.stdout).expect("a path").trim())
    })
}

/// Returns whether this process is the executable of the black-box tests.
fn is_black_box_test() -> bool {
    let executable = std::env::current_exe().expect("the path of the test executable");
    let name = executable.file_name().unwrap_or_default();
    name.to_string_lossy().starts_with("capabilities-")
}

impl ApiServer {
    /// The one that tests share, also those in a network of their own; each has a namespace of its own.
    pub fn shared() -> &'static ApiServer {
        static SHARED: OnceLock<ApiServer> = OnceLock::new();
        SHARED.get_or_init(|| match network::way_out() {
            // Tests give a write of a Lease 300 ms, and a cluster's API server does not share its processors with its clients. A
            // benchmark gives nobody precedence, nor do the tests that only wait: its start would starve those beside them.
            None if is_black_box_test() && std::env::var_os("KUBESUP_TEST_PATIENT").is_none() => {
                ApiServer::with_niceness(-15)
            }
            None => ApiServer::start(),
            Some((folder, port)) => ApiServer::of_another(folder, port),
        })
    }

    /// The one that another process has started, whose folder this is. It is there at the same port.
    fn of_another(folder: PathBuf, port: Port) -> ApiServer {
        ApiServer {
            folder,
            _kept: None,
            assets: PathBuf::new(),
            niceness: 0,
            port,
            etcd_port: Port::reserve(),
            peer_port: Port::reserve(),
            etcd: Mutex::new(None),
            program: Mutex::new(None),
        }
    }

    /// One for a test that kills it.
    pub fn start() -> ApiServer {
        ApiServer::with_niceness(0)
    }

    fn with_niceness(niceness: i8) -> ApiServer {
        let assets = assets().to_owned();
        let kept = tempfile::tempdir().expect("a folder");
        let folder = kept.path().to_owned();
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
        fs::write(folder.join("tokens.csv"), tokens).expect("a file");
        fs::write(folder.join("audit.yaml"), audit::policy()).expect("a file");
        let server = ApiServer {
            folder,
            _kept: Some(kept),
            assets,
            niceness,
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
        let folder = &self.folder;
        let client_url = format!("http://{}", self.etcd_port.address());
        let peer_url = format!("http://{}", self.peer_port.address());
        let arguments = [
            format!("--data-dir={}", folder.join("etcd").display()),
            format!("--listen-client-urls={client_url}"),
            format!("--advertise-client-urls={client_url}"),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
            format!("--initial-cluster=default={peer_url}"),
            "--unsafe-no-fsync".to_owned(),
            "--log-level=error".to_owned(),
        ];
        let log = folder.join("etcd.log");
        let etcd = Guarded::start(&self.assets.join("etcd"), &arguments, &log, self.niceness);
        *self.etcd.lock().expect("no panic") = Some(etcd);
    }

    /// Keeps what etcd holds now.
    pub fn back_up(&self) {
        let etcd = |signal| {
            let etcd = self.etcd.lock().expect("no panic");
            etcd.as_ref().expect("etcd").signal(signal);
        };
        etcd(Signal::STOP);
        self.copy("etcd", "backup");
        etcd(Signal::CONT);
    }

    /// Ends the API server and etcd.
    pub fn end(&self) {
        self.kill();
        drop(self.etcd.lock().expect("no panic").take());
    }

    /// Ends both, puts back what was kept, and starts them again.
    pub fn restore(&self) {
        self.end();
        fs::remove_dir_all(self.folder.join("etcd")).expect("etcd's data");
        self.copy("backup", "etcd");
        self.start_etcd();
        self.resume();
    }

    fn copy(&self, from: &str, to: &str) {
        let folder = &self.folder;
        let copied = Command::new("cp")
            .arg("-a")
            .args([folder.join(from), folder.join(to)])
            .status();
        assert!(copied.expect("cp").success(), "{from} is not copied");
    }

    /// The API server stands still: connections stay, and nobody answers.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Lets it go on.
    pub fn unpause(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let program = self.program.lock().expect("no panic");
        program.as_ref().expect("an API server").signal(signal);
    }

    /// Kills the API server; its data stay.
    pub fn kill(&self) {
        drop(self.program.lock().expect("no panic").take());
    }

    /// Has etcd forget everything but what is there now.
    pub fn compact(&self) {
        let ask = |path: &str, body: Value| -> Value {
            let address = self.etcd_port.address();
            let (code, text) = http_post(&address, path, &body.to_string()).expect("an answer");
            assert_eq!(code, 200, "{path}: {text}");
            serde_json::from_str(&text).expect("JSON")
        };
        // "AA==" is the key of one zero byte.
        let now = ask("/v3/kv/range", json!({"key": "AA=="}));
        let revision = &now["header"]["revision"];
        let compacted = json!({"revision": revision, "physical": true});
        ask("/v3/kv/compaction", compacted);
    }

    /// Starts it again, on the same port, and waits until it is ready.
    pub fn resume(&self) {
        let folder = &self.folder;
        let certificates = folder.join("certificates");
        let key = certificates.join("apiserver.key").display().to_string();
        let arguments = [
            format!("--etcd-servers=http://{}", self.etcd_port.address()),
            "--bind-address=127.0.0.1".to_owned(),
            // Nobody connects there; without it a machine with no route to anywhere has no API server.
            "--advertise-address=10.213.255.1".to_owned(),
            format!("--secure-port={}", self.port.number()),
            format!("--cert-dir={}", certificates.display()),
            "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
            format!("--service-account-signing-key-file={key}"),
            format!("--service-account-key-file={key}"),
            "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
            "--authorization-mode=RBAC".to_owned(),
            format!("--token-auth-file={}", folder.join("tokens.csv").display()),
            // There is no controller that makes ServiceAccounts.
            "--disable-admission-plugins=ServiceAccount".to_owned(),
            "--shutdown-delay-duration=0s".to_owned(),
            format!(
                "--audit-policy-file={}",
                folder.join("audit.yaml").display()
            ),
            format!("--audit-log-path={}", self.audit_log().display()),
        ];
        let log = folder.join("kube-apiserver.log");
        let started = Guarded::start(
            &self.assets.join("kube-apiserver"),
            &arguments,
            &log,
            self.niceness,
        );
        *self.program.lock().expect("no panic") = Some(started);
        wait_for("the API server is ready", Duration::from_secs(60), || {
            let tail = || {
                fs::read_to_string(&log)
                    .unwrap_or_default()
                    .lines()
                    .rev()
                    .take(15)
                    .collect::<Vec<_>>()
                    .join("\n")
            };
            if !certificates.join("apiserver.crt").exists() {
                return Err(tail());
            }
            // Whoever is refused costs nothing; a handshake does, while the server needs the processor.
            let listens = TcpStream::connect(self.port.address());
            let ready = listens.map_err(|error| error.to_string());
            let ready = ready.and_then(|_| self.is_ready());
            ready.map_err(|error| format!("{error}\n{}", tail()))
        });
    }

    /// What kubesups have asked for; see [`audit`].
    pub fn audit_log(&self) -> PathBuf {
        self.folder.join("audit.log")
    }

    fn is_ready(&self) -> Result<(), String> {
        let request = http::Request::get("/readyz")
            .body(Vec::new())
            .expect("a request");
        let text = block_on(self.client().request_text(request));
        text.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Where its files are.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The certificate that says who it is.
    pub fn authority(&self) -> PathBuf {
        self.folder.join("certificates/apiserver.crt")
    }

    /// Where it listens, on the loopback address.
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    /// A kubeconfig file for a user.
    pub fn kubeconfig(&self, user: User) -> PathBuf {
        self.kubeconfig_with_token(&format!("{user:?}"), user.token())
    }

    /// One with this token.
    pub fn kubeconfig_with_token(&self, name: &str, token: &str) -> PathBuf {
        self.write_kubeconfig(name, &format!("token: {token}"))
    }

    /// One whose token is in a file, as in a Pod.
    pub fn kubeconfig_with_token_file(&self, name: &str, token: &Path) -> PathBuf {
        self.write_kubeconfig(name, &format!("tokenFile: '{}'", token.display()))
    }

    fn write_kubeconfig(&self, name: &str, credentials: &str) -> PathBuf {
        let path = self.folder.join(format!("kubeconfig-{name}"));
        let authority = self.authority();
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
             clusters: [{{name: test, cluster: {{server: 'https://{}', certificate-authority: '{}'}}}}]\n\
             users: [{{name: test, user: {{{credentials}}}}}]\n\
             contexts: [{{name: test, context: {{cluster: test, user: test}}}}]\n",
            self.port.address(),
            authority.display(),
        );
        // Tests run at the same time: whoever reads sees a whole file.
        let part = tempfile::NamedTempFile::new_in(&self.folder).expect("a file");
        fs::write(part.path(), text).expect("a file");
        part.persist(&path).expect("a file");
        path
    }

    /// A client that may do everything.
    pub fn client(&self) -> Client {
        client_of(&self.kubeconfig(User::Admin))
    }
}

/// A client with what a kubeconfig file says.
pub fn client_of(kubeconfig: &Path) -> Client {
    let kubeconfig = Kubeconfig::read_from(kubeconfig).expect("a kubeconfig");
    // The client has a task of its own.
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
