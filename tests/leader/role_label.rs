//! Tests the Pod label `kubesup.dev/role`. Two Pods never have the value `leader` together during a leadership
//! transfer.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams, WatchEvent, WatchParams};
use serde_json::{Value, json};

use crate::support::namespace::Namespace;
use crate::support::pair::{member, package, pair, wait_for_log_text};
use crate::support::{block_on, wait_until};

const ROLE: &str = "kubesup.dev/role";
const TERM: i32 = 15;
const KILL: i32 = 9;

fn wait_labels(namespace: &Namespace<'_>, expected: [Option<&str>; 2]) {
    let labels = || {
        [0, 1].map(|number| {
            let pod = block_on(namespace.api::<Pod>().get(&format!("demo-{number}")));
            let labels = pod.expect("a Pod").metadata.labels;
            labels.unwrap_or_default().get(ROLE).cloned()
        })
    };
    wait_until(&format!("{expected:?}"), labels, |labels| {
        labels.each_ref().map(Option::as_deref) == expected
    });
}

/// Returns the label changes and Lease releases since `version` in etcd order, such as `demo-0 leader` and `released`.
fn changes_since(namespace: &Namespace<'_>, version: &str) -> Vec<String> {
    let short = WatchParams::default().timeout(1);
    let mut changes_since = Vec::new();
    for pod in events(&namespace.api::<Pod>(), &short, version) {
        let metadata = pod.metadata;
        let role = metadata.labels.unwrap_or_default().remove(ROLE);
        let text = format!(
            "{} {}",
            metadata.name.unwrap_or_default(),
            role.unwrap_or_default()
        );
        changes_since.push((number(metadata.resource_version), text));
    }
    for lease in events(&namespace.api::<Lease>(), &short, version) {
        let holder = lease.spec.unwrap_or_default().holder_identity;
        if holder.unwrap_or_default().is_empty() {
            let version = number(lease.metadata.resource_version);
            changes_since.push((version, "released".to_owned()));
        }
    }
    changes_since.sort();
    changes_since.into_iter().map(|(_, text)| text).collect()
}

fn number(version: Option<String>) -> u64 {
    version.expect("a version").parse().expect("a number")
}

fn events<K>(api: &kube::Api<K>, parameters: &WatchParams, version: &str) -> Vec<K>
where
    K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug,
{
    block_on(async {
        let stream = api.watch(parameters, version).await.expect("a watch");
        let seen: Vec<_> = futures::StreamExt::collect(stream).await;
        let object = |event| match event {
            Ok(WatchEvent::Added(object) | WatchEvent::Modified(object)) => Some(object),
            _ => None,
        };
        seen.into_iter().filter_map(object).collect()
    })
}

/// Returns the current `resourceVersion`, as the starting point for `changes_since`.
fn version(namespace: &Namespace<'_>) -> String {
    let pods = block_on(namespace.api::<Pod>().list(&ListParams::default())).expect("Pods");
    pods.metadata.resource_version.expect("a version")
}

/// Whether kubesup has permission to patch Pods.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PatchPermission {
    Granted,
    Missing,
}

fn group(permission: PatchPermission) -> Namespace<'static> {
    let patch = json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]});
    let rules = match permission {
        PatchPermission::Granted => vec![patch],
        PatchPermission::Missing => vec![],
    };
    pair(&rules, &json!({"kubesup.dev/role-label": "true"}))
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leader_label_is_removed_before_lease_release() {
    let namespace = group(PatchPermission::Granted);
    let package = package();
    let first = member(&namespace, &package, 0);
    wait_labels(&namespace, [Some("leader"), None]);
    let _second = member(&namespace, &package, 1);
    wait_labels(&namespace, [Some("leader"), Some("follower")]);

    let before = version(&namespace);
    first.signal(TERM);
    wait_labels(&namespace, [Some("follower"), Some("leader")]);

    assert_eq!(
        changes_since(&namespace, &before),
        ["demo-0 follower", "released", "demo-1 leader"]
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn follower_is_unready_while_it_cannot_remove_leader_label() {
    let namespace = group(PatchPermission::Missing);
    let package = package();
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership");
    let second = member(&namespace, &package, 1);
    for (role, status) in [("follower", 200), ("leader", 503), ("follower", 200)] {
        let patch = Patch::Merge(json!({"metadata": {"labels": {ROLE: role}}}));
        block_on(
            namespace
                .api::<Pod>()
                .patch("demo-1", &PatchParams::default(), &patch),
        )
        .expect("a Pod");
        let (_, report) = wait_until(
            role,
            || second.get("/readyz?verbose"),
            |(code, _)| *code == status,
        );
        assert_eq!(
            report.contains("[-]role failed"),
            role == "leader",
            "{report}"
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restarted_member_clears_label_before_releasing_old_term() {
    let namespace = group(PatchPermission::Granted);
    let package = package();
    let mut first = member(&namespace, &package, 0);
    wait_labels(&namespace, [Some("leader"), None]);
    first.signal(KILL);
    first.wait_exit();

    let before = version(&namespace);
    let restarted = member(&namespace, &package, 0);
    wait_for_log_text(&restarted, "acquired leadership in term 2");
    wait_labels(&namespace, [Some("leader"), None]);

    assert_eq!(
        changes_since(&namespace, &before),
        ["demo-0 follower", "released", "demo-0 leader"]
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edited_label_is_restored_and_hidden_from_templates() {
    let namespace = group(PatchPermission::Granted);
    let package = package();
    package.write(
        "config/labels",
        "{{#each kube.pod.labels as |value name|}}{{name}}={{value}} {{/each}}",
    );
    let first = member(&namespace, &package, 0);
    wait_labels(&namespace, [Some("leader"), None]);
    wait_until(
        "the file is rendered",
        || first.read("config/labels"),
        |text| !text.is_empty(),
    );
    for other in [json!("king"), Value::Null] {
        let patch = Patch::Merge(json!({"metadata": {"labels": {ROLE: other}}}));
        let pods = namespace.api::<Pod>();
        block_on(pods.patch("demo-0", &PatchParams::default(), &patch)).expect("patched");
        wait_labels(&namespace, [Some("leader"), None]);
    }
    assert_eq!(
        first.read("config/labels"),
        "app.kubernetes.io/name=demo ",
        "labels that kubesup writes must not be render inputs"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_permission_is_logged_once_and_election_continues() {
    let namespace = group(PatchPermission::Missing);
    let package = package();
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership in term 1");
    first.wait_ready();
    let log_count = || {
        let log = first.log();
        log.matches("cannot update the label kubesup.dev/role")
            .count()
    };
    wait_until("the failure is logged", log_count, |log_count| {
        *log_count == 1
    });
    let second = member(&namespace, &package, 1);
    first.signal(TERM);
    wait_for_log_text(&second, "acquired leadership in term 2");
    assert_eq!(log_count(), 1, "{}", first.log());
    wait_labels(&namespace, [None, None]);
}
