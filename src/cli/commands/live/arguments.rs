//! Defines the flags of `status`, `history`, `probe`, `restart`, `reconfigure` and `version`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use kubesup_cluster::port_forward::{KubeconfigOptions, PodSelection};
use kubesup_lifecycle::control::ControlRequest;
use kubesup_service::history::ChangeAction;
use kubesup_settings::names::is_label;
use kubesup_settings::{HealthCheck, duration};
use kubesup_state::pod::probes;

use crate::commands::run::ClusterFlags;
use crate::commands::{overview, workload_argument};
use crate::display::Width;
use crate::display::changes::{ACTIONS, ChangeFilter};

/// The arguments of a command for a running supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The location of the local supervisor.
    pub location: SocketLocation,
    /// The remote Pods to query instead of the local supervisor, for `status` and `history`.
    pub remote: Option<RemoteTarget>,
    /// `--show-output`.
    pub show_output: bool,
    /// The subcommand.
    pub subcommand: Subcommand,
}

impl Arguments {
    /// Returns the arguments of a command that runs as a kubectl plugin, and therefore has no local supervisor.
    pub fn for_plugin(self, program: &'static str) -> Result<Arguments, Vec<String>> {
        let mut arguments = match (&self.remote, &self.subcommand) {
            (Some(_), _) | (None, Subcommand::Version | Subcommand::Overview(_)) => self,
            (None, _) => self.into_overview(KubeconfigOptions::default(), false)?,
        };
        if let Subcommand::Overview(overview) = &mut arguments.subcommand {
            overview.program = program;
        }
        Ok(arguments)
    }

    /// Turns a `status` without Pods into the overview. The error lists the flags that need Pods.
    pub(super) fn into_overview(
        self,
        cluster_options: KubeconfigOptions,
        all_namespaces: bool,
    ) -> Result<Arguments, Vec<String>> {
        let Subcommand::Status { output, watch } = self.subcommand else {
            return Err(vec![NO_PODS_SELECTED.to_owned()]);
        };
        let flags = [
            ("--watch", watch),
            ("--show-output", self.show_output),
            ("--root", self.location.root.is_some()),
            ("--socket", self.location.socket.is_some()),
        ];
        let given = flags.into_iter().filter(|(_, is_given)| *is_given);
        let mut errors: Vec<_> = given.map(|(flag, _)| needs_pods(flag)).collect();
        if let Some(name) = &cluster_options.namespace
            && !is_label(name)
        {
            errors.push(format!(
                "invalid namespace {name:?}: expected lowercase letters, digits and dashes"
            ));
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        let subcommand = Subcommand::Overview(overview::Arguments {
            cluster_options,
            all_namespaces,
            output,
            program: "kubesup",
        });
        Ok(Arguments { subcommand, ..self })
    }
}

fn needs_pods(flag: &str) -> String {
    format!(
        "{flag} does not apply to the list of workloads; remove the flag, or select a supervisor or Pods"
    )
}

/// The location of the control socket.
#[derive(Debug, Clone, PartialEq, Eq, Default, Args)]
pub struct SocketLocation {
    /// `--root`: the supervisor's root directory.
    #[arg(long, value_name = "DIR")]
    #[arg(help = "Root directory of the supervisor [default: detected] [env: KUBESUP_ROOT]")]
    pub root: Option<PathBuf>,
    /// Control socket, if several supervisors share a root directory
    #[arg(long, value_name = "FILE", conflicts_with = "root")]
    pub socket: Option<PathBuf>,
}

/// The Pods to query through the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteTarget {
    /// The options that select the cluster.
    pub cluster_options: KubeconfigOptions,
    /// The selected Pods.
    pub selection: PodSelection,
    /// `--port`: kubesup's HTTP port in the Pods.
    pub port: Option<u16>,
}

/// A command for a running supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subcommand {
    /// Show the program's status.
    Status {
        /// The output format.
        output: Output,
        /// Whether to print the status again after each change.
        watch: bool,
    },
    /// List the workloads that use kubesup.
    Overview(overview::Arguments),
    /// Show the history.
    History {
        /// The output format.
        output: Output,
        /// Whether to stream new entries.
        follow: bool,
        /// The entries to include.
        filter: HistoryFilter,
    },
    /// Show the current configuration in this format.
    Config(&'static str),
    /// Request the path of a probe.
    Probe(String),
    /// Test the program, unless kubesup is restarting it.
    ProbeProgram {
        /// The request or the command.
        check: HealthCheck,
        /// How long the check may take.
        timeout: Duration,
    },
    /// Send a control request.
    Control {
        /// The request.
        control: ControlRequest,
        /// How long to wait for the result.
        timeout: Duration,
    },
    /// Preview a restart.
    RestartPreview,
    /// Show the client and supervisor versions.
    Version,
}

