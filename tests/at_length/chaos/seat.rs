//! One Pod of the group, with its restartable container, its API server proxy and its token.

use std::path::PathBuf;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::programs::Programs;
use super::schedule::Form;
use super::volume::Volume;
use crate::leader::group::{Group, Member, name};
use crate::support::account::token;
use crate::support::kubesup::http_get_patiently;
use crate::support::own_time::own_time;
use crate::support::package::Folder;
use crate::support::road::{Place, Road};

/// The timeout for `/livez`, equal to the kubelet's default probe timeout.
const PROMPT: Duration = Duration::from_secs(1);

pub struct Seat {
    number: u8,
    uid: String,
    road: Road,
    is_cut: bool,
    kubeconfig: PathBuf,
    credentials: Folder,
    tokens: u32,
    /// `None` only while the container restarts.
    member: Option<Member>,
    programs: Programs,
    /// The directory in which the program records its role. It is outside the volume, which may be full.
    notes: Folder,
    /// Set only for long schedules.
    volume: Option<Volume>,
}

/// The state of the group as one member reports it.
#[derive(Debug, Clone, PartialEq)]
pub struct View {
    pub leader: Value,
    pub greeting: Value,
    /// The number of Service endpoints in the rendered files.
    pub members: usize,
    /// The role that the program has assumed.
    pub role: String,
    /// The failing readiness checks.
    pub troubles: Vec<String>,
}

impl Seat {
    /// Creates the Pod and starts its container.
    pub fn new(group: &Group, number: u8, form: Form) -> Seat {
        let pod = group.pod(number);
        let server = group.namespace.server;
        let road = Road::to(server);
        let credentials = Folder::new();
        let file = credentials.path().join("token");
        let whose = format!("{}-{}", group.namespace.name(), name(number));
        let kubeconfig = server.kubeconfig_with_token_file(&whose, &file);
        let mut seat = Seat {
            number,
            uid: pod.metadata.uid.expect("a UID"),
            kubeconfig: road.kubeconfig(&kubeconfig),
            road,
            is_cut: false,
            credentials,
            tokens: 0,
            member: None,
            programs: Programs::default(),
            notes: Folder::new(),
            volume: (form == Form::Long).then(Volume::mount),
        };
        seat.replace_token(group);
        seat.start(group, seat.volume.as_ref().map(Volume::root));
        seat
    }

    /// Starts the container. Passing the previous `root` simulates a volume.
    fn start(&mut self, group: &Group, root: Option<tempfile::TempDir>) {
        let kubesup = group.namespace.kubesup_with(&self.kubeconfig);
        let mut kubesup = kubesup
            .env("POD_UID", &self.uid)
            .env("NOTES", &self.notes.path().display().to_string())
            .flag("--service-max-backoff-period", "1s");
        if let Some(root) = root {
            kubesup = kubesup.root(root);
        }
        self.programs = Programs::default();
        self.member = Some(group.begin(self.number, kubesup));
    }

    pub fn member(&self) -> &Member {
        self.member.as_ref().expect("the member is started")
    }

    pub fn kill(&mut self, group: &Group) {
        let ends = self.has_given_up();
        let mut member = self.member.take().expect("the member is started");
        if ends {
            member.kubesup.wait_exit();
        } else {
            member.kubesup.kill_all();
        }
        self.start(group, Some(member.kubesup.into_root()));
    }

    /// Kills the main process, if it is running.
    pub fn kill_program(&mut self) {
        let Some(pid) = self.ask("/v1/status")["pid"].as_i64() else {
            return;
        };
        self.programs.kills(pid);
        let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
        // The process may already have exited.
        let _gone = kill_process(pid.expect("a pid"), Signal::KILL);
    }

    pub fn cut(&mut self) {
        self.road.close();
        self.is_cut = true;
    }

    pub fn divert(&mut self, to: Place) {
        self.cut();
        self.road.open_to(to);
    }

    pub fn fill_disk(&self) {
        self.volume.as_ref().expect("a long schedule has a volume").fill();
    }

    pub fn silence(&self) {
        self.road.pause();
    }

    pub fn slow(&self, delay: Duration) {
        self.road.slow(delay);
    }

    pub fn mend(&mut self) {
        self.road.slow(Duration::ZERO);
        self.road.unpause();
        if std::mem::take(&mut self.is_cut) {
            self.road.close();
            self.road.open();
        }
        self.volume.iter().for_each(Volume::make_room);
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

    fn ask(&self, path: &str) -> Value {
        match self.member().kubesup.try_get(path) {
            Ok((status, body)) if status != 0 => serde_json::from_str(&body).unwrap_or_default(),
            _ if self.has_given_up() => Value::Null,
            none => panic!("no response for {path}: {none:?}"),
        }
    }

    /// Checks the invariants and returns any violation as an error.
    pub fn look(&mut self, group: &Group) -> Result<(), String> {
        let found = self.probe();
        if found.is_err() && self.has_given_up() {
            self.kill(group);
            return Ok(());
        }
        found
    }

    /// Returns whether the container exited for the only permitted reason: the disk is too full to write the files for
    /// demotion.
    fn has_given_up(&self) -> bool {
        let log = self.member().kubesup.log();
        log.contains("No space left") && log.contains("killing the program and exiting")
    }

    fn probe(&mut self) -> Result<(), String> {
        let kubesup = &self.member().kubesup;
        let (answer, took) = own_time(kubesup.pid(), || {
            http_get_patiently(kubesup.address(), "/livez")
        });
        if !matches!(answer, Ok((200, _))) || took > PROMPT {
            return Err(format!("/livez: {answer:?} after {took:?}"));
        }
        if let Some(pid) = self.ask("/v1/status")["pid"].as_i64()
            && !self.programs.has_seen(pid)
        {
            let history = self.ask("/v1/history");
            self.programs.follow(&history)?;
            if !self.programs.has_seen(pid) {
                return Err(format!("PID {pid} is not in the history: {history:#}"));
            }
        }
        Ok(())
    }

    pub fn view(&self) -> View {
        let kubesup = &self.member().kubesup;
        let mut status = self.ask("/v1/status");
        let mut leader = status["leader"].take();
        if let Some(leader) = leader.as_object_mut() {
            leader.remove("is_me");
        }
        let checks = status["checks"].as_array().into_iter().flatten();
        let failed = checks.filter(|check| check["ok"] != true);
        View {
            leader,
            greeting: self.ask("/services/demo/default/config")["greeting"].take(),
            members: kubesup.read("config/members").split_whitespace().count(),
            role: std::fs::read_to_string(self.notes.path().join("role"))
                .unwrap_or_default()
                .trim_end()
                .to_owned(),
            troubles: failed.map(ToString::to_string).collect(),
        }
    }
}

impl View {
    /// Returns whether kubesup rolled back the latest revision after a program exit and is waiting for a newer
    /// revision.
    pub fn waits_for_an_edit(&self) -> bool {
        let mut troubles = self.troubles.iter();
        troubles.any(|trouble| trouble.contains("until a newer revision arrives"))
    }
}
