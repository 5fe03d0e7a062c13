//! Defines the flags of `status`, `history`, `health`, `logs`, `restart`, `reconfigure`, `signal` and `version`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};

use crate::account::changes::{DECISIONS, Wanted};
use crate::commands::run::ClusterFlags;
use kubesup_cluster::outside::{Given, Meant};
use kubesup_common::Hook;
use kubesup_common::settings::duration;
use kubesup_common::signal;
use kubesup_lifecycle::order::Order;

/// The arguments of a command for a running supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The location of the local supervisor.
    pub location: SocketLocation,
    /// The remote Pods to query instead of the local supervisor.
    pub remote: Option<RemoteTarget>,
    /// The subcommand.
    pub subcommand: Subcommand,
}

/// The location of the control socket.
#[derive(Debug, Clone, PartialEq, Eq, Default, Args)]
pub struct SocketLocation {
    /// `--root`: the supervisor's root directory.
    #[arg(long, value_name = "DIR")]
    #[arg(help = "The --root of kubesup run; else KUBESUP_ROOT, else where a supervisor is found")]
    pub root: Option<PathBuf>,
    /// Its socket, where several have one root
    #[arg(long, value_name = "FILE", conflicts_with = "root")]
    pub socket: Option<PathBuf>,
}

/// The Pods to query through the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteTarget {
    /// The options that select the cluster.
    pub given: Given,
    /// The selected Pods.
    pub meant: Meant,
    /// `--port`: kubesup's HTTP port in the Pods.
    pub port: Option<u16>,
}

/// A command for a running supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subcommand {
    /// Show the service status.
    Status {
        /// The output format.
        output: Output,
        /// Whether to print the status again after each change.
        watch: bool,
    },
    /// Show the history.
    History {
        /// The output format.
        output: Output,
        /// Whether to stream new entries.
        follow: bool,
        /// The entries to include.
        filter: HistoryFilter,
    },
    /// Show the program's health.
    Health,
    /// Show the output of the program or a hook.
    Logs {
        /// Whether to stream new output.
        follow: bool,
        /// The hook, or `None` for the program.
        hook: Option<String>,
    },
    /// Show the current configuration in this format.
    Config(&'static str),
    /// Send a control request.
    Order {
        /// The request.
        order: Order,
        /// How long to wait for the result.
        longest: Duration,
    },
    /// Preview a restart.
    Restart,
    /// Show the client and supervisor versions.
    Version,
}

/// The history filter from the command line.
#[derive(Debug, Clone, PartialEq, Eq, Default, Args)]
pub struct HistoryFilter {
    /// Nothing older than this, such as 1h
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub since: Option<Duration>,
    /// Only what asked for this
    #[arg(long = "decision", value_name = "WHAT", value_delimiter = ',', value_parser = DECISIONS)]
    pub decisions: Vec<String>,
}

