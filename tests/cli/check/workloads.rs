//! Tests which workloads `kubesup check` selects and how it checks them and their related objects.

use super::{GOOD, ROLE, assert_findings, check, check_in};
use crate::support::kubesup::{command, command_with_stdin};
use crate::support::package::TestDir;

/// Returns complete, valid manifests with one replacement.
fn valid_with(from: &str, to: &str) -> String {
    let all = format!("{GOOD}{ROLE}");
    assert!(all.contains(from), "{from}");
    all.replace(from, to)
}

#[test]
fn checks_only_workloads_that_use_kubesup() {
    let other = "---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {a: b}}
  template:
    metadata: {labels: {a: b}}
    spec: {containers: [{name: web, image: nginx}]}
---
apiVersion: v1
kind: Pod
metadata: {name: own, annotations: {kubesup.dev/service: gone}}
spec:
  serviceAccountName: demo
  containers: [{name: own, image: x, readinessProbe: {httpGet: {path: /readyz, port: 9631}}}]
";
    assert_findings(&format!("{GOOD}{ROLE}{other}"), &[("service-missing", 53)]);
    let neither = GOOD.replace("annotations: {kubesup.dev/config: demo-config}", "");
    let web = other.split("---\n").nth(1).expect("the Deployment");
    let outcome = check(&format!("{neither}---\n{web}"), &[]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.stdout.contains(
            "none of the 2 Pods uses kubesup: default/web, default/demo-0 [ambiguous-pod]"
        ) || outcome.stdout.contains(
            "none of the 2 Pods uses kubesup: default/demo-0, default/web [ambiguous-pod]"
        ),
        "{outcome:?}"
    );
}

#[test]
fn missing_pod_error_lists_found_objects() {
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";
    for (manifests, found) in [
        (map, "1 ConfigMap"),
        (
            "apiVersion: v1\nkind: pod\nmetadata: {name: a}\n",
            "unknown kind pod in v1; did you mean Pod?",
        ),
        ("", "no objects"),
    ] {
        let outcome = check(manifests, &[]);
        assert_eq!(outcome.code, Some(1), "{outcome:?}");
        assert!(
            outcome.stdout.contains("[no-pod]") && outcome.stdout.contains(found),
            "{outcome:?}"
        );
    }
    let dir = TestDir::new();
    dir.write("a.yaml", map);
    let outcome = command(&["rbac", "-f", &dir.path().display().to_string()], &[]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(1), ""));
    assert!(outcome.log.contains("1 ConfigMap"), "{outcome:?}");
}

#[test]
fn piped_input_is_read_once() {
    let broken = GOOD.replace("kubesup.dev/config", "kubesup.dev/confg");
    for path in ["-", "/dev/stdin"] {
        let outcome = command_with_stdin(&["check", "-f", path], &[], &broken);
        assert_eq!(outcome.code, Some(1), "{path}: {outcome:?}");
        assert!(
            outcome.stdout.contains("[unknown-annotation]"),
            "{outcome:?}"
        );
        let outcome = command_with_stdin(&["rbac", "-f", path], &[], GOOD);
        assert_eq!(outcome.code, Some(0), "{path}: {outcome:?}");
        assert!(outcome.stdout.contains("demo-config"), "{outcome:?}");
    }
}

#[test]
fn missing_permission_error_shows_rule_to_add() {
    assert_findings(&format!("{GOOD}{ROLE}"), &[]);
    let narrowed = valid_with("resourceNames: [demo-config]", "resourceNames: [other]");
    assert_findings(&narrowed, &[("permission-missing", 12)]);
    let text = check(&narrowed, &["-q"]).stdout;
    let rule = "  - {apiGroups: [\"\"], resources: [configmaps], resourceNames: [demo-config], verbs: [list, watch]}";
    assert!(
        text.contains(rule) && text.contains("kubesup rbac"),
        "{text}"
    );
    // If no manifest mentions the service account, its permissions may be defined elsewhere.
    assert_findings(GOOD, &[("permission-unknown", 12)]);
    // The output of `kubesup rbac` satisfies the check.
    let dir = TestDir::new();
    dir.write("all.yaml", GOOD);
    let path = dir.path().display().to_string();
    dir.write("rbac.yaml", &command(&["rbac", "-f", &path], &[]).stdout);
    let outcome = check_in(&dir, &["--strict", "-q"]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(0), ""));
}

