//! A test harness for a service group, with one kubesup process for each Pod.

use std::ops::Range;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::journal::{Journal, now};
use crate::support::api_server::{ApiServer, User};
use crate::support::block_on;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::package::TestDir;
use crate::support::pair::{fast_election_annotations, released_lease};

pub const LEASE: &str = "kubesup.demo.default";
pub const KILL: i32 = 9;
pub const TERM: i32 = 15;
pub const CONTINUE: i32 = 18;
pub const STOP: i32 = 19;

/// A preset for the Lease timing settings.
#[derive(Debug, Clone, Copy)]
pub enum Timing {
    /// A lease duration of 5 s, for tests that assert that nothing delays a renewal. Each write has only 400 ms.
    Tight,
    /// A lease duration of 10 s, for tests that wait for an expiry.
    Short,
    /// The default settings, with a lease duration of 15 s.
    Defaults,
}

impl Timing {
    pub fn lease(self) -> Duration {
        match self {
            Timing::Tight => Duration::from_secs(5),
            Timing::Short => Duration::from_secs(10),
            Timing::Defaults => Duration::from_secs(15),
        }
    }

    fn annotations(self) -> Value {
        match self {
            Timing::Tight => json!({
                "kubesup.dev/topology": "leader", "kubesup.dev/lease-duration": "5s", "kubesup.dev/demotion-timeout": "1s",
            }),
            Timing::Short => fast_election_annotations(),
            Timing::Defaults => json!({"kubesup.dev/topology": "leader"}),
        }
    }
}

/// Returns the RBAC rules that a group member needs.
pub fn rules() -> Value {
    minimal_rules(&[
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list", "watch", "update"]}),
    ])
}

/// A template that renders the member's role and term.
pub const ROLE: &str =
    "{{#if kube.leader.is_self}}leads {{kube.leader.term}}{{else}}follows{{/if}}";

/// The Pods, the Lease and the package of a group.
pub struct Group {
    pub namespace: Namespace<'static>,
    pub package: TestDir,
    pub(super) journal: Journal,
    annotations: Value,
    readiness_probe: Value,
}

impl Group {
    /// Creates a group without running members. The program records its role in the journal at each start and each
    /// reconfigure.
    pub fn new(timing: Timing) -> Group {
        Group::with(timing, &json!({}))
    }

    /// Like `new`, but adds annotations to each Pod.
    pub fn with(timing: Timing, more: &Value) -> Group {
        Group::on(ApiServer::shared(), timing, more)
    }

    /// Like `new`, but a restart that waits for the second wave outlasts every wait in the test.
    pub fn with_distant_waves() -> Group {
        Group {
            readiness_probe: json!({"tcpSocket": {"port": 80}, "periodSeconds": 200}),
            ..Group::new(Timing::Defaults)
        }
    }

    /// Like `with`, but uses the given API server.
    pub fn on(server: &'static ApiServer, timing: Timing, more: &Value) -> Group {
        let namespace = Namespace::new(server);
        namespace.endpoints(&[]);
        namespace.role(rules());
        released_lease(&namespace);
        let mut annotations = timing.annotations();
        // No controller removes endpoints in the test, so every stop would wait for the drain timeout.
        annotations["kubesup.dev/drain-timeout"] = json!("0s");
        let all = annotations.as_object_mut().expect("an object");
        all.extend(more.as_object().expect("an object").clone());
        let group = Group {
            namespace,
            package: TestDir::new(),
            journal: Journal::new(),
            annotations,
            readiness_probe: Value::Null,
        };
        group.package.write("config/role", ROLE);
        group.hook(
            "run",
            "note starts $(cat {{pkg.svc_config_path}}/role)\nexec sleep 1000\n",
        );
        group.hook(
            "reconfigure",
            "note reconfigures $(cat {{pkg.svc_config_path}}/role)\n",
        );
        group
    }

    /// Writes a hook that can call `note` to append to the journal. If `date` is killed before its shell, `note` skips
    /// the line instead of writing a partial line.
    pub fn hook(&self, name: &str, text: &str) -> &Self {
        let journal = self.journal.file();
        let note = format!(
            "note() {{ at=$(date +%s%N) && echo \"$at {{{{kube.pod.name}}}} $$ $*\" >>{}; }}\n",
            journal.display()
        );
        self.package.write(
            &format!("hooks/{name}"),
            &format!("#!/bin/sh\n{note}{text}"),
        );
        self
    }

