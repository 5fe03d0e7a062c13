//! Tests that `kubesup rollout status --wait` succeeds only for changes that the programs have loaded.

use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use rustix::process::Signal;
use serde_json::json;

use super::assert_outcome;
use super::group::{ALL_VERBS, Group};
use crate::support::namespace::minimal_rules;

const SUCCESS: &str = "successfully rolled out";

impl Group {
    fn remove_hook(&self, name: &str) {
        std::fs::remove_file(self.package.path().join("hooks").join(name)).expect("a hook");
    }

    /// Makes a hook run this command first.
    pub(super) fn extend_hook(&self, name: &str, command: &str) {
        let path = format!("hooks/{name}");
        let text = std::fs::read_to_string(self.package.path().join(&path)).expect("a hook");
        self.package
            .write(&path, &text.replacen('\n', &format!("\n{command}\n"), 1));
    }

    pub(super) fn annotated_phase(&self) -> String {
        self.object().annotations()["kubesup.dev/rollout-phase"].clone()
    }

    fn set_secret(&self, toml: &str) {
        self.namespace
            .put::<Secret>(json!({"metadata": {"name": "tls"}, "stringData": {"a.toml": toml}}));
    }

    /// Starts members, for a group whose revision the test cannot compute.
    fn start(&mut self, members: u8) {
        (0..members).for_each(|number| self.add(number));
        assert_outcome(&self.wait("3m"), 0, SUCCESS);
    }

