//! Tests rollback: if the program fails with a revision, kubesup restarts it with the previous revision.

use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Builder, Kubesup, signal_process};
use crate::support::namespace::{Namespace, minimal_rules};
use crate::support::package::{TestDir, demo_package};
use crate::support::{block_on, wait_until};

const CONFIG: &str = "demo-config";
const KILL: i32 = 9;

/// A program that, like nginx, fails to start with an invalid configuration.
const RUN: &str = "#!/bin/sh
if grep -q bad {{pkg.svc_config_path}}/app.conf; then echo refused; exit 1; fi
head -n 1 {{pkg.svc_config_path}}/app.conf
exec sleep 1000
";
/// A `reconfigure` hook that fails for an invalid configuration, while the program keeps running.
const RELOAD: &str = "#!/bin/sh\n! grep -q bad {{pkg.svc_config_path}}/app.conf\n";

fn namespace() -> Namespace<'static> {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.role(minimal_rules(&[
        json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [CONFIG], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
    ]));
    namespace.endpoints(&[]);
    namespace.config_map(CONFIG, json!({"greeting": "old"}));
    namespace.pod(json!({"kubesup.dev/config": CONFIG}));
    namespace
}

fn package() -> TestDir {
    let package = demo_package();
    package.write("hooks/run", RUN);
    package
}

fn start(builder: Builder, package: &TestDir) -> Kubesup {
    let builder = builder.package(package.path());
    let kubesup = builder
        .flag("--service-min-backoff-period", "100ms")
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("greeting=old\n");
    kubesup
}

/// Returns the status, after checking that the latest revision has failed and that the program runs the files on disk.
fn status_after_rollback(kubesup: &Kubesup) -> Value {
    let (_, text) = kubesup.get("/v1/status");
    let status: Value = serde_json::from_str(&text).expect("JSON");
    let (revisions, written) = (&status["revisions"], &status["configuration"]["revision"]);
    assert_eq!(&revisions["applied"]["id"], written, "{status}");
    assert_ne!(&revisions["latest"]["id"], written, "{status}");
    assert_eq!(revisions["failed"], revisions["latest"], "{status}");
    status
}

fn wait_for_warning(namespace: &Namespace<'_>, text: &str) {
    let notes = || {
        let events = block_on(namespace.api::<Event>().list(&ListParams::default()));
        let events = events.expect("events").items.into_iter();
        let warnings = events.filter(|event| event.type_.as_deref() == Some("Warning"));
        warnings.filter_map(|event| event.note).collect::<Vec<_>>()
    };
    wait_until(text, notes, |notes| {
        notes.iter().any(|note| note.contains(text))
    });
}

#[test]
#[ignore = "needs an API server: run make test"]
fn crash_after_failed_reload_restarts_with_applied_revision() {
    let namespace = namespace();
    let package = package();
    package.write("hooks/reconfigure", RELOAD);
    let kubesup = start(namespace.kubesup(), &package);
    namespace.config_map(CONFIG, json!({"greeting": "bad"}));
    kubesup.wait_readyz("the reload failed with status 1");

    let pid = kubesup.main_pid();
    signal_process(i32::try_from(pid).expect("a pid"), KILL);
    kubesup.wait_printed("greeting=old\ngreeting=old\n");
    kubesup.wait_ready();
    wait_for_warning(&namespace, "; rolling back to revision ");
    let pid = kubesup.main_pid();
    let status = status_after_rollback(&kubesup);
    let history = kubesup.get("/v1/history").1;
    let applied = status["revisions"]["applied"]["id"]
        .as_str()
        .expect("a revision ID");
    let applied = format!("rolling back to revision {applied}");
    assert!(history.contains(&applied), "{history}");

    namespace.config_map(CONFIG, json!({"greeting": "mended"}));
    wait_until(
        "the fixed configuration is written",
        || kubesup.read("config/app.conf"),
        |text| text.contains("greeting=mended"),
    );
    kubesup.wait_readyz("[+]config ok");
    assert_eq!(
        kubesup.read("config/app.conf"),
        "greeting=mended\nport=8080\n"
    );
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(kubesup.output(), "greeting=old\ngreeting=old\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revision_rolls_back_after_failed_start() {
    let namespace = namespace();
    let package = package();
    let kubesup = start(namespace.kubesup(), &package);
    namespace.config_map(CONFIG, json!({"greeting": "bad"}));
    kubesup.wait_printed("greeting=old\nrefused\ngreeting=old\n");
    kubesup.wait_ready();
    let report = kubesup.wait_readyz("[-]config failed (informational): revision ");
    assert!(
        report.contains("failed: the program exited with status 1"),
        "{report}"
    );
    assert_eq!(kubesup.read("config/app.conf"), "greeting=old\nport=8080\n");
    status_after_rollback(&kubesup);
    let metrics = kubesup.get("/metrics").1;
    assert!(
        metrics.contains("kubesup_configuration_rejected 1"),
        "{metrics}"
    );
    wait_for_warning(&namespace, "; rolling back to revision ");

    namespace.config_map(CONFIG, json!({"greeting": "mended"}));
    kubesup.wait_printed("greeting=old\nrefused\ngreeting=old\ngreeting=mended\n");
    kubesup.wait_readyz("[+]config ok");
}
