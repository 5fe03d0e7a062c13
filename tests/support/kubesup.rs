//! Runs a kubesup process and gives access to its log, output, HTTP API and files.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use serde_json::Value;
use tempfile::TempDir;

use super::pipe_reader::PipeReader;
use super::port::Port;
use super::{WAIT_TIMEOUT, wait_for, wait_until};

/// A builder for a `kubesup run` process.
pub struct Builder {
    arguments: Vec<String>,
    command: Vec<String>,
    environment: Vec<(OsString, OsString)>,
    root: Option<TempDir>,
    under: Vec<String>,
}

impl Builder {
    /// Starts kubesup through a wrapper command, which must `exec` its trailing arguments.
    pub fn under(mut self, args: &[&str]) -> Self {
        self.under = args.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// Appends arguments unchanged.
    pub fn args(mut self, args: &[&str]) -> Self {
        self.arguments
            .extend(args.iter().map(|word| (*word).to_owned()));
        self
    }

    /// Uses an existing root directory.
    pub fn root(mut self, root: TempDir) -> Self {
        self.root = Some(root);
        self
    }

    pub fn flag(mut self, name: &str, value: &str) -> Self {
        self.arguments.extend([name.to_owned(), value.to_owned()]);
        self
    }

    /// Adds a flag without a value.
    pub fn switch(mut self, name: &str) -> Self {
        self.arguments.push(name.to_owned());
        self
    }

    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Sets an environment variable whose value can be invalid UTF-8.
    pub fn env_bytes(mut self, name: &str, value: &[u8]) -> Self {
        let value = OsString::from_vec(value.to_vec());
        self.environment.push((name.into(), value));
        self
    }

    pub fn package(self, directory: &Path) -> Self {
        self.flag("--package", &directory.display().to_string())
    }

    pub fn manifests(self, path: &Path) -> Self {
        self.flag("-f", &path.display().to_string())
    }

    /// Sets the command after `--`.
    pub fn command(mut self, args: &[&str]) -> Self {
        self.command = args.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// Starts kubesup and waits until it logs its HTTP address.
    pub fn start(self) -> Kubesup {
        let mut kubesup = self.spawn();
        let address = wait_for("kubesup serves HTTP", WAIT_TIMEOUT, || {
            let log = kubesup.log();
            let found = log
                .lines()
                .find(|line| line.contains("serving HTTP"))
                .and_then(|line| line.split("address").nth(1));
            // The rest is `=127.0.0.1:80`, or `":"127.0.0.1:80"` in a JSON log.
            let address = found.and_then(|rest| {
                let rest = rest.trim_start_matches(['=', '"', ':']);
                rest.split(['"', ' ', '\n']).next()
            });
            address.map(ToOwned::to_owned).ok_or(log)
        });
        kubesup.address = address;
        kubesup
    }

    /// Like `start`, but uses a reserved port so that the address does not have to be read from the log.
    pub fn start_on_reserved_port(self) -> Kubesup {
        let port = Port::reserve();
        let address = port.address();
        let mut kubesup = self.spawn_at(&address);
        wait_for("kubesup serves HTTP", WAIT_TIMEOUT, || {
            match http_get(&address, "/livez") {
                Ok((200, _)) => Ok(()),
                other => Err(other),
            }
        });
        kubesup.address = address;
        kubesup
    }

    /// Starts kubesup without waiting.
    pub fn spawn(self) -> Kubesup {
        self.spawn_at("127.0.0.1:0")
    }

    /// Like `spawn`, with the HTTP server at `address`.
    pub fn spawn_at(mut self, address: &str) -> Kubesup {
        let root = self.root.take();
        let root = root.unwrap_or_else(|| tempfile::tempdir().expect("a root directory"));
        let mut command = self.at(address, root.path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("kubesup");
        let log = PipeReader::collect(child.stderr.take().expect("a pipe"));
        let output = PipeReader::collect(child.stdout.take().expect("a pipe"));
        Kubesup {
            child,
            root,
            log,
            output,
            address: String::new(),
        }
    }

    /// Returns a command for any subcommand, with only this builder's wrapper and environment variables.
    pub fn subcommand(self) -> Command {
        let mut command = self.executable();
        command
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .envs(self.environment);
        command
    }

    fn executable(&self) -> Command {
        match self.under.split_first() {
            None => Command::new(binary()),
            Some((first, rest)) => {
                let mut command = Command::new(first);
                command.args(rest).arg(binary());
                command
            }
        }
    }

    /// Returns the command for the given HTTP address and root, for callers that manage the process directly.
    pub fn at(self, address: &str, root: &Path) -> Command {
        let mut command = self.executable();
        command
            .arg("run")
            .args(["--root", &root.display().to_string()]);
        // The flag would override `HAB_LISTEN_HTTP`.
        if !self
            .environment
            .iter()
            .any(|(name, _)| name == "HAB_LISTEN_HTTP")
        {
            command.args(["--listen-http", address]);
        }
        command.args(&self.arguments);
        if !self.command.is_empty() {
            command.arg("--").args(&self.command);
        }
        for name in [
            "POD_NAME",
            "POD_NAMESPACE",
            "POD_UID",
            "POD_IP",
            "KUBERNETES_SERVICE_HOST",
        ] {
            command.env_remove(name);
        }
        command
            .envs(self.environment)
            .stdin(Stdio::null())
            .process_group(0);
        command
    }
}

/// A running kubesup process. Dropping the value stops kubesup and its program.
pub struct Kubesup {
    child: Child,
    root: TempDir,
    log: Arc<PipeReader>,
    output: Arc<PipeReader>,
    address: String,
}

impl Kubesup {
    pub fn builder() -> Builder {
        Builder {
            arguments: Vec::new(),
            command: Vec::new(),
            environment: Vec::new(),
            root: None,
            under: Vec::new(),
        }
    }

    /// Returns the root directory, for reuse by another kubesup process.
    pub fn into_root(mut self) -> TempDir {
        std::mem::replace(
            &mut self.root,
            tempfile::tempdir().expect("a root directory"),
        )
    }

    /// Returns stderr so far, including every line that kubesup wrote before its last HTTP response.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Returns the output of the program and hooks so far, without the `hook[NAME]: ` prefixes. Output arrives
    /// asynchronously, so tests must poll.
    pub fn output(&self) -> String {
        let text = self.output.text();
        let lines = text.split_inclusive('\n');
        let without_name = |line: &str| match line.split_once("]: ") {
            Some((name, rest)) if name.starts_with("hook[") => rest.to_owned(),
            _ => line.to_owned(),
        };
        lines.map(without_name).collect()
    }

    /// Like `output`, with the prefixes.
    pub fn raw_output(&self) -> String {
        self.output.text()
    }

    /// Returns the address of the HTTP server.
    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the peak resident memory in bytes.
    pub fn memory_peak(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()));
        let status = status.expect("the process exists");
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB"));
        kilobytes
            .and_then(|text| text.parse::<u64>().ok())
            .expect("a size")
            * 1024
    }

    /// Runs another kubesup command with the same root, as `kubectl exec` would.
    pub fn run_subcommand(&self, args: &[&str]) -> Outcome {
        let root = self.root.path().display().to_string();
        command(&as_on_terminal(args), &[("KUBESUP_ROOT", &root)])
    }

    /// Returns kubesup's root directory.
    pub fn root_path(&self) -> PathBuf {
        self.root.path().to_owned()
    }

    /// Returns the path of a file of the service `demo`.
    pub fn file(&self, path: &str) -> PathBuf {
        self.root.path().join("svc/demo").join(path)
    }

    /// Reads a file of the service `demo`. Returns an empty string if the file does not exist.
    pub fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.file(path)).unwrap_or_default()
    }

    /// Sends a GET request and returns the status and body.
    pub fn get(&self, path: &str) -> (u16, String) {
        self.try_get(path)
            .unwrap_or_else(|error| panic!("GET {path}: {error}; log:\n{}", self.log()))
    }

    pub fn try_get(&self, path: &str) -> std::io::Result<(u16, String)> {
        self.send("GET", path, b"Accept: */*\r\n")
    }

    /// Sends a request with raw header lines. Each line must include its line ending.
    pub fn send(&self, method: &str, path: &str, headers: &[u8]) -> std::io::Result<(u16, String)> {
        http_exchange(&self.address, method, path, headers, "", WAIT_TIMEOUT)
    }

    /// Returns the service item, or `null` before the first sync.
    pub fn item(&self) -> Value {
        serde_json::from_str(&self.get("/services/demo/default").1).unwrap_or_default()
    }

    pub fn config(&self) -> Value {
        serde_json::from_str(&self.get("/services/demo/default/config").1).unwrap_or_default()
    }

    /// Asserts that Habitat's paths return 503 with an empty body, as they do before the first sync.
    pub fn assert_habitats_paths_are_503(&self) {
        for path in [
            "/services",
            "/services/demo/default",
            "/services/demo/default/config",
            "/services/demo/default/health",
            "/census",
        ] {
            assert_eq!(self.get(path), (503, String::new()), "{path}");
        }
    }

    pub fn readyz(&self) -> String {
        self.get("/readyz?verbose").1
    }

    /// Waits until `/readyz` returns 200.
    pub fn wait_ready(&self) {
        wait_for("kubesup is ready", WAIT_TIMEOUT, || {
            match self.get("/readyz?verbose") {
                (200, _) => Ok(()),
                (_, body) => Err(NotReady(self, body)),
            }
        });
    }

    /// Waits until the verbose `/readyz` report contains `text`.
    pub fn wait_readyz(&self, text: &str) -> String {
        wait_until(
            &format!("/readyz contains {text:?}"),
            || self.readyz(),
            |report| report.contains(text),
        )
    }

    /// Waits until the complete output of the program and hooks equals `text`.
    pub fn wait_printed(&self, text: &str) {
        wait_until(
            &format!("the output is {text:?}"),
            || self.output(),
            |output| output == text,
        );
    }

    /// Waits until `on-health-failure` begins a restart, which takes 30 seconds of failed checks.
    pub fn wait_health_restart(&self) {
        wait_for("the program restarts", Duration::from_secs(90), || {
            let log = self.log();
            let restarts = log.contains("consecutive failed health checks");
            if restarts { Ok(()) } else { Err(log) }
        });
    }

    /// Waits for the main process and returns its PID.
    pub fn main_pid(&self) -> i64 {
        wait_for("the main process is running", WAIT_TIMEOUT, || {
            let pid = self.item()["process"]["pid"].as_i64();
            pid.ok_or_else(|| NotReady(self, String::new()))
        })
    }

    /// Sends a signal to kubesup.
    pub fn signal(&self, signal: i32) {
        signal_process(i32::try_from(self.child.id()).expect("a pid"), signal);
    }

    /// Kills kubesup and the process groups of its children, as the kernel does when PID 1 of a container is killed.
    pub fn kill_all(&mut self) {
        // Send SIGSTOP first so that kubesup cannot spawn more children.
        self.signal(19);
        let stat = format!("/proc/{}/stat", self.pid());
        wait_until(
            "kubesup is stopped",
            || std::fs::read_to_string(&stat).unwrap_or_default(),
            |stat| stat.contains(") T "),
        );
        for child in self.children() {
            // Each child leads a process group. Ignore children that have already exited.
            let _gone = kill_process_group(child, Signal::KILL);
        }
        self.signal(9);
        self.wait_exit();
    }

    pub fn children(&self) -> Vec<Pid> {
        let tasks =
            std::fs::read_dir(format!("/proc/{}/task", self.pid())).expect("the process exists");
        let children = tasks
            .flatten()
            .map(|task| std::fs::read_to_string(task.path().join("children")).unwrap_or_default());
        let children = children.collect::<Vec<_>>().join(" ");
        let pids = children
            .split_whitespace()
            .filter_map(|pid| pid.parse().ok());
        pids.filter_map(Pid::from_raw).collect()
    }

    /// Returns whether kubesup exits within `time`. The exit is detected without polling delay.
    pub fn exits_within(&mut self, time: Duration) -> bool {
        let has_exited = |child: &mut Child| child.try_wait().expect("a child").is_some();
        if has_exited(&mut self.child) {
            return true;
        }
        let process = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty());
        let process = process.expect("the PID is valid until the child is reaped");
        let time = Timespec::try_from(time).expect("a time");
        let _interrupted = poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&time));
        has_exited(&mut self.child)
    }

    /// Waits for kubesup to exit. Returns the exit status, or 128+n for signal n.
    pub fn wait_exit(&mut self) -> i32 {
        self.exits_within(Duration::from_secs(40));
        let (log, child) = (&self.log, &mut self.child);
        let status = wait_for("kubesup exits", Duration::from_secs(40), || {
            child.try_wait().expect("a child").ok_or_else(|| log.text())
        });
        status
            .code()
            .or_else(|| status.signal().map(|signal| 128 + signal))
            .expect("an exit status")
    }
}

