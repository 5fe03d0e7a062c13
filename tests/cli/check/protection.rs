//! Tests the findings of `kubesup check` for a silent loss of protection, and for deadlocks.

use super::{
    GOOD, NON_ROOT, annotated, assert_findings, check, findings, valid_with, with_field,
    with_memory,
};
use crate::support::kubesup::command;
use crate::support::repository;

const STATE: &str =
    "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubesup.demo.default.rollout}\n";

/// Returns a workload with a complete package and additional annotations.
fn workload(replicas: u32, annotations: &str) -> String {
    let spec = format!("  replicas: {replicas}\n  serviceName");
    let manifests = annotated(annotations).replace("  serviceName", &spec);
    with_field(&manifests, "args: [run, --, sleep, infinity]")
}

/// Returns a ConfigMap with these hooks.
fn hooks(names: &[&str]) -> String {
    let data: Vec<String> = names
        .iter()
        .map(|name| format!("{name}: '#!/bin/sh'"))
        .collect();
    let data = data.join(", ");
    format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: hooks}}\ndata: {{{data}}}\n")
}

#[test]
fn replicas_must_choose_rollout_strategy() {
    assert_findings(
        &workload(3, ""),
        &[("rollout-unset", "kubesup.dev/rollout")],
    );
    assert_findings(&workload(1, ""), &[]);
    assert_findings(&workload(3, "kubesup.dev/rollout: parallel"), &[]);
}

#[test]
fn rollout_state_makes_canary_default() {
    let checked = workload(3, "kubesup.dev/health-check: 'tcp://:80'");
    assert_findings(&(checked + STATE), &[]);
    assert_findings(
        &(workload(3, "") + STATE),
        &[("rollout-no-health-check", "kubesup.dev/rollout")],
    );
}

#[test]
fn replicas_need_service() {
    let deployment = |replicas| {
        let manifests = workload(replicas, "kubesup.dev/rollout: parallel");
        manifests
            .replace("StatefulSet", "Deployment")
            .replace("  serviceName: demo\n", "")
    };
    assert_eq!(
        findings(&deployment(3)),
        ["service-unset: all.yaml, Deployment default/demo, kubesup.dev/service"]
    );
    assert_findings(&deployment(1), &[]);
}

#[test]
fn canary_needs_state_config_map() {
    let canary = workload(
        3,
        "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'",
    );
    assert_findings(&canary, &[("dependency", "kubesup.dev/rollout")]);
    assert_findings(&(canary + STATE), &[]);
}

#[test]
fn role_must_match_workload() {
    let canary = workload(
        3,
        "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'",
    ) + STATE;
    let with_role = |resources: &str, names: &str| {
        format!(
            "{canary}---\napiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: demo}}\nrules:\n\
             - {{apiGroups: [''], resources: [configmaps], resourceNames: [kubesup.demo.default.rollout], verbs: [patch]}}\n\
             - {{apiGroups: [apps], resources: [{resources}], resourceNames: [{names}], verbs: [list, watch]}}\n"
        )
    };
    for manifests in [
        with_role("deployments", "demo"),
        with_role("statefulsets", "other"),
    ] {
        assert_eq!(
            findings(&manifests),
            ["workload-role: all.yaml, Role default/demo"]
        );
        let outcome = check(&manifests, &["--strict"]);
        let fix = r#"resources: [statefulsets], resourceNames: ["demo"]"#;
        assert!(
            outcome.code == Some(1) && outcome.stdout.contains(fix),
            "{outcome:?}"
        );
    }
    assert_findings(&with_role("deployments, statefulsets", "demo"), &[]);
    assert_findings(&with_role("'*'", ""), &[]);
}

/// Returns a canary with its state, and additional annotations.
fn canary(replicas: u32, annotations: &str) -> String {
    let canary = "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'http://:80/'";
    workload(replicas, &format!("{canary}, {annotations}")) + STATE
}

