//! One Pod of the group, with its restartable container, its API server proxy and its token.

use std::path::PathBuf;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::programs::Programs;
use super::schedule::Length;
use super::volume::Volume;
use crate::leader::group::{Group, Member, name};
use crate::support::account::token;
use crate::support::kubesup::http_get_with_long_timeout;
use crate::support::package::TestDir;
use crate::support::tcp_proxy::{ProxyAddress, TcpProxy};
use crate::support::timing::time_without_cpu_wait;

/// The timeout for `/livez`, equal to the kubelet's default probe timeout.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Slot {
    number: u8,
    uid: String,
    proxy: TcpProxy,
    is_cut: bool,
    kubeconfig: PathBuf,
    credentials: TestDir,
    tokens: u32,
    /// `None` only while the container restarts.
    member: Option<Member>,
    programs: Programs,
    /// The newest version of the Secret that this container has written.
    password: u32,
    /// The directory in which the program records its role. It is outside the volume, which may be full.
    state_dir: TestDir,
    /// Set only for long schedules.
    volume: Option<Volume>,
}

/// The state of the group as one member reports it.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberState {
    pub leader: Value,
    pub greeting: Value,
    /// The version of the Secret in the rendered files.
    pub password: u32,
    /// The number of Service endpoints in the rendered files.
    pub members: usize,
    /// The role that the program has assumed.
    pub role: String,
    /// The failing readiness checks.
    pub failed_checks: Vec<String>,
}

impl Slot {
    /// Creates the Pod and starts its container.
    pub fn new(group: &Group, number: u8, length: Length) -> Slot {
        let pod = group.pod(number);
        let server = group.namespace.server;
        let proxy = TcpProxy::to(server);
        let credentials = TestDir::new();
        let file = credentials.path().join("token");
        let owner = format!("{}-{}", group.namespace.name(), name(number));
        let kubeconfig = server.kubeconfig_with_token_file(&owner, &file);
        let mut slot = Slot {
            number,
            uid: pod.metadata.uid.expect("a UID"),
            kubeconfig: proxy.kubeconfig(&kubeconfig),
            proxy,
            is_cut: false,
            credentials,
            tokens: 0,
            member: None,
            programs: Programs::default(),
            password: 0,
            state_dir: TestDir::new(),
            volume: (length == Length::Long).then(Volume::mount),
        };
        slot.replace_token(group);
        slot.start(group, slot.volume.as_ref().map(Volume::root));
        slot
    }

    /// Starts the container. Passing the previous `root` simulates a volume.
    fn start(&mut self, group: &Group, root: Option<tempfile::TempDir>) {
        let kubesup = group.namespace.kubesup_with(&self.kubeconfig);
        let mut kubesup = kubesup
            .env("POD_UID", &self.uid)
            .env("POD_IP", &format!("10.1.0.{}", self.number + 1))
            .env("NOTES", &self.state_dir.path().display().to_string())
            .flag("--cache-secrets", "true")
            .flag("--service-max-backoff-period", "1s");
        if let Some(root) = root {
            kubesup = kubesup.root(root);
        }
        self.programs = Programs::default();
        self.password = 0;
        self.member = Some(group.start_with(self.number, kubesup));
    }

    pub fn member(&self) -> &Member {
        self.member.as_ref().expect("the member is started")
    }

    pub fn kill(&mut self, group: &Group) {
        let is_exiting = self.exited_on_full_disk();
        let mut member = self.member.take().expect("the member is started");
        if is_exiting {
            member.kubesup.wait_exit();
        } else {
            member.kubesup.kill_all();
        }
        self.start(group, Some(member.kubesup.into_root()));
    }

    /// Kills the main process, if it is running.
    pub fn kill_program(&mut self) {
        let Some(pid) = self.get_json("/v1/status")["pid"].as_i64() else {
            return;
        };
        self.programs.record_kill(pid);
        let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
        // The process may already have exited.
        let _gone = kill_process(pid.expect("a pid"), Signal::KILL);
    }

    pub fn begin_outage(&mut self) {
        self.state_dir.write("outage", "");
        self.kill_program();
    }

    pub fn cut(&mut self) {
        self.proxy.close();
        self.is_cut = true;
    }

    pub fn divert(&mut self, to: ProxyAddress) {
        self.cut();
        self.proxy.open_to(to);
    }

    pub fn fill_disk(&self) {
        self.volume
            .as_ref()
            .expect("a long schedule has a volume")
            .fill();
    }