/// The binary to run next when a benchmark compares several builds.
pub static BINARY_OVERRIDE: std::sync::RwLock<Option<PathBuf>> = std::sync::RwLock::new(None);

/// Returns the binary under test: the benchmark override, `KUBESUP_BINARY`, or the binary that Cargo built.
pub fn binary() -> PathBuf {
    let binary_override = BINARY_OVERRIDE
        .read()
        .expect("the lock is not poisoned")
        .clone();
    let chosen = binary_override.or_else(|| std::env::var_os("KUBESUP_BINARY").map(PathBuf::from));
    chosen.unwrap_or_else(|| profile_directory().join("kubesup"))
}

/// Returns a path of the binary that a child can execute as any user, even if the checkout is in a private directory.
pub fn binary_for_any_user() -> PathBuf {
    use std::fs::File;
    use std::os::fd::AsRawFd as _;
    use std::sync::LazyLock;

    static FILE: LazyLock<File> = LazyLock::new(|| File::open(binary()).expect("the binary"));
    format!("/proc/self/fd/{}", FILE.as_raw_fd()).into()
}

/// Returns Cargo's output directory, such as `target/debug`. Test executables are in `build/PACKAGE/HASH/out` there.
fn profile_directory() -> PathBuf {
    let test = std::env::current_exe().expect("the path of the test executable");
    let directory = test.ancestors().nth(5);
    directory.expect("a profile directory").to_owned()
}

