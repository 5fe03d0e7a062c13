//! Edits an untyped Pod template, so that the fields of newer Kubernetes versions are preserved.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use kubesup_settings::injection::{Injection, POD_IP_VARIABLE};
use serde_json::{Map, Value, json};

/// The name of the init container that supplies the binary.
pub(super) const INIT_CONTAINER: &str = "kubesup-install";

/// The directory of the binary, which is the same as with the policy's image volume.
pub(super) const BINARY_DIRECTORY: &str = "/kubesup-image/bin";

/// The annotation that lists the volumes on disk that do not keep the cluster autoscaler from removing a node.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// Returns the field of a map, and adds the field if it is missing. A value that is not a map becomes an empty map.
fn field<'a>(map: &'a mut Value, name: &str) -> &'a mut Value {
    if !map.is_object() {
        *map = Value::Object(Map::new());
    }
    &mut map[name]
}

/// Returns the list in a field. Helm templates often leave an empty list null.
fn list<'a>(map: &'a mut Value, name: &str) -> &'a mut Vec<Value> {
    let value = field(map, name);
    if !value.is_array() {
        *value = json!([]);
    }
    value.as_array_mut().expect("the value is a list")
}

/// Makes the changes of the policy to `template`, with an init container instead of the image volume.
///
/// `typed` and `injected` are the result of [`super::inject`] for the same Pod.
pub(super) fn add_kubesup(
    template: &mut Value,
    typed: &PodSpec,
    injected: &Container,
    injection: &Injection,
    image: &str,
) {
    let volumes = field(
        field(field(template, "metadata"), "annotations"),
        SAFE_TO_EVICT,
    );
    *volumes = match volumes.as_str() {
        None | Some("") => json!("kubesup-image"),
        Some(others) => json!(format!("{others},kubesup-image")),
    };
    let spec = field(template, "spec");
    let mut containers = list(spec, "containers").iter_mut();
    let is_injected = |container: &&mut Value| container.get("name") == Some(&json!(injected.name));
    if let Some(container) = containers.find(is_injected) {
        edit_container(container, injected, injection);
    }
    list(spec, "initContainers").push(init_container(typed, injected, image));
    let fields = ["name", "namespace", "uid", "labels", "annotations"];
    let items = fields
        .map(|name| json!({"path": name, "fieldRef": {"fieldPath": format!("metadata.{name}")}}));
    let volumes = list(spec, "volumes");
    // In memory, the copy of the binary would take 20 MB from the program's memory limit.
    volumes.extend([
        json!({"name": "kubesup", "emptyDir": {"medium": "Memory"}}),
        json!({"name": "kubesup-image", "emptyDir": {}}),
        json!({"name": "kubesup-pod", "downwardAPI": {"items": items}}),
    ]);
    for (index, mount) in injection.mounts.iter().enumerate() {
        // A source has the whole ConfigMap, so that its revision is the same as the one from the API server.
        let mut source = json!({"name": mount.config_map.name});
        if mount.config_map.optional {
            *field(&mut source, "optional") = json!(true);
        }
        volumes.push(json!({"name": format!("kubesup-source-{index}"), "configMap": source}));
    }
}

