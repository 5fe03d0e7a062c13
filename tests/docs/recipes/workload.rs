//! Runs a program in local mode, with the command and the annotations of its recipe.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::chart::{Chart, SERVICE_DIRECTORY};
use super::request;
use crate::support::kubesup::Kubesup;
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::recipes::{Case, Edit};
use crate::support::{WAIT_TIMEOUT, network, tools, wait_for};

/// Some programs refuse to run as root. In a user namespace, they have another UID but can access the test's files.
const AS_NOBODY: [&str; 3] = ["unshare", "--map-user=65534", "--map-group=65534"];

/// The number of lines of each stream to print if a test fails.
const LOG_TAIL_LINES: usize = 25;

static PATH: LazyLock<String> = LazyLock::new(|| {
    let directories = tools::run_installer("recipe-programs.sh", &[]);
    format!("{}:/usr/bin:/bin", directories.display())
});

/// The variables with a key and its certificates.
static PEM: LazyLock<[(&str, String); 3]> = LazyLock::new(|| {
    let key = KeyPair::generate().expect("a key");
    let certificate = |name: &str| {
        let mut parameters = CertificateParams::new(["localhost".to_owned()]).expect("a name");
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.self_signed(&key).expect("a certificate").pem()
    };
    [
        ("$KEY", key.serialize_pem()),
        ("$CERTIFICATE_1", certificate("version-1")),
        ("$CERTIFICATE_2", certificate("version-2")),
    ]
});

/// A running Pod with the annotations of a recipe.
pub struct Workload<'a> {
    pub case: &'a Case,
    pub chart: Chart,
    /// `None` while the program is stopped.
    kubesup: Option<Kubesup>,
    root: PathBuf,
    manifests: TestDir,
    data: TestDir,
    ports: [Port; 3],
    backend_port: u16,
}

impl<'a> Workload<'a> {
    /// Starts the program with the unedited files.
    pub fn start(case: &'a Case, mut chart: Chart, backend_port: u16) -> Workload<'a> {
        // The helpers of `Kubesup` expect this name.
        chart.set("name", "demo");
        chart.set("files", "app");
        let root = tempfile::tempdir().expect("a root directory");
        let mut workload = Workload {
            case,
            chart,
            kubesup: None,
            root: root.path().to_owned(),
            manifests: TestDir::new(),
            data: TestDir::new(),
            ports: std::array::from_fn(|_| Port::reserve()),
            backend_port,
        };
        if let Some(setup) = &case.data.setup {
            workload.shell(setup).expect("the setup command");
        }
        workload.write_pod();
        workload.write(&Edit::default());
        workload.start_in(root);

        let probe = || request::send(&workload, &case.data.probe);
        wait_for("the probe succeeds", WAIT_TIMEOUT, probe);
        assert_eq!(workload.status()["warnings"], json!([]));
        workload
    }

    /// Replaces kubesup and the program as a new Pod would. Only the files and `$DATA` remain.
    pub fn replace(&mut self) {
        let root = self.stop().expect("a process").into_root();
        std::fs::remove_dir_all(root.path()).expect("an old root");
        std::fs::create_dir(root.path()).expect("a new root");
        self.start_in(root);
    }

    fn start_in(&mut self, root: TempDir) {
        let command: Vec<_> = self
            .chart
            .command
            .iter()
            .map(|it| self.expand(it))
            .collect();
        let mut builder = Kubesup::builder()
            .under(&AS_NOBODY)
            .root(root)
            .manifests(self.manifests.path())
            .command(&command.iter().map(String::as_str).collect::<Vec<_>>());
        for (name, value) in self.environment() {
            builder = builder.env(name, &value);
        }
        self.kubesup.insert(builder.start()).wait_ready();
    }

    /// Gives the program time for a clean shutdown. Dropping the result kills it.
    pub fn stop(&mut self) -> Option<Kubesup> {
        let mut kubesup = self.kubesup.take()?;
        if !kubesup.exits_within(Duration::ZERO) {
            kubesup.signal(15);
            kubesup.exits_within(Duration::from_secs(3));
        }
        Some(kubesup)
    }

    pub fn kubesup(&self) -> &Kubesup {
        self.kubesup.as_ref().expect("a process")
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&self.kubesup().get("/v1/status").1).expect("JSON")
    }

