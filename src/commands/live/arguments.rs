//! Owns the flags of the commands that ask a supervisor which runs: `status`, `history`, `health`, `logs`, `restart`, `reconfigure`,
//! `signal` and `version`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

use crate::account::changes::{DECISIONS, Wanted};
use crate::commands::rbac;
use kubesup_cluster::outside::{Given, Meant};
use kubesup_common::Hook;
use kubesup_common::settings::duration;
use kubesup_common::signal;
use kubesup_lifecycle::order::Order;

/// Such a command as it was called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// Who is asked.
    pub location: SocketLocation,
    /// Others than the one beside it.
    pub remote: Option<RemoteTarget>,
    /// What.
    pub subcommand: Subcommand,
}

/// Where the supervisor is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SocketLocation {
    /// `--root`: where its rendered files go.
    pub root: Option<PathBuf>,
    /// `--socket`: one of several in a root.
    pub socket: Option<PathBuf>,
}

/// Pods that are asked from outside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteTarget {
    /// The cluster.
    pub given: Given,
    /// Which of its Pods.
    pub meant: Meant,
    /// `--port`: where they listen.
    pub port: Option<u16>,
}

/// What it is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subcommand {
    /// How it does.
    Status {
        /// How that is shown.
        output: Output,
        /// Again and again.
        watch: bool,
    },
    /// What happened.
    History {
        /// How that is shown.
        output: Output,
        /// And what happens from now on.
        follow: bool,
        /// Which of it.
        filter: HistoryFilter,
    },
    /// How the program does.
    Health,
    /// What the program has printed, or a hook.
    Logs {
        /// And what comes after it.
        follow: bool,
        /// Which hook.
        hook: Option<String>,
    },
    /// The configuration in force, in this form.
    Config(&'static str),
    /// To do this.
    Order {
        /// What.
        order: Order,
        /// How long to wait for what comes of it.
        longest: Duration,
    },
    /// What a restart would do.
    Restart,
    /// Which version it is.
    Version,
}

/// Which changes are asked for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryFilter {
    /// Nothing older than this.
    pub since: Option<Duration>,
    /// Only what asked for one of these.
    pub decisions: Vec<String>,
}

impl HistoryFilter {
    /// The same as of now, in unix seconds.
    pub(super) fn wanted(&self, now: u64) -> Wanted {
        let since = self.since.map(|since| now.saturating_sub(since.as_secs()));
        let decisions = self.decisions.clone();
        Wanted { since, decisions }
    }
}

/// How a result is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// For people.
    Table,
    /// The same with all there is.
    Wide,
    /// As the supervisor says it.
    Json,
    /// The same in YAML.
    Yaml,
}

/// What is said of all of them.
const WHERE: &str = "It asks the supervisor beside it, as in kubectl exec POD -- kubesup …, by the socket in its root.";

