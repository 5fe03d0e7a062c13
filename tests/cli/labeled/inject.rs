//! Tests `kubesup inject` and `kubesup rbac --gate`.

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{CHART, annotate, assert_outcome, canary, edit, run};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::{helm, in_namespace, kubectl, read_locally};
use crate::support::kubesup::{Outcome, command_with_stdin};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// The values of a chart that reloads in place.
const RELOADS: &str = r"--set-string=podLabels.kubesup\.dev/inject=nginx,podAnnotations.kubesup\.dev/entrypoint=nginx,podAnnotations.kubesup\.dev/rollout=canary,podAnnotations.kubesup\.dev/reconfigure=exec:true";

fn inject(manifests: &str) -> Outcome {
    command_with_stdin(
        &["inject", "-f", "-"],
        &[("POD_NAMESPACE", "pipeline")],
        manifests,
    )
}

#[track_caller]
fn injected(manifests: &str) -> String {
    let outcome = inject(manifests);
    assert_outcome(&outcome, 0, &[]);
    outcome.stdout
}

fn objects(manifests: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(manifests).map(Value::deserialize);
    documents.map(|object| object.expect("YAML")).collect()
}

#[track_caller]
fn find(manifests: &str, kind: &str) -> Value {
    let found = objects(manifests)
        .into_iter()
        .find(|object| object["kind"] == kind);
    found.unwrap_or_else(|| panic!("no {kind}: {manifests}"))
}

#[test]
fn adds_objects_and_preserves_other_documents() {
    // kubesup cannot parse this document exactly, but kubectl can.
    let custom = "apiVersion: example.com/v1\nkind: Chart\nmetadata: {name: a, name: b}\nspec: {y: 1_000} # kept\n";
    let input = format!("{}--- # a separator\n{custom}", canary());
    let outcome = inject(&input);
    assert_outcome(
        &outcome,
        0,
        &["Pod web-test is unchanged, because it runs to completion"],
    );
    let output = outcome.stdout;
    for document in input.split("---") {
        assert_eq!(
            output.contains(document),
            !document.contains("replicas: 3"),
            "{document}"
        );
    }
    let output = output.replace(custom, "");
    assert_eq!(
        find(&output, "Role")["metadata"],
        json!({"name": "kubesup:web:web"})
    );
    let objects = objects(&output);
    // The input may define the namespace of the additions, so they come last.
    let names: Vec<_> = objects.iter().map(|it| &it["metadata"]["name"]).collect();
    let state = "kubesup.web-kubesup.default.rollout";
    assert_eq!(
        names[names.len() - 4..],
        ["kubesup:web:web", "kubesup:web:web", "web-kubesup", state]
    );
    let pod = &find(&output, "Deployment")["spec"]["template"]["spec"];
    assert_eq!(
        pod["initContainers"][0]["image"],
        concat!("kubesup:", env!("CARGO_PKG_VERSION"))
    );
    assert_eq!(
        pod["containers"][1]["command"][0],
        "/kubesup-image/bin/kubesup"
    );
    assert_eq!(pod["containers"][0].get("command"), None);
}

#[test]
fn second_run_changes_nothing_and_check_accepts_output() {
    let chart = annotate(&canary(), "checksum/config: a");
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects(&chart)});
    let json: String = list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(Value::to_string)
        .collect();
    for input in [
        CHART,
        &canary(),
        &chart,
        &list.to_string(),
        &json,
        &chart.replace('\n', "\r\n"),
    ] {
        let output = injected(input);
        assert!(output.contains("kubesup-install"), "{output}");
        assert_eq!(
            output.contains("checksum/config"),
            input.contains("checksum/config")
        );
        assert_eq!(injected(&output), output);
        assert_outcome(&run(&["check"], &output), 0, &["0 errors"]);
    }
}

#[test]
fn canary_without_token_is_rejected() {
    for (old, new) in [
        ("Token: true", "Token: false"),
        (
            "terminationGracePeriodSeconds: 5",
            "automountServiceAccountToken: false",
        ),
    ] {
        let outcome = inject(&edit(&canary(), old, new));
        assert_outcome(
            &outcome,
            1,
            &[
                "Deployment default/web",
                "set automountServiceAccountToken to true",
            ],
        );
        assert_eq!(outcome.stdout, "");
        assert_outcome(&inject(&edit(CHART, old, new)), 0, &[]);
    }
}

#[test]
fn canary_without_readiness_probe_warns() {
    let chart = edit(&canary(), "kubesup.dev/reconfigure", "checksum/config");
    assert!(!inject(&chart).log.contains("readiness probe"));
    let outcome = inject(&edit(&chart, "readinessProbe", "startupProbe"));
    assert_outcome(&outcome, 0, &["add a readiness probe"]);
}