/// The history filter from the command line.
#[derive(Debug, Clone, PartialEq, Eq, Default, Args)]
pub struct HistoryFilter {
    /// Maximum age of the entries, such as 1h [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub since: Option<Duration>,
    /// Comma-separated list of actions to show [default: all]
    #[arg(long = "action", value_name = "ACTION", value_delimiter = ',', value_parser = action_parser())]
    pub actions: Vec<ChangeAction>,
}

fn action_parser() -> impl TypedValueParser<Value = ChangeAction> {
    PossibleValuesParser::new(ACTIONS).try_map(|name| serde_json::from_value(name.into()))
}

impl HistoryFilter {
    /// Converts the maximum age to an absolute time. `now` is in Unix seconds.
    pub(super) fn resolve(&self, now: u64, output: Output) -> ChangeFilter {
        let since = self.since.map(|since| now.saturating_sub(since.as_secs()));
        let actions = self.actions.clone();
        let omits_routine = output == Output::Table && actions.is_empty();
        ChangeFilter {
            since,
            actions,
            omits_routine,
        }
    }
}

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[allow(
    missing_docs,
    reason = "a doc comment on a variant switches `--help` to clap's long layout"
)]
pub enum Output {
    Table,
    Wide,
    Json,
    Yaml,
}

impl Output {
    /// Returns the layout of a table in this format.
    pub(super) fn width(self) -> Width {
        match self {
            Output::Table => Width::Narrow,
            Output::Wide | Output::Json | Output::Yaml => Width::Wide,
        }
    }
}

const QUERY_STATUS: &str = "0 on success, 2 if the supervisor cannot be queried";
const CONTROL_STATUS: &str =
    "0 on success, 1 on failure or timeout, 2 if the supervisor is unreachable";

/// Returns the text that follows the options in the help. Each example is a description and a command line.
fn help(exit_status: &str, examples: &[(&str, &str)]) -> String {
    let examples: Vec<String> = examples
        .iter()
        .map(|(description, line)| format!("  # {description}\n  {line}"))
        .collect();
    format!(
        "This command connects to the supervisor (the kubesup run process) through its control socket.\n\
         In a cluster, use kubectl exec to run the command in the supervisor's container.\n\n\
         Exit status: {exit_status}.\n\nExamples:\n{}",
        examples.join("\n\n")
    )
}

const STATUS: &str = "\
Without Pods or a workload, this command lists the workloads that use kubesup, with their revision
and state, and prints the next commands for one that needs attention. It reads only the API server.
In a Pod or next to a local supervisor, it instead shows that supervisor, unless you pass -n or -A.

Three states need attention. Failed means that a change did not work, Held that a change waits for
your decision, and Degraded that the workload has another problem. Untracked means that the workload
stores no rollout state, so only its Pods know their revision.

Exit status of the list: 2 if a namespace cannot be read, 1 if a workload needs attention,
otherwise 0.

Exit status for Pods or a supervisor: 0 if ready, 1 if not ready, the latest revision is rejected
or failed, or a bind blocks new Pods, 2 if a supervisor cannot be queried.

Examples:
  # Find the workloads that do not run their ConfigMaps, in all namespaces
  kubesup status -A

  # List the workloads of the namespace shop
  kubesup status -n shop

  # Compare the Pods of one workload, and show their failing readiness checks
  kubesup status -n shop deployment/web

  # In a Pod, show the status of its supervisor
  kubesup status";