#[test]
fn deprecated_service_account_field_is_supported() {
    let old = GOOD.replace("serviceAccountName: demo", "serviceAccount: robot");
    let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &old);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains("name: \"robot\""), "{outcome:?}");
}

#[test]
fn misplaced_annotations_are_errors() {
    let on_the_set =
        "metadata: {name: demo, annotations: {kubesup.dev/group: blue}}\nspec:\n  serviceName";
    assert_findings(
        &valid_with("metadata: {name: demo}\nspec:\n  serviceName", on_the_set),
        &[("misplaced-annotation", 3)],
    );
    let other_prefix = "{kubesup.dev/config: demo-config, kubesup.io/group: blue}";
    assert_findings(
        &valid_with("{kubesup.dev/config: demo-config}", other_prefix),
        &[("misplaced-annotation", 10)],
    );
}

#[test]
fn container_args_are_parsed_like_command_line() {
    let args = |args: &str| {
        valid_with(
            "          image: demo",
            &format!("          image: demo\n          args: {args}"),
        )
    };
    assert_findings(&args("[run, --package, /demo, --group, blue]"), &[]);
    assert_findings(
        &args("[run, --gruop, blue, --, demo]"),
        &[("command-line", 16)],
    );
    assert_findings(
        &args("[run, --on-exit, never, --, demo]"),
        &[("invalid-setting", 16)],
    );
    assert_findings(
        &args("[run, --listen-http, none, --, demo]"),
        &[("probe-unreachable", 17)],
    );
    assert_findings(&args("[run]"), &[("no-program", 14)]);
    let shown = check(
        &args("[run, --group, blue, --, demo]"),
        &["--show-settings"],
    )
    .stdout;
    assert!(
        shown.lines().any(|line| line.starts_with("group ")
            && line.contains("blue")
            && line.ends_with("flag, container demo")),
        "{shown}"
    );
}

#[test]
fn read_only_root_without_volume_is_error() {
    let image = "          image: demo";
    let read_only = format!("{image}\n          securityContext: {{readOnlyRootFilesystem: true}}");
    assert_findings(&valid_with(image, &read_only), &[("read-only-root", 14)]);
    let mounted = valid_with(
        image,
        &format!("{read_only}\n          volumeMounts: [{{name: v, mountPath: /kubesup}}]"),
    );
    let volume = "      serviceAccountName: demo\n      volumes: [{name: v, emptyDir: {}}]";
    assert_findings(
        &mounted.replace("      serviceAccountName: demo", volume),
        &[],
    );
}

#[test]
fn unknown_fields_are_warnings() {
    let future = valid_with(
        "metadata: {name: demo-config}",
        "metadata: {name: demo-config}\nfutureFeature: true",
    );
    assert_eq!(check(&future, &[]).code, Some(0));
    assert_eq!(check(&future, &["--strict"]).code, Some(1));
    assert_findings(
        &valid_with("readinessProbe", "readinesProbe"),
        &[("unknown-field", 16), ("no-readiness-probe", 14)],
    );
    let text = check(
        &valid_with(
            "metadata: {name: demo-config}",
            "metadata: {name: demo-config}\ndatas: {a: b}",
        ),
        &["-q"],
    )
    .stdout;
    assert!(
        text.contains("ConfigMap default/demo-config: datas: unknown field; did you mean data?"),
        "{text}"
    );
}