    /// Creates the Pod of a member. Call this method before the member's first start.
    pub fn pod(&self, number: u8) -> Pod {
        self.namespace
            .probed_member(number, self.annotations.clone(), &self.readiness_probe)
    }

    /// Starts kubesup in an existing Pod.
    pub fn start(&self, number: u8) -> Member {
        self.start_as(User::Kubesup, number)
    }

    pub fn start_as(&self, user: User, number: u8) -> Member {
        self.start_with(number, self.namespace.kubesup_as(user))
    }

    /// Like `start`, but uses the given builder.
    pub fn start_with(&self, number: u8, kubesup: Builder) -> Member {
        let pod = name(number);
        let kubesup = kubesup.env("POD_NAME", &pod).package(self.package.path());
        Member {
            kubesup: kubesup.start(),
            pod,
        }
    }

    /// Like `start_with`, but does not read kubesup's log.
    pub fn start_unread(&self, number: u8, kubesup: Builder) -> Member {
        let pod = name(number);
        let kubesup = kubesup.env("POD_NAME", &pod).package(self.package.path());
        Member {
            kubesup: kubesup.start_on_reserved_port(),
            pod,
        }
    }

    /// Creates the Pods and starts the members `0..count`. The first member is the leader in term 1.
    pub fn members(&self, count: u8) -> Vec<Member> {
        self.pod(0);
        let first = self.start(0);
        self.wait(&first, "starts leads 1");
        [first].into_iter().chain(self.more(1..count)).collect()
    }

    /// Creates Pods and starts followers in a group that already has a leader.
    pub fn more(&self, numbers: Range<u8>) -> Vec<Member> {
        for number in numbers.clone() {
            self.pod(number);
        }
        let members: Vec<Member> = numbers.map(|number| self.start(number)).collect();
        for member in &members {
            self.wait(member, "starts follows");
        }
        members
    }

    /// Creates endpoints for the first `count` Pods, as the EndpointSlice controller would.
    pub fn endpoints(&self, count: u8) {
        let endpoint = |number| {
            let uid = self.uid(number);
            json!({"addresses": [format!("10.1.0.{}", number + 1)], "hostname": name(number), "targetRef": {"kind": "Pod", "name": name(number), "uid": uid}})
        };
        let endpoints: Vec<Value> = (0..count).map(endpoint).collect();
        self.namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
            "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
        }));
    }

    pub fn uid(&self, number: u8) -> String {
        let pod = block_on(self.namespace.api::<Pod>().get(&name(number))).expect("the Pod");
        pod.metadata.uid.expect("a uid")
    }

    /// Returns the holder and term of the Lease, or an empty string and 0 if the Lease cannot be read.
    pub fn holder(&self) -> (String, u64) {
        let lease = block_on(self.namespace.api::<Lease>().get_opt(LEASE));
        let spec = lease.ok().flatten().and_then(|lease| lease.spec);
        let spec = spec.unwrap_or_default();
        let term = spec.lease_transitions.unwrap_or_default();
        (
            spec.holder_identity.unwrap_or_default(),
            u64::try_from(term).unwrap_or_default(),
        )
    }

    /// Applies a merge patch to the Lease, like `kubectl patch`.
    pub fn edit(&self, change: &Value) {
        let leases = self.namespace.api::<Lease>();
        let merge = Patch::Merge(change);
        // Request only the metadata, because the client may be unable to decode the patched spec.
        block_on(leases.patch_metadata(LEASE, &PatchParams::default(), &merge)).expect("a Lease");
    }
}

pub fn name(number: u8) -> String {
    format!("{SERVICE}-{number}")
}

/// A running kubesup process in a Pod.
pub struct Member {
    pub pod: String,
    pub kubesup: Kubesup,
}

impl Member {
    /// Kills all processes of the container and returns the time of the crash.
    pub fn crash(mut self) -> Duration {
        let at = now();
        self.kubesup.kill_all();
        at
    }

    pub fn program(&self) -> i32 {
        i32::try_from(self.kubesup.main_pid()).expect("a pid")
    }
}
