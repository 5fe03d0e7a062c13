//! Tests that other Pods cannot read arguments and setting values, which can contain a password from `$(VARIABLE)`.

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::private_output::{HIDDEN, START_MARK, neighbor_responses};
use crate::support::kubesup::{Kubesup, command};
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{TestDir, demo_package};
use crate::support::{block_on, wait_until};

const MARKER: &str = "s3cr3t";
const STATE: &str = "kubesup.demo.default.rollout";

/// An invalid value of each form, for each setting that takes a URL or a command, and for other kinds of setting.
const INVALID: [(&str, &str); 14] = [
    ("health-check", "http://db/health?token=s3cr3t"),
    ("health-check", "http://:s3cr3t/"),
    ("health-check", "tcp://s3cr3t:1"),
    ("health-check", "exec:[\"check\", s3cr3t"),
    ("health-check", "check --password s3cr3t"),
    ("reconfigure", "https://db/reload?token=s3cr3t"),
    ("reconfigure", "exec:[\"reload\", s3cr3t"),
    ("reconfigure", "signal:s3cr3t"),
    ("reconfigure", "reload --password s3cr3t"),
    ("topology", "s3cr3t"),
    ("check-timeout", "s3cr3t"),
    ("stop-signal", "s3cr3t"),
    ("file-modes", "s3cr3t"),
    ("group", "s3cr3t/"),
];

/// Runs `kubesup run` until it fails, and checks that only the log has the marker.
fn assert_termination_message_is_private(arguments: &[&str], variables: &[(&str, &str)]) {
    let dir = TestDir::new();
    let root = dir.path().display().to_string();
    let log = format!("{root}/termination-log");
    let defaults = [
        ("KUBESUP_TERMINATION_LOG", log.as_str()),
        ("KUBESUP_ROOT", &root),
        ("KUBESUP_LISTEN_HTTP", "none"),
    ];
    let outcome = command(
        &[&["run", "--no-cluster"], arguments].concat(),
        &[&defaults, variables].concat(),
    );
    let message = std::fs::read_to_string(log).expect("a termination message");
    assert!(
        message.contains(HIDDEN) && !message.contains(MARKER),
        "{arguments:?}: {message}"
    );
    assert!(
        outcome.log.contains(MARKER) && !outcome.log.contains(START_MARK),
        "{outcome:?}"
    );
}

#[test]
fn arguments_stay_out_of_termination_message() {
    let mistakes: [&[&str]; 7] = [
        &["redis-server", "--requirepass", "s3cr3t"],
        &["redis-server --requirepass s3cr3t"],
        &["/bin/redis-server --requirepass s3cr3t"],
        &["redis-server.sh --requirepass s3cr3t"],
        &["core/redis", "s3cr3t", "--", "true"],
        &["--s3cr3t", "--", "true"],
        &["--once", "--", "redis-server --requirepass s3cr3t"],
    ];
    for arguments in mistakes {
        assert_termination_message_is_private(arguments, &[]);
    }
}

#[test]
fn invalid_settings_stay_out_of_termination_message() {
    let dir = TestDir::new();
    let file = dir.path().join("settings.yaml").display().to_string();
    for (name, value) in INVALID {
        assert_termination_message_is_private(&[&format!("--{name}"), value, "--", "true"], &[]);
        let variable = format!("KUBESUP_{}", name.to_uppercase().replace('-', "_"));
        assert_termination_message_is_private(&["--", "true"], &[(&variable, value)]);
        dir.write("settings.yaml", &format!("{name}: '{value}'"));
        assert_termination_message_is_private(&["--config", &file, "--", "true"], &[]);
    }
    dir.write("settings.yaml", "health-check=exec:s3cr3t");
    assert_termination_message_is_private(&["--config", &file, "--", "true"], &[]);
}

/// A Pod with a ConfigMap and a canary rollout, whose kubesup can write Events.
struct Member {
    namespace: Namespace<'static>,
    package: TestDir,
}

impl Member {
    fn new() -> Member {
        let namespace = Namespace::granting(&[
            json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch", "patch"]}),
            json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
        ]);
        namespace.config_map("demo", json!({"greeting": "old"}));
        namespace.put::<ConfigMap>(json!({"metadata": {"name": STATE}}));
        let package = demo_package();
        let member = Member { namespace, package };
        member.annotate(&[]);
        member
    }

