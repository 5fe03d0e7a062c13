//! Tests `kubesup leader show` and `kubesup leader transfer`.

use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::support::api_server::User;
use crate::support::block_on;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::pair::{LEASE, member, package, pair, wait_for_log_text};
use crate::support::wait_until;

/// Runs the command like `kubectl exec demo-0 -- kubesup leader …`.
fn exec(namespace: &Namespace<'_>, args: &[&str]) -> Outcome {
    let kubeconfig = namespace.server.kubeconfig(User::Kubesup);
    let kubeconfig = kubeconfig.display().to_string();
    let args = [&["leader"], args, &["--kubeconfig", &kubeconfig]].concat();
    command(
        &args,
        &[("POD_NAMESPACE", &namespace.name), ("POD_NAME", "demo-0")],
    )
}

/// Runs the command from outside the cluster as an administrator.
fn outside(namespace: &Namespace<'_>, args: &[&str]) -> Outcome {
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    let kubeconfig = kubeconfig.display().to_string();
    let common = ["--kubeconfig", &kubeconfig, "--namespace", &namespace.name];
    command(&[&["leader"], args, &common].concat(), &[])
}

fn assert_fails(outcome: &Outcome, code: i32, text: &str) {
    assert_eq!(outcome.code, Some(code), "{outcome:?}");
    assert!(outcome.log.contains(text), "{text}: {outcome:?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn show_and_transfer_work_inside_and_outside_pod() {
    let namespace = pair(&[], &json!({}));
    let package = package();
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership in term 1");
    let second = member(&namespace, &package, 1);
    second.wait_ready();

    let shown = exec(&namespace, &["show"]);
    assert_eq!(shown.code, Some(0), "{shown:?}");
    for line in [
        &format!("lease     {}/{LEASE}", namespace.name),
        "leader    demo-0",
        "term      1",
    ] {
        assert!(
            shown.stdout.lines().any(|other| other == line),
            "{line}: {shown:?}"
        );
    }
    let shown = outside(
        &namespace,
        &["show", "--service", "demo", "--output", "json"],
    );
    let json: Value = serde_json::from_str(&shown.stdout).expect("JSON");
    assert_eq!(json["leader"]["pod"], "demo-0", "{json}");
    assert_eq!(json["term"], 1, "{json}");
    let wide = outside(&namespace, &["show", "--service", "demo", "-o", "wide"]);
    assert!(wide.stdout.contains("holder    demo-0/"), "{wide:?}");
    let yaml = outside(&namespace, &["show", "--service", "demo", "-o", "yaml"]);
    let yaml: Value = serde_yaml::from_str(&yaml.stdout).expect("YAML");
    assert_eq!(yaml["leader"], json["leader"]);

    let transferred = exec(&namespace, &["transfer", "--to", "demo-1"]);
    assert_eq!(transferred.code, Some(0), "{transferred:?}");
    assert_eq!(
        transferred.stdout,
        "requested that demo-0 step down in term 1\ndemo-1 is the leader in term 2\n"
    );
    let again = exec(&namespace, &["transfer", "--to", "demo-1"]);
    assert_eq!(again.code, Some(0), "{again:?}");
    assert_eq!(again.stdout, "demo-1 is already the leader in term 2\n");

    wait_for_log_text(&first, "demo-1/demo");
    // A member that has stepped down becomes a candidate again after one lease duration.
    let back = outside(&namespace, &["transfer", "--lease", LEASE]);
    assert_eq!(back.code, Some(0), "{back:?}");
    assert!(
        back.stdout.ends_with("demo-0 is the leader in term 3\n"),
        "{back:?}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_transfer_reports_reason() {
    let namespace = pair(&[], &json!({}));
    assert_fails(
        &exec(&namespace, &["transfer"]),
        1,
        "the group has no leader",
    );
    let shown = exec(&namespace, &["show"]);
    assert_eq!(shown.code, Some(1), "{shown:?}");
    assert!(shown.stdout.contains("leader    none"), "{shown:?}");
    let other = ["transfer", "--service", "db", "--group", "blue"];
    assert_fails(
        &outside(&namespace, &other),
        2,
        &format!("cannot find Lease {}/kubesup.db.blue", namespace.name),
    );

    let package = package();
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership in term 1");
    let unknown = ["transfer", "--to", "demo-9"];
    assert_fails(&exec(&namespace, &unknown), 1, "cannot find Pod");
    // The Pod `demo-1` exists, but does not run kubesup.
    let late = exec(
        &namespace,
        &["transfer", "--to", "demo-1", "--timeout", "4s"],
    );
    assert_fails(&late, 1, "no new leader after 4s: term 1 was released");
    wait_for_log_text(&first, "acquired leadership in term 2");

    namespace.role(json!([
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list"]},
    ]));
    assert_fails(
        &exec(&namespace, &["transfer"]),
        2,
        "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [update]}",
    );
    namespace.role(json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]));
    let denied = wait_until(
        "the API server enforces the new Role",
        || exec(&namespace, &["show"]),
        |shown| shown.code == Some(2),
    );
    assert_fails(
        &denied,
        2,
        "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: [list, watch]}",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn transfer_fails_without_other_eligible_member() {
    let namespace = pair(&[], &json!({}));
    let package = package();
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership in term 1");
    let back = exec(&namespace, &["transfer"]);
    assert!(
        back.stdout.ends_with("demo-0 is the leader in term 2\n"),
        "{back:?}"
    );
    assert_fails(
        &back,
        1,
        "demo-0 is the leader again because no other member was eligible",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn foreign_holder_blocks_transfer_and_is_escaped() {
    let namespace = pair(&[], &json!({}));
    let leases = namespace.api::<Lease>();
    let held = Patch::Merge(json!({"spec": {"holderIdentity": "somebody\u{1b}[2J\nforged"}}));
    block_on(leases.patch(LEASE, &PatchParams::default(), &held)).expect("a Lease");
    assert_fails(
        &exec(&namespace, &["transfer"]),
        1,
        "is not a kubesup member",
    );
    for args in [&["show"][..], &["show", "-o", "wide"], &["transfer"]] {
        let Outcome { stdout, log, .. } = exec(&namespace, args);
        let all = stdout + &log;
        assert!(
            !all.is_empty() && !all.contains('\u{1b}') && !all.contains("\nforged"),
            "{all:?}"
        );
    }
}

#[test]
fn unreachable_cluster_error_names_server_and_kubeconfig() {
    let dir = TestDir::new();
    dir.write(
        "config",
        "apiVersion: v1\nkind: Config\ncurrent-context: c\nclusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}]\n\
         contexts: [{name: c, context: {cluster: c, user: u, namespace: shop}}]\nusers: [{name: u, user: {token: t}}]\n",
    );
    let path = dir.path().join("config").display().to_string();
    let run_command = |args: &[&str]| command(args, &[("KUBECONFIG", &path)]);
    let server = format!("server: 127.0.0.1:1 (from {path})");
    for (args, code) in [
        (&["leader", "show", "--service", "demo"][..], 2),
        (
            &["leader", "transfer", "--service", "demo", "--context", "c"],
            2,
        ),
        (&["status", "--service", "demo"], 2),
        (&["rbac", "--pod", "demo-0"], 1),
    ] {
        let outcome = run_command(args);
        let text = format!("{}{}", outcome.log, outcome.stdout);
        assert_eq!(outcome.code, Some(code), "{text}");
        for part in [
            "Connection refused",
            "check that it is running",
            &server,
            "shop",
        ] {
            assert!(text.contains(part), "{args:?}: {part}: {text}");
        }
    }
}

#[test]
fn usage_errors_suggest_fixes() {
    let nowhere = command(&["leader", "show"], &[]);
    assert_fails(&nowhere, 2, "or specify the group with --service SERVICE");
    let typo = command(&["leader", "transfer", "--too", "demo-1"], &[]);
    assert_fails(&typo, 64, "unknown flag --too; did you mean --to?");
    let time = command(&["leader", "transfer", "--timeout", "5"], &[]);
    assert_fails(&time, 64, "is not a valid duration");
}
