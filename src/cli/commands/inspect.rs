//! Loads the Pods and settings for `kubesup check`, `rbac` and `leader`, from a cluster or from manifests.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kubesup_check::{CheckInput, Finding, Manifests, ResolvedPod, Rule, Severity, Subject};
use kubesup_cluster::access::{self, AccessError};
use kubesup_cluster::port_forward::{self, ClusterTarget};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_manifests::{Depth, Files, LoadError, Objects, ScanResult};
use kubesup_render::package::problems::Problems;
use kubesup_settings::printable;
use kubesup_settings::{Layers, RolloutMode, load, resolve};
use kubesup_state::{LocalPod, PodIdentity, Store};

use super::container::{self, Program};
use crate::inputs::{self, layers, load_options, local_identity, package_directory};
use crate::package::Directory;
use crate::{Arguments, ProcessEnv, StartError};

/// A container that runs kubesup, with its settings.
pub(super) struct Inspected {
    pub(super) subject: Subject,
    pub(super) namespace: String,
    pub(super) resolved: ResolvedPod,
    /// All settings layers except the Pod's.
    pub(super) layers: Layers,
    /// The caller's environment, which overrides the container's variables.
    pub(super) environment: BTreeMap<String, String>,
    /// The program to run.
    pub(super) program: Program,
    /// The package directory on this machine, if the caller has given one.
    local_package: Option<Directory>,
}

impl Inspected {
    /// Returns the caller's package directory, or otherwise the one that the container mounts from these ConfigMaps.
    pub(super) fn package(&self, config_maps: &[ConfigMap]) -> Option<Directory> {
        let mounted = || self.program.mounted_package(&self.subject, config_maps);
        self.local_package.clone().or_else(mounted)
    }

    /// Returns the name of the workload and its container, for headings.
    pub(super) fn name(&self) -> String {
        match &self.subject.container {
            Some(name) => format!("{}, container {name}", self.subject.object),
            None => self.subject.object.clone(),
        }
    }

    /// Returns an identity that matches any Pod name.
    pub(super) fn identity(&self) -> PodIdentity {
        PodIdentity {
            namespace: self.namespace.clone(),
            container: self.subject.container.clone(),
            ..PodIdentity::default()
        }
    }

    /// Returns the name of the rollout state that would make the canary this container's default.
    pub(super) fn default_rollout_state(&self) -> Option<String> {
        let pod = LocalPod::from_api(&self.subject.pod, &self.identity()).ok()?;
        let name = self
            .resolved
            .settings
            .as_ref()?
            .default_rollout_state_name()?;
        (!pod.container.is_task).then_some(name)
    }

    /// Makes the canary the default, as `kubesup run` does if it can use the rollout state.
    pub(super) fn default_to_canary(&mut self) {
        if self.default_rollout_state().is_some()
            && let Some(settings) = &mut self.resolved.settings
        {
            settings.rollout = RolloutMode::Canary;
        }
    }

    /// Returns the empty store that `kubesup run` would create in this container.
    pub(super) fn store(&self) -> Store {
        Store::new(self.identity(), self.layers.clone())
    }

    /// Returns a message for each error in the settings.
    pub(super) fn problems(&self) -> Vec<String> {
        self.resolved
            .findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error)
            .map(Finding::summary)
            .collect()
    }
}

/// The loaded manifests.
pub(super) struct LoadedManifests {
    pub(super) objects: Objects,
    pub(super) manifests: Manifests,
    /// The containers that use kubesup, or a finding that explains their absence.
    pub(super) users: Result<Vec<Inspected>, Finding>,
    /// The load errors.
    pub(super) errors: Vec<LoadError>,
}

/// Where the command runs relative to the Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Caller {
    /// Inside the container.
    Inside,
    /// Outside the container, where its paths may not exist.
    Outside,
}