    fn annotate(&self, settings: &[(&str, &str)]) {
        let mut annotations =
            json!({"kubesup.dev/config": "demo", "kubesup.dev/rollout": "canary"});
        for (name, value) in settings {
            annotations[format!("kubesup.dev/{name}")] = json!(value);
        }
        let uid = self.namespace.pod(annotations).metadata.uid;
        self.namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}},
            "addressType": "IPv4",
            "endpoints": [{
                "addresses": ["10.1.0.1"], "conditions": {"ready": true, "serving": true},
                "targetRef": {"kind": "Pod", "name": POD, "uid": uid},
            }],
        }));
    }

    fn start(&self, arguments: &[&str]) -> Kubesup {
        let log = self.package.path().join("termination-log");
        self.namespace
            .kubesup()
            .package(self.package.path())
            .flag("--termination-log", &log.display().to_string())
            .flag("--stability-window", "1s")
            .flag("--health-check-interval", "1s")
            .flag("--health-check-threshold", "1")
            .args(arguments)
            .start()
    }

    fn events(&self) -> String {
        let events = block_on(self.namespace.api::<Event>().list(&ListParams::default()));
        format!("{:?}", events.expect("Events").items)
    }

    fn state(&self) -> String {
        let state = block_on(self.namespace.api::<ConfigMap>().get(STATE));
        format!("{:?}", state.expect("the state").metadata.annotations)
    }

    /// Waits until localhost sees the marker and an Event reports the failure. Then checks everything that other Pods can read.
    fn assert_private(&self, kubesup: &Kubesup) {
        let local = || kubesup.get("/v1/status").1 + &kubesup.get("/v1/history").1;
        wait_until("localhost sees the marker", local, |text| {
            text.contains(MARKER)
        });
        let reports = [HIDDEN, MARKER, "ReconfigureFailed"];
        let is_reported = |text: &String| reports.iter().any(|report| text.contains(report));
        wait_until(
            "an Event reports the failure",
            || self.events(),
            is_reported,
        );
        let pod = block_on(self.namespace.api::<Pod>().get(POD)).expect("the Pod");
        let termination = std::fs::read_to_string(self.package.path().join("termination-log"));
        let mut public = neighbor_responses(kubesup);
        public.extend([self.events(), self.state(), format!("{:?}", pod.status)]);
        public.extend(termination);
        for text in public {
            assert!(!text.contains(MARKER), "{text}");
        }
        let log = kubesup.log();
        assert!(!log.contains(START_MARK), "{log}");
    }

    /// Waits until an edit can be rolled back, makes the edit, and waits until the rollout state has its failure.
    fn fail_rollout(&self, kubesup: &Kubesup) {
        let status = || serde_json::from_str::<Value>(&kubesup.get("/v1/status").1).expect("JSON");
        wait_until("the member has joined", status, |status| {
            status["rollout"]["members"][0]["state"] == "stable"
        });
        self.namespace
            .config_map("demo", json!({"greeting": "new"}));
        let has_failed = |text: &String| text.contains("Failed");
        wait_until("the rollout fails", || self.state(), has_failed);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invalid_annotations_stay_private() {
    // The first round has the first value of each setting, and the second round has the last value.
    let reversed: Vec<_> = INVALID.into_iter().rev().collect();
    for settings in [reversed.as_slice(), &INVALID] {
        let member = Member::new();
        member.annotate(settings);
        member.assert_private(&member.start(&[]));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pending_setting_stays_private() {
    let member = Member::new();
    let kubesup = member.start(&[]);
    kubesup.wait_ready();
    member.annotate(&[("reconfigure", "http://:1/?token=s3cr3t")]);
    wait_until(
        "the change is pending",
        || kubesup.get("/v1/status").1,
        |text| text.contains(MARKER),
    );
    for text in neighbor_responses(&kubesup) {
        assert!(!text.contains(MARKER), "{text}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_health_checks_stay_private() {
    for check in [
        "http://:1/?token=s3cr3t",
        "https://:1/s3cr3t",
        "exec:[\"check --password s3cr3t\"]",
        "exec:ls s3cr3t",
    ] {
        let member = Member::new();
        member.assert_private(&member.start(&["--health-check", check]));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_reloads_stay_private() {
    let methods: [&[&str]; 4] = [
        &["--reconfigure", "http://:1/?token=s3cr3t"],
        &["--reconfigure", "exec:[\"reload --password s3cr3t\"]"],
        &["--reconfigure", "exec:ls s3cr3t"],
        &[
            "--reconfigure",
            "http://:1/",
            "--reconfigure-credentials",
            "/s3cr3t",
        ],
    ];
    for method in methods {
        let member = Member::new();
        let kubesup = member.start(method);
        member.fail_rollout(&kubesup);
        member.assert_private(&kubesup);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_command_stays_private() {
    let member = Member::new();
    std::fs::remove_file(member.package.path().join("hooks/run")).expect("a hook");
    let command = [
        "--restart-budget",
        "unlimited",
        "--",
        "redis-server --requirepass s3cr3t",
    ];
    member.assert_private(&member.start(&command));
}