/// The subcommands for clap.
pub(in crate::commands) fn commands() -> [Command; 8] {
    let command = |name: &'static str, about: &'static str, end: &str| {
        Command::new(name)
            .about(about)
            .args(at())
            .after_help(format!("{WHERE}\n{end}"))
    };
    let acts = "Ends with 0 when it is done, 1 when it is not, 2 when nobody can be asked.";
    let shows = "Ends with 0, or with 2 when nobody can be asked.";
    [
        command(
            "status",
            "Says how the service does, and what stands in its way",
            "Ends with 0 when it is ready, 1 when it is not, 2 when nobody can be asked.",
        )
        .args(outside())
        .arg(output())
        .arg(switch("watch", 'w', "Again whenever it changes")),
        command("history", "Says what happened, what it asked for, and what came of it", shows)
            .args(outside())
            .arg(output())
            .arg(switch("follow", 'f', "And what happens from now on"))
            .arg(
                Arg::new("since")
                    .long("since")
                    .value_name("TIME")
                    .value_parser(time)
                    .help("Nothing older than this, such as 1h"),
            )
            .arg(
                Arg::new("decision")
                    .long("decision")
                    .value_name("WHAT")
                    .value_delimiter(',')
                    .action(ArgAction::Append)
                    .value_parser(DECISIONS)
                    .help("Only what asked for this"),
            ),
        command(
            "health",
            "Says how the program does",
            "Ends with 0 for OK and WARNING, 1 for CRITICAL and UNKNOWN, 2 when nobody can be asked.",
        )
        .arg(
            Arg::new("run")
                .long("run")
                .action(ArgAction::SetTrue)
                .help("Runs the health check now; it does not count as one of those in a row"),
        )
        .arg(longest()),
        command("logs", "Prints the last output of the program, or of a hook", shows)
            .arg(switch("follow", 'f', "And what comes after it"))
            .arg(
                Arg::new("hook")
                    .long("hook")
                    .value_name("NAME")
                    .value_parser(PossibleValuesParser::new(Hook::beside_the_program()))
                    .help("That of a hook, such as health-check"),
            ),
        command("restart", "Stops the program and starts it again, in place", acts)
            .arg(
                Arg::new("dry-run")
                    .long("dry-run")
                    .action(ArgAction::SetTrue)
                    .help("Only says what it would do"),
            )
            .arg(longest()),
        command("reconfigure", "Has the program take over its configuration once more", acts)
            .arg(longest()),
        command("signal", "Sends the program a signal, as it is", acts).arg(
            Arg::new("signal")
                .value_name("SIGNAL")
                .required(true)
                .value_parser(|text: &str| {
                    signal::number(text).ok_or_else(|| format!("{text} is no signal; USR1 is one"))
                })
                .help("Its name or number, such as USR1"),
        ),
        command("version", "Says which version this is, and which one runs here", "Ends with 0."),
    ]
}

fn switch(name: &'static str, short: char, help: &'static str) -> Arg {
    let arg = Arg::new(name).long(name).short(short);
    arg.action(ArgAction::SetTrue).help(help)
}

pub(in crate::commands) fn output() -> Arg {
    Arg::new("output-format")
        .long("output")
        .short('o')
        .value_name("FORMAT")
        .value_parser(["table", "wide", "json", "yaml"])
        .default_value("table")
        .help("How it is printed")
}

fn longest() -> Arg {
    Arg::new("timeout")
        .long("timeout")
        .value_name("TIME")
        .default_value("60s")
        .value_parser(time)
        .help("How long to wait for what comes of it; it goes on after that")
}

fn time(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|error| format!("{text:?} {error}"))
}

/// Which Pods, as kubectl takes them.
fn outside() -> [Arg; 7] {
    let flag = |name: &'static str, value: &'static str, help: &'static str| {
        let arg = Arg::new(name).long(name).value_name(value).help(help);
        arg.help_heading(FROM_OUTSIDE)
    };
    let [context, kubeconfig] = rbac::arguments::from_outside();
    [
        Arg::new("pods")
            .value_name("POD")
            .num_args(0..)
            .help("These Pods")
            .help_heading(FROM_OUTSIDE)
            .conflicts_with_all(["selector", "service", "root", "socket"]),
        flag(
            "selector",
            "LABELS",
            "The Pods with these labels, such as app=demo",
        )
        .short('l')
        .conflicts_with_all(["service", "root", "socket"]),
        flag("service", "SERVICE", "The Pods of this Service")
            .conflicts_with_all(["root", "socket"]),
        flag(
            "namespace",
            "NAMESPACE",
            "Their namespace; else the context's",
        )
        .short('n'),
        context.help_heading(FROM_OUTSIDE),
        kubeconfig.help_heading(FROM_OUTSIDE),
        flag(
            "port",
            "PORT",
            "Where kubesup listens; else where the Pod's probes ask it, else 9631",
        )
        .value_parser(value_parser!(u16)),
    ]
}

const FROM_OUTSIDE: &str = "From outside, several at once";

