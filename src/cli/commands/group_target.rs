//! Connects to the cluster of the service group that `kubesup leader` or `kubesup rollout` acts on.

use clap::Args;
use k8s_openapi::api::core::v1::Pod;
use kubesup_check::{CheckInput, ResolvedPod, Rule, Subject};
use kubesup_cluster::port_forward::{self, ClusterTarget, KubeconfigOptions};
use kubesup_cluster::workload::{self, Workloads};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_rollout::{ErrorKind, RolloutError, WorkloadRef};
use kubesup_settings::{Key, Layer, Layers, Origin, Settings, load, printable};
use kubesup_state::PodIdentity;

use super::failure::Failure;
use super::inspect::{LivePod, in_cluster};
use super::run::ClusterFlags;
use super::{container, workload_argument};
use crate::{ProcessEnv, StartError, inputs};

/// The flags that select a service group.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(super) struct GroupFlags {
    /// Deployment, StatefulSet or DaemonSet of the group, such as deployment/web
    #[arg(value_parser = workload_argument::parse, conflicts_with = "service")]
    pub(super) workload: Option<WorkloadRef>,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the group [default: the namespace of this Pod or of the context]
    #[arg(short, long)]
    namespace: Option<String>,
    /// Peer Service of the group [default: the Service of the Pod in which this command runs]
    #[arg(long)]
    pub(super) service: Option<String>,
    /// Group name [default: "default" with --service, otherwise the group of the workload or this Pod]
    #[arg(long)]
    pub(super) group: Option<String>,
}

impl GroupFlags {
    pub(super) fn cluster_options(&self) -> KubeconfigOptions {
        self.cluster.clone().with_namespace(self.namespace.clone())
    }
}

/// The flags that select a group by its workload, for a command that needs the Pod template.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(super) struct WorkloadFlags {
    /// Deployment, StatefulSet or DaemonSet, such as deployment/web
    #[arg(value_parser = workload_argument::parse)]
    pub(super) workload: WorkloadRef,
    #[command(flatten)]
    pub(super) cluster: ClusterFlags,
    /// Namespace of the workload [default: the namespace of the context]
    #[arg(short, long)]
    pub(super) namespace: Option<String>,
    /// Group name [default: the group in the Pod template]
    #[arg(long)]
    pub(super) group: Option<String>,
}

impl WorkloadFlags {
    pub(super) fn cluster_options(&self) -> KubeconfigOptions {
        self.cluster.clone().with_namespace(self.namespace.clone())
    }

    /// Returns the command line of another `kubesup rollout` command for the same workload.
    pub(super) fn command(&self, verb: &str) -> String {
        let options = self.cluster_options();
        let kubeconfig = options.kubeconfig.map(|it| it.display().to_string());
        let mut words = vec![format!("kubesup rollout {verb}")];
        for (flag, value) in [
            ("--kubeconfig", &kubeconfig),
            ("--context", &options.context),
            ("-n", &options.namespace),
            ("--group", &self.group),
        ] {
            let value = value.as_deref().and_then(|it| shlex::try_quote(it).ok());
            words.extend(value.map(|it| format!("{flag} {}", printable::line(&it))));
        }
        words.push(workload::argument(&self.workload));
        words.join(" ")
    }
}

impl From<WorkloadFlags> for GroupFlags {
    fn from(flags: WorkloadFlags) -> GroupFlags {
        GroupFlags {
            workload: Some(flags.workload),
            cluster: flags.cluster,
            namespace: flags.namespace,
            service: None,
            group: flags.group,
        }
    }
}

/// A connection to the namespace of a group.
#[derive(Clone)]
pub(super) struct GroupTarget {
    pub(super) client: kube::Client,
    pub(super) namespace: String,
    /// A description of the API server, for messages.
    pub(super) server: String,
}

/// The names that identify a group in its namespace.
pub(super) struct GroupName {
    pub(super) service: String,
    pub(super) group: String,
}