#[test]
fn valid_edge_cases_are_not_errors() {
    // The cases: a selector label that a controller adds, an undeclared probe port, and Pods without a Service.
    let own = valid_with(
        "spec: {clusterIP: None}",
        "spec: {clusterIP: None, selector: {statefulset.kubernetes.io/pod-name: demo-0}}",
    );
    assert_findings(&own, &[]);
    assert_findings(
        &valid_with("/readyz, port: 9631", "/healthz, port: 8081"),
        &[("probe-port", 16)],
    );
    let standalone = "apiVersion: v1\nkind: Pod\nmetadata: {name: p, annotations: {kubesup.dev/group: a}}\nspec:\n  terminationGracePeriodSeconds: 0\n  \
                 serviceAccountName: demo\n  containers: [{name: a, image: x, readinessProbe: {httpGet: {path: /readyz, port: 9631}}}]\n";
    assert_findings(&format!("{standalone}{ROLE}"), &[]);
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: j}\nspec:\n  template:\n    metadata: {annotations: {kubesup.dev/config: demo-config}}\n    \
               spec: {restartPolicy: Never, serviceAccountName: demo, containers: [{name: a, image: x}]}\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: demo-config}\n";
    assert_findings(&format!("{job}{ROLE}"), &[]);
}

#[test]
fn suggestion_names_service_that_selects_pod() {
    let unnamed = valid_with("  serviceName: demo\n", "").replace(
        "spec: {clusterIP: None}",
        "spec: {selector: {app.kubernetes.io/name: demo}}",
    );
    let text = check(&unnamed, &["-q"]).stdout;
    assert!(
        text.contains("[no-service]") && text.contains("kubesup.dev/service: demo\n"),
        "{text}"
    );
    let leader = unnamed.replace(
        "{kubesup.dev/config: demo-config}",
        "{kubesup.dev/topology: leader}",
    );
    let text = check(&leader, &["-q"]).stdout;
    assert!(
        text.contains("the leader topology requires a Service")
            && text.contains("kubesup.dev/service: demo\n"),
        "{text}"
    );
}

#[test]
fn watched_object_that_is_also_mounted_warns() {
    let mounting = |volume: &str| {
        let mount = format!(
            "port: 9631}}}}\n          volumeMounts: [{{name: v, mountPath: /etc/app}}]\n      volumes: [{{name: v, {volume}}}]"
        );
        valid_with("port: 9631}}", &mount).replace("kubesup.dev/config", "kubesup.dev/templates")
    };
    for volume in [
        "configMap: {name: demo-config}",
        "projected: {sources: [{configMap: {name: demo-config}}]}",
    ] {
        assert_findings(&mounting(volume), &[("also-mounted", 10)]);
        let outcome = check(&mounting(volume), &[]);
        assert!(
            outcome.stdout.contains("kubesup.dev/watch: /etc/app"),
            "{outcome:?}"
        );
    }
    assert_findings(&mounting("secret: {secretName: demo-config}"), &[]);
}

#[test]
fn sidecar_may_have_startup_probe_on_readyz() {
    let sidecar = "containers: [{name: app, image: app}]
      initContainers:
        - name: demo
          restartPolicy: Always
          args: [run, --, proxy]
          startupProbe: {httpGet: {path: /readyz, port: 9631}}";
    let manifests = valid_with("containers:\n        - name: demo", sidecar);
    assert_findings(&manifests, &[]);
    let liveness = manifests.replace("startupProbe", "livenessProbe");
    assert_findings(&liveness, &[("probe-deadlock", 18)]);
}

#[test]
fn custom_workload_provides_pod() {
    let rollout = valid_with(
        "apiVersion: apps/v1\nkind: StatefulSet",
        "apiVersion: argoproj.io/v1alpha1\nkind: Rollout",
    );
    assert_findings(&rollout, &[]);
    let misspelled = rollout.replace("kubesup.dev/config", "kubesup.dev/confg");
    assert_findings(&misspelled, &[("unknown-annotation", 10)]);
    let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &rollout);
    assert!(outcome.stdout.contains("[demo-config]"), "{outcome:?}");
}