    /// Gives the Service `db` one endpoint.
    fn put_bound_endpoint(&self, ready: bool) {
        self.namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": "db", "labels": {"kubernetes.io/service-name": "db"}},
            "addressType": "IPv4", "ports": [{"port": 1}],
            "endpoints": [{"addresses": ["10.2.0.1"], "conditions": {"ready": ready, "serving": ready}}],
        }));
    }

    /// Adds `demo-1`, which must become ready with an older revision, and report that.
    fn expect_fallback(&mut self) {
        self.add(1);
        assert_outcome(&self.wait("3m"), 1, "Its start failed on demo-1");
        self.until("the Pod records an Event", Group::events, |events| {
            events
                .iter()
                .any(|it| it.starts_with("demo-1 RolloutFallback"))
        });
    }

    /// Waits until a caller that may forward ports sees this text, once and in the first paragraph.
    pub(super) fn expect_cause(&mut self, cause: &str) -> String {
        let server = self.forwarding_server();
        let shown = std::cell::RefCell::new(String::new());
        self.until(
            cause,
            |group| {
                group
                    .run_with(
                        &server.kubeconfig(),
                        &["rollout", "status", "deployment/demo"],
                    )
                    .stdout
            },
            |status| {
                shown.replace(status.clone());
                status.contains(cause)
            },
        );
        let status = shown.into_inner();
        assert_eq!(status.matches(cause).count(), 1, "{status}");
        assert!(status.find(cause) < status.find("workload  "), "{status}");
        status
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn confirmed_reload_succeeds_without_check() {
    let mut group = Group::empty();
    group.remove_hook("check");
    group.extend_hook("reconfigure", "exit 0");
    group.start(1);
    group.write_config("greeting = 'old' # a comment");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    for text in ["greeting = 'crashing'", "greeting = 'crashing' # a comment"] {
        group.write_config(text);
        assert_outcome(&group.wait("3m"), 0, SUCCESS);
    }
    group.expect_fallback();
    group.write_config("greeting = 'old' # a comment");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn file_without_reload_restarts_each_program_before_success() {
    let mut group = Group::empty();
    group.remove_hook("reconfigure");
    group.extend_hook(
        "run",
        "cp {{pkg.svc_files_path}}/a.toml {{pkg.svc_var_path}}/served",
    );
    group.set_secret("first");
    group.start(2);
    group.set_secret("renewed");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    for number in 0..2 {
        assert_eq!(group.kubesup(number).read("var/served"), "renewed");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn habitat_file_that_nothing_loads_is_unconfirmed() {
    let mut group = Group::empty();
    group
        .package
        .write("IDENT", "acme/demo/1.0/20240101000000\n");
    group.annotations["kubesup.dev/files"] = json!("demo-config-2, secret/tls?");
    group.remove_hook("reconfigure");
    group.extend_hook("run", "grep -q good {{pkg.svc_files_path}}/rules || exit 1");
    group
        .namespace
        .config_map("demo-config-2", json!({"rules": "good"}));
    group.start(1);
    group
        .namespace
        .config_map("demo-config-2", json!({"rules": "typo"}));
    assert_outcome(&group.wait("3m"), 3, "use a reload that confirms");
    assert_eq!(group.status(0)["revisions"]["applied"], json!(null));
    group.expect_fallback();

    // A Secret's file counts as loaded as soon as it is written.
    group
        .namespace
        .config_map("demo-config-2", json!({"rules": "good"}));
    group.set_secret("renewed");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.kubesup(0).read("files/a.toml"), "renewed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pod_starts_after_edit_that_breaks_install_hook() {
    let mut group = Group::empty();
    group.package.write(
        "hooks/install",
        "#!/bin/sh\ntest {{cfg.greeting}} != restart-typo\n",
    );
    group.start(1);
    // Neither a restart of the program nor one of the container runs the hook.
    group.edit("restart-typo");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    group.restart(0);
    group.expect_fallback();
    group.edit("new");
    // Only a new Pod can show that the edit fixes the hook.
    assert_outcome(&group.wait("3m"), 1, "No program has started with");
    group.add(2);
    group.until(
        "the start clears the failure",
        Group::annotated_phase,
        |it| it != "Failed",
    );
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_follows_secret_and_fails_with_its_reason() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/secrets"] = json!("tls");
    group.extend_hook(
        "reconfigure",
        "! grep -q unloadable {{pkg.svc_config_path}}/greeting || { echo bad key; exit 1; }",
    );
    group.set_secret("greeting = 'first'");
    group.start(2);
    for (value, reason, error) in [
        (
            "refused",
            "/tls: the check hook exited with status 1",
            "private output",
        ),
        ("unloadable", "/tls: ", "bad key"),
        (
            "unhealthy",
            "after a change to Secret tls",
            "cannot reach the database",
        ),
    ] {
        let good = format!("before-{}", value.len());
        group.set_secret(&format!("greeting = '{good}'"));
        assert_outcome(&group.wait("3m"), 0, SUCCESS);
        assert_eq!(group.running(), [good.as_str(); 2]);

        group.set_secret(&format!("greeting = '{value}'"));
        let outcome = group.wait("3m");
        assert_outcome(&outcome, 1, reason);
        let public = format!("{outcome:?} {}", group.state());
        assert!(
            !public.contains(value) && !public.contains(error),
            "{public}"
        );
        group.expect_cause(error);
        assert_eq!(group.annotated_phase(), "Failed");
    }
    group.set_secret("greeting = 'fixed'");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.running(), ["fixed"; 2]);
    assert_eq!(group.annotated_phase(), "Complete");
    group.namespace.delete::<Secret>("tls");
    group.expect_status("Secret tls does not exist");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_warns_if_caller_cannot_read_secret() {
    let mut group = Group::new(1);
    // The member's watch of the Secret outlasts its permission.
    let rule = json!({"apiGroups": ["", "apps"], "resources": ["configmaps", "deployments"], "verbs": ALL_VERBS});
    group.namespace.role(minimal_rules(&[rule]));
    let warning =
        "warning: cannot verify that the Pods have the current Secrets: cannot read Secret";
    group.expect_status(warning);
    assert_outcome(&group.wait("3m"), 0, warning);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_while_endpoints_are_rejected() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/rollout-timeout"] = json!("10s");
    group.package.write("config/size", "{{len svc.members}}");
    group.extend_hook("check", "exit $(({{len svc.members}} - 1))");
    group.start(1);
    group.strangers = 1;
    // The command succeeds until the member has reported the rejection.
    group.expect_status("cannot update the files");
    assert_outcome(
        &group.wait("1m"),
        1,
        "cannot update the files: the check hook",
    );
    let version = group.object().metadata.resource_version;
    group.strangers = 2;
    group.expect_log(0, "exited with status 2");
    assert_outcome(
        &group.wait("1m"),
        1,
        "cannot update the files: the check hook",
    );
    assert_eq!(group.object().metadata.resource_version, version);
    group.strangers = 0;
    group.expect_status(SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_while_bound_service_is_missing() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/rollout-timeout"] = json!("10s");
    group.annotations["kubesup.dev/bind"] = json!("db:db");
    group.grant(ALL_VERBS);
    let service = json!({"metadata": {"name": "db"}, "spec": {"clusterIP": "None"}});
    group.namespace.put::<Service>(service.clone());
    group.start(1);
    group.namespace.delete::<Service>("db");
    group.expect_status("a new Pod cannot start");
    assert_outcome(&group.wait("1m"), 1, "Create Service");
    group.edit("new");
    group.expect_journal(0, &["old", "new"]);
    group.namespace.put::<Service>(service);
    group.expect_status(SUCCESS);
}

/// Returns a group whose check has rejected the first endpoint of Service `db`.
fn group_with_rejected_bind() -> Group {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/bind"] = json!("backend:db");
    group.grant(ALL_VERBS);
    let service = json!({"metadata": {"name": "db"}, "spec": {"ports": [{"port": 1}]}});
    group.namespace.put::<Service>(service);
    let template = "{{#eachAlive bind.backend.members}}{{sys.ip}}{{/eachAlive}}";
    group.package.write("config/bind", template);
    group.extend_hook(
        "check",
        "! test -s {{pkg.svc_config_path}}/bind || { echo bad upstream; exit 1; }",
    );
    group.start(2);
    group.put_bound_endpoint(true);
    group.expect_cause("bad upstream");
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_names_service_of_rejected_bind() {
    assert_outcome(
        &group_with_rejected_bind().wait("10s"),
        1,
        "to recover: cannot update the files after a change to Service db: the check hook exited",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_omits_fixed_error() {
    let mut group = group_with_rejected_bind();
    group.namespace.delete::<EndpointSlice>("db");
    group.expect_status(SUCCESS);
    group.namespace.delete::<Service>("db");
    let status = group.expect_cause("Create Service");
    assert!(!status.contains("bad upstream"), "{status}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_warns_about_bind_without_ready_endpoint() {
    const WARNING: &str = "warning: bind pods has no ready endpoint";
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/bind"] = json!("pods:db,address:db:address");
    group.grant(ALL_VERBS);
    let service = json!({"metadata": {"name": "db"}, "spec": {"ports": [{"port": 1}]}});
    group.namespace.put::<Service>(service);
    group.start(1);
    let outcome = group.wait("1m");
    assert_outcome(&outcome, 0, WARNING);
    assert!(!outcome.stdout.contains("bind address"), "{outcome:?}");

    for ready in [false, true] {
        group.put_bound_endpoint(ready);
        let outcome = group.wait("1m");
        assert_outcome(&outcome, 0, SUCCESS);
        assert_eq!(outcome.stdout.contains(WARNING), !ready, "{outcome:?}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_that_breaks_returning_bind_is_rolled_back() {
    let mut group = group_with_loaded_edit(
        2,
        "{{#if bind.db}}test {{cfg.greeting}} != new || exit 1{{/if}}",
    );
    group.set_patterns("hold", &["reconfigure old *"]);
    group.put_bound_endpoint(true);
    let files = |group: &Group| [0, 1].map(|it| group.kubesup(it).read("config/greeting"));
    group.until("a member rolls back", files, |it| *it != ["new\n"; 2]);
    // A simultaneous rollback could restart every program.
    let other = u8::from(files(&group)[0] == "old\n");
    group.expect_log(other, "bind db keeps its previous data");
    group.expect_status("the check hook exited");
    assert_eq!(group.kubesup(other).read("config/greeting"), "new\n");
    group.release();
    group.until(
        "the files have the endpoint",
        |group| group.kubesup(0).read("config/bind"),
        |text| text == "10.2.0.1",
    );
    assert_outcome(&group.wait("1m"), 1, "the check hook exited");
    group.settle("Failed", "old");
    group.expect_start(2, "old");
    assert_eq!(group.loads("new"), 2);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_is_retried_after_invalid_bind_recovers() {
    let mut group = group_with_loaded_edit(1, "{{#eachAlive bind.db.members}}exit 1{{/eachAlive}}");
    group.put_bound_endpoint(true);
    group.expect_journal(0, &["old", "new", "old"]);
    group.until(
        "the stable revision rejects the bind too",
        Group::state,
        |state| {
            let mut rows = state["rows"].as_array().into_iter().flatten();
            rows.any(|it| it["row"]["load"]["rejected"] == state["stable"])
        },
    );
    assert_eq!(group.kubesup(0).read("config/bind"), "");
    group.put_bound_endpoint(false);
    group.expect_journal(0, &["old", "new", "old", "new"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_reports_restart_that_waits_for_missing_pod() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/bind"] = json!("db:db");
    group.remove_hook("reconfigure");
    group.grant(ALL_VERBS);
    let service = json!({"metadata": {"name": "db"}, "spec": {"ports": [{"port": 1}]}});
    group.namespace.put::<Service>(service);
    let template = "{{#with bind.db.first}}{{sys.ip}} {{default 1 cfg.greeting}}{{/with}}";
    group.package.write("config/bind", template);
    group.start(3);
    group.remove(2);
    let has_two =
        |group: &Group| [0, 1].map(|it| group.status(it)["rollout"]["members"][2].is_null());
    group.until("the members observe the deletion", has_two, |it| {
        *it == [true; 2]
    });

    group.put_bound_endpoint(true);
    let status = |group: &Group| {
        group
            .kubesup(0)
            .run_subcommand(&["status", "-o", "wide"])
            .stdout
    };
    let waits = |text: &String| text.contains("restart: restart is waiting for a rollout slot");
    group.until("the status reports the wait", status, waits);
    group.assert_no_loads();
    assert_eq!(group.kubesup(0).get("/readyz").0, 200);
    let text = status(&group);
    assert!(
        waits(&text) && text.contains("write @root.cfg.greeting"),
        "{text}"
    );
    group.expect_log(0, "append :address to the bind");

    group.deploy(2);
    group.finish_update();
    group.expect_journal(0, &["old", "old"]);
    group.until("the wait has ended", status, |text| !waits(text));
}

/// Returns a group with the empty bind `db`, whose members are in a stability window of the edit `new`.
fn group_with_loaded_edit(members: u8, check: &str) -> Group {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/bind"] = json!("db:db");
    group.annotations["kubesup.dev/stability-window"] = json!("15s");
    group.grant(ALL_VERBS);
    let service = json!({"metadata": {"name": "db"}, "spec": {"ports": [{"port": 1}]}});
    group.namespace.put::<Service>(service);
    let template = "{{#eachAlive bind.db.members}}{{sys.ip}}{{/eachAlive}}";
    group.package.write("config/bind", template);
    group.extend_hook("check", check);
    group.start(members);
    group.edit("new");
    for number in 0..members {
        group.expect_journal(number, &["old", "new"]);
    }
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_if_program_cannot_lead() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.annotations["kubesup.dev/restart-budget"] = json!("unlimited");
    group.grant(ALL_VERBS);
    group.extend_hook(
        "run",
        "test {{svc.me.leader}}-{{cfg.greeting}} != true-old || { echo cannot lead; exit 1; }",
    );
    group.extend_hook(
        "health-check",
        "test {{svc.me.leader}}-{{cfg.greeting}} != true-old || exit 2",
    );
    (0..2).for_each(|number| group.add(number));
    assert_outcome(&group.wait("150s"), 1, "The group has no leader");
    assert_ne!(group.annotated_phase(), "Complete");
    group.expect_cause("cannot lead");
    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert!((0..2).any(|number| group.status(number)["leader"]["is_self"] == true));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn secret_key_is_renamed_together_with_its_template() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/secrets"] = json!("tls");
    group.annotations["kubesup.dev/templates"] = json!("demo-config-2");
    group.annotations["kubesup.dev/strict"] = json!("true");
    let release = |group: &Group, key: &str| {
        group.set_secret(&format!("{key} = 'value-of-{key}'"));
        group.namespace.config_map(
            "demo-config-2",
            json!({"auth": format!("{{{{cfg.{key}}}}}")}),
        );
    };
    release(&group, "pass");
    group.start(2);
    release(&group, "password");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    group.expect_start(2, "old");
    for number in 0..3 {
        assert_eq!(
            group.kubesup(number).read("config/auth"),
            "value-of-password"
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_shows_cause_once_and_first() {
    let mut group = Group::new(2);
    group.write_config("greeting = ");
    group.settle("Failed", "old");
    group.expect_cause("key a.toml");

    group.fail(&["* restart *"]);
    group.edit("restart");
    let status = group.expect_cause("cannot reach the database");
    assert!(status.contains("canary, not ready"), "{status}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_outlasts_brief_rejection_of_endpoints() {
    let mut group = Group::empty();
    group.package.write("config/size", "{{len svc.members}}");
    group.extend_hook("check", "exit $(({{len svc.members}} - 1))");
    group.start(1);
    group.strangers = 1;
    group.expect_status("cannot update the files");
    assert_outcome(
        &group.wait("10s"),
        1,
        "within 10s: waiting for demo-0 to recover: cannot update the files",
    );
    group.strangers = 0;
    assert_outcome(&group.wait("3m"), 0, SUCCESS);

    // The endpoints also fail the check of a good edit.
    group.strangers = 1;
    group.expect_status("cannot update the files");
    group.edit("new");
    group.expect_status("an endpoint has changed too");
    group.strangers = 0;
    group.settle("Complete", "new");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn fixed_secret_retries_edit_of_same_release() {
    for hook in ["health-check", "reconfigure"] {
        let mut group = Group::empty();
        group.annotations["kubesup.dev/secrets"] = json!("tls");
        group.package.write("config/password", "{{cfg.password}}");
        group.extend_hook(
            hook,
            "! grep -q wrong {{pkg.svc_config_path}}/password || exit 2",
        );
        group.set_secret("password = 'right'");
        group.start(2);
        group.edit("new");
        group.set_secret("password = 'wrong'");
        assert_outcome(
            &group.wait("3m"),
            1,
            "has changed too, and is not rolled back",
        );
        group.set_secret("password = 'right'");
        assert_outcome(&group.wait("3m"), 0, SUCCESS);
        assert_eq!(group.running(), ["new"; 2]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_edit_does_not_hide_rejected_secret() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/secrets"] = json!("tls");
    group.package.write("config/password", "{{cfg.password}}");
    group.extend_hook("check", "! echo {{cfg.greeting}} | grep -q wrong || exit 2");
    group.extend_hook(
        "reconfigure",
        "! grep -q wrong {{pkg.svc_config_path}}/password || exit 2",
    );
    group.set_secret("password = 'right'");
    group.start(2);
    group.edit("wrong");
    assert_outcome(&group.wait("3m"), 1, "Fix or revert the ConfigMap");
    group.set_secret("password = 'wrong'");
    group.expect_status("Another change failed on demo-");
    assert_outcome(&group.wait("3m"), 1, "/tls");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_if_leader_exits_within_window() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.annotations["kubesup.dev/restart-budget"] = json!("2/10m");
    group.annotations["kubesup.dev/stability-window"] = json!("30s");
    group.grant(ALL_VERBS);
    group.extend_hook("run", "if {{svc.me.leader}}; then sleep 10; exit 1; fi");
    (0..2).for_each(|number| group.add(number));
    assert_outcome(&group.wait("150s"), 1, "The group has no leader");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn briefly_healthy_pod_falls_back_from_stable_edit() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/files"] = json!("demo-config-2");
    group.annotations["kubesup.dev/stability-window"] = json!("8s");
    group.annotations["kubesup.dev/reconfigure"] = json!("none");
    group.annotations["kubesup.dev/on-exit"] = json!("restart-until-healthy");
    group.remove_hook("health-check");
    group.extend_hook(
        "run",
        "grep -q good {{pkg.svc_files_path}}/rules || { sleep 2; exit 1; }",
    );
    group
        .namespace
        .config_map("demo-config-2", json!({"rules": "good"}));
    group.start(1);
    group
        .namespace
        .config_map("demo-config-2", json!({"rules": "typo"}));
    assert_outcome(&group.wait("3m"), 3, "use a reload that confirms");
    group.add(1);
    group.expect_status("Its start failed on demo-1");
    assert_eq!(group.journal(1), ["old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_that_hangs_each_new_leader_is_rolled_back() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.annotations["kubesup.dev/stability-window"] = json!("10s");
    group.grant(ALL_VERBS);
    // A new role restarts the program, which is unhealthy from its startup.
    group.extend_hook("run", "echo {{svc.me.leader}}-{{cfg.greeting}}");
    group.package.write(
        "hooks/health-check",
        "#!/bin/sh\nsleep 1\ntest {{svc.me.leader}}-{{cfg.greeting}} != true-new || exit 2\n",
    );
    group.annotations["kubesup.dev/health-check-threshold"] = json!("3");
    group.start(2);
    group.edit("new");
    group.until(
        "the first leader has stepped down",
        |group| group.kubesup(0).log() + &group.kubesup(1).log(),
        |log| log.contains("the health check keeps failing"),
    );
    group.settle("Failed", "old");
    assert_outcome(&group.wait("1m"), 1, "the program failed as the leader");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wrong_fix_rolls_back_past_edit_that_hangs_leader() {
    let mut group = Group::without_role();
    group.annotations["kubesup.dev/topology"] = json!("leader");
    group.grant(ALL_VERBS);
    group.extend_hook("run", "echo {{svc.me.leader}}-{{cfg.greeting}}");
    group.extend_hook(
        "health-check",
        "test {{svc.me.leader}}-{{cfg.greeting}} != true-new || exit 2",
    );
    group.annotations["kubesup.dev/health-check-threshold"] = json!("3");
    group.annotations["kubesup.dev/stability-window"] = json!("5s");
    group.start(2);
    let old = group.latest.clone();
    group.edit("new");
    let new = group.latest.clone();
    group.until("every member has the edit", Group::state, |state| {
        let mut rows = state["rows"].as_array().into_iter().flatten();
        rows.all(|it| it["row"]["revision"] == new && it["row"]["slot"].is_null())
    });
    group.edit("refused");
    assert_outcome(&group.wait("3m"), 1, "check hook");
    assert_eq!(group.state()["stable"], old);
    group.settle("Failed", "old");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_does_not_count_report_of_previous_container() {
    let mut group = Group::new(1);
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    // The kubelet reports a new container, which cannot write its row.
    group.kubesup(0).signal(Signal::STOP.as_raw());
    group.frozen = Some(0);
    let container =
        json!({"name": "demo", "image": "demo", "imageID": "", "ready": true, "restartCount": 1});
    (group.namespace).status("demo-0", json!({"containerStatuses": [container]}));
    let status = group.command(&["status"]);
    assert_outcome(&status, 0, "waiting for demo-0 to become healthy and join");
    group.kubesup(0).signal(Signal::CONT.as_raw());
    group.frozen = None;
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
}