    pub fn silence(&self) {
        self.proxy.pause();
    }

    pub fn slow(&self, delay: Duration) {
        self.proxy.slow(delay);
    }

    pub fn repair(&mut self) {
        self.proxy.slow(Duration::ZERO);
        self.proxy.unpause();
        if std::mem::take(&mut self.is_cut) {
            self.proxy.close();
            self.proxy.open();
        }
        self.volume.iter().for_each(Volume::free_space);
        let _had_no_outage = std::fs::remove_file(self.state_dir.path().join("outage"));
    }

    /// Replaces the token. A token is valid while the Secret that it is bound to exists.
    pub fn replace_token(&mut self, group: &Group) {
        let secret = |number| format!("{}-{number}", name(self.number));
        let [before, next] = [self.tokens, self.tokens + 1].map(secret);
        group
            .namespace
            .put::<Secret>(json!({"metadata": {"name": next}}));
        let text = token(&group.namespace, "Secret", &next);
        self.credentials.write("token", &text);
        if self.tokens > 0 {
            group.namespace.delete::<Secret>(&before);
        }
        self.tokens += 1;
    }

    fn get_json(&self, path: &str) -> Value {
        match self.member().kubesup.try_get(path) {
            Ok((status, body)) if status != 0 => serde_json::from_str(&body).unwrap_or_default(),
            _ if self.exited_on_full_disk() => Value::Null,
            none => panic!("no response for {path}: {none:?}"),
        }
    }

    /// Checks the invariants and returns any violation as an error.
    pub fn check_invariants(&mut self, group: &Group) -> Result<(), String> {
        let result = self.probe();
        if result.is_err() && self.exited_on_full_disk() {
            self.kill(group);
            return Ok(());
        }
        result
    }

    /// Returns whether the container exited for the only permitted reason: the disk is too full to write the files for
    /// demotion.
    fn exited_on_full_disk(&self) -> bool {
        let log = self.member().kubesup.log();
        log.contains("No space left") && log.contains("killing the program and exiting")
    }

    fn probe(&mut self) -> Result<(), String> {
        let kubesup = &self.member().kubesup;
        let (response, took) = time_without_cpu_wait(kubesup.pid(), || {
            http_get_with_long_timeout(kubesup.address(), "/livez")
        });
        if !matches!(response, Ok((200, _))) || took > PROBE_TIMEOUT {
            return Err(format!("/livez: {response:?} after {took:?}"));
        }
        if kubesup.read("config/greeting") == "Rejected" {
            return Err("a rejected edit is on disk".to_owned());
        }
        let password = self.written_password();
        if password < std::mem::replace(&mut self.password, password) {
            return Err(format!("the Secret went back to version {password}"));
        }
        if let Some(pid) = self.get_json("/v1/status")["pid"].as_i64()
            && !self.programs.has_seen(pid)
        {
            let history = self.get_json("/v1/history");
            self.programs.check_history(&history)?;
            if !self.programs.has_seen(pid) {
                return Err(format!("PID {pid} is not in the history: {history:#}"));
            }
        }
        Ok(())
    }

    fn written_password(&self) -> u32 {
        let text = self.member().kubesup.read("config/password");
        let version = text.strip_prefix("version-");
        version.and_then(|it| it.parse().ok()).unwrap_or_default()
    }

    pub fn state(&self) -> MemberState {
        let kubesup = &self.member().kubesup;
        let mut status = self.get_json("/v1/status");
        let mut leader = status["leader"].take();
        if let Some(leader) = leader.as_object_mut() {
            leader.remove("is_self");
        }
        let checks = status["checks"].as_array().into_iter().flatten();
        let failed = checks.filter(|check| check["ok"] != true);
        MemberState {
            leader,
            greeting: self.get_json("/services/demo/default/config")["greeting"].take(),
            password: self.written_password(),
            members: kubesup.read("config/members").split_whitespace().count(),
            role: std::fs::read_to_string(self.state_dir.path().join("role"))
                .unwrap_or_default()
                .trim_end()
                .to_owned(),
            failed_checks: failed.map(ToString::to_string).collect(),
        }
    }
}

impl MemberState {
    /// Returns whether kubesup rolled back the latest revision.
    pub fn is_rolled_back(&self) -> bool {
        let mut failed_checks = self.failed_checks.iter();
        failed_checks.any(|check| {
            check.contains("; rolling back to") || check.contains("failed in a previous container")
        })
    }
}
