//! Tests the kustomize base, its components, and the Helm chart that is built from the same files.
//!
//! Checks that name references resolve, that the API server accepts all objects, and that Pod Security admits the
//! restricted Pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use k8s_openapi::api::core::v1::{ConfigMap, Namespace as ApiNamespace, Pod};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::security::admission::lock_policies;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{helm, in_namespace, kubectl};
use crate::support::kubesup::command_with_stdin;
use crate::support::namespace::Namespace;
use crate::support::{block_on, repository, temp_dir_in};

const OVERLAY: &str = "tests/packaging/overlay";

fn rendered(dir: &str) -> Vec<Value> {
    objects(&kubectl(&["kustomize", dir]).expect("kustomize succeeds"))
}

/// Returns the example overlay, which is rendered once for all tests.
fn overlay() -> &'static [Value] {
    static OVERLAID: OnceLock<Vec<Value>> = OnceLock::new();
    OVERLAID.get_or_init(|| rendered(OVERLAY))
}

fn objects(text: &str) -> Vec<Value> {
    serde_yaml::Deserializer::from_str(text)
        .map(|document| Value::deserialize(document).expect("YAML"))
        .collect()
}

/// Renders the chart with the example's values and the additional Helm arguments in `more`.
pub fn render_chart(more: &[&str]) -> Result<Vec<Value>, String> {
    let arguments = [
        "template",
        "shop",
        "manifests/helm",
        "--kube-version=1.32.0",
        "--values=tests/packaging/overlay/values.yaml",
        "--set-file=templates.nginx\\.conf=tests/packaging/overlay/nginx.conf",
        "--set-file=hooks.check=tests/packaging/overlay/check",
    ];
    helm(&[&arguments, more].concat()).map(|text| objects(&text))
}

/// Returns the chart with the example's values, which is rendered once for all tests.
pub fn chart() -> &'static [Value] {
    static CHARTED: OnceLock<Vec<Value>> = OnceLock::new();
    CHARTED.get_or_init(|| render_chart(&[]).expect("the chart renders"))
}

pub fn find_object<'a>(objects: &'a [Value], kind: &str, name: &str) -> &'a Value {
    objects
        .iter()
        .find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
        .unwrap_or_else(|| panic!("no {kind} {name}"))
}