/// Loads the manifests of `-f` and inspects every container that uses kubesup.
pub(super) fn load_manifests(
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<LoadedManifests, StartError> {
    let given = load_options(arguments, process_env)?;
    let ScanResult {
        objects,
        documents,
        mut errors,
    } = kubesup_manifests::scan(&given);
    if !given.files.all_exist() {
        return Err(StartError::Usage(Problems::of(errors).into_lines()));
    }
    let namespace = given.pod_filter.namespace.clone();
    let identity = PodIdentity {
        namespace: namespace.unwrap_or_else(|| "default".to_owned()),
        ..local_identity(arguments, process_env)
    };
    let manifests = Manifests::new(documents, &identity.namespace);
    let pods = objects.all_pods(&given.pod_filter).unwrap_or_else(|error| {
        errors.push(error);
        Vec::new()
    });
    let subjects = match objects.without_pod() {
        Some(message) => Err(Finding::new(Rule::NoPod, message)),
        None => kubesup_check::subjects(&pods, &manifests, identity.container.as_deref()),
    };
    let base = layers(arguments, process_env, None, &process_env.environment)?;
    let users = subjects.map(|subjects| {
        let inspect = |subject| {
            let caller = Caller::Outside;
            let mut user = inspected(subject, &identity, arguments, process_env, &base, caller);
            if let Some(name) = user.default_rollout_state()
                && manifests
                    .find(&format!("ConfigMap {}/{name}", user.namespace))
                    .is_some()
            {
                user.default_to_canary();
            }
            user
        };
        subjects.into_iter().map(inspect).collect()
    });
    Ok(LoadedManifests {
        objects,
        manifests,
        users,
        errors,
    })
}

/// Loads manifests regardless of the caller's variables, such as `POD_NAMESPACE` in a pipeline's own Pod.
pub(super) fn load_files(files: &Files) -> Result<LoadedManifests, StartError> {
    let arguments = Arguments {
        manifests: files.paths.clone(),
        recursive: files.depth == Depth::Recursive,
        ..Arguments::default()
    };
    let process_env = ProcessEnv {
        piped: files.piped.clone(),
        ..ProcessEnv::default()
    };
    load_manifests(&arguments, &process_env)
}

/// A Pod that was read from a cluster.
pub(super) struct LivePod {
    pub(super) client: kube::Client,
    /// A description of the API server, for messages.
    pub(super) server: String,
    pub(super) inspected: Inspected,
}

/// Reads the Pod from the cluster and inspects it.
pub(super) async fn in_cluster(
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<LivePod, StartError> {
    let environment = &process_env.environment;
    let named = arguments.namespace.as_ref();
    let given = port_forward::KubeconfigOptions {
        kubeconfig: arguments.kubeconfig.clone(),
        context: arguments.context.clone(),
        namespace: named.or(environment.get("POD_NAMESPACE")).cloned(),
    };
    let caller = if given.uses_in_cluster(environment) {
        Caller::Inside
    } else {
        Caller::Outside
    };
    let (access, namespace) = match port_forward::local_target(&given, environment) {
        Ok(ClusterTarget { access, namespace }) => (Ok(access), Some(namespace)),
        Err(error) => (Err(error), None),
    };
    // Outside a Pod, the kubeconfig context provides the namespace, as in kubectl.
    let namespace = match caller {
        Caller::Outside => namespace,
        Caller::Inside => None,
    };
    let arguments = &Arguments {
        namespace: namespace.or(arguments.namespace.clone()),
        ..arguments.clone()
    };
    let (access, identity) = inputs::in_cluster(access, arguments, process_env)?;
    let server = access.to_string();
    let connection = client::connect(access, Timeouts::default());
    let connection = connection
        .await
        .map_err(|error| StartError::Usage(vec![error.to_string()]))?;
    let client = connection.client();
    let pod = read_pod(&client, &identity, &server).await?;
    let subject = Subject::in_cluster(pod, identity.container.clone());
    let base = layers(arguments, process_env, None, &process_env.environment)?;
    let mut inspected = inspected(subject, &identity, arguments, process_env, &base, caller);
    if let Some(name) = inspected.default_rollout_state() {
        let state = access::read::<ConfigMap>(client.clone(), &inspected.namespace, &name).await;
        if matches!(state, Ok(Some(_))) {
            inspected.default_to_canary();
        }
    }
    Ok(LivePod {
        client,
        server,
        inspected,
    })
}

async fn read_pod(
    client: &kube::Client,
    identity: &PodIdentity,
    server: &str,
) -> Result<Pod, StartError> {
    let (namespace, name) = (&identity.namespace, &identity.pod_name);
    let problem = match access::pod(client.clone(), namespace, name).await {
        Ok(Some(pod)) => return Ok(pod),
        Ok(None) => format!("not found on {server}; set POD_NAME and POD_NAMESPACE, or pass --pod"),
        Err(AccessError::Forbidden(_)) => {
            let grant = kubesup_check::rbac::PODS.grant(&[]);
            format!("403 forbidden; {grant}; kubesup rbac -f MANIFESTS works without a cluster")
        }
        Err(error) => format!("{error} (server: {server})"),
    };
    Err(StartError::Problems(vec![format!(
        "cannot read Pod {namespace}/{name}: {problem}"
    )]))
}

/// Resolves the settings from the manifest and the caller's flags and environment.
fn inspected(
    subject: Subject,
    identity: &PodIdentity,
    arguments: &Arguments,
    process_env: &ProcessEnv,
    base: &Layers,
    caller: Caller,
) -> Inspected {
    let mut container = container::read(&subject);
    // The caller's flags and environment take precedence.
    let above_pod = container.layers.drain(..).chain(base.above_pod.clone());
    let layers = Layers {
        below_pod: base.below_pod.clone(),
        above_pod: above_pod.collect(),
    };
    let mut unknown_variables = container.unknown_variables;
    for variable in load::environment(&process_env.environment).1 {
        if !unknown_variables.contains(&variable) {
            unknown_variables.push(variable);
        }
    }
    let namespace = subject.pod.metadata.namespace.clone();
    let namespace = namespace.unwrap_or_else(|| identity.namespace.clone());
    let mut resolved = kubesup_check::resolve_pod(&CheckInput {
        subject: &subject,
        identity,
        layers: &layers,
        unknown_variables: &unknown_variables,
    });
    subject.attach_to(&mut container.findings);
    resolved.findings.extend(container.findings);
    let own = match caller {
        Caller::Inside => resolved.settings.clone(),
        Caller::Outside => resolve(base, None).ok(),
    };
    Inspected {
        namespace,
        environment: process_env.environment.clone(),
        program: Program {
            command: if arguments.command.is_empty() {
                container.program.command
            } else {
                arguments.command.clone()
            },
            ..container.program
        },
        local_package: own.and_then(|settings| package_directory(&settings, arguments)),
        subject,
        resolved,
        layers,
    }
}

/// Prints text to stdout. Control characters are escaped only if stdout is a terminal.
pub(super) fn print(text: &str) -> Result<(), StartError> {
    if std::io::stdout().is_terminal() {
        write(printable::lines(text).as_bytes())
    } else {
        write(text.as_bytes())
    }
}

/// Writes bytes to stdout unchanged.
pub(super) fn write(bytes: &[u8]) -> Result<(), StartError> {
    let mut stdout = std::io::stdout().lock();
    let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
    written.map_err(|error| match error.kind() {
        std::io::ErrorKind::BrokenPipe => StartError::ClosedPipe,
        _ => StartError::Problems(vec![format!("cannot write to stdout: {error}")]),
    })
}