/// Returns a Role for a small group, with these additional verbs on the first `shards` reports.
fn role(verbs: &str, shards: u8) -> String {
    let state = "kubesup.demo.default.rollout";
    let names: Vec<_> = (0..shards).map(|it| format!("{state}.{it:02}")).collect();
    format!(
        "---\napiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: demo}}\nrules:\n\
         - {{apiGroups: [''], resources: [configmaps], resourceNames: [{state}], verbs: [patch]}}\n\
         - {{apiGroups: [apps], resources: ['*'], verbs: [list, watch]}}\n\
         - {{apiGroups: [''], resources: [configmaps], resourceNames: [{}], verbs: [{verbs}]}}\n",
        names.join(", ")
    )
}

#[test]
fn large_group_needs_every_verb_on_every_report() {
    let all = "get, create, patch";
    for role in [role("get, patch", 32), role(all, 31)] {
        assert_eq!(
            findings(&(canary(201, "") + &role)),
            ["large-group-role: all.yaml, Role default/demo"]
        );
        assert_findings(&(canary(200, "") + &role), &[]);
    }
    // Without a Role in the manifests, an administrator may provide the permissions.
    for role in [role(all, 32), role("'*'", 0), String::new()] {
        assert_findings(&(canary(201, "") + &role), &[]);
    }
}

#[test]
fn daemon_set_without_large_group_rule_passes_with_note() {
    let daemon_set = canary(1, "kubesup.dev/service: demo")
        .replace("StatefulSet", "DaemonSet")
        .replace("  replicas: 1\n  serviceName: demo\n", "");
    for (verbs, has_note) in [("get", true), ("get, create, patch", false)] {
        let outcome = check(&(daemon_set.clone() + &role(verbs, 32)), &["--strict"]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert_eq!(
            outcome.stdout.contains("rbac --large-group"),
            has_note,
            "{outcome:?}"
        );
    }
}

#[test]
fn large_group_cannot_use_list_of_peers() {
    let template = |text: &str| {
        format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: templates}}\ndata: {{a: '{text}'}}\n"
        )
    };
    let (templates, peers) = (
        "kubesup.dev/templates: templates",
        template("{{#each svc.members}}{{sys.ip}}{{/each}}"),
    );
    for (annotations, objects, cause) in [
        ("kubesup.dev/topology: leader", "", "leader"),
        ("kubesup.dev/min-members: '2'", "", "min-members"),
        (templates, &peers, "template"),
    ] {
        let report = |replicas| check(&(canary(replicas, annotations) + objects), &[]).stdout;
        let text = report(201);
        let finding = text
            .lines()
            .find(|line| line.contains("[too-many-members]"));
        assert!(finding.is_some_and(|it| it.contains(cause)), "{text}");
        assert!(!report(200).contains("too-many-members"));
    }
    assert_findings(&(canary(201, templates) + &template("{{sys.ip}}")), &[]);
}

#[test]
fn canary_warns_if_bad_edit_is_undetectable() {
    let request = "kubesup.dev/rollout: canary, kubesup.dev/check: 'true', kubesup.dev/reconfigure: 'http://:80/reload'";
    let unprobed = workload(3, request) + STATE;
    assert_findings(
        &unprobed,
        &[("rollout-no-health-check", "kubesup.dev/rollout")],
    );
    let probed = with_field(&unprobed, "readinessProbe: {exec: {command: [probe]}}");
    assert_findings(&probed, &[]);
    let hooked = workload(1, &format!("{request}, kubesup.dev/hooks: hooks"));
    assert_findings(&(hooked + STATE + &hooks(&["health-check"])), &[]);
}

#[test]
fn canary_warns_if_reload_is_unconfirmed() {
    let canary = "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'";
    let unconfirmed = ("rollout-unconfirmed-reload", "kubesup.dev/reconfigure");
    for (method, expected) in [
        ("'signal:HUP'", Some(unconfirmed)),
        ("none", Some(unconfirmed)),
        ("'signal:HUP', kubesup.dev/check: 'true'", Some(unconfirmed)),
        ("restart", None),
    ] {
        let annotations = format!("{canary}, kubesup.dev/reconfigure: {method}");
        assert_findings(&(workload(3, &annotations) + STATE), expected.as_slice());
    }
}