/// Returns the ConfigMap names in a `kubesup.dev/…` annotation.
fn named(annotations: &Value, key: &str) -> BTreeSet<String> {
    let text = annotations[format!("kubesup.dev/{key}")]
        .as_str()
        .expect("an annotation");
    text.split(',')
        .map(|entry| entry.split('=').next().unwrap_or(entry).to_owned())
        .collect()
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn name_prefix_updates_every_object_reference() {
    let objects = overlay();
    let workload = find_object(objects, "StatefulSet", "shop-web");
    let template = &workload["spec"]["template"];
    assert_eq!(template["spec"]["serviceAccountName"], "shop-kubesup");
    find_object(objects, "ServiceAccount", "shop-kubesup");
    assert_eq!(workload["spec"]["serviceName"], "shop-peers");
    find_object(objects, "Service", "shop-peers");
    // Each watched ConfigMap exists under a stable name, and the Role grants access to exactly these ConfigMaps.
    let annotations = &template["metadata"]["annotations"];
    let watched: BTreeSet<String> = ["config", "hooks", "templates"]
        .iter()
        .flat_map(|key| named(annotations, key))
        .collect();
    for name in &watched {
        find_object(objects, "ConfigMap", name);
    }
    assert_eq!(watched.len(), 3, "{watched:?}");
    let rules = find_object(objects, "Role", "shop-kubesup")["rules"].clone();
    let granted = rules
        .as_array()
        .expect("rules")
        .iter()
        .find(|rule| rule["resources"] == json!(["configmaps"]))
        .expect("a rule")["resourceNames"]
        .as_array()
        .expect("names")
        .iter()
        .map(|name| name.as_str().expect("a name").to_owned())
        .collect::<BTreeSet<_>>();
    assert_eq!(granted, watched);
    // kubesup expects the Lease name `kubesup.SERVICE.GROUP`.
    find_object(objects, "Lease", "kubesup.shop-peers.default");
    assert_eq!(
        find_object(objects, "Role", "shop-kubesup-leader")["rules"][0]["resourceNames"],
        json!(["kubesup.shop-peers.default"])
    );
    let state = "kubesup.shop-peers.default.rollout";
    find_object(objects, "ConfigMap", state);
    let rule = &find_object(objects, "Role", "shop-kubesup-rollout")["rules"][0];
    assert_eq!(rule["resourceNames"], json!([state]));
    let rule = &find_object(objects, "Role", "shop-kubesup-rollout")["rules"][1];
    assert_eq!(rule["resourceNames"], json!(["shop-web"]));
    assert_eq!(annotations["kubesup.dev/rollout"], "canary");
    for object in objects {
        if object["kind"] == "RoleBinding" {
            assert_eq!(object["roleRef"]["name"], object["metadata"]["name"]);
            assert_eq!(object["subjects"][0]["name"], "shop-kubesup");
        }
        if object["kind"] == "ValidatingAdmissionPolicyBinding" {
            let policy = object["spec"]["policyName"].as_str().expect("a name");
            find_object(objects, "ValidatingAdmissionPolicy", policy);
        }
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn service_policy_and_budget_select_pods() {
    let objects = overlay();
    let labels =
        &find_object(objects, "StatefulSet", "shop-web")["spec"]["template"]["metadata"]["labels"];
    let selectors = [
        &find_object(objects, "Service", "shop-peers")["spec"]["selector"],
        &find_object(objects, "NetworkPolicy", "shop-kubesup")["spec"]["podSelector"]["matchLabels"],
        &find_object(objects, "PodDisruptionBudget", "shop-kubesup")["spec"]["selector"]["matchLabels"],
    ];
    for selector in selectors {
        let pairs = selector.as_object().expect("a selector");
        assert!(!pairs.is_empty());
        for (key, value) in pairs {
            assert_eq!(&labels[key], value, "{key}");
        }
    }
}

#[test]
#[ignore = "needs kubectl and helm: run make test"]
fn network_policy_restricts_only_kubesup_port() {
    for objects in [overlay(), chart()] {
        let policy = find_object(objects, "NetworkPolicy", "shop-kubesup");
        assert_eq!(
            policy["spec"]["ingress"].as_array().expect("rules")[..2],
            [
                json!({"from": [{"podSelector": {}}], "ports": [{"protocol": "TCP", "port": 9631}]}),
                json!({"ports": [{"protocol": "TCP", "port": "http"}]}),
            ]
        );
        assert_eq!(policy["spec"]["policyTypes"], json!(["Ingress"]));
        let pod = &find_object(objects, "StatefulSet", "shop-web")["spec"]["template"]["spec"];
        assert_eq!(pod["containers"][0]["ports"][0]["name"], "http");
    }
    // The base cannot know the program's ports, so the base has no network policy.
    let base = rendered("manifests/base");
    assert!(base.iter().all(|object| object["kind"] != "NetworkPolicy"));
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_network_policy_allows_declared_container_ports() {
    let ingress = |ports: &str| {
        let ports = format!("--set-json=workload.container.ports={ports}");
        let objects = render_chart(&[&ports]).expect("the chart renders");
        find_object(&objects, "NetworkPolicy", "shop-kubesup")["spec"]["ingress"].clone()
    };
    let ports = r#"[{"containerPort": 5432}, {"name": "dns", "containerPort": 53, "protocol": "UDP"}, {"containerPort": 9631}]"#;
    assert_eq!(
        ingress(ports)[1],
        json!({"ports": [{"protocol": "TCP", "port": 5432}, {"protocol": "UDP", "port": "dns"}]})
    );
    let none = ingress("[]");
    assert_eq!(none.as_array().map(Vec::len), Some(1), "{none}");
    let undeclared = [
        "template",
        "shop",
        "manifests/helm",
        "--kube-version=1.32.0",
        "--set=workload.image=db,components.networkPolicy=true",
    ];
    let rejection = helm(&undeclared).expect_err("the policy would block the program's ports");
    assert!(
        rejection.contains("workload.container.ports"),
        "{rejection}"
    );
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_accepts_supported_kubernetes_versions() {
    for version in ["1.30.0", "1.31.9-gke.1042000", "1.33.2"] {
        render_chart(&[&format!("--kube-version={version}")]).expect(version);
    }
    let rejection = render_chart(&["--kube-version=1.29.9"]).expect_err("too old");
    assert!(rejection.contains("kubeVersion"), "{rejection}");
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn api_server_accepts_overlay() {
    let namespace = Namespace::new(ApiServer::shared());
    let arguments = [
        "apply",
        "--dry-run=server",
        "--validate=strict",
        "-k",
        OVERLAY,
    ];
    let _policies = lock_policies();
    let printed = in_namespace(&namespace, &arguments, "").expect("accepted");
    assert_eq!(printed.lines().count(), overlay().len(), "{printed}");
}

/// Removes the parts with which the chart limits a cluster-scoped object to its release and namespace.
fn without_release_scope(object: Value) -> Value {
    let text = object
        .to_string()
        .replace("default-shop-kubesup", "shop-kubesup");
    let mut object: Value = serde_json::from_str(&text).expect("valid JSON");
    if object["kind"] == "ValidatingAdmissionPolicy" {
        let conditions = object["spec"]["matchConditions"].as_array_mut();
        let last = conditions.and_then(Vec::pop).expect("a condition");
        assert_eq!(last["name"], "own-release");
    } else if object["kind"] == "ValidatingAdmissionPolicyBinding" {
        let spec = object["spec"].as_object_mut().expect("a map");
        spec.remove("matchResources").expect("a namespace selector");
    }
    object
}

#[test]
#[ignore = "needs kubectl and helm: run make test"]
fn chart_and_kustomize_render_same_objects() {
    static WITHOUT_RELEASE_SCOPE: OnceLock<Vec<Value>> = OnceLock::new();
    static WITHOUT_PROJECT_PORTS: OnceLock<Vec<Value>> = OnceLock::new();
    let sorted = |objects: &'static [Value]| -> BTreeMap<String, &'static Value> {
        let key = |object: &Value| format!("{} {}", object["kind"], object["metadata"]["name"]);
        objects.iter().map(|object| (key(object), object)).collect()
    };
    // Only the chart has a gate, and hides the token of an account that it has named itself.
    let chart = WITHOUT_RELEASE_SCOPE.get_or_init(|| {
        let values = "--set=gate=false,workload.pod.serviceAccountName=shop-kubesup";
        let objects = render_chart(&[values]).expect("the chart renders");
        objects.into_iter().map(without_release_scope).collect()
    });
    let overlay = WITHOUT_PROJECT_PORTS.get_or_init(|| {
        let mut objects = overlay().to_vec();
        for policy in objects
            .iter_mut()
            .filter(|it| it["kind"] == "NetworkPolicy")
        {
            policy["spec"]["ingress"]
                .as_array_mut()
                .expect("rules")
                .pop();
        }
        objects
    });
    let (chart, overlay) = (sorted(chart), sorted(overlay));
    assert_eq!(
        chart.keys().collect::<Vec<_>>(),
        overlay.keys().collect::<Vec<_>>()
    );
    for (key, object) in &overlay {
        assert_eq!(chart[key], *object, "{key}");
    }
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_without_components_leaves_workload_unmodified() {
    let off = [
        "components.rollout",
        "components.leader",
        "components.roleLabel",
        "components.events",
        "components.initContainer",
        "components.restricted",
    ]
    .map(|component| format!("--set={component}=false"));
    let off: Vec<&str> = off.iter().map(String::as_str).collect();
    let objects = render_chart(&[&off, &["--set=workload.kind=Deployment"][..]].concat())
        .expect("the chart renders");
    let roles = objects.iter().filter(|object| object["kind"] == "Role");
    assert_eq!(roles.count(), 1);
    let spec = &find_object(&objects, "Deployment", "shop-web")["spec"];
    assert_eq!(spec["serviceName"], Value::Null);
    let pod = &spec["template"]["spec"];
    assert_eq!(pod["initContainers"], Value::Null);
    assert_eq!(pod["securityContext"], Value::Null);
    assert_eq!(pod["containers"][0]["command"], Value::Null);
    assert_eq!(pod["volumes"], json!([{"name": "tmp", "emptyDir": {}}]));
    // The image is required, and Helm reports the missing value.
    let rejection = render_chart(&["--set=workload.image="]).expect_err("no image");
    assert!(rejection.contains("workload.image"), "{rejection}");
}

/// Renders the chart with only an image and these values.
pub fn render_minimal_chart(values: &Value) -> Vec<Value> {
    try_minimal_chart(values).expect("the chart renders")
}

/// Like [`render_minimal_chart`], but returns Helm's error.
pub fn try_minimal_chart(values: &Value) -> Result<Vec<Value>, String> {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("values.json");
    std::fs::write(&path, values.to_string()).expect("a file");
    let text = helm(&[
        "template",
        "shop",
        "manifests/helm",
        "--kube-version=1.32.0",
        "--set=workload.image=app",
        &format!("--values={}", path.display()),
    ]);
    text.map(|text| objects(&text))
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_exits_after_crash_unless_values_choose_restarts() {
    let on_exit = |annotations: Value| {
        let objects = render_minimal_chart(&json!({"workload": {"annotations": annotations}}));
        let pod = &find_object(&objects, "StatefulSet", "shop-main")["spec"]["template"];
        pod["metadata"]["annotations"]["kubesup.dev/on-exit"].clone()
    };
    assert_eq!(on_exit(json!({})), "restart-until-healthy");
    let restart = json!({"kubesup.dev/on-exit": "restart"});
    assert_eq!(on_exit(restart), "restart");
    let budget = json!({"kubesup.dev/restart-budget": "unlimited"});
    assert_eq!(on_exit(budget), Value::Null);
}

#[test]
#[ignore = "needs helm: run make test"]
fn workload_values_override_chart_fields() {
    let objects = render_minimal_chart(&json!({"workload": {
        "annotations": {"kubesup.dev/config": "shop-config,extra"},
        "spec": {"replicas": 0, "template": {"metadata": {"labels": {"team": "a"}}}},
    }}));
    let spec = &find_object(&objects, "StatefulSet", "shop-main")["spec"];
    let metadata = &spec["template"]["metadata"];
    assert_eq!(
        metadata["annotations"]["kubesup.dev/config"],
        "shop-config,extra"
    );
    assert_eq!(metadata["annotations"]["kubesup.dev/rollout"], "canary");
    assert_eq!(spec["replicas"], 0);
    assert_eq!(metadata["labels"]["team"], "a");
    assert_eq!(spec["selector"]["matchLabels"]["team"], Value::Null);
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_has_readiness_probe_of_project_unless_values_have_one() {
    let probe = |container: Value| {
        let objects = render_minimal_chart(&json!({"workload": {"container": container}}));
        let pod = &find_object(&objects, "StatefulSet", "shop-main")["spec"]["template"]["spec"];
        pod["containers"][0]["readinessProbe"].clone()
    };
    assert_eq!(
        probe(json!({"workingDir": "/"})),
        json!({"httpGet": {"path": "/readyz", "port": 9631}, "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 1})
    );
    let own = json!({"tcpSocket": {"port": 80}});
    assert_eq!(probe(json!({"readinessProbe": own})), own);
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_manages_pods_in_parallel_by_default() {
    let policy = |spec: Value| {
        let objects = render_minimal_chart(&json!({"workload": {"spec": spec}}));
        find_object(&objects, "StatefulSet", "shop-main")["spec"]["podManagementPolicy"].clone()
    };
    assert_eq!(policy(json!({})), "Parallel");
    let ordered = json!({"podManagementPolicy": "OrderedReady"});
    assert_eq!(policy(ordered), "OrderedReady");
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_treats_null_workload_maps_as_empty() {
    let nulls = json!({"annotations": null, "container": null, "pod": null, "spec": null});
    let rendered = render_minimal_chart(&json!({"workload": nulls}));
    assert_eq!(rendered, render_minimal_chart(&json!({})));
}

#[test]
#[ignore = "needs helm: run make test"]
fn restricted_chart_mounts_root_once_without_init_container() {
    let mount = json!({"name": "own", "mountPath": "/kubesup"});
    let own = json!({"container": {"volumeMounts": [mount]}, "pod": {"volumes": [{"name": "own", "emptyDir": {}}]}});
    let added = (
        json!([{"name": "kubesup", "emptyDir": {"medium": "Memory"}}, {"name": "kubesup-disk", "emptyDir": {}}]),
        json!([{"name": "kubesup", "mountPath": "/kubesup"}, {"name": "kubesup-disk", "mountPath": "/kubesup/disk"}]),
    );
    let kept = (own["pod"]["volumes"].clone(), json!([mount]));
    for (workload, (volumes, mounts)) in [(json!({}), added), (own, kept)] {
        let values = json!({"components": {"initContainer": false}, "workload": workload});
        let objects = render_minimal_chart(&values);
        let pod = &find_object(&objects, "StatefulSet", "shop-main")["spec"]["template"]["spec"];
        assert_eq!(pod["volumes"], volumes);
        assert_eq!(pod["containers"][0]["volumeMounts"], mounts);
    }
}

#[test]
#[ignore = "needs helm: run make test"]
fn unrestricted_chart_hides_token_from_workers() {
    for (workload, group) in [
        (json!({}), json!(9631)),
        (
            json!({"pod": {"securityContext": {"fsGroup": 0}}}),
            json!(0),
        ),
        (
            json!({"container": {"securityContext": {"runAsUser": 1}}}),
            Value::Null,
        ),
    ] {
        let values = json!({"components": {"restricted": false}, "workload": workload});
        let objects = render_minimal_chart(&values);
        let pod = &find_object(&objects, "StatefulSet", "shop-main")["spec"]["template"]["spec"];
        assert_eq!(pod["securityContext"]["fsGroup"], group, "{workload}");
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
        let checked = command_with_stdin(&["check", "-f", "-"], &[], &list);
        assert!(!checked.stdout.contains("readable-token"), "{checked:?}");
    }
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_roles_grant_listed_secrets_and_binds() {
    let objects = render_chart(&["--set=secrets={tls}", "--set=binds={db,cache}"])
        .expect("the chart renders");
    let names = |role| find_object(&objects, "Role", role)["rules"][0]["resourceNames"].clone();
    assert_eq!(names("shop-kubesup-secrets"), json!(["tls"]));
    assert_eq!(names("shop-kubesup-binds"), json!(["db", "cache"]));
    let binds = find_object(&objects, "Role", "shop-kubesup-binds");
    let rules = binds["rules"].as_array().expect("rules");
    let leases = rules
        .iter()
        .find(|rule| rule["resources"] == json!(["leases"]));
    let leases = &leases.expect("a rule for the Leases of bound Services")["resourceNames"];
    assert_eq!(
        *leases,
        json!(["kubesup.db.default", "kubesup.cache.default"])
    );
}

#[test]
#[ignore = "needs helm: run make test"]
fn release_name_is_reusable_across_namespaces() {
    let of = |namespace: &str| {
        let objects = render_chart(&[&format!("--namespace={namespace}")]);
        let objects = objects.expect("the chart renders");
        let cluster_scoped = objects.iter().filter(|object| {
            let kind = object["kind"].as_str().unwrap_or_default();
            kind.starts_with("ValidatingAdmission")
        });
        cluster_scoped
            .map(|object| {
                object["metadata"]["name"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned()
            })
            .collect::<BTreeSet<_>>()
    };
    let (staging, prod) = (of("staging"), of("prod"));
    assert!(
        !prod.is_empty() && staging.is_disjoint(&prod),
        "{staging:?} {prod:?}"
    );
}

#[test]
#[ignore = "needs kubectl and helm: run make test"]
fn chart_and_component_grant_reports_to_large_groups() {
    let rules = |objects: &[Value]| {
        let mut roles = objects.iter().filter(|object| object["kind"] == "Role");
        let role = roles.find(|role| role["metadata"]["name"] == "shop-kubesup-large-group");
        role.map(|role| role["rules"].clone())
    };
    let names: Vec<_> = (0..32)
        .map(|shard| format!("kubesup.shop-peers.default.rollout.{shard:02}"))
        .collect();
    let expected = json!([
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": names, "verbs": ["get", "create", "patch"]},
    ]);
    for (values, is_granted) in [
        ("workload.replicas=200", false),
        ("workload.replicas=201", true),
        ("workload.spec.replicas=201", true),
        ("workload.kind=DaemonSet", true),
        ("components.largeGroup=true", true),
        ("workload.kind=DaemonSet,components.rollout=false", false),
    ] {
        let objects = render_chart(&["--set", values]).expect("the chart renders");
        let expected = is_granted.then(|| expected.clone());
        assert_eq!(rules(&objects), expected, "{values}");
    }

    // The replacement is the example in the component's comment.
    let component = repository().join("manifests/components/large-group/kustomization.yaml");
    let comment = std::fs::read_to_string(component).expect("the component");
    let example = comment
        .lines()
        .skip_while(|line| !line.contains("- source:"));
    let example: Vec<_> = example.map_while(|line| line.strip_prefix('#')).collect();
    let dir = temp_dir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    std::os::unix::fs::symlink(repository().join("manifests"), dir.path().join("manifests"))
        .expect("a link");
    let overlay = format!(
        "namePrefix: shop-\nresources: [manifests/base]\n\
         components: [manifests/components/large-group]\nreplacements:\n{}\n",
        example.join("\n")
    );
    std::fs::write(dir.path().join("kustomization.yaml"), overlay).expect("written");
    let objects = rendered(&dir.path().display().to_string());
    assert_eq!(rules(&objects), Some(expected));
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_rolls_out_every_workload_kind() {
    for kind in ["StatefulSet", "Deployment", "DaemonSet"] {
        let set = format!("--set=workload.kind={kind},workload.spec.podManagementPolicy=null");
        let objects = render_chart(&[&set, "--set-string=config.worker_connections=128"])
            .expect("the chart renders");
        let state = find_object(&objects, "ConfigMap", "kubesup.shop-peers.default.rollout");
        assert_eq!(state["data"], Value::Null);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let checked = command_with_stdin(
            &["check", "--strict", "--show-settings", "-f", "-"],
            &[],
            &list.to_string(),
        );
        assert_eq!(checked.code, Some(0), "{checked:?}");
        assert!(
            checked
                .stdout
                .lines()
                .any(|line| line.starts_with("rollout ") && line.contains(" canary ")),
            "{checked:?}"
        );
    }
}

#[test]
#[ignore = "needs an API server, kubectl and helm: run make test"]
fn rollout_state_survives_apply_and_helm_upgrade() {
    let survives = |name: &str, deploy: &dyn Fn(&Namespace<'_>, u32)| {
        let namespace = Namespace::new(ApiServer::shared());
        deploy(&namespace, 1);
        let api = namespace.api::<ConfigMap>();
        let patch = json!({
            "metadata": {"annotations": {"kubesup.dev/rollout-state": "state"}},
            "binaryData": {"stored-copy": "AAEC"},
        });
        let parameters = PatchParams {
            field_manager: Some("kubesup".to_owned()),
            ..PatchParams::default()
        };
        let written =
            block_on(api.patch(name, &parameters, &Patch::Merge(patch))).expect("patched");
        deploy(&namespace, 2);
        let state = block_on(api.get(name)).expect("the state");
        assert_eq!(state.binary_data, written.binary_data);
        assert_eq!(state.annotations()["kubesup.dev/rollout-state"], "state");
    };
    for mode in ["--server-side=false", "--server-side=true"] {
        survives("kubesup.peers.default.rollout", &|namespace, _| {
            let apply = [
                "apply",
                mode,
                "--validate=false",
                "-f",
                "manifests/components/rollout/state.yaml",
            ];
            in_namespace(namespace, &apply, "").expect("applied");
        });
    }
    survives(
        "kubesup.shop-peers.default.rollout",
        &|namespace, release| {
            let kubeconfig = namespace.server.kubeconfig(User::Admin);
            helm(&[
                "upgrade",
                "--install",
                "shop",
                "manifests/helm",
                &format!("--kubeconfig={}", kubeconfig.display()),
                &format!("--namespace={}", namespace.name),
                &format!("--set-string=workload.image=web,config.release={release}"),
                // No kubelet runs the gate.
                "--no-hooks",
            ])
            .expect("upgraded");
        },
    );
}

/// Returns the Pod that the workload's controller would create.
fn pod(objects: &[Value]) -> Value {
    let template = &find_object(objects, "StatefulSet", "shop-web")["spec"]["template"];
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "web-0", "labels": template["metadata"]["labels"]},
        "spec": template["spec"],
    })
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_security_admits_only_restricted_pods() {
    let namespace = Namespace::new(ApiServer::shared());
    let enforced = json!({"pod-security.kubernetes.io/enforce": "restricted"});
    let label = Patch::Merge(json!({"metadata": {"labels": enforced}}));
    let namespaces: Api<ApiNamespace> = Api::all(namespace.client());
    block_on(namespaces.patch(&namespace.name, &PatchParams::default(), &label)).expect("labeled");
    let create = |pod: &Value| {
        let pod: Pod = serde_json::from_value(pod.clone()).expect("a Pod");
        let dry_run_params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let response = block_on(namespace.api().create(&dry_run_params, &pod));
        response.map_err(|error| error.to_string())
    };
    let mut pod = pod(overlay());
    create(&pod).expect("restricted");
    pod["spec"]["securityContext"] = json!({});
    let rejection = create(&pod).expect_err("the Pod is no longer restricted");
    assert!(rejection.contains("violates PodSecurity"), "{rejection}");
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn init_container_component_sets_kubesup_command() {
    let dir = temp_dir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let kinds = ["StatefulSet", "Deployment", "DaemonSet"];
    let (component_dir, command) = (dir.path(), "/kubesup/kubesup");
    let shipped = pathdiff(
        component_dir,
        &format!("{}/manifests/components", repository().display()),
    );
    let kustomization = format!(
        "resources: [workloads.yaml]\ncomponents: [{shipped}/init-container, {shipped}/restricted]\n"
    );
    std::fs::write(component_dir.join("kustomization.yaml"), kustomization).expect("a file");
    let workloads = kinds.map(|kind| {
        let mut workload = json!({
            "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "web"},
            "spec": {
                "selector": {"matchLabels": {"a": "b"}},
                "template": {
                    "metadata": {"labels": {"a": "b"}},
                    "spec": {"containers": [
                        {"name": "main", "image": "nginx", "args": ["nginx", "-g", "daemon off;"]},
                        {"name": "other", "image": "other"},
                    ]},
                },
            },
        });
        // Kubernetes 1.32 requires this field.
        if kind == "StatefulSet" {
            workload["spec"]["serviceName"] = json!("web");
        }
        format!("---\n{workload}\n")
    });
    std::fs::write(component_dir.join("workloads.yaml"), workloads.concat()).expect("a file");
    let objects = rendered(component_dir.to_str().expect("a path"));
    for kind in kinds {
        let spec = &find_object(&objects, kind, "web")["spec"]["template"]["spec"];
        let main = spec["containers"]
            .as_array()
            .expect("containers")
            .iter()
            .find(|container| container["name"] == "main")
            .expect("main");
        assert_eq!(main["command"], json!([command, "run", "--"]), "{kind}");
        let mounts = main["volumeMounts"].as_array().expect("mounts").iter();
        let mut read_only = mounts.filter(|mount| mount["readOnly"] == true);
        let has_binary = |mount: &serde_json::Value| {
            command.starts_with(mount["mountPath"].as_str().expect("a path"))
        };
        assert!(read_only.any(has_binary), "{main}");
        assert_eq!(main["args"], json!(["nginx", "-g", "daemon off;"]));
        assert_eq!(spec["enableServiceLinks"], json!(false));
    }
    let namespace = Namespace::new(ApiServer::shared());
    let arguments = ["apply", "--dry-run=server", "-f", "-"];
    let all = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    in_namespace(&namespace, &arguments, &all.to_string()).expect("accepted");
}

#[test]
#[ignore = "needs kubectl and helm: run make test"]
fn init_container_keeps_command_of_any_container() {
    let expected = json!(["/kubesup/kubesup", "run", "--", "/entrypoint.sh", "nginx"]);
    let assert_supervised = |container: &Value| {
        assert_eq!(container["name"], "nginx", "{container}");
        assert_eq!(container["command"], expected, "{container}");
        let root = json!({"name": "kubesup", "mountPath": "/kubesup"});
        let mounts = container["volumeMounts"].as_array().expect("mounts");
        assert!(mounts.contains(&root), "{container}");
        assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    };
    let nginx = json!({"name": "nginx", "image": "nginx", "command": ["/entrypoint.sh", "nginx"]});
    let charted = render_chart(&[
        &format!("--set-json=workload.container={nginx}"),
        "--set=components.networkPolicy=false",
    ]);
    let charted = charted.expect("the chart renders");
    let pod = &find_object(&charted, "StatefulSet", "shop-web")["spec"]["template"]["spec"];
    assert_supervised(&pod["containers"][0]);
    assert_eq!(pod["containers"][1], Value::Null);

    let dir = temp_dir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let write = |path: &str, value: Value| {
        std::fs::write(dir.path().join(path), value.to_string()).expect("a file");
    };
    let deployment = |containers: Value| {
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"template": {"spec": {"containers": containers}}}})
    };
    let other = json!({"name": "main", "image": "other"});
    write("web.yaml", deployment(json!([other, nginx])));
    std::fs::create_dir(dir.path().join("select")).expect("a directory");
    let patch = deployment(json!([{"name": "nginx"}])).to_string();
    write(
        "select/kustomization.yaml",
        json!({"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "patches": [{"patch": patch}]}),
    );
    let shipped = pathdiff(
        dir.path(),
        &format!("{}/manifests/components", repository().display()),
    );
    let components = [
        "select".to_owned(),
        format!("{shipped}/init-container"),
        format!("{shipped}/restricted"),
    ];
    write(
        "kustomization.yaml",
        json!({"resources": ["web.yaml"], "components": components}),
    );
    let objects = rendered(dir.path().to_str().expect("a path"));
    assert_eq!(objects.len(), 1, "{objects:#?}");
    let containers = &objects[0]["spec"]["template"]["spec"]["containers"];
    assert_supervised(&containers[0]);
    assert_eq!(containers[1], other);
}

/// Returns a relative path from `from` to `to`, because kustomize requires relative paths for components.
pub fn pathdiff(from: &std::path::Path, to: &str) -> String {
    let depth = from.components().count() - 1;
    format!("{}{}", "../".repeat(depth), to.trim_start_matches('/'))
}
