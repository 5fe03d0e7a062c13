//! Defines the reasons why a workload cannot be adopted. Each names the field and the fix.

use std::path::PathBuf;

/// A way in which the workload would behave differently under kubesup.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "the containers {0} each have a configuration that can be live; choose one with --container"
    )]
    SeveralContainers(String),
    #[error(
        "the container has no command, and its entrypoint is unknown: {0}; make the image available to one of these \
         tools, or pass its entrypoint and arguments after --"
    )]
    UnknownEntrypoint(String),
    #[error(
        "the container has no securityContext.runAsUser, and the image's user is unknown: {0}; make the image \
         available to one of these tools, or pass its UID with --user, which is 0 for root"
    )]
    UnknownUser(String),
    #[error("neither the container nor its image has a command; pass the command after --")]
    NoCommand,
    #[error(
        "the recipe {recipe} can reload only a program that its own command starts, with {file} from a ConfigMap; \
         mount that file, and pass this command after --, with your own flags: {command}"
    )]
    RecipeCommand {
        recipe: String,
        file: String,
        command: String,
    },
    /// A requirement of the recipe, or a missing or invalid flag.
    #[error("{0}")]
    Reload(String),
    #[error(transparent)]
    UnknownFile(NoMount),
    #[error(
        "the manifests lack ConfigMap {0}; add it to them, so that kubesup can check its files"
    )]
    MissingConfigMap(String),
    #[error(
        "ConfigMap {0} has immutable: true, so it cannot be edited in place; remove that field, and rename the ConfigMap"
    )]
    Immutable(String),
    #[error(
        "{user} also uses ConfigMap {name}, and would get a bad edit that kubesup has rejected; give it its own \
         ConfigMap, or remove it if it only reloads the program"
    )]
    SharedConfigMap { name: String, user: String },
    #[error(
        "no mount has the key {key} of ConfigMap {name}, so an edit of it would succeed without reaching the program; \
         remove the key, or list only the mounted keys in the items of the volume"
    )]
    UnusedKey { name: String, key: String },
    #[error(
        "the volume {0} is projected, and kubesup cannot make a part of it live; mount the ConfigMap with its own \
         configMap volume"
    )]
    Projected(String),
    #[error(
        "the mount at {path} has {cause}; mount one key of the ConfigMap with subPath, or the whole volume"
    )]
    SubPath { path: PathBuf, cause: &'static str },
    #[error(
        "the mountPath {0} has a comma, which kubesup.dev/link cannot express; use another path"
    )]
    Comma(PathBuf),
    #[error(
        "kubesup cannot create a link at {path}, because {cause}; mount the file in its own directory, or name \
         its path in the container's args"
    )]
    Unlinkable { path: PathBuf, cause: String },
    #[error(
        "lifecycle.postStart names {0}, but runs before kubesup has written the live files; move that step into the \
         container's command"
    )]
    PostStart(PathBuf),
    #[error(
        "--user 0 conflicts with securityContext.runAsNonRoot; omit the flag, or pass another UID"
    )]
    RootForbidden,
    #[error("the Pod already has {0}, which kubesup needs; rename yours")]
    Taken(String),
    #[error(
        "the health check cannot express the readinessProbe, because {0}; pass an equivalent --health-check"
    )]
    ReadinessProbe(ProbeError),
    #[error(
        "the container has no probe and no port, so kubesup cannot test an edit; pass --health-check, such as \
         http://pod-ip:80/"
    )]
    NoHealthCheck,
    #[error(
        "the recipe {0} needs the program's port, but the container declares none; add it to ports"
    )]
    NoPort(String),
    #[error(
        "the program seems to call the API server, and other Pods share its service account {0}, whose permissions \
         are not in the manifests; add its role bindings to them, or set serviceAccountName to an account of its own"
    )]
    UnknownPermissions(String),
    #[error(
        "the labels of the Pod template also match the Pods of {0}, so no Service can select this workload alone; add \
         a label that only these Pods have"
    )]
    AmbiguousLabels(String),
    #[error(
        "NetworkPolicy {0} blocks connections to the API server, which kubesup needs; add this rule to its egress, \
         with the address and the port from kubectl get endpointslice kubernetes --namespace default: \
         {{to: [{{ipBlock: {{cidr: ADDRESS/32}}}}], ports: [{{port: PORT}}]}}"
    )]
    BlockedApiServer(String),
}

/// The reason why a workload has nothing to adopt.
#[derive(Debug, thiserror::Error)]
pub(super) enum Skip {
    #[error("it already uses kubesup; to change a setting, edit its kubesup.dev annotations")]
    Adopted,
    #[error("it has no container {0}")]
    NoContainer(String),
    #[error("{0} mounts no ConfigMap")]
    NoConfigMap(String),
    #[error(
        "no recipe has the image {0}; pass --recipe NAME if it contains a program from kubesup recipes, --recipe FILE \
         with your own recipe, or --file PATH with the mountPath of its configuration"
    )]
    NoRecipe(String),
    #[error(
        "it mounts no ConfigMap that the program is known to reload; if it has one, pass its mountPath with --file"
    )]
    NothingLive,
    #[error(transparent)]
    NoMount(NoMount),
}

/// A path of `--file` that is not in a ConfigMap.
#[derive(Debug, thiserror::Error)]
#[error(
    "no ConfigMap is mounted at {0}; pass --file with the mountPath of a configMap volume, or with a file in it"
)]
pub(super) struct NoMount(pub(super) PathBuf);

/// The reason why the syntax of the health check cannot express a probe.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("its port is not one of the container's")]
    UnknownPort,
    #[error("it has httpHeaders")]
    Headers,
    #[error("it is not httpGet, tcpSocket or exec")]
    Handler,
    #[error("its request is invalid: {0}")]
    Syntax(String),
}
