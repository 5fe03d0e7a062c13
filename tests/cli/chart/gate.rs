//! Tests `kubesup rbac --gate`.

use serde_json::{Value, json};

use super::{CHART, additions, apply, assert_outcome, complete, edit, find, run, without_canary};
use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{helm, in_namespace, kubectl, read_locally};
use crate::support::kubesup::command;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

#[test]
fn long_workload_names_give_distinct_valid_job_names() {
    let names = [1, 2].map(|number| {
        let chart = CHART.replace("web", &format!("{}{number}", "a".repeat(60)));
        let job = find(&additions(&chart), "Job");
        job["metadata"]["name"].as_str().expect("a name").to_owned()
    });
    assert_ne!(names[0], names[1]);
    assert!(names.iter().all(|name| name.len() <= 63), "{names:?}");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn kubectl_reads_copied_strings_unchanged() {
    let strings = [
        "yes",
        "n",
        "oN",
        "0644",
        "1e3",
        "1_000",
        "0x1f",
        "",
        "2026-01-01",
    ];
    let selectors = strings.map(|text| json!({text: text}));
    let dir = TestDir::new();
    for (index, selector) in selectors.iter().enumerate() {
        let field = format!("nodeSelector: {selector}");
        let printed = additions(&edit(CHART, "terminationGracePeriodSeconds: 5", &field));
        let (_, job) = printed.rsplit_once("---\n").expect("the Job");
        dir.write(&format!("{index}.yaml"), job);
    }
    let read = read_locally(dir.path());
    let jobs = serde_json::Deserializer::from_slice(&read).into_iter::<Value>();
    let found =
        jobs.map(|job| job.expect("JSON")["spec"]["template"]["spec"]["nodeSelector"].take());
    assert_eq!(found.collect::<Vec<_>>(), selectors);
}

#[test]
fn gate_needs_canary_and_can_run_where_its_pods_do() {
    assert_outcome(
        &run(&["rbac", "--gate"], &without_canary()),
        1,
        &["set the annotation kubesup.dev/rollout to canary"],
    );
    let chart = edit(
        CHART,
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
fn own_chart_renders_same_gate_as_command() {
    let values =
        "--set=gate=true,workload.image=app,workload.args={app},workload.pod.nodeSelector.pool=a";
    let rendered = helm(&["template", "web", "manifests/helm", values]).expect("the chart renders");
    let mut printed = find(&additions(&rendered), "Job");
    printed["metadata"]
        .as_object_mut()
        .expect("a map")
        .remove("namespace");
    assert_eq!(find(&rendered, "Job"), printed);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn flux_recipe_changes_job_with_each_edit() {
    let page = include_str!("../../../docs/how-to/use-helm-and-gitops.md");
    let (_, block) = page.split_once("   replacements:").expect("the recipe");
    let block = block
        .split("```")
        .next()
        .expect("a block")
        .replace("\n   ", "\n");
    let templates = ["workers 2", "workers 3"].map(|text| {
        let dir = TestDir::new();
        dir.write("chart.yaml", &edit(&complete(), "workers 1", text));
        dir.write(
            "kustomization.yaml",
            &format!("resources: [chart.yaml]\nreplacements:{block}"),
        );
        let built = kubectl(&["kustomize", &dir.path().display().to_string()]);
        find(&built.expect("the kustomization builds"), "Job")["spec"]["template"].take()
    });
    assert_ne!(templates[0], templates[1]);
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn restricted_namespace_accepts_output_without_warnings() {
    let namespace = Namespace::new(ApiServer::shared());
    let label = [
        "label",
        "namespace",
        &namespace.name,
        "pod-security.kubernetes.io/warn=restricted",
    ];
    in_namespace(&namespace, &label, "").expect("a label");
    let apply = [
        "apply",
        "--warnings-as-errors",
        "--validate=strict",
        "-f",
        "-",
    ];
    let created = in_namespace(&namespace, &apply, &additions(CHART)).expect("valid objects");
    assert_eq!(created.lines().count(), 4, "{created}");
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn printed_role_is_sufficient_for_gate() {
    let namespace = Namespace::new(ApiServer::shared());
    // Without replicas, the gate reads all objects and then succeeds.
    let chart = edit(&complete(), "replicas: 3", "replicas: 0");
    apply(&namespace, &chart);
    let observed = r#"-p={"status": {"observedGeneration": 1}}"#;
    let patch = ["patch", "deployment/web", "--subresource=status", observed];
    in_namespace(&namespace, &patch, "").expect("a status");
    namespace.role(find(&chart, "Role")["rules"].take());
    let pod = find(&chart, "Job")["spec"]["template"]["spec"].take();
    assert_eq!(
        pod["serviceAccountName"],
        find(&chart, "RoleBinding")["subjects"][0]["name"]
    );
    let kubeconfig = namespace
        .server
        .kubeconfig(User::Kubesup)
        .display()
        .to_string();
    let words = pod["containers"][0]["args"].as_array().expect("arguments");
    let mut arguments: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
    arguments.extend(["--kubeconfig", &kubeconfig, "-n", &namespace.name]);
    assert_outcome(
        &command(&arguments, &[]),
        0,
        &["the workload has no replicas"],
    );
}