/// Returns a group with the canary, these hooks and additional annotations.
fn canary_with(annotations: &str, names: &[&str]) -> String {
    let canary = "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80', kubesup.dev/hooks: hooks";
    workload(3, &format!("{canary}, {annotations}")) + STATE + &hooks(names)
}

#[test]
fn canary_accepts_confirmed_reload_without_check() {
    let signal = "kubesup.dev/reconfigure: 'signal:HUP', kubesup.dev/reconfigure-confirm: workers";
    for (annotations, hook) in [
        (signal, "init"),
        ("kubesup.dev/reconfigure: 'http://:80/reload'", "init"),
        ("kubesup.dev/files: hooks", "file-updated"),
        ("", "reconfigure"),
    ] {
        assert_findings(&canary_with(annotations, &[hook]), &[]);
        assert_findings(&canary_with(annotations, &[hook, "check"]), &[]);
        let setting = format!("kubesup.dev/check: 'true', {annotations}");
        assert_findings(&canary_with(&setting, &[hook]), &[]);
    }
}

#[test]
fn canary_accepts_files_that_restart_program() {
    let files = "kubesup.dev/files: hooks";
    assert_findings(&canary_with(files, &["check"]), &[]);
    let restart = format!("{files}, kubesup.dev/reconfigure: restart");
    assert_findings(&canary_with(&restart, &["init"]), &[]);

    let secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: tls}\n";
    let with_secret =
        |hook| with_memory(&canary_with("kubesup.dev/files: secret/tls", &[hook])) + secret;
    assert_findings(&with_secret("file-updated"), &[]);
    assert_findings(&with_secret("init"), &[]);
}

