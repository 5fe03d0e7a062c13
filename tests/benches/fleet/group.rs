//! The resources that all supervisors of a run share: the API server, Pods, tokens, ConfigMap, Service, package and
//! hook event FIFO.

use std::cell::Cell;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use nix::time::{clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::counts::Requests;
use super::hook_events::HookEvents;
use crate::measure::field;
use crate::support::account::{self, ACCOUNT};
use crate::support::api_server::ApiServer;
use crate::support::block_on;
use crate::support::namespace::{Namespace, SERVICE};
use crate::support::package::TestDir;

const CONFIG_MAP: &str = "demo-config";
/// The maximum number of endpoints that the API server accepts in one EndpointSlice.
const ENDPOINTS_PER_SLICE: usize = 1000;

pub struct Group {
    namespace: Namespace<'static>,
    dir: TestDir,
    pub events: HookEvents,
    /// The API server's CPU seconds for creating one Pod, its status and its token.
    pub creation_cpu: f64,
    pods: usize,
    edits: Cell<u32>,
}

impl Group {
    /// Creates `pods` Pods, each with an IP and a separate token.
    pub fn new(pods: usize) -> Group {
        let namespace = Namespace::new(ApiServer::shared());
        namespace.grant(&[CONFIG_MAP]);
        account::make(&namespace);
        let dir = TestDir::new();
        let events = HookEvents::new(dir.path());
        dir.write("package/config/number", "{{cfg.number}}\n")
            .write(
                "package/hooks/run",
                &format!(
                    "#!/bin/sh\n{}\nexec sleep 1000000\n",
                    events.report("start")
                ),
            )
            .write(
                "package/hooks/reconfigure",
                &format!("#!/bin/sh\n{}\n", events.report("{{cfg.number}}")),
            );
        let mut group = Group {
            namespace,
            dir,
            events,
            creation_cpu: 0.0,
            pods,
            edits: Cell::new(0),
        };
        group.edit();
        group.endpoints_without(0..0);
        let before = cpu_seconds(group.server_pid());
        for number in 0..pods {
            group.make_pod(number);
        }
        let count = f64::from(u32::try_from(pods).expect("a smaller number of Pods"));
        group.creation_cpu = (cpu_seconds(group.server_pid()) - before) / count;
        group
    }

    fn make_pod(&self, number: usize) {
        let name = pod(number);
        self.namespace.put::<Pod>(json!({
            "metadata": {"name": name, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {"kubesup.dev/config": CONFIG_MAP}},
            "spec": {"nodeName": "node", "serviceAccountName": ACCOUNT, "hostname": name, "subdomain": SERVICE,
                "containers": [{"name": "demo", "image": "demo"}]},
        }));
        self.namespace.address(&name, &address(number));
        let token = account::token(&self.namespace, "Pod", &name);
        self.dir.write(&format!("tokens/{name}"), &token);
    }

    /// Marks all endpoints of the Service as ready, except those in `gone`.
    pub fn endpoints_without(&self, gone: Range<usize>) {
        let endpoints: Vec<(String, Value)> = (0..self.pods.min(ENDPOINTS_PER_SLICE))
            .map(|number| (address(number), json!({"ready": !gone.contains(&number)})))
            .collect();
        let endpoints: Vec<(&str, Value)> = endpoints
            .iter()
            .map(|(address, conditions)| (address.as_str(), conditions.clone()))
            .collect();
        self.namespace.endpoints(&endpoints);
    }

    /// Edits the ConfigMap. Returns the event name that each supervisor reports when it applies the edit.
    pub fn edit(&self) -> String {
        self.edits.set(self.edits.get() + 1);
        let event = format!("edit-{}", self.edits.get());
        self.namespace
            .config_map(CONFIG_MAP, json!({"number": event}));
        event
    }

    /// Returns the command that runs the supervisor of a Pod.
    pub fn supervisor(&self, number: usize, listen: &str) -> Command {
        let name = pod(number);
        let token = self.dir.path().join("tokens").join(&name);
        let server = self.namespace.server;
        let kubeconfig = server.kubeconfig_with_token_file(&name, &token);
        self.namespace
            .kubesup_with(&kubeconfig)
            .env("POD_NAME", &name)
            .package(&self.dir.path().join("package"))
            // Skip the drain, because no EndpointSlice controller is running.
            .flag("--drain-timeout", "0s")
            .at(listen, &self.root(number))
    }

    /// Returns the root directory of a Pod.
    pub fn root(&self, number: usize) -> PathBuf {
        self.dir.path().join("roots").join(pod(number))
    }

    pub fn server(&self) -> &ApiServer {
        self.namespace.server
    }

    /// Returns the PID of the API server.
    pub fn server_pid(&self) -> u32 {
        let file = self.server().dir().join("kube-apiserver.pid");
        let pid = std::fs::read_to_string(file).expect("a pid file");
        pid.trim().parse().expect("a pid")
    }

    /// Returns the request counts since the API server started.
    pub fn requests(&self) -> Requests {
        Requests::read(&self.get("/metrics"))
    }

    /// Returns the API server's heap and stack usage in MiB after a garbage collection. The remaining memory eventually
    /// returns to the kernel.
    pub fn server_memory_in_use(&self) -> f64 {
        self.get("/debug/pprof/heap?gc=1&debug=1");
        let metrics = self.get("/metrics");
        let parts = [
            "go_memstats_heap_inuse_bytes ",
            "go_memstats_stack_inuse_bytes ",
        ];
        let bytes = parts.map(|name| field(&metrics, name).expect("a size"));
        bytes.iter().sum::<f64>() / 1024.0 / 1024.0
    }

    fn get(&self, path: &str) -> String {
        let request = http::Request::get(path).body(Vec::new());
        let client = self.namespace.client();
        block_on(client.request_text(request.expect("a request"))).expect("a response")
    }
}

/// Returns the CPU time of a process in seconds, including exited threads. The 10 ms resolution of `/proc` is too
/// coarse for a supervisor.
pub fn cpu_seconds(pid: u32) -> f64 {
    let pid = Pid::from_raw(i32::try_from(pid).expect("a pid"));
    let time = clock_getcpuclockid(pid).and_then(clock_gettime);
    Duration::from(time.expect("the process is running")).as_secs_f64()
}

/// Returns the CPU seconds of a shell that starts and exits. As with an edit, much of that time is in the kernel.
pub fn shell_cpu_seconds() -> f64 {
    const SHELLS: u32 = 1000;
    let children = || {
        let stat = std::fs::read_to_string("/proc/self/stat").expect("this process");
        // The fields `cutime` and `cstime` count hundredths of a second. See proc_pid_stat(5).
        let fields = stat.rsplit(')').next().expect("a name").split_whitespace();
        let ticks = fields
            .skip(13)
            .take(2)
            .map(|it| it.parse::<f64>().expect("a number"));
        ticks.sum::<f64>() / 100.0
    };
    let before = children();
    for _ in 0..SHELLS {
        let status = Command::new("/bin/sh")
            .args(["-c", ":"])
            .env_clear()
            .status();
        assert!(status.expect("a shell").success());
    }
    (children() - before) / f64::from(SHELLS)
}

fn pod(number: usize) -> String {
    format!("{SERVICE}-{number}")
}

/// Returns a distinct Pod IP for each number.
pub fn address(number: usize) -> String {
    let (high, low) = (number / 250, number % 250 + 1);
    format!("10.{}.{}.{low}", 1 + high / 250, high % 250)
}
