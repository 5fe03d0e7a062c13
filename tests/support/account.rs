//! Provides a `ServiceAccount` as the kubelet does: a bound token, mounted at the standard path.

use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{Pod, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::PostParams;
use serde_json::json;

use super::block_on;
use super::kubesup::{Builder, Kubesup};
use super::namespace::Namespace;
use super::package::TestDir;

/// The name of the test service account.
pub const ACCOUNT: &str = "demo";

/// Creates the service account and binds it to the `kubesup` Role of the namespace.
pub fn make(namespace: &Namespace<'_>) {
    namespace.put::<ServiceAccount>(json!({"metadata": {"name": ACCOUNT}}));
    namespace.put::<RoleBinding>(json!({
        "metadata": {"name": "account"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "kubesup"},
        "subjects": [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": namespace.name}],
    }));
}

/// Returns a token that is valid while the named object exists.
pub fn token(namespace: &Namespace<'_>, kind: &str, name: &str) -> String {
    token_of(namespace, ACCOUNT, kind, name)
}

/// Like [`token`], for any service account. The token has the lifetime that the kubelet requests.
pub fn token_of(namespace: &Namespace<'_>, account: &str, kind: &str, name: &str) -> String {
    let uid = match kind {
        "Pod" => block_on(namespace.api::<Pod>().get(name)).map(|pod| pod.metadata.uid),
        _ => block_on(namespace.api::<Secret>().get(name)).map(|secret| secret.metadata.uid),
    };
    let bound = json!({"kind": kind, "apiVersion": "v1", "name": name, "uid": uid.expect("the bound object exists")});
    let request: TokenRequest = serde_json::from_value(json!({"metadata": {}, "spec": {
        "audiences": [], "expirationSeconds": 3607, "boundObjectRef": bound,
    }}))
    .expect("a request");
    let api = namespace.api::<ServiceAccount>();
    let response = block_on(api.create_token_request(account, &PostParams::default(), &request));
    let status = response.expect("a response").status;
    status.and_then(|it| it.token).expect("a token")
}

/// Returns a builder that runs kubesup like a container of `pod`, with only the service account mount and the
/// `KUBERNETES_SERVICE_*` variables.
///
/// The files are staged in `dir`. The mount namespace requires root.
pub fn in_pod(namespace: &Namespace<'_>, pod: &str, dir: &TestDir) -> Builder {
    const MOUNT: &str = "mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io/serviceaccount && \
        cp \"$0\"/* /run/secrets/kubernetes.io/serviceaccount && exec \"$@\"";
    let authority = namespace.server.authority();
    let authority = std::fs::read_to_string(authority).expect("a certificate");
    dir.write("token", &token(namespace, "Pod", pod))
        .write("namespace", &namespace.name)
        .write("ca.crt", &authority);
    let files = dir.path().display().to_string();
    let port = namespace.server.port().to_string();
    Kubesup::builder()
        .under(&["unshare", "--mount", "/bin/sh", "-c", MOUNT, &files])
        .env("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        .env("KUBERNETES_SERVICE_PORT", &port)
}