fn edit_container(container: &mut Value, injected: &Container, injection: &Injection) {
    *field(container, "command") = json!(injected.command);
    list(container, "env").extend([
        json!(injected.env.iter().flatten().last()),
        json!({"name": POD_IP_VARIABLE, "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}),
    ]);
    let mounts = list(container, "volumeMounts");
    mounts.extend([
        mount("kubesup", "/kubesup", false),
        mount("kubesup-image", BINARY_DIRECTORY, true),
        mount("kubesup-pod", "/kubesup-inject/pod", true),
    ]);
    for (index, managed) in injection.mounts.iter().enumerate() {
        let path = &managed.mount_path;
        // The container runtime cannot create a mount point in a read-only mount.
        let prefix = format!("{}/", path.trim_end_matches('/'));
        let mut others = injected.volume_mounts.iter().flatten();
        let has_nested =
            others.any(|other| other.mount_path.trim_end_matches('/').starts_with(&prefix));
        let is_original = |mount: &&mut Value| mount.get("mountPath") == Some(&json!(path));
        if let Some(original) = mounts.iter_mut().find(is_original) {
            *original = mount("kubesup", path, !has_nested);
            *field(original, "subPath") = json!(format!("mount-{index}"));
        }
        let (name, path) = (
            format!("kubesup-source-{index}"),
            format!("/kubesup-inject/source-{index}"),
        );
        mounts.push(mount(&name, &path, true));
    }
    // Without KILL, kubesup cannot forward a signal to a program that has switched users. SETUID already lets a
    // process become any user and signal that user's processes, so the container gains no privilege.
    let capabilities = Capabilities::of(injected);
    if capabilities.drops("ALL") && capabilities.adds("SETUID") && !capabilities.adds("KILL") {
        let capabilities = field(field(container, "securityContext"), "capabilities");
        list(capabilities, "add").push(json!("KILL"));
    }
}

fn mount(name: &str, path: &str, read_only: bool) -> Value {
    json!({"name": name, "mountPath": path, "readOnly": read_only})
}

fn init_container(spec: &PodSpec, injected: &Container, image: &str) -> Value {
    let pod_user = spec.security_context.as_ref().and_then(|it| it.run_as_user);
    // The container's own amounts satisfy any quota, keep the QoS class, and do not raise the Pod's total.
    let mut resources = injected.resources.clone().unwrap_or_default();
    resources.claims = None;
    for amounts in [&mut resources.requests, &mut resources.limits]
        .into_iter()
        .flatten()
    {
        amounts.retain(|name, _| ["cpu", "memory", "ephemeral-storage"].contains(&name.as_str()));
    }
    json!({
        "name": INIT_CONTAINER,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "args": ["install", BINARY_DIRECTORY],
        "resources": resources,
        // The user comes from the Pod or the image, because OpenShift rejects a fixed user.
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
            "runAsNonRoot": pod_user != Some(0),
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "volumeMounts": [mount("kubesup-image", BINARY_DIRECTORY, false)],
    })
}

/// Returns whether the program may need a file capability for a port below 1024, which it would not get from kubesup.
///
/// Without privilege escalation, a program gets a file capability only if the process that starts it has that
/// capability. The container runtime has it, and a non-root kubesup does not.
pub(super) fn loses_low_port(spec: &PodSpec, container: &Container) -> bool {
    let own = container.security_context.clone().unwrap_or_default();
    let shared = spec.security_context.clone().unwrap_or_default();
    let user = own.run_as_user.or(shared.run_as_user);
    let capabilities = Capabilities::of(container);
    let has_file_capability = if capabilities.adds("NET_BIND_SERVICE") {
        user != Some(0)
    } else {
        user > Some(0) && !capabilities.drops("ALL")
    };
    let mut ports = container.ports.iter().flatten();
    let mut sysctls = shared.sysctls.iter().flatten();
    own.allow_privilege_escalation == Some(false)
        && has_file_capability
        && ports.any(|port| port.container_port < 1024)
        && !sysctls.any(|sysctl| sysctl.name == "net.ipv4.ip_unprivileged_port_start")
}

struct Capabilities(k8s_openapi::api::core::v1::Capabilities);

impl Capabilities {
    fn of(container: &Container) -> Capabilities {
        let context = container.security_context.clone().unwrap_or_default();
        Capabilities(context.capabilities.unwrap_or_default())
    }

    fn adds(&self, name: &str) -> bool {
        self.0
            .add
            .iter()
            .flatten()
            .any(|it| it.eq_ignore_ascii_case(name))
    }

    fn drops(&self, name: &str) -> bool {
        self.0
            .drop
            .iter()
            .flatten()
            .any(|it| it.eq_ignore_ascii_case(name))
    }
}