impl HistoryFilter {
    /// Converts the maximum age to an absolute time. `now` is in Unix seconds.
    pub(super) fn wanted(&self, now: u64) -> Wanted {
        let since = self.since.map(|since| now.saturating_sub(since.as_secs()));
        let decisions = self.decisions.clone();
        Wanted { since, decisions }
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

const SHOWS: &str = "Ends with 0, or with 2 when nobody can be asked.";
const ACTS: &str = "Ends with 0 when it is done, 1 when it is not, 2 when nobody can be asked.";

/// Returns the text that follows the options in the help.
fn help(exit_status: &str) -> String {
    format!(
        "It asks the supervisor beside it, as in kubectl exec POD -- kubesup …, by the socket in its root.\n{exit_status}"
    )
}

#[derive(clap::Subcommand)]
pub(in crate::commands) enum LiveCommand {
    /// Says how the service does, and what stands in its way
    #[command(after_help = help("Ends with 0 when it is ready, 1 when it is not, 2 when nobody can be asked."))]
    Status {
        /// Again whenever it changes
        #[arg(short, long)]
        watch: bool,
        #[command(flatten)]
        query: QueryFlags,
    },
    /// Says what happened, what it asked for, and what came of it
    #[command(after_help = help(SHOWS))]
    History {
        /// And what happens from now on
        #[arg(short, long)]
        follow: bool,
        #[command(flatten)]
        filter: HistoryFilter,
        #[command(flatten)]
        query: QueryFlags,
    },
    /// Says how the program does
    #[command(after_help = help("Ends with 0 for OK and WARNING, 1 for CRITICAL and UNKNOWN, 2 when nobody can be asked."))]
    Health {
        /// Runs the health check now; it does not count as one of those in a row
        #[arg(long)]
        run: bool,
        #[command(flatten)]
        control: ControlFlags,
    },
    /// Prints the last output of the program, or of a hook
    #[command(after_help = help(SHOWS))]
    Logs {
        /// And what comes after it
        #[arg(short, long)]
        follow: bool,
        /// That of a hook, such as health-check
        #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(Hook::beside_the_program()))]
        hook: Option<String>,
        #[command(flatten)]
        location: SocketLocation,
    },
    /// Stops the program and starts it again, in place
    #[command(after_help = help(ACTS))]
    Restart {
        /// Only says what it would do
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        control: ControlFlags,
    },
    /// Has the program take over its configuration once more
    #[command(after_help = help(ACTS))]
    Reconfigure(ControlFlags),
    /// Sends the program a signal, as it is
    #[command(after_help = help(ACTS))]
    Signal {
        /// Its name or number, such as USR1
        #[arg(value_parser = parse_signal)]
        signal: i32,
        #[command(flatten)]
        location: SocketLocation,
    },
    /// Says which version this is, and which one runs here
    #[command(after_help = help("Ends with 0."))]
    Version(SocketLocation),
}

/// The flags of the commands that wait for the result of a control request.
#[derive(Args)]
pub(in crate::commands) struct ControlFlags {
    /// How long to wait for what comes of it; it goes on after that
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    location: SocketLocation,
}

/// The flags of the commands that query either the local supervisor or remote Pods.
#[derive(Args)]
pub(in crate::commands) struct QueryFlags {
    /// How it is printed
    #[arg(short, long, value_name = "FORMAT", default_value = "table")]
    output: Output,
    #[command(flatten)]
    location: SocketLocation,
    // The heading applies to all later flags, so flatten `QueryFlags` last.
    #[command(flatten, next_help_heading = "From outside, several at once")]
    remote: RemoteFlags,
}

/// The flags that select Pods, as in kubectl.
#[derive(Args)]
struct RemoteFlags {
    /// These Pods
    #[arg(value_name = "POD", num_args = 0.., conflicts_with_all = ["selector", "service", "root", "socket"])]
    pods: Vec<String>,
    /// The Pods with these labels, such as app=demo
    #[arg(short = 'l', long, value_name = "LABELS", conflicts_with_all = ["service", "root", "socket"])]
    selector: Option<String>,
    /// The Pods of this Service
    #[arg(long, conflicts_with_all = ["root", "socket"])]
    service: Option<String>,
    /// Their namespace; else the context's
    #[arg(short, long)]
    namespace: Option<String>,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Where kubesup listens; else where the Pod's probes ask it, else 9631
    #[arg(long)]
    port: Option<u16>,
}

/// The error if a cluster is specified without any Pods.
pub(in crate::commands) const WHICH: &str =
    "which Pods? name them, or choose them with -l LABELS or --service SERVICE";

impl RemoteFlags {
    /// Returns the selected Pods, or `None` for the local supervisor.
    fn into_target(self) -> Result<Option<RemoteTarget>, Vec<String>> {
        let (given, port) = (self.cluster.with_namespace(self.namespace), self.port);
        let meant = match (self.selector, self.service) {
            (Some(labels), _) => Meant::Labels(labels),
            (None, Some(service)) => Meant::Service(service),
            (None, None) if !self.pods.is_empty() => Meant::Pods(self.pods),
            (None, None) if given == Given::default() && port.is_none() => return Ok(None),
            (None, None) => return Err(vec![WHICH.to_owned()]),
        };
        Ok(Some(RemoteTarget { given, meant, port }))
    }
}

impl LiveCommand {
    pub(in crate::commands) fn into_arguments(self) -> Result<Arguments, Vec<String>> {
        let request = |order, longest| Subcommand::Order { order, longest };
        let send = |order, flags: ControlFlags| (flags.location, request(order, flags.timeout));
        let mut remote = None;
        let (location, subcommand) = match self {
            Self::Status { watch, query } => {
                remote = query.remote.into_target()?;
                let output = query.output;
                (query.location, Subcommand::Status { output, watch })
            }
            Self::History {
                follow,
                filter,
                query,
            } => {
                remote = query.remote.into_target()?;
                if follow && remote.is_some() {
                    let error = "-f follows the supervisor beside it: kubectl exec POD -- kubesup history -f";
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
            Self::Health { run, control } if run => send(Order::HealthCheck, control),
            Self::Health { control, .. } => (control.location, Subcommand::Health),
            Self::Logs {
                follow,
                hook,
                location,
            } => (location, Subcommand::Logs { follow, hook }),
            Self::Restart { dry_run, control } if dry_run => {
                (control.location, Subcommand::Restart)
            }
            Self::Restart { control, .. } => send(Order::Restart, control),
            Self::Reconfigure(control) => send(Order::Reconfigure, control),
            Self::Signal { signal, location } => {
                let timeout = Duration::from_secs(10);
                (location, request(Order::Signal(signal), timeout))
            }
            Self::Version(location) => (location, Subcommand::Version),
        };
        Ok(Arguments {
            location,
            remote,
            subcommand,
        })
    }
}

pub(in crate::commands) fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|error| format!("{text:?} {error}"))
}

fn parse_signal(text: &str) -> Result<i32, String> {
    signal::number(text).ok_or_else(|| format!("{text} is no signal; USR1 is one"))
}
