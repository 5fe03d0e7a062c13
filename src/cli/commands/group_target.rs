//! Connects to the cluster of the service group that `kubesup leader` or `kubesup rollout` acts on.

use clap::Args;

use kubesup_cluster::port_forward::{self, ClusterTarget, KubeconfigOptions};
use kubesup_cluster::workload::{self, Workloads};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_rollout::{ErrorKind, RolloutError, WorkloadRef};
use kubesup_settings::{Key, Layer, Origin, Settings, printable};

use super::command_line::{cluster_flags, flag};
use super::failure::Failure;
use super::inspect::{LivePod, in_cluster};
use super::pod_settings::PodSettings;
use super::run::ClusterFlags;
use super::workload_argument;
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
    /// Group name, which also selects among several containers that run kubesup [default: the first group in the Pod template]
    #[arg(long)]
    pub(super) group: Option<String>,
}

impl WorkloadFlags {
    pub(super) fn cluster_options(&self) -> KubeconfigOptions {
        self.cluster.clone().with_namespace(self.namespace.clone())
    }

    /// Returns the command line of another `kubesup rollout` command for the same workload.
    pub(super) fn command(&self, verb: &str) -> String {
        let (name, cluster) = (
            workload::argument(&self.workload),
            cluster_flags(&self.cluster_options()),
        );
        let group = flag("--group", self.group.as_ref());
        printable::line(&format!("kubesup rollout {verb}{cluster} {name}{group}")).into_owned()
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