#[test]
fn external_config_map_warns_unless_watched() {
    let chart = edit(
        &canary(),
        "secret: {secretName: web}",
        "configMap: {name: ca, optional: true}",
    );
    let fix = "add /etc/tls to the annotation kubesup.dev/watch";
    assert_outcome(
        &inject(&chart),
        0,
        &["ConfigMap ca is not in the input", fix],
    );
    assert_outcome(&run(&["rbac"], &chart), 0, &[fix]);
    let watched = inject(&annotate(&chart, "kubesup.dev/watch: /etc/tls"));
    assert_outcome(&watched, 0, &[]);
    assert!(!watched.log.contains("not in the input"), "{watched:#?}");
}

#[test]
fn unrelated_objects_neither_fail_nor_replace_additions() {
    let others = "---
{apiVersion: v1, kind: Service, metadata: {name: web-kubesup, namespace: other}}
---
{apiVersion: example.com/v1, kind: Menu, metadata: {name: a}, items: [a]}
---
{apiVersion: example.com/v1, kind: Server, metadata: {name: a}, spec: {podMetadata: {labels: {kubesup.dev/inject: a}}}}
";
    let outcome = inject(&(canary() + others));
    assert_outcome(
        &outcome,
        0,
        &["clusterIP: None", "Server a is unchanged", others],
    );
}

#[test]
fn commands_do_not_treat_gate_as_supervisor() {
    let chart = edit(&canary(), "      serviceAccountName: web\n", "");
    let job = find(&run(&["rbac", "--gate"], &chart).stdout, "Job");
    let outcome = run(&["rbac"], &format!("{chart}---\n{job}\n"));
    assert_outcome(&outcome, 0, &[]);
    assert_eq!(outcome.stdout, run(&["rbac"], &chart).stdout);
}

#[test]
fn grants_events_unless_disabled() {
    assert!(injected(&canary()).contains("[events]"));
    assert!(!injected(&annotate(&canary(), "kubesup.dev/events: 'false'")).contains("[events]"));
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn kubectl_reads_same_strings_and_unknown_fields() {
    let mut expected = Vec::new();
    let mut chart = String::new();
    for text in [
        "yes",
        "n",
        "oN",
        "0644",
        "1e3",
        "1_000",
        "0x1f",
        "~",
        "",
        " a",
        "a\n b\n",
        "12:30",
        "2026-01-01",
        "=",
        "é",
    ] {
        let mut workload = find(CHART, "Deployment");
        workload["metadata"]["name"] = json!(format!("web-{}", expected.len()));
        workload["spec"]["template"]["spec"]["future"] = json!({text: text});
        expected.push(json!({text: text}));
        chart.push_str(&workload.to_string());
    }
    let dir = TestDir::new();
    dir.write("injected.yaml", &injected(&chart));
    let read = read_locally(dir.path());
    let read = serde_json::Deserializer::from_slice(&read).into_iter::<Value>();
    let fields =
        read.map(|object| object.expect("JSON")["spec"]["template"]["spec"]["future"].take());
    assert_eq!(fields.collect::<Vec<_>>(), expected);
}

#[test]
fn init_container_fits_quota_and_root_pod() {
    let chart = edit(
        CHART,
        "image: server:1",
        "image: server:1\n          resources: {limits: {memory: 16Mi, cpu: 1, example.com/gpu: 1}}",
    );
    let chart = edit(
        &chart,
        "terminationGracePeriodSeconds: 5",
        "securityContext: {runAsUser: 0}\n      initContainers:",
    );
    let init =
        &find(&injected(&chart), "Deployment")["spec"]["template"]["spec"]["initContainers"][0];
    assert_eq!(
        init["resources"],
        json!({"limits": {"cpu": "1", "memory": "16Mi"}})
    );
    assert_eq!(init["securityContext"]["runAsNonRoot"], false);
}

#[test]
fn invalid_input_names_object_and_prints_no_manifests() {
    let workload = find(&canary(), "Deployment").to_string();
    let namesakes = workload.clone() + &workload.replace("Deployment", "StatefulSet");
    let job = CHART.rsplit("---\n").next().expect("the test Pod");
    for (input, message) in [
        (namesakes, "would have the same names; rename one workload"),
        (String::new(), "the input has no objects"),
        (
            "Error: no such chart\n".to_owned(),
            "expected a Kubernetes object with a kind",
        ),
        (
            edit(CHART, "replicas: 3", "replicas: [3"),
            "cannot read manifest stdin, line 2",
        ),
        (
            edit(CHART, "inject: app", "inject: ap"),
            "Deployment web: no container is named \"ap\"; fix the label",
        ),
        (
            edit(CHART, "inject: app", "inject: true"),
            "Deployment web: metadata.labels",
        ),
        (
            edit(CHART, "kubesup.dev/entrypoint", "other"),
            "Deployment web: container app has no command; set the annotation",
        ),
        (
            edit(CHART, "name: exporter", "name: kubesup-install"),
            "already uses the name or path kubesup-install",
        ),
        (
            edit(CHART, "apps/v1", "argoproj.io/v1alpha1"),
            "Deployment web: unsupported kind",
        ),
        (
            annotate(CHART, "kubesup.dev/rollout: canry"),
            "Deployment default/web",
        ),
        (
            job.to_owned(),
            "Pod web-test: the restart policy is not Always",
        ),
    ] {
        let outcome = inject(&input);
        assert_outcome(&outcome, 1, &[message]);
        assert_eq!(outcome.stdout, "");
    }
}

#[test]
fn gate_needs_canary_and_can_run_where_its_pods_do() {
    assert_outcome(
        &run(&["rbac", "--gate"], CHART),
        1,
        &["set the annotation kubesup.dev/rollout to canary"],
    );
    let chart = edit(
        &canary(),
        "terminationGracePeriodSeconds: 5",
        "imagePullSecrets: [{name: pull}]",
    );
    let printed = run(
        &["rbac", "--gate", "--image=example/kubesup:7", "-n", "shop"],
        &chart,
    )
    .stdout;
    let job = find(&printed, "Job");
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(job["metadata"]["namespace"], "shop");
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "pull"}]));
    assert_eq!(pod["containers"][0]["image"], "example/kubesup:7");
}