/// Sends a signal to a process, which must exist.
pub fn signal_process(pid: i32, signal: i32) {
    let pid = Pid::from_raw(pid).expect("a pid");
    let signal = rustix::process::Signal::from_named_raw(signal).expect("a signal");
    rustix::process::kill_process(pid, signal).expect("the process exists");
}

/// The result of a command that has exited.
#[derive(Debug)]
pub struct Outcome {
    pub code: Option<i32>,
    pub stdout: String,
    pub log: String,
}

/// Adds `--show-output` to a command that accepts it, so that the command prints to a pipe what it prints to a terminal.
pub fn as_on_terminal<'a>(args: &[&'a str]) -> Vec<&'a str> {
    match args {
        ["status" | "history" | "restart" | "reconfigure", ..] | ["rollout", "status", ..] => {
            [args, &["--show-output"]].concat()
        }
        _ => args.to_vec(),
    }
}

/// Runs a kubesup command to completion with only the given environment variables.
pub fn command(args: &[&str], environment: &[(&str, &str)]) -> Outcome {
    command_with_stdin(args, environment, "")
}

/// Like `command`, with `input` on stdin.
pub fn command_with_stdin(args: &[&str], environment: &[(&str, &str)], input: &str) -> Outcome {
    let mut child = Command::new(binary())
        .args(args)
        .env_clear()
        .envs(environment.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("kubesup");
    let mut stdin = child.stdin.take().expect("a pipe");
    // A command that does not read stdin can close it early.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().expect("the output");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Outcome {
        code: output.status.code(),
        stdout: text(&output.stdout),
        log: text(&output.stderr),
    }
}

