//! A dedicated Kubernetes namespace for one test, with helpers that create objects.

use std::fmt::Debug;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace as ApiNamespace, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::api_server::{ApiServer, User};
use super::kubesup::{Builder, Kubesup};
use super::tcp_proxy::TcpProxy;
use super::{block_on, wait_until};

/// The name of the Pod that kubesup runs in.
pub const POD: &str = "demo-0";
/// The name of the Pod's Service.
pub const SERVICE: &str = "demo";

/// A test namespace. The namespace is not deleted until the API server exits.
pub struct Namespace<'a> {
    pub server: &'a ApiServer,
    pub name: String,
    client: Client,
}

impl<'a> Namespace<'a> {
    pub fn new(server: &'a ApiServer) -> Self {
        static COUNTER: AtomicUsize = AtomicUsize::new(0);
        let number = COUNTER.fetch_add(1, Ordering::Relaxed);
        // Include the PID, because tests in a network namespace run in separate processes but share the API server.
        let name = format!("test-{}-{number}", std::process::id());
        Namespace::named(server, name)
    }

    /// Creates a namespace with a fixed name. The name must be unique among all tests.
    pub fn named(server: &'a ApiServer, name: String) -> Self {
        let client = server.client();
        let namespace: ApiNamespace = object(json!({"metadata": {"name": name}}));
        block_on(Api::all(client.clone()).create(&PostParams::default(), &namespace))
            .expect("a namespace");
        Namespace {
            server,
            name,
            client,
        }
    }