#[test]
fn examples_with_replicas_roll_out_edits() {
    for example in ["demo", "nginx", "haproxy", "redis", "etcd"] {
        let path = repository().join("examples").join(example);
        let path = path.display().to_string();
        let outcome = command(&["check", "-f", &path, "--package", &path], &[]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert!(!outcome.stdout.contains("[rollout-"), "{outcome:?}");
    }
}

#[test]
fn misplaced_annotations_are_errors() {
    let on_workload = valid_with(
        "metadata: {name: demo}\nspec:\n",
        "metadata: {name: demo, annotations: {kubesup.dev/rollout: canary}}\nspec:\n",
    );
    assert_findings(
        &on_workload,
        &[("misplaced-annotation", "kubesup.dev/rollout")],
    );
    assert_findings(
        &annotated("kubesup.io/group: blue"),
        &[("misplaced-annotation", "kubesup.io/group")],
    );
}

#[test]
fn peer_service_must_select_pod() {
    let selecting = |selector: &str| {
        findings(&valid_with(
            "clusterIP: None",
            &format!("selector: {{{selector}}}"),
        ))
    };
    assert_eq!(selecting("app.kubernetes.io/name: demo"), [""; 0]);
    assert_eq!(
        selecting("statefulset.kubernetes.io/pod-name: demo-0"),
        [""; 0]
    );
    for selector in ["app.kubernetes.io/name: other", "kubesup.dev/role: leader"] {
        assert_eq!(
            selecting(selector),
            ["service-selector: all.yaml, Service default/demo, selector"]
        );
    }
}

#[test]
fn leader_needs_check_that_detects_hang() {
    let leader = |check: &str| workload(1, &format!("kubesup.dev/topology: leader, {check}"));
    let setting = |check: &str| leader(&format!("kubesup.dev/health-check: '{check}'"));
    for manifests in [leader(""), setting("tcp://:80"), setting("udp://:53")] {
        assert_findings(
            &manifests,
            &[("leader-health-check", "kubesup.dev/topology")],
        );
    }
    let hook = leader("kubesup.dev/hooks: hooks") + &hooks(&["health-check"]);
    for manifests in [hook, setting("http://:80/"), setting("exec:ping")] {
        assert_findings(&manifests, &[]);
    }
}

#[test]
fn leader_needs_check_hook_instead_of_setting() {
    let leader = |more: &str| {
        let annotations = format!("kubesup.dev/topology: leader, kubesup.dev/hooks: hooks, {more}");
        workload(1, &annotations) + &hooks(&["check", "health-check"])
    };
    assert_findings(&leader(""), &[]);
    assert_findings(
        &leader("kubesup.dev/check: nginx -t"),
        &[("leader-check-setting", "kubesup.dev/check")],
    );
}

#[test]
fn single_replica_warns_if_files_restart_program() {
    let files = "kubesup.dev/files: hooks, kubesup.dev/hooks: hooks";
    let deployment = |annotations: &str, hook| {
        workload(1, annotations)
            .replace("StatefulSet", "Deployment")
            .replace("  serviceName: demo\n", "")
            + &hooks(&[hook])
    };
    assert_eq!(
        findings(&deployment(files, "init")),
        ["single-replica: all.yaml, Deployment default/demo, kubesup.dev/files"]
    );
    for hook in ["reconfigure", "file-updated"] {
        assert_findings(&deployment(files, hook), &[]);
    }
    let declared = format!("{files}, kubesup.dev/reconfigure: none");
    assert_findings(&deployment(&declared, "init"), &[]);
}

#[test]
fn unmatched_file_modes_path_is_warning() {
    let modes = |modes: &str| {
        let annotations =
            format!("kubesup.dev/templates: hooks, kubesup.dev/file-modes: '{modes}'");
        workload(1, &annotations) + &hooks(&["app.conf"])
    };
    assert_findings(&modes("app.conf=0640,*.conf=0640"), &[]);
    assert_findings(
        &modes("app.conf=0640,app.cnf=0600"),
        &[("file-modes", "kubesup.dev/file-modes")],
    );
}

#[test]
fn watched_object_that_is_also_mounted_warns() {
    let mounting = |volume: &str| {
        let mount = format!(
            "volumeMounts: [{{name: v, mountPath: /etc/app}}]\n      volumes: [{{name: v, {volume}}}]"
        );
        with_field(GOOD, &mount)
    };
    for volume in [
        "configMap: {name: demo-config}",
        "projected: {sources: [{configMap: {name: demo-config}}]}",
    ] {
        assert_findings(&mounting(volume), &[("also-mounted", "kubesup.dev/config")]);
        let outcome = check(&mounting(volume), &[]);
        assert!(
            outcome.stdout.contains("kubesup.dev/watch: /etc/app"),
            "{outcome:?}"
        );
    }
    assert_findings(&mounting("secret: {secretName: demo-config}"), &[]);
}

#[test]
fn explicit_cache_needs_volume() {
    let cached = with_field(GOOD, "env: [{name: KUBESUP_CACHE, value: /cache/demo}]");
    assert_findings(&cached, &[("cache", "containers[demo].volumeMounts")]);
    let mounted = with_field(&cached, "volumeMounts: [{name: v, mountPath: /cache}]");
    assert_findings(&mounted, &[]);
}

#[test]
fn token_can_come_from_pod_or_volume() {
    let account = "---\napiVersion: v1\nkind: ServiceAccount\nmetadata: {name: demo}\nautomountServiceAccountToken: false\n";
    let disabled = format!("{GOOD}{account}");
    assert_findings(&disabled, &[("no-token", "automountServiceAccountToken")]);
    let overridden = "automountServiceAccountToken: true\n      containers:";
    assert_findings(&disabled.replace("containers:", overridden), &[]);
    let volume = "volumeMounts: [{name: v, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}]\n      \
                  volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: token}}]}}]";
    assert_findings(&with_field(&disabled, volume), &[]);
}

/// Returns a canary whose Pod has these fields instead of a security context.
fn canary_pod(pod: &str) -> String {
    let annotations = "kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'";
    workload(3, annotations).replace(NON_ROOT, pod) + STATE
}

#[test]
fn root_canary_must_hide_token_from_workers() {
    let exposed = [("readable-token", "containers[demo].volumeMounts")];
    let other = "initContainers: [{name: other, image: other}]";
    let as_root = |manifests: &str| with_field(manifests, "securityContext: {runAsUser: 0}");
    assert_findings(&canary_pod(""), &exposed);
    assert_findings(&as_root(&canary_pod(other)), &exposed);
    // The kubelet restricts the token if the Pod has a group, or if all containers have the same user.
    assert_findings(&canary_pod("securityContext: {fsGroup: 9631}"), &[]);
    assert_findings(&as_root(&canary_pod("")), &[]);
    // A group for a volume is usually that of the workers.
    assert_findings(&canary_pod("securityContext: {fsGroup: 33}"), &exposed);
    let as_worker = "securityContext: {fsGroup: 33, runAsUser: 33}";
    assert_findings(&canary_pod(as_worker), &[]);
    for context in [
        "runAsUser: 1",
        "runAsNonRoot: true",
        "capabilities: {drop: [ALL]}",
    ] {
        let field = format!("securityContext: {{{context}}}");
        assert_findings(&with_field(&canary_pod(other), &field), &[]);
    }
    let switches = "securityContext: {capabilities: {drop: [ALL], add: [SETUID]}}";
    assert_findings(&with_field(&canary_pod(""), switches), &exposed);
    let parallel = workload(3, "kubesup.dev/rollout: parallel");
    assert_findings(&parallel.replace(NON_ROOT, ""), &[]);
}

#[test]
fn suggested_token_volume_suits_only_root() {
    let exposed = canary_pod("");
    let outcome = check(&exposed, &[]);
    let suggested = |field: &str| {
        let start = outcome.stdout.find(field).expect("a suggestion");
        outcome.stdout[start..].lines().next().expect("a line")
    };
    let (mounts, volumes) = (suggested("volumeMounts: ["), suggested("volumes: ["));
    let fixed = |pod: &str| with_field(&canary_pod(&format!("{pod}\n      {volumes}")), mounts);
    assert_findings(&fixed(""), &[]);
    let key = "containers[demo].volumeMounts";
    assert_findings(
        &fixed("").replace("0400", "0444"),
        &[("readable-token", key)],
    );
    assert_findings(&fixed(NON_ROOT), &[("no-token", key)]);
    assert_findings(&fixed("securityContext: {runAsUser: 1}"), &[]);
}

#[test]
fn probe_on_blocking_path_is_deadlock() {
    let named = with_field(GOOD, "ports: [{name: kubesup, containerPort: 9631}]");
    for (field, path, port, is_deadlock) in [
        ("livenessProbe", "/readyz?verbose", "9631", true),
        (
            "livenessProbe",
            "/services/demo/default/health",
            "kubesup",
            true,
        ),
        ("startupProbe", "/readyz", "9631", true),
        ("livenessProbe", "/livez", "9631", false),
        ("livenessProbe", "/services", "8080", false),
        ("readinessProbe", "/readyz", "9631", false),
    ] {
        let probe = format!("{field}: {{httpGet: {{path: '{path}', port: {port}}}}}");
        let key = format!("containers[demo].{field}");
        let expected = is_deadlock.then_some(("probe-deadlock", key.as_str()));
        assert_findings(&with_field(&named, &probe), expected.as_slice());
    }
}

#[test]
fn host_network_needs_probes_without_kubesup_port() {
    let shared = valid_with(NON_ROOT, &format!("{NON_ROOT}\n      hostNetwork: true"));
    let (readiness, liveness) = ("readinessProbe", "livenessProbe");
    let exec = |path| format!("exec: {{command: [kubesup, probe, {path}]}}");
    let error = Some("host-network-probe");
    for (listen, field, probe, rule) in [
        (
            "9631",
            readiness,
            "httpGet: {path: /readyz, port: 9631}",
            error,
        ),
        ("9000", liveness, "tcpSocket: {port: 9000}", error),
        (
            "none",
            liveness,
            "httpGet: {path: /livez, port: 9631}",
            error,
        ),
        ("9631", readiness, "tcpSocket: {port: 53}", None),
        ("9631", readiness, &exec("/readyz"), None),
        ("9631", liveness, &exec("/livez"), None),
        ("none", liveness, &exec("/readyz"), Some("probe-deadlock")),
        ("9631", liveness, &exec("'tcp://pod-ip:53'"), None),
        ("9631", liveness, &exec("'tcp://pod-ip:9631'"), error),
    ] {
        let env = format!("env: [{{name: KUBESUP_LISTEN_HTTP, value: '{listen}'}}]");
        let manifests = with_field(&with_field(&shared, &env), &format!("{field}: {{{probe}}}"));
        let key = format!("containers[demo].{field}");
        assert_findings(&manifests, rule.map(|rule| (rule, key.as_str())).as_slice());
    }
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
    assert_findings(
        &manifests.replace("startupProbe", "livenessProbe"),
        &[("probe-deadlock", "containers[demo].livenessProbe")],
    );
}

#[test]
fn wrapped_probe_is_checked_like_its_request() {
    for (field, check, rule) in [
        ("livenessProbe", "http://pod-ip:8080/", None),
        ("livenessProbe", "exec:get /readyz", None),
        (
            "livenessProbe",
            "http://pod-ip:9631/readyz",
            Some("probe-deadlock"),
        ),
        (
            "livenessProbe",
            "http://pod-ip:8080/livez",
            Some("probe-port"),
        ),
        (
            "readinessProbe",
            "tcp://pod-ip:8080",
            Some("readiness-probe-check"),
        ),
    ] {
        let probe =
            format!("{field}: {{exec: {{command: [kubesup, probe, --timeout, 1s, '{check}']}}}}");
        let key = format!("containers[demo].{field}");
        let manifests = with_field(GOOD, &probe);
        assert_findings(&manifests, rule.map(|rule| (rule, key.as_str())).as_slice());
    }
}

#[test]
fn kubesup_path_on_other_port_is_warning() {
    let own_paths = annotated("kubesup.dev/health-check: 'http://:8080/readyz'");
    for (field, path, port) in [
        ("readinessProbe", "/readyz", "8080"),
        ("readinessProbe", "/readyz?verbose", "http"),
        ("livenessProbe", "/readyz", "8080"),
        ("startupProbe", "/livez", "8080"),
    ] {
        let probed = |manifests| {
            let named = with_field(manifests, "ports: [{name: http, containerPort: 8080}]");
            with_field(
                &named,
                &format!("{field}: {{httpGet: {{path: '{path}', port: {port}}}}}"),
            )
        };
        let key = format!("containers[demo].{field}");
        assert_findings(&probed(GOOD), &[("probe-port", &key)]);
        assert_findings(&probed(&own_paths), &[]);
    }
}

#[test]
fn executable_needs_init_container_and_shared_volume() {
    let mount = "volumeMounts: [{name: bin, mountPath: /kubesup}]";
    let install = "name: install, image: kubesup, args: [install, /kubesup]";
    let unmounted = format!("{{{install}}}");
    let mounted = format!("{{{install}, {mount}}}");
    let copy = format!("{{name: copy, image: tools, command: [cp, /a, /kubesup/], {mount}}}");
    for (init, mount, source, is_missing) in [
        ("", mount, "emptyDir: {}", true),
        (&unmounted, mount, "emptyDir: {}", true),
        (&mounted, "", "emptyDir: {}", true),
        (&mounted, mount, "emptyDir: {}", false),
        (&copy, mount, "emptyDir: {}", false),
        ("", mount, "hostPath: {path: /opt}", false),
        ("", "", "emptyDir: {}", false),
    ] {
        let spec = format!(
            "initContainers: [{init}]\n      volumes: [{{name: bin, {source}}}]\n      containers:"
        );
        let manifests = with_field(&valid_with("containers:", &spec), mount);
        let manifests = with_field(&manifests, "command: [/kubesup/kubesup, run, --, demo]");
        let expected = is_missing.then_some(("not-installed", "containers[demo].command"));
        assert_findings(&manifests, expected.as_slice());
    }
}
