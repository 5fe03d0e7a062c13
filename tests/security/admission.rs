//! Tests the `role-label`, `leader` and `rollout` admission policies on a real API server with a real
//! Pod token.
//!
//! A Pod may change only the intended field of its own object, and only its own entries in the Lease.

use std::fmt::Debug;
use std::sync::{Mutex, MutexGuard, PoisonError};

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::account::token_of;
use crate::support::api_server::{ApiServer, client_of};
use crate::support::kubectl::in_namespace;
use crate::support::namespace::Namespace;
use crate::support::{WAIT_TIMEOUT, block_on, wait_for};

/// Locks policy creation. The policies are cluster-scoped, so concurrent attempts to create them conflict.
pub fn lock_policies() -> MutexGuard<'static, ()> {
    static POLICIES: Mutex<()> = Mutex::new(());
    POLICIES.lock().unwrap_or_else(PoisonError::into_inner)
}

const ACCOUNT: &str = "shop-kubesup";

/// A namespace with two Pods and the service account, Roles and policies of the overlay.
struct Shop {
    namespace: Namespace<'static>,
    /// The UID of Pod web-0.
    uid: String,
    /// A client with the token of Pod web-0.
    web: Client,
}

/// Sends a patch as a dry run.
fn dry_run_patch<K>(
    client: &Client,
    namespace: &str,
    name: &str,
    patch: &Patch<Value>,
) -> Result<(), String>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Debug,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let parameters = PatchParams::default().dry_run();
    let response = block_on(api.patch(name, &parameters, patch));
    response.map(|_| ()).map_err(|error| error.to_string())
}