/// The Pods that are meant; `None`: the supervisor beside it.
fn outside_of(matches: &ArgMatches) -> Result<Option<RemoteTarget>, Vec<String>> {
    let text = |name: &str| matches.get_one::<String>(name).cloned();
    let pods: Vec<String> = matches
        .get_many::<String>("pods")
        .into_iter()
        .flatten()
        .cloned()
        .collect();
    let given = Given {
        kubeconfig: matches.get_one("kubeconfig").cloned(),
        context: text("context"),
        namespace: text("namespace"),
    };
    let port = matches.get_one::<u16>("port").copied();
    let meant = match (text("selector"), text("service")) {
        (Some(labels), _) => Meant::Labels(labels),
        (None, Some(service)) => Meant::Service(service),
        (None, None) if !pods.is_empty() => Meant::Pods(pods),
        (None, None) if given == Given::default() && port.is_none() => return Ok(None),
        (None, None) => return Err(vec![WHICH.to_owned()]),
    };
    Ok(Some(RemoteTarget { given, meant, port }))
}

/// A cluster alone is none.
pub(in crate::commands) const WHICH: &str =
    "which Pods? name them, or choose them with -l LABELS or --service SERVICE";

/// Which supervisor.
fn at() -> [Arg; 2] {
    let path = |name: &'static str, value: &'static str| {
        let arg = Arg::new(name).long(name).value_name(value);
        arg.value_parser(value_parser!(PathBuf))
    };
    [
        path("root", "DIR")
            .help("The --root of kubesup run; else KUBESUP_ROOT, else where a supervisor is found"),
        path("socket", "FILE")
            .help("Its socket, where several have one root")
            .conflicts_with("root"),
    ]
}

/// The arguments of one of them; `None` for another command.
pub(in crate::commands) fn of(
    name: &str,
    matches: &ArgMatches,
) -> Result<Option<Arguments>, Vec<String>> {
    let flag = |name: &str| matches.get_flag(name);
    let time = |name: &str| matches.get_one::<Duration>(name).copied();
    let order = |order: Order| Subcommand::Order {
        order,
        longest: time("timeout").unwrap_or_default(),
    };
    let subcommand = match name {
        "status" => Subcommand::Status {
            output: shown(matches),
            watch: flag("watch"),
        },
        "history" => Subcommand::History {
            output: shown(matches),
            follow: flag("follow"),
            filter: HistoryFilter {
                since: time("since"),
                decisions: matches
                    .get_many::<String>("decision")
                    .into_iter()
                    .flatten()
                    .cloned()
                    .collect(),
            },
        },
        "health" if flag("run") => order(Order::HealthCheck),
        "health" => Subcommand::Health,
        "logs" => Subcommand::Logs {
            follow: flag("follow"),
            hook: matches.get_one("hook").cloned(),
        },
        "restart" if flag("dry-run") => Subcommand::Restart,
        "restart" => order(Order::Restart),
        "reconfigure" => order(Order::Reconfigure),
        "signal" => Subcommand::Order {
            order: Order::Signal(matches.get_one("signal").copied().unwrap_or_default()),
            longest: Duration::from_secs(10),
        },
        "version" => Subcommand::Version,
        _ => return Ok(None),
    };
    let remote = match &subcommand {
        Subcommand::Status { .. } | Subcommand::History { .. } => outside_of(matches)?,
        _ => None,
    };
    if let (Some(_), Subcommand::History { follow: true, .. }) = (&remote, &subcommand) {
        let follow = "-f follows the supervisor beside it: kubectl exec POD -- kubesup history -f";
        return Err(vec![follow.to_owned()]);
    }
    Ok(Some(Arguments {
        location: SocketLocation {
            root: matches.get_one("root").cloned(),
            socket: matches.get_one("socket").cloned(),
        },
        remote,
        subcommand,
    }))
}

pub(in crate::commands) fn shown(matches: &ArgMatches) -> Output {
    match matches
        .get_one::<String>("output-format")
        .map(String::as_str)
    {
        Some("wide") => Output::Wide,
        Some("json") => Output::Json,
        Some("yaml") => Output::Yaml,
        _ => Output::Table,
    }
}