/// The read timeout for standalone HTTP requests. [`Kubesup`] methods use a longer timeout, because dedicated tests
/// measure response times.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a GET request to any HTTP server and returns the status and body.
pub fn http_get(address: &str, path: &str) -> std::io::Result<(u16, String)> {
    http_get_as(address, path, "*/*")
}

/// Like `http_get`, with a long timeout for tests that measure the response time.
pub fn http_get_with_long_timeout(address: &str, path: &str) -> std::io::Result<(u16, String)> {
    http_exchange(address, "GET", path, b"Accept: */*\r\n", "", WAIT_TIMEOUT)
}

/// Like `http_get`, with the given `Accept` header.
pub fn http_get_as(address: &str, path: &str, accept: &str) -> std::io::Result<(u16, String)> {
    let accept = format!("Accept: {accept}\r\n");
    http_exchange(address, "GET", path, accept.as_bytes(), "", HTTP_TIMEOUT)
}

/// Sends a POST request with a JSON body.
pub fn http_post(address: &str, path: &str, body: &str) -> std::io::Result<(u16, String)> {
    let length = body.len();
    let rest = format!("Content-Type: application/json\r\nContent-Length: {length}\r\n");
    http_exchange(address, "POST", path, rest.as_bytes(), body, WAIT_TIMEOUT)
}

fn http_exchange(
    address: &str,
    method: &str,
    path: &str,
    headers: &[u8],
    body: &str,
    timeout: Duration,
) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(timeout))?;
    let mut head = format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n")
        .into_bytes();
    head.extend_from_slice(headers);
    head.extend_from_slice(b"\r\n");
    head.extend_from_slice(body.as_bytes());
    stream.write_all(&head)?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let status = text
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .unwrap_or_default();
    let body = text
        .split_once("\r\n\r\n")
        .map_or_default(|(_, body)| body.to_owned());
    Ok((status, body))
}

impl Drop for Kubesup {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(Some(_))) {
            return;
        }
        // SIGTERM also stops the program. SIGKILL is the fallback if kubesup hangs.
        self.signal(15);
        self.signal(15);
        for _ in 0..1000 {
            if matches!(self.child.try_wait(), Ok(Some(_))) {
                return;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Formats the readiness report and the log tail for a failure message. The log is read only on failure.
struct NotReady<'a>(&'a Kubesup, String);

/// The maximum length of the log tail, in bytes.
const LOG_TAIL_BYTES: usize = 8_000;

impl std::fmt::Debug for NotReady<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let log = self.0.log();
        let from = (log.len().saturating_sub(LOG_TAIL_BYTES)..log.len())
            .find(|at| log.is_char_boundary(*at));
        write!(f, "{}\n{}", self.1, &log[from.unwrap_or_default()..])
    }
}