    /// Creates a namespace on the shared API server with the Service `demo`. kubesup gets the minimal permissions plus
    /// `more`.
    pub fn granting(more: &[Value]) -> Namespace<'static> {
        let namespace = Namespace::new(ApiServer::shared());
        namespace.role(minimal_rules(more));
        namespace.endpoints(&[]);
        namespace
    }

    /// Returns the API server.
    pub fn server(&self) -> &ApiServer {
        self.server
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn client(&self) -> Client {
        self.client.clone()
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.name)
    }

    /// Creates or updates the object with server-side apply.
    pub fn put<K>(&self, value: Value) -> K
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
            + Clone
            + DeserializeOwned
            + Debug
            + serde::Serialize,
    {
        let object: K = object(value);
        let name = object.meta().name.clone().expect("a name");
        let parameters = PatchParams::apply("kubesup-tests").force();
        block_on(
            self.api::<K>()
                .patch(&name, &parameters, &Patch::Apply(&object)),
        )
        .expect("an object")
    }

    pub fn delete<K>(&self, name: &str)
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
            + Clone
            + DeserializeOwned
            + Debug,
    {
        self.delete_gracefully::<K>(name, 0);
    }

    /// Deletes an object with a grace period. Unless the period is 0, a Pod remains until its kubelet confirms
    /// termination.
    pub fn delete_gracefully<K>(&self, name: &str, grace_seconds: u32)
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
            + Clone
            + DeserializeOwned
            + Debug,
    {
        block_on(
            self.api::<K>()
                .delete(name, &DeleteParams::default().grace_period(grace_seconds)),
        )
        .expect("deleted");
    }

    pub fn config_map(&self, name: &str, data: Value) {
        self.put::<ConfigMap>(json!({"metadata": {"name": name}, "data": data}));
    }

    /// Creates the Pod `demo-0` of the Service `demo` and assigns an IP, as a kubelet would.
    pub fn pod(&self, annotations: Value) -> Pod {
        self.member(0, annotations)
    }

    /// Like `pod`, for any member of the Service `demo`. For example, `demo-3` has the IP 10.1.0.4.
    pub fn member(&self, number: u8, annotations: Value) -> Pod {
        self.probed_member(number, annotations, &Value::Null)
    }

    /// Like `member`, with this readiness probe.
    pub fn probed_member(&self, number: u8, annotations: Value, probe: &Value) -> Pod {
        let name = format!("{SERVICE}-{number}");
        self.put::<Pod>(json!({
            "metadata": {"name": name, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": annotations},
            // The API server applies a grace period only to Pods that are assigned to a node.
            "spec": {"nodeName": "node", "hostname": name, "subdomain": SERVICE,
                "containers": [{"name": "demo", "image": "demo", "readinessProbe": probe}]},
        }));
        self.address(&name, &format!("10.1.0.{}", number + 1))
    }

    /// Sets the IP of a Pod.
    pub fn address(&self, pod: &str, ip: &str) -> Pod {
        self.status(pod, json!({"podIP": ip, "podIPs": [{"ip": ip}]}))
    }

    /// Patches the status of a Pod, as a kubelet would.
    pub fn status(&self, pod: &str, status: Value) -> Pod {
        let patch = Patch::Merge(json!({"status": status}));
        let api = self.api::<Pod>();
        block_on(api.patch_status(pod, &PatchParams::default(), &patch)).expect("a status")
    }

    /// Creates or updates the Service and its EndpointSlice. Each endpoint is an address and its conditions.
    pub fn endpoints(&self, endpoints: &[(&str, Value)]) {
        self.put::<Service>(json!({"metadata": {"name": SERVICE}, "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 8080}]}}));
        let endpoints: Vec<Value> = endpoints
            .iter()
            .map(|(address, conditions)| json!({"addresses": [address], "conditions": conditions}))
            .collect();
        self.put::<EndpointSlice>(json!({
            "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
            "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
        }));
    }

    /// Grants kubesup permission to list and watch Pods, EndpointSlices and the named ConfigMaps.
    pub fn grant(&self, config_maps: &[&str]) {
        self.role(minimal_rules(&[json!(
            {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": config_maps, "verbs": ["list", "watch"]}
        )]));
    }

    /// Grants these rules to kubesup.
    pub fn role(&self, rules: Value) {
        self.role_of(User::Kubesup, rules);
    }

    /// Grants these rules to a user, and waits until the API server enforces them.
    pub fn role_of(&self, user: User, mut rules: Value) {
        static COUNTER: AtomicUsize = AtomicUsize::new(0);
        // The authorizer reads a cache. A rule for a fictitious resource identifies this version of the Role.
        let marker = format!("marker-{}", COUNTER.fetch_add(1, Ordering::Relaxed));
        let rule = json!({"apiGroups": [""], "resources": [marker], "verbs": ["get"]});
        rules.as_array_mut().expect("rules").push(rule);
        let name = user.name();
        self.put::<Role>(json!({"metadata": {"name": name}, "rules": rules}));
        self.put::<RoleBinding>(json!({
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": name}],
        }));
        let review: SubjectAccessReview = object(json!({"spec": {
            "user": name, "resourceAttributes": {"namespace": self.name, "resource": marker, "verb": "get"},
        }}));
        let reviews = Api::all(self.client());
        wait_until(
            "the Role is in effect",
            || block_on(reviews.create(&PostParams::default(), &review)).expect("a review"),
            |review| review.status.as_ref().is_some_and(|status| status.allowed),
        );
    }

    /// Returns a builder that runs kubesup as the Pod's entrypoint, with the permissions granted to kubesup.
    pub fn kubesup(&self) -> Builder {
        self.kubesup_as(User::Kubesup)
    }

    /// Like `kubesup`, with the permissions of `user`.
    pub fn kubesup_as(&self, user: User) -> Builder {
        self.kubesup_with(&self.server.kubeconfig(user))
    }

    /// Like `kubesup`, but connects to the API server only through `proxy`.
    pub fn kubesup_via(&self, proxy: &TcpProxy) -> Builder {
        self.kubesup_with(&proxy.kubeconfig(&self.server.kubeconfig(User::Kubesup)))
    }

    /// Like `kubesup`, with the given kubeconfig file.
    pub fn kubesup_with(&self, kubeconfig: &Path) -> Builder {
        Kubesup::builder()
            .flag("--kubeconfig", &kubeconfig.display().to_string())
            .env("POD_NAMESPACE", &self.name)
            .env("POD_NAME", POD)
    }
}

/// Returns the rules that kubesup always needs, plus `more`.
pub fn minimal_rules(more: &[Value]) -> Value {
    let minimal_rules = [
        json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]}),
    ];
    minimal_rules.iter().chain(more).cloned().collect()
}

fn object<K: DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).expect("an object")
}