#[test]
#[ignore = "needs helm: run make test"]
fn charts_render_same_gate_as_command() {
    let own =
        "--set=gate=true,workload.image=app,workload.args={app},workload.pod.nodeSelector.pool=a";
    for values in [
        &["examples/chart", "--set=gate.enabled=true", RELOADS][..],
        &["manifests/helm", own],
    ] {
        let rendered = helm(&[&["template", "web"], values].concat()).expect("the chart renders");
        let outcome = run(&["rbac", "--gate"], &rendered);
        assert_outcome(&outcome, 0, &[]);
        let mut printed = find(&outcome.stdout, "Job");
        printed["metadata"]
            .as_object_mut()
            .expect("a map")
            .remove("namespace");
        assert_eq!(find(&rendered, "Job"), printed);
    }
}

#[test]
#[ignore = "needs kubectl and helm: run make test"]
fn flux_recipe_changes_job_with_each_edit() {
    let page = include_str!("../../../docs/how-to/use-argo-cd-or-flux.md");
    let (_, block) = page.split_once("   replacements:").expect("the recipe");
    let block = block
        .split("```")
        .next()
        .expect("a block")
        .replace("\n   ", "\n");
    for filter in [str::to_owned as fn(&str) -> String, injected] {
        let templates = ["--set=greeting=a", "--set=greeting=b"].map(|edit| {
            let chart = helm(&[
                "template",
                "web",
                "examples/chart",
                "--set=gate.enabled=true",
                RELOADS,
                edit,
            ]);
            let dir = TestDir::new();
            dir.write("chart.yaml", &filter(&chart.expect("the chart renders")));
            dir.write(
                "kustomization.yaml",
                &format!("resources: [chart.yaml]\nreplacements:{block}"),
            );
            let built = kubectl(&["kustomize", &dir.path().display().to_string()]);
            find(&built.expect("the kustomization builds"), "Job")["spec"]["template"].take()
        });
        assert_ne!(templates[0], templates[1]);
    }
}

#[test]
#[ignore = "needs an API server, kubectl and helm: run make test"]
fn restricted_namespace_accepts_output_without_warnings() {
    let namespace = Namespace::new(ApiServer::shared());
    let label = [
        "label",
        "namespace",
        &namespace.name,
        "pod-security.kubernetes.io/warn=restricted",
    ];
    in_namespace(&namespace, &label, "").expect("a label");
    let rendered = helm(&[
        "template",
        "web",
        "examples/chart",
        "--set=gate.enabled=true",
        RELOADS,
    ]);
    let outcome = inject(&rendered.expect("the chart renders"));
    assert_eq!((outcome.code, &*outcome.log), (Some(0), ""));
    let apply = [
        "apply",
        "--warnings-as-errors",
        "--validate=strict",
        "-f",
        "-",
    ];
    let created = in_namespace(&namespace, &apply, &outcome.stdout).expect("valid objects");
    assert_eq!(created.lines().count(), 9, "{created}");
}