#[derive(clap::Subcommand)]
pub(in crate::commands) enum LiveCommand {
    /// List the workloads and find a broken one, or show the status of Pods
    #[command(after_help = STATUS)]
    Status {
        /// List the workloads of all namespaces
        #[arg(short = 'A', long, conflicts_with_all = ["pods", "selector", "service"])]
        all_namespaces: bool,
        /// Print the status again after each change
        #[arg(short, long)]
        watch: bool,
        #[command(flatten)]
        query: QueryFlags,
    },
    /// Show recent changes, the actions that they caused, and the results
    #[command(after_help = help(QUERY_STATUS, &[
        ("Show the restarts of the last hour", "kubesup history --since 1h --action restart"),
        ("Merge the histories of all Pods of a Deployment", "kubesup history deployment/web"),
        ("Include the changes of endpoints that had no effect", "kubesup history -o wide"),
    ]))]
    History {
        /// Stream new entries, for the local supervisor only
        #[arg(short, long)]
        follow: bool,
        #[command(flatten)]
        filter: HistoryFilter,
        #[command(flatten)]
        query: QueryFlags,
    },
    /// Test kubesup or the program, as the command of an exec probe
    #[command(after_help = help("0 if the probe passes, 1 if it fails, 2 if the supervisor cannot be queried", &[
        ("Test whether the program is ready, without using kubesup's port", "kubesup probe /readyz"),
        ("Test whether the program is alive, but pass while kubesup restarts it", "kubesup probe --timeout 2s http://pod-ip:8080/healthz"),
    ]))]
    Probe {
        #[arg(help = "/readyz, /livez, or a liveness check of the program: \
                      http[s]://pod-ip:PORT/PATH, tcp://pod-ip:PORT or exec:COMMAND")]
        check: String,
        /// Timeout for a check of the program [default: 1s]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        timeout: Option<Duration>,
        #[command(flatten)]
        location: SocketLocation,
    },
    /// Restart the program without restarting the container
    #[command(after_help = help(CONTROL_STATUS, &[
        ("Restart the program and wait up to two minutes", "kubesup restart --timeout 2m"),
    ]))]
    Restart {
        /// Show the effect of a restart without restarting the program
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        control: ControlFlags,
    },
    /// Make the program reload its current configuration
    #[command(after_help = help(CONTROL_STATUS, &[
        ("Reload the program even though no file changed", "kubesup reconfigure"),
    ]))]
    Reconfigure(ControlFlags),
    /// Show the versions of this binary and of the running supervisor
    #[command(after_help = help("0, even if no supervisor is running", &[("Show both versions", "kubesup version")]))]
    Version(SocketLocation),
}

/// The flags of the commands that wait for the result of a control request.
#[derive(Args)]
pub(in crate::commands) struct ControlFlags {
    /// Time to wait for the result. The operation continues after a timeout
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    timeout: Duration,
    /// Print the output of a Pod that has a Secret [default: only to a terminal]
    #[arg(long)]
    show_output: bool,
    #[command(flatten)]
    location: SocketLocation,
}

/// The flags of the commands that query either the local supervisor or remote Pods.
#[derive(Args)]
pub(in crate::commands) struct QueryFlags {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "table")]
    output: Output,
    /// Print the output of a Pod that has a Secret [default: only to a terminal]
    #[arg(long)]
    show_output: bool,
    #[command(flatten)]
    location: SocketLocation,
    // The heading applies to all later flags, so flatten `QueryFlags` last.
    #[command(flatten, next_help_heading = REMOTE)]
    remote: RemoteFlags,
    /// HTTP port of kubesup in the Pods [default: the port in the Pod's probes or KUBESUP_LISTEN_HTTP, or 9631]
    #[expect(clippy::doc_markdown, reason = "the comment is help text")]
    #[arg(long)]
    port: Option<u16>,
}

const REMOTE: &str = "Remote Pods (through the API server, instead of the control socket)";

/// The flags that select Pods, as in kubectl.
#[derive(Args)]
pub(in crate::commands) struct RemoteFlags {
    /// Names of the Pods to query, or one workload, such as deployment/web
    #[arg(value_name = "POD|WORKLOAD", num_args = 0.., conflicts_with_all = ["selector", "service", "root", "socket"])]
    pods: Vec<String>,
    /// Label selector for the Pods to query, such as app=demo
    #[arg(short = 'l', long, value_name = "LABELS", conflicts_with_all = ["service", "root", "socket"])]
    selector: Option<String>,
    /// Service that selects the Pods to query
    #[arg(long, conflicts_with_all = ["root", "socket"])]
    service: Option<String>,
    /// Namespace of the Pods or workloads [default: the namespace of the context]
    #[arg(short, long)]
    namespace: Option<String>,
    #[command(flatten)]
    cluster: ClusterFlags,
}

/// The error if a cluster is specified without any Pods.
pub(in crate::commands) const NO_PODS_SELECTED: &str = "no Pods selected: specify Pod names, a workload such as deployment/web, -l LABELS or --service SERVICE";

impl QueryFlags {
    /// Returns the arguments of `status`. Without Pods, a flag that selects a cluster or a namespace selects the overview.
    fn into_status(self, watch: bool, all_namespaces: bool) -> Result<Arguments, Vec<String>> {
        let arguments = Arguments {
            location: self.location,
            remote: None,
            show_output: self.show_output,
            subcommand: Subcommand::Status {
                output: self.output,
                watch,
            },
        };
        let flags = self.remote;
        if flags.selector.is_some() || flags.service.is_some() || !flags.pods.is_empty() {
            let remote = flags.into_target(self.port)?;
            return Ok(Arguments {
                remote,
                ..arguments
            });
        }
        let options = flags.cluster.with_namespace(flags.namespace);
        if self.port.is_some() {
            Err(vec![needs_pods("--port")])
        } else if all_namespaces || options != KubeconfigOptions::default() {
            arguments.into_overview(options, all_namespaces)
        } else {
            Ok(arguments)
        }
    }
}