impl Shop {
    fn new() -> Shop {
        let namespace = Namespace::new(ApiServer::shared());
        {
            let _policies = lock_policies();
            // The kustomize tests cover validation.
            let skip_validation = ["--validate=false", "--openapi-patch=false"];
            let apply = [
                &["apply", "-k", "tests/packaging/overlay"][..],
                &skip_validation,
            ]
            .concat();
            in_namespace(&namespace, &apply, "").expect("the administrator can apply the overlay");
        }
        // kubesup replaces the whole Lease, but a patch shows which field the policy rejects.
        namespace.put::<Role>(json!({"metadata": {"name": "edit"}, "rules": [
            {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["patch"]},
        ]}));
        namespace.put::<RoleBinding>(json!({
            "metadata": {"name": "edit"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "edit"},
            "subjects": [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": namespace.name}],
        }));
        for name in ["web-0", "web-1"] {
            namespace.put::<Pod>(json!({
                "metadata": {"name": name, "labels": {"app": "web"}, "annotations": {"a": "b"}},
                "spec": {"serviceAccountName": ACCOUNT, "containers": [{"name": "main", "image": "nginx"}]},
            }));
            namespace.status(name, json!({"phase": "Running"}));
        }
        let pod = block_on(namespace.api::<Pod>().get("web-0")).expect("the Pod");
        let token = token_of(&namespace, ACCOUNT, "Pod", "web-0");
        let kubeconfig = namespace
            .server
            .kubeconfig_with_token(&namespace.name, &token);
        let shop = Shop {
            uid: pod.metadata.uid.expect("a uid"),
            web: client_of(&kubeconfig),
            namespace,
        };
        // Policies take effect shortly after they are created.
        wait_for("the policies are in effect", WAIT_TIMEOUT, || {
            match shop.patch("web-1", r#"{"metadata": {"labels": {"x": "y"}}}"#) {
                Err(rejection) if rejection.contains("kubesup can change only its own Pod") => {
                    Ok(())
                }
                other => Err(other),
            }
        });
        shop
    }

    /// Sends a dry-run patch as Pod web-0.
    fn patch(&self, pod: &str, patch: &str) -> Result<(), String> {
        let patch = Patch::Strategic(serde_json::from_str(patch).expect("JSON"));
        dry_run_patch::<Pod>(&self.web, &self.namespace.name, pod, &patch)
    }

    fn assert_rejected(&self, patch: &str, reason: &str) {
        let rejection = self.patch("web-0", patch).expect_err(patch);
        assert!(rejection.contains(reason), "{patch}: {rejection}");
    }
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_may_change_only_own_role_label() {
    let shop = Shop::new();
    for role in ["leader", "follower"] {
        let patch = json!({"metadata": {"labels": {"kubesup.dev/role": role}}}).to_string();
        // kubesup includes the UID in its patch.
        let own = json!({"metadata": {"uid": shop.uid, "labels": {"kubesup.dev/role": role}}});
        shop.patch("web-0", &own.to_string())
            .expect("its own label");
        shop.patch("web-0", &patch).expect("its own label");
        let rejection = shop
            .patch("web-1", &patch)
            .expect_err("the label of another Pod");
        assert!(
            rejection.contains("kubesup can change only its own Pod"),
            "{rejection}"
        );
    }
    let only_label = "kubesup cannot change labels other than kubesup.dev/role";
    for patch in [
        r#"{"metadata": {"labels": {"kubesup.dev/role": "leader", "app": "db"}}}"#,
        r#"{"metadata": {"labels": {"other": "x"}}}"#,
        r#"{"metadata": {"labels": {"app": null}}}"#,
    ] {
        shop.assert_rejected(patch, only_label);
    }
    shop.assert_rejected(
        r#"{"metadata": {"labels": {"kubesup.dev/role": "king"}}}"#,
        "must be leader or follower",
    );
    shop.assert_rejected(
        r#"{"metadata": {"annotations": {"a": "c"}}}"#,
        "cannot change Pod metadata other than the label",
    );
    shop.assert_rejected(
        r#"{"metadata": {"finalizers": ["example.com/stay"]}}"#,
        "cannot change Pod metadata other than the label",
    );
    shop.assert_rejected(
        r#"{"spec": {"containers": [{"name": "main", "image": "other"}]}}"#,
        "cannot change Pod fields other than the label",
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn policies_do_not_restrict_other_users() {
    let shop = Shop::new();
    let patch = Patch::Merge(json!({"metadata": {"labels": {"other": "x"}}}));
    let (administrator, namespace) = (shop.namespace.client(), &shop.namespace.name);
    dry_run_patch::<Pod>(&administrator, namespace, "web-1", &patch).expect("the administrator");
}

/// A Lease that the administrator sets up and Pod web-0 patches.
struct Election {
    shop: Shop,
}

const LEASE: &str = "kubesup.shop-peers.default";
const OTHER: &str = "web-1/main/u-1/x";

impl Election {
    fn new() -> Election {
        let election = Election { shop: Shop::new() };
        wait_for("the policy is in effect", WAIT_TIMEOUT, || {
            match election.patch(&json!({"spec": {"holderIdentity": OTHER}})) {
                Err(rejection) if rejection.contains("only its own Pod as the Lease holder") => {
                    Ok(())
                }
                other => Err(other),
            }
        });
        election
    }

    fn identity(&self) -> String {
        format!("web-0/main/{}/x", self.shop.uid)
    }

    /// Resets the Lease to the given holder, term and annotations.
    fn reset(&self, holder: &str, term: u32, annotations: &Value) {
        let leases = self.shop.namespace.api::<Lease>();
        let existing = block_on(leases.get(LEASE)).expect("the Lease");
        let lease = json!({
            "metadata": {"name": LEASE, "annotations": annotations, "resourceVersion": existing.metadata.resource_version},
            "spec": {"holderIdentity": holder, "leaseTransitions": term, "leaseDurationSeconds": 15},
        });
        let lease = serde_json::from_value(lease).expect("a Lease");
        block_on(leases.replace(LEASE, &PostParams::default(), &lease)).expect("a Lease");
    }

    fn patch(&self, patch: &Value) -> Result<(), String> {
        self.patch_by(&self.shop.web, patch)
    }

    fn patch_by(&self, client: &Client, patch: &Value) -> Result<(), String> {
        let patch = Patch::Merge(patch.clone());
        let namespace = &self.shop.namespace.name;
        dry_run_patch::<Lease>(client, namespace, LEASE, &patch)
    }

    fn assert_allowed(&self, patch: &Value) {
        if let Err(rejection) = self.patch(patch) {
            panic!("{patch}: {rejection}");
        }
    }

    fn assert_rejected(&self, patch: &Value, reason: &str) {
        let rejection = self.patch(patch).expect_err(&patch.to_string());
        assert!(rejection.contains(reason), "{patch}: {rejection}");
    }
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_may_acquire_renew_release_and_bid() {
    let election = Election::new();
    let identity = election.identity();
    let time = "2026-01-01T00:00:00.000000Z";
    let acquire = |term: u32| {
        json!({"metadata": {"annotations": {"kubesup.dev/released-term": null, "kubesup.dev/transfer": null}},
            "spec": {"holderIdentity": identity, "leaseTransitions": term, "renewTime": time, "acquireTime": time}})
    };
    election.reset("", 0, &json!({}));
    election.assert_allowed(&acquire(1));
    election.assert_allowed(&acquire(4711));
    election.reset(
        "",
        3,
        &json!({"kubesup.dev/released-term": "3", "kubesup.dev/transfer": "3"}),
    );
    election.assert_allowed(&acquire(4));
    election.assert_allowed(&acquire(10_003));
    election.assert_rejected(&acquire(10_004), "must increase the term by a limited step");
    // A policy cannot check expiry, so it allows acquiring from any holder. kubesup itself waits for the Lease to
    // expire.
    election.reset(OTHER, 3, &json!({}));
    election.assert_allowed(&acquire(4));
    let bid = format!("4 7@{identity}");
    election.assert_allowed(&json!({"metadata": {"annotations": {"kubesup.dev/bids": bid}}}));
    let both = format!("4 3@{OTHER} 7@{identity}");
    election.reset("", 3, &json!({"kubesup.dev/bids": format!("4 3@{OTHER}")}));
    election.assert_allowed(&json!({"metadata": {"annotations": {"kubesup.dev/bids": both}}}));
    election.reset(&identity, 4, &json!({"kubesup.dev/transfer": "4 web-1"}));
    election.assert_allowed(&json!({"metadata": {"annotations": {"kubesup.dev/acquire-version": "4 77"}}, "spec": {"renewTime": time}}));
    election.assert_allowed(&json!({"metadata": {"annotations": {"kubesup.dev/released-term": "4"}}, "spec": {"holderIdentity": ""}}));
    election.reset(&identity.replace("/x", "/earlier"), 4, &json!({}));
    election.assert_allowed(&json!({"metadata": {"annotations": {"kubesup.dev/released-term": "4"}}, "spec": {"holderIdentity": ""}}));
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_may_create_only_group_lease_for_itself() {
    let election = Election::new();
    let shop = &election.shop;
    shop.namespace.delete::<Lease>(LEASE);
    let create = |metadata: Value, spec: Value| {
        let lease: Lease =
            serde_json::from_value(json!({"metadata": metadata, "spec": spec})).expect("a Lease");
        let api: Api<Lease> = Api::namespaced(shop.web.clone(), &shop.namespace.name);
        let dry_run = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let name = lease.metadata.name.as_deref().expect("a name");
        let created = block_on(api.replace(name, &dry_run, &lease));
        created.map(drop).map_err(|error| error.to_string())
    };
    let held = |holder: &str| json!({"holderIdentity": holder, "leaseTransitions": 1});
    let own = held(&election.identity());
    assert_eq!(create(json!({"name": LEASE}), own.clone()), Ok(()));
    let bids = json!({"kubesup.dev/bids": format!("1 7@{}", election.identity())});
    assert_eq!(
        create(json!({"name": LEASE, "annotations": bids}), json!({})),
        Ok(())
    );
    for (metadata, spec, reason) in [
        (json!({"name": "other"}), own.clone(), "is forbidden"),
        (json!({"name": LEASE}), held(OTHER), "only its own Pod"),
        (
            json!({"name": LEASE, "finalizers": ["a.b/c"]}),
            own,
            "finalizers or owners",
        ),
    ] {
        let rejection = create(metadata, spec).expect_err(reason);
        assert!(rejection.contains(reason), "{rejection}");
    }
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_cannot_change_foreign_entries_or_request_transfer() {
    let election = Election::new();
    let identity = election.identity();
    election.reset(OTHER, 3, &json!({"kubesup.dev/acquire-version": "3 7", "note": "people's", "kubesup.dev/bids": format!("4 3@{OTHER}")}));
    let annotate = |name: &str, value: Value| json!({"metadata": {"annotations": {name: value}}});
    let another = "only its own Pod as the Lease holder";
    for holder in ["web-1/main/u-1/y", "web-0/main/another/x", "$(id)/main/u/x"] {
        election.assert_rejected(
            &json!({"spec": {"holderIdentity": holder, "leaseTransitions": 4}}),
            another,
        );
    }
    let forged = format!("web-0/main/{}/$(id)", election.shop.uid);
    election.assert_rejected(
        &json!({"spec": {"holderIdentity": forged, "leaseTransitions": 4}}),
        another,
    );
    for (patch, reason) in [
        (
            json!({"spec": {"holderIdentity": ""}}),
            "cannot release a Lease that another Pod holds",
        ),
        (
            json!({"spec": {"leaseDurationSeconds": 300}}),
            "cannot change a Lease that another Pod holds",
        ),
        (
            json!({"spec": {"renewTime": "2026-01-01T00:00:00.000000Z"}}),
            "cannot change a Lease that another Pod holds",
        ),
        (
            json!({"spec": {"leaseTransitions": 2_147_483_647}}),
            "cannot change a Lease that another Pod holds",
        ),
        (
            json!({"spec": {"holderIdentity": identity, "leaseTransitions": 2_147_483_647}}),
            "must increase the term by a limited step",
        ),
        (
            json!({"spec": {"holderIdentity": identity}}),
            "must increase the term by a limited step",
        ),
        (
            json!({"spec": {"holderIdentity": identity, "leaseTransitions": 2}}),
            "must increase the term by a limited step",
        ),
        (
            json!({"spec": {"holderIdentity": identity, "leaseTransitions": 4, "leaseDurationSeconds": 301}}),
            "lease duration of more than 300 seconds",
        ),
        (
            annotate("kubesup.dev/transfer", json!("3 web-0")),
            "cannot request a transfer",
        ),
        (
            annotate("kubesup.dev/acquire-version", json!("3 9")),
            "cannot change the acquire version or released term",
        ),
        (
            annotate("kubesup.dev/released-term", json!("3")),
            "cannot change the acquire version or released term",
        ),
        (
            annotate(
                "kubesup.dev/bids",
                json!("4 3@web-1/main/u-1/x 99@web-7/main/u-7/x"),
            ),
            "can bid only for its own Pod",
        ),
        (
            annotate("kubesup.dev/bids", json!("4")),
            "can bid only for its own Pod",
        ),
        (
            annotate("note", json!(null)),
            "only annotations that start with kubesup.dev/",
        ),
        (
            json!({"metadata": {"labels": {"a": "b"}}}),
            "labels, finalizers or owners",
        ),
        (
            json!({"metadata": {"finalizers": ["example.com/stay"]}}),
            "labels, finalizers or owners",
        ),
    ] {
        election.assert_rejected(&patch, reason);
    }
    election.reset(&identity, 3, &json!({}));
    election.assert_rejected(
        &annotate("kubesup.dev/transfer", json!("3")),
        "cannot request a transfer",
    );
    // An administrator may request a transfer.
    let transfer = annotate("kubesup.dev/transfer", json!("3"));
    let administrator = election.shop.namespace.client();
    election
        .patch_by(&administrator, &transfer)
        .expect("the administrator");
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_may_change_only_rollout_annotations_and_stored_copies() {
    const STATE: &str = "kubesup.shop-peers.default.rollout";
    let shop = Shop::new();
    let patch_as = |client: &Client, name: &str, patch: &Value| {
        let patch = Patch::Merge(patch.clone());
        dry_run_patch::<ConfigMap>(client, &shop.namespace.name, name, &patch)
    };
    let label = json!({"metadata": {"labels": {"grafana_dashboard": "1"}}});
    wait_for("the policy is in effect", WAIT_TIMEOUT, || {
        patch_as(&shop.web, STATE, &label)
            .err()
            .filter(|error| error.contains("kubesup cannot"))
            .ok_or("accepted")
    });
    let annotations = json!({"kubesup.dev/rollout-state": "{}", "kubesup.dev/rollout-phase": "Complete", "kubesup.dev/rollout-waves": "{}"});
    let allowed =
        json!({"metadata": {"annotations": annotations}, "binaryData": {"stored-copy": "AAEC"}});
    patch_as(&shop.web, STATE, &allowed).expect("the fields that kubesup writes");
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "web-0", "uid": shop.uid});
    let applied = "kubectl.kubernetes.io/last-applied-configuration";
    for (patch, reason) in [
        (label.clone(), "labels, finalizers or owners"),
        (
            json!({"metadata": {"labels": null}}),
            "labels, finalizers or owners",
        ),
        (
            json!({"metadata": {"finalizers": ["example.com/stay"]}}),
            "labels, finalizers or owners",
        ),
        (
            json!({"metadata": {"ownerReferences": [owner]}}),
            "labels, finalizers or owners",
        ),
        (
            json!({"metadata": {"annotations": {"kubesup.dev/other": "x"}}}),
            "only the annotations",
        ),
        (
            json!({"metadata": {"annotations": {applied: null}}}),
            "only the annotations",
        ),
        (json!({"data": {"run": "x"}}), "data or immutable"),
        (json!({"immutable": true}), "data or immutable"),
    ] {
        let rejection = patch_as(&shop.web, STATE, &patch).expect_err(reason);
        assert!(rejection.contains(reason), "{patch}: {rejection}");
    }
    let rejection = patch_as(&shop.web, "shop-config", &allowed).expect_err("not the state");
    assert!(rejection.contains("cannot patch resource"), "{rejection}");
    patch_as(&shop.namespace.client(), STATE, &label).expect("the policy does not restrict users");

    // The program can have its own permission to patch other ConfigMaps.
    shop.namespace
        .put::<Role>(json!({"metadata": {"name": "edit"}, "rules": [
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["patch"]},
        ]}));
    wait_for("the Role is in effect", WAIT_TIMEOUT, || {
        patch_as(&shop.web, "shop-config", &label)
    });
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn pod_may_write_only_data_of_rollout_reports() {
    const STATE: &str = "kubesup.shop-peers.default.rollout";
    const SHARD: &str = "kubesup.shop-peers.default.rollout.07";
    let shop = Shop::new();
    let namespace = &shop.namespace;
    namespace.put::<Role>(json!({"metadata": {"name": "edit"}, "rules": [
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create", "patch"]},
    ]}));
    let api: Api<ConfigMap> = Api::namespaced(shop.web.clone(), &namespace.name);
    let owner = |kind: &str, name: &str| json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": shop.uid});
    let shard = |fields: &Value| {
        let mut object = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "data": {"format": "1"},
            "metadata": {"name": SHARD, "ownerReferences": [owner("ConfigMap", STATE)]},
        });
        for (key, value) in fields.as_object().expect("fields") {
            match key.as_str() {
                "binaryData" | "immutable" => object[key] = value.clone(),
                _ => object["metadata"][key] = value.clone(),
            }
        }
        object
    };
    let apply = |object: Value, parameters: PatchParams| {
        let response = block_on(api.patch(SHARD, &parameters, &Patch::Apply(object)));
        response.map(|_| ()).map_err(|error| error.to_string())
    };
    let manager = || PatchParams::apply("kubesup").force();
    let try_apply = |fields: &Value| apply(shard(fields), manager().dry_run());
    let label = json!({"labels": {"grafana_dashboard": "1"}});
    wait_for(
        "the Role and the policy are in effect",
        WAIT_TIMEOUT,
        || match try_apply(&label) {
            Err(rejection) if rejection.contains("kubesup cannot") => Ok(()),
            other => Err(other),
        },
    );
    let mut blocking = owner("ConfigMap", STATE);
    blocking["blockOwnerDeletion"] = json!(true);
    let forbidden = [
        (label.clone(), "labels or finalizers"),
        (
            json!({"finalizers": ["example.com/stay"]}),
            "labels or finalizers",
        ),
        (
            json!({"annotations": {"kubesup.dev/rollout-state": "{}"}}),
            "only the annotations",
        ),
        (
            json!({"binaryData": {"run": "AAEC"}}),
            "binaryData or immutable",
        ),
        (json!({"immutable": true}), "binaryData or immutable"),
        (json!({"ownerReferences": []}), "the only owner"),
        (
            json!({"ownerReferences": [owner("Pod", STATE)]}),
            "the only owner",
        ),
        (
            json!({"ownerReferences": [owner("ConfigMap", "shop-config")]}),
            "the only owner",
        ),
        (json!({"ownerReferences": [blocking]}), "the only owner"),
    ];
    // The first round creates the shard, and the second updates it.
    for _ in 0..2 {
        for (fields, reason) in &forbidden {
            let rejection = try_apply(fields).expect_err(reason);
            assert!(rejection.contains(reason), "{fields}: {rejection}");
        }
        apply(shard(&json!({})), manager()).expect("the fields that kubesup writes");
    }

    let patch_as = |client: &Client, patch: Value| {
        dry_run_patch::<ConfigMap>(client, &namespace.name, SHARD, &Patch::Merge(patch))
    };
    let report = json!({"data": {"3f2a9c0e51b74d88": "x"}, "metadata": {"managedFields": [{}]}});
    patch_as(&shop.web, report.clone()).expect("a report");
    // The policy does not restrict users, and their labels do not block the members.
    let labeled = Patch::Merge(json!({"metadata": label}));
    let users = namespace.api::<ConfigMap>();
    block_on(users.patch(SHARD, &PatchParams::default(), &labeled)).expect("a user's label");
    patch_as(&shop.web, report).expect("a report in a labeled shard");

    // The program can have its own permission to create other ConfigMaps.
    for (field, name) in [("name", "other"), ("generateName", "other-")] {
        let other = json!({"metadata": {field: name, "labels": {"a": "b"}}});
        let other = serde_json::from_value(other).expect("a ConfigMap");
        block_on(api.create(&PostParams::default(), &other)).expect("not a report");
    }
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn rollout_policy_restricts_only_pods_of_same_namespace() {
    let shop = Shop::new();
    let (own, other) = (&shop.namespace, &Namespace::new(ApiServer::shared()));
    let account = |namespace: &Namespace<'_>| json!({"kind": "ServiceAccount", "name": "unlabeled", "namespace": namespace.name});
    own.put::<RoleBinding>(json!({
        "metadata": {"name": "unlabeled"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "shop-kubesup-rollout"},
        "subjects": [account(own), account(other)],
    }));
    own.put::<Role>(
        json!({"metadata": {"name": "shop-kubesup-rollout"}, "rules": [
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "patch"]},
        ]}),
    );
    let [member, controller] = [own, other].map(|namespace| {
        namespace.put::<ServiceAccount>(json!({"metadata": {"name": "unlabeled"}}));
        namespace.put::<Pod>(json!({
            "metadata": {"name": "client"},
            "spec": {"serviceAccountName": "unlabeled", "containers": [{"name": "main", "image": "nginx"}]},
        }));
        format!("--token={}", token_of(namespace, "unlabeled", "Pod", "client"))
    });
    let label = |identity: &str| {
        let state = "configmap/kubesup.shop-peers.default.rollout";
        in_namespace(
            own,
            &["label", "--dry-run=server", identity, state, "a=b"],
            "",
        )
    };
    wait_for("the policy rejects the Pod", WAIT_TIMEOUT, || {
        match label(&member) {
            Err(rejection) if rejection.contains("kubesup cannot change the labels") => Ok(()),
            other => Err(other),
        }
    });
    label(&controller).expect("a Pod of another namespace, such as Argo CD");
    label(&format!(
        "--as=system:serviceaccount:{}:unlabeled",
        own.name
    ))
    .expect("impersonation, as by Flux");
}
