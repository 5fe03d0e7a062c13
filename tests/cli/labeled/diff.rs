//! Tests `kubesup diff` with a labeled workload.

use super::{CHART, annotate, apply, assert_outcome, canary, cluster_flags, edit, patched, run};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Outcome;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

const HUNK: &str = "+++ after/etc/app/conf/server.conf\n@@ -1 +1 @@\n-workers 1 {{ unchanged }}\n+workers 2 {{ unchanged }}";
const NEW_PODS: &str = "app: restart\n  the Pod template changes";

fn diff(old: &str, new: &str) -> Outcome {
    let dir = TestDir::new();
    dir.write("old.yaml", old);
    run(&["diff", "--from", &dir.path().display().to_string()], new)
}

fn with_two_workers(chart: &str) -> String {
    edit(chart, "workers 1", "workers 2")
}

/// Edits a chart in several ways. `diff` compares its argument with that chart.
fn assert_actions(chart: &str, diff: impl Fn(&str) -> Outcome) {
    assert_outcome(&diff(chart), 0, &["app: none"]);
    assert_outcome(
        &diff(&edit(chart, "unused: first", "unused: second")),
        0,
        &["app: none"],
    );
    assert_outcome(
        &diff(&with_two_workers(chart)),
        1,
        &["app: reload", "check command did not run", HUNK],
    );
    assert_outcome(&diff(&edit(chart, "server:1", "server:2")), 1, &[NEW_PODS]);
    assert_outcome(&diff(&edit(chart, "/readyz", "/other")), 1, &[NEW_PODS]);
    assert_outcome(
        &diff(&edit(chart, "{server:", "{renamed:")),
        2,
        &["app: rejected", "no key server"],
    );
    assert_outcome(
        &diff(&edit(chart, "inject: app", "inject: ap")),
        2,
        &[": rejected", "not injected"],
    );
    assert_outcome(
        &diff(&edit(chart, "signal:HUP", "SIGHUP")),
        1,
        &["warning: ", "ignoring kubesup.dev/reconfigure"],
    );
    let secret = diff(&edit(chart, "hunter1", "hunter2"));
    assert_outcome(
        &secret,
        1,
        &[
            "app: reload",
            "after/etc/tls/tls.key\n(the difference is hidden",
        ],
    );
    assert!(!secret.stdout.contains("hunter"), "{secret:?}");
}

#[test]
fn manifests_show_action_and_mounted_files() {
    for chart in [CHART, &canary()] {
        assert_actions(chart, |new| diff(chart, new));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn cluster_shows_action_and_mounted_files() {
    let namespace = Namespace::new(ApiServer::shared());
    let [kubeconfig, name] = cluster_flags(&namespace);
    for chart in [CHART, &canary()] {
        apply(&namespace, chart);
        assert_actions(chart, |new| run(&["diff", &kubeconfig, &name], new));
    }
}

#[test]
fn action_follows_settings() {
    for (chart, expected) in [
        (
            edit(CHART, "signal:HUP", "restart"),
            "app: restart\n  revision",
        ),
        (edit(CHART, "signal:HUP", "none"), "app: none"),
        (canary(), "the canary restarts its program"),
        (patched(), "app: reload"),
    ] {
        assert_outcome(
            &diff(&chart, &with_two_workers(&chart)),
            1,
            &[expected, "+workers 2"],
        );
    }
}

#[test]
fn checksum_replaces_pods_unless_policy_removes_it() {
    let removing = annotate(&canary(), "kubesup.dev/remove-annotations: checksum/config");
    let without_reload = edit(&removing, "kubesup.dev/reconfigure", "unrelated");
    for (chart, action) in [
        (canary(), NEW_PODS),
        (removing, "app: reload"),
        (without_reload, NEW_PODS),
    ] {
        let old = annotate(&chart, "checksum/config: a");
        let new = annotate(&with_two_workers(&chart), "checksum/config: b");
        assert_outcome(&diff(&old, &new), 1, &[action, HUNK]);
    }
}

#[test]
fn watched_path_without_known_content_is_unknown() {
    let chart = annotate(CHART, "kubesup.dev/watch: /mnt/csi");
    assert_outcome(&diff(&chart, &chart), 1, &["app: unknown"]);
}