impl RemoteFlags {
    /// Returns the selected Pods, or `None` for the local supervisor.
    fn into_target(self, port: Option<u16>) -> Result<Option<RemoteTarget>, Vec<String>> {
        let cluster_options = self.cluster.with_namespace(self.namespace);
        let selection = match (self.selector, self.service) {
            (Some(labels), _) => PodSelection::Labels(labels),
            (None, Some(service)) => PodSelection::Service(service),
            (None, None) if !self.pods.is_empty() => named(self.pods)?,
            (None, None) if cluster_options == KubeconfigOptions::default() && port.is_none() => {
                return Ok(None);
            }
            (None, None) => return Err(vec![NO_PODS_SELECTED.to_owned()]),
        };
        Ok(Some(RemoteTarget {
            cluster_options,
            selection,
            port,
        }))
    }
}

/// Parses the positional arguments: Pod names, or one workload.
fn named(names: Vec<String>) -> Result<PodSelection, Vec<String>> {
    let Some(workload) = names.iter().find(|name| name.contains('/')) else {
        return Ok(PodSelection::Pods(names));
    };
    let reference = workload_argument::parse(workload).map_err(|error| vec![error])?;
    if names.len() > 1 {
        return Err(vec![format!(
            "cannot combine {workload} with other names: specify Pod names or one workload"
        )]);
    }
    Ok(PodSelection::Workload(reference))
}

/// Parses the arguments of `kubesup probe`.
fn probe(check: String, timeout: Option<Duration>) -> Result<Subcommand, String> {
    match (probes::PATHS.contains(&check.as_str()), timeout) {
        (true, None) => Ok(Subcommand::Probe(check)),
        (true, Some(_)) => Err(format!(
            "--timeout applies only to a check of the program, not to {check}"
        )),
        (false, _) if check.starts_with('/') => Err(format!(
            "invalid path {check:?}: expected /readyz or /livez; to test the program, use http://pod-ip:PORT/PATH"
        )),
        (false, Some(Duration::ZERO)) => Err("--timeout must be longer than 0s".to_owned()),
        (false, _) => Ok(Subcommand::ProbeProgram {
            check: HealthCheck::parse(&check)?,
            timeout: timeout.unwrap_or(probes::DEFAULT_TIMEOUT),
        }),
    }
}

impl LiveCommand {
    pub(in crate::commands) fn into_arguments(self) -> Result<Arguments, Vec<String>> {
        let show_output = match &self {
            Self::Status { query, .. } | Self::History { query, .. } => query.show_output,
            Self::Restart { control, .. } | Self::Reconfigure(control) => control.show_output,
            Self::Probe { .. } | Self::Version(_) => false,
        };
        let send = |control,
                    ControlFlags {
                        timeout, location, ..
                    }| { (location, Subcommand::Control { control, timeout }) };
        let mut remote = None;
        let (location, subcommand) = match self {
            Self::Status {
                all_namespaces,
                watch,
                query,
            } => return query.into_status(watch, all_namespaces),
            Self::History {
                follow,
                filter,
                query,
            } => {
                remote = query.remote.into_target(query.port)?;
                if follow && remote.is_some() {
                    let error = "-f works only with the local supervisor; run kubectl exec POD -- kubesup history -f";
                    return Err(vec![error.to_owned()]);
                }
                let output = query.output;
                (
                    query.location,
                    Subcommand::History {
                        output,
                        follow,
                        filter,
                    },
                )
            }
            Self::Probe {
                check,
                timeout,
                location,
            } => (
                location,
                probe(check, timeout).map_err(|error| vec![error])?,
            ),
            Self::Restart { dry_run, control } if dry_run => {
                (control.location, Subcommand::RestartPreview)
            }
            Self::Restart { control, .. } => send(ControlRequest::Restart, control),
            Self::Reconfigure(control) => send(ControlRequest::Reconfigure, control),
            Self::Version(location) => (location, Subcommand::Version),
        };
        Ok(Arguments {
            location,
            remote,
            show_output,
            subcommand,
        })
    }
}

pub(in crate::commands) fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|error| format!("{text:?} {error}"))
}