    pub fn history(&self) -> Vec<Value> {
        let mut body: Value =
            serde_json::from_str(&self.kubesup().get("/v1/history").1).expect("JSON");
        serde_json::from_value(body["changes"].take()).expect("a list")
    }

    /// Returns stdout and stderr so far.
    pub fn streams(&self) -> [String; 2] {
        [self.kubesup().output(), self.kubesup().log()]
    }

    pub fn port(&self) -> u16 {
        self.ports[0].number()
    }

    /// Replaces the variables of the test data.
    pub fn expand(&self, text: &str) -> String {
        let service = format!("{}/svc/demo", self.root.display());
        let unpacked = network::programs().with_file_name("root");
        let variables = [
            (SERVICE_DIRECTORY, service.clone()),
            ("$FILES", format!("{service}/files")),
            ("$DATA", self.data.path().display().to_string()),
            ("$UNPACKED", unpacked.display().to_string()),
            ("$PORT_2", self.ports[1].number().to_string()),
            ("$PORT_3", self.ports[2].number().to_string()),
            ("$PORT", self.port().to_string()),
            ("$BACKEND_PORT", self.backend_port.to_string()),
        ];
        let variables = variables.iter().chain(&*PEM);
        variables.fold(text.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        })
    }

    /// Returns the variables for the program and the shell commands. Later entries take precedence.
    fn environment(&self) -> impl Iterator<Item = (&str, String)> {
        let defaults = [
            ("PATH", &**PATH),
            ("XDG_CONFIG_HOME", "$DATA"),
            ("XDG_DATA_HOME", "$DATA"),
        ];
        let own = self.case.recipe.env.0.iter().chain(&self.case.data.env.0);
        let all = defaults
            .into_iter()
            .chain(own.map(|(name, value)| (&**name, &**value)));
        all.map(|(name, value)| (name, self.expand(value)))
    }

    /// Runs a shell command. Returns its stdout, or all its output if it fails.
    #[expect(
        clippy::disallowed_methods,
        reason = "the command is a child of the test"
    )]
    pub fn shell(&self, command: &str) -> Result<String, String> {
        let output = Command::new(AS_NOBODY[0])
            .args(&AS_NOBODY[1..])
            .args(["timeout", "60", "sh", "-c", &self.expand(command)])
            .envs(self.environment())
            .current_dir(self.data.path())
            .stdin(Stdio::null())
            .output()
            .expect("unshare, of util-linux");
        let [stdout, stderr] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        if output.status.success() {
            Ok(stdout.into_owned())
        } else {
            Err(format!("{}: {stdout}{stderr}", output.status))
        }
    }

    fn write_pod(&self) {
        let mut pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app"}, "spec": {"containers": [{"name": "app"}]},
        });
        for (key, value) in &self.chart.pod_annotations {
            pod["metadata"]["annotations"][key] = json!(self.expand(value));
        }
        self.manifests.write("pod.yaml", &pod.to_string());
    }

    /// Writes the files of an edit to the ConfigMap.
    pub fn write(&self, edit: &Edit) {
        let mut config_map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "app"}});
        for (name, text) in self.case.files(edit) {
            let is_script = self.case.recipe.scripts.0.iter().any(|it| it.0 == name);
            config_map["data"][name] = json!(if is_script { text } else { self.expand(&text) });
        }
        self.manifests
            .write("config-map.yaml", &config_map.to_string());
    }
}

impl Drop for Workload<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() && self.kubesup.is_some() {
            let [stdout, stderr] = self.streams().map(|text| {
                let lines: Vec<_> = text.lines().collect();
                lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
            });
            report(&format!("stdout:\n{stdout}\nstderr:\n{stderr}\n"));
        }
        self.stop();
    }
}

/// Prints text after the name of the current thread, which names the recipe and the scenario.
#[expect(
    clippy::print_stdout,
    clippy::disallowed_macros,
    reason = "the test runner captures only these macros"
)]
pub fn report(text: &str) {
    println!(
        "{}: {text}",
        std::thread::current().name().unwrap_or_default()
    );
}