impl GroupTarget {
    /// Returns the group of a workload's Pods. `group` overrides the name in the Pod template.
    pub(super) async fn group_of(
        &self,
        reference: &WorkloadRef,
        group: Option<&str>,
    ) -> Result<GroupName, RolloutError> {
        let workloads = Workloads::new(self.client.clone(), &self.namespace);
        let settings = PodSettings::of(workloads.find(reference).await?.pod);
        let Some(service) = settings.get(Key::Service) else {
            let message = format!(
                "cannot determine the group of {reference}: its Pod template sets no Service for kubesup; add the \
                 annotation kubesup.dev/service, or pass --service instead"
            );
            return Err(RolloutError::new(ErrorKind::Rejected, message));
        };
        let group = group.or(settings.get(Key::Group)).unwrap_or("default");
        Ok(GroupName {
            service: service.to_owned(),
            group: group.to_owned(),
        })
    }

    /// Adds the API server to the message of a failed query.
    pub(super) fn name_server(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Query(reason) => Failure::Query(format!("{reason} (server: {})", self.server)),
            other => other,
        }
    }
}

/// The settings in a Pod's manifest. Ignores the image and the caller's environment.
pub(super) struct PodSettings(ResolvedPod);

impl PodSettings {
    pub(super) fn of(pod: Pod) -> PodSettings {
        let subject = Subject::in_cluster(pod, None);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: container::read(&subject).layers,
        };
        let resolved = kubesup_check::resolve_pod(&CheckInput {
            subject: &subject,
            identity: &PodIdentity::default(),
            layers: &layers,
            unknown_variables: &[],
        });
        PodSettings(resolved)
    }

    /// Returns the settings, unless they are invalid.
    pub(super) fn parsed(self) -> Option<Settings> {
        self.0.settings
    }

    /// Returns the names of the annotations and variables that are unknown or have an invalid value.
    pub(super) fn invalid_keys(self) -> Vec<String> {
        let findings = self.0.findings.into_iter();
        let invalid = findings.filter(|it| it.rule == Rule::Setting);
        invalid.filter_map(|it| it.key).collect()
    }

    fn get(&self, key: Key) -> Option<&str> {
        let setting = self
            .0
            .effective
            .iter()
            .find(|setting| setting.key == key.name())?;
        Some(&setting.value)
    }
}

/// Connects to the selected cluster, for a group that the flags name.
pub(super) async fn connect(
    options: &KubeconfigOptions,
    process_env: &ProcessEnv,
) -> Result<GroupTarget, Failure> {
    let environment = &process_env.environment;
    let namespace = options.namespace.as_ref();
    let options = KubeconfigOptions {
        namespace: namespace.or(environment.get("POD_NAMESPACE")).cloned(),
        ..options.clone()
    };
    let query_error = |error: client::ClientError| Failure::Query(error.to_string());
    let ClusterTarget { access, namespace } =
        port_forward::local_target(&options, environment).map_err(query_error)?;
    let server = access.to_string();
    let connection = client::connect(access, Timeouts::default()).await;
    Ok(GroupTarget {
        client: connection.map_err(query_error)?.client(),
        namespace,
        server,
    })
}

/// Connects as `kubesup run` would, and returns this Pod's settings. `alternative` is the fix if there is no such Pod.
pub(super) async fn this_pod(
    options: &KubeconfigOptions,
    group: Option<&str>,
    process_env: &ProcessEnv,
    alternative: &str,
) -> Result<(GroupTarget, Settings), Failure> {
    let mut flags = Layer::new(Origin::Flag);
    if let Some(group) = group {
        flags = flags.with(Key::Group, group);
    }
    let KubeconfigOptions {
        kubeconfig,
        context,
        namespace,
    } = options.clone();
    let run = inputs::Arguments {
        namespace,
        kubeconfig,
        context,
        flags,
        ..inputs::Arguments::default()
    };
    let response = in_cluster(&run, process_env).await;
    let LivePod {
        client,
        server,
        inspected,
    } = response.map_err(|error| match error {
        StartError::Usage(lines) | StartError::Problems(lines) => {
            Failure::Query(format!("{}; {alternative}", lines.join("; ")))
        }
        other @ (StartError::Unavailable(_) | StartError::ClosedPipe) => Failure::Print(other),
    })?;
    let (problems, namespace) = (inspected.problems().join("; "), inspected.namespace);
    let Some(settings) = inspected.resolved.settings else {
        return Err(Failure::Query(format!(
            "this Pod in namespace {namespace}: {problems}"
        )));
    };
    let target = GroupTarget {
        client,
        namespace,
        server,
    };
    Ok((target, settings))
}
