//! Reproduces mistakes and checks where kubesup reports them.

use std::net::TcpListener;
use std::path::Path;
use std::thread;

use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Map, Value, json};

use crate::support::block_on;
use crate::support::kubesup::{Kubesup, command};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// A user mistake and the expected diagnostic.
pub struct Mistake {
    /// A description of the mistake.
    pub description: &'static str,
    pub scenario: Scenario,
    /// The cause that every report must contain.
    pub cause: &'static str,
    /// The suggested fix that every report must contain.
    pub suggestion: &'static str,
    pub channels: &'static [Channel],
    /// The exit status of kubesup, or `None` if kubesup keeps running.
    pub code: Option<i32>,
}

pub enum Scenario {
    /// Run a supervisor in the Pod `demo-0`.
    InPod(Setup),
    /// Run a command to completion.
    Called(Call),
}

/// The differences from a working Pod. In the command, `{directory}` expands to the package directory.
pub struct Setup {
    /// The Pod's annotations, without the `kubesup.dev/` prefix.
    pub annotations: &'static [(&'static str, &'static str)],
    /// The data of the ConfigMap `demo`.
    pub config_map: &'static [(&'static str, &'static str)],
    /// Files to add to the demo package.
    pub files: &'static [(&'static str, &'static str)],
    pub flags: &'static [(&'static str, &'static str)],
    /// A command to run instead of the package.
    pub command: &'static [&'static str],
}

impl Setup {
    pub const GOOD: Setup = Setup {
        annotations: &[],
        config_map: &[],
        files: &[],
        flags: &[],
        command: &[],
    };
}

/// An invocation of kubesup.
///
/// `{directory}` expands to a directory with manifests and a kubeconfig for an unreachable cluster. `{taken}` expands
/// to an address that is in use.
pub struct Call {
    pub args: &'static [&'static str],
    pub environment: &'static [(&'static str, &'static str)],
    /// Additional fields of the container spec.
    pub manifest: &'static str,
    /// The selector of the Service.
    pub selector: &'static str,
}

impl Call {
    pub const PLAIN: Call = Call {
        args: &[],
        environment: &[],
        manifest: "",
        selector: "{app: demo}",
    };
}

/// A place where users look for diagnostics.
#[derive(Debug, Clone, Copy)]
pub enum Channel {
    /// The supervisor's stderr, or the complete output of a command.
    Log,
    /// A Warning Event on the Pod with this reason.
    Event(&'static str),
    /// Like `Event`, if the cause is in the program's output. The Event hides the cause and has only the suggestion.
    EventHint(&'static str),
    /// A failed check of `/readyz?verbose`.
    Readyz(&'static str),
    /// The termination message that `kubectl describe pod` shows.
    TerminationLog,
}

/// Reproduces all mistakes concurrently, each in a separate namespace or directory, and checks their reports.
pub fn reproduce(mistakes: &'static [Mistake]) {
    thread::scope(|scope| {
        for mistake in mistakes {
            scope.spawn(move || match &mistake.scenario {
                Scenario::InPod(setup) => in_pod(mistake, setup),
                Scenario::Called(call) => run_command(mistake, call),
            });
        }
    });
}

/// The causes and suggestions that quote an argument, each with the text that other Pods can read.
const PUBLIC_TEXTS: [(&str, &str); 4] = [
    (
        "cannot run no-such-program: not found",
        "cannot run <hidden, see the log>: not found",
    ),
    ("unknown flag --gruop", "unknown flag <hidden, see the log>"),
    (
        "missing -- before nginx",
        "missing -- before <hidden, see the log>",
    ),
    (
        "use kubesup run -- nginx -g 'daemon off;'",
        "use kubesup <hidden, see the log>",
    ),
];

impl Channel {
    /// Returns a cause or a suggestion as it appears in this channel.
    fn shows(self, text: &str) -> &str {
        let public = PUBLIC_TEXTS.iter().find(|(private, _)| *private == text);
        match (self, public) {
            (Channel::Log | Channel::Readyz(_), _) | (_, None) => text,
            (_, Some((_, public))) => public,
        }
    }
}

impl Mistake {
    /// Returns whether the text contains both the cause and the suggested fix.
    fn is_reported(&self, place: Channel, text: &str) -> bool {
        text.contains(place.shows(self.cause)) && text.contains(place.shows(self.suggestion))
    }
}

/// Creates a namespace with the permissions that all of these Pods have.
fn namespace() -> Namespace<'static> {
    Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
        json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["demo", "dmeo"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["services"], "resourceNames": ["postgres"], "verbs": ["list", "watch"]}),
    ])
}

fn in_pod(mistake: &Mistake, setup: &Setup) {
    let namespace = namespace();
    let data = setup.config_map.iter();
    let data: Map<String, Value> = data
        .map(|(key, text)| ((*key).to_owned(), json!(text)))
        .collect();
    namespace.config_map("demo", Value::Object(data));
    let annotations = setup.annotations.iter();
    let annotations: Map<String, Value> = annotations
        .map(|(key, text)| (format!("kubesup.dev/{key}"), json!(text)))
        .collect();
    namespace.pod(Value::Object(annotations));
    let package = demo_package();
    for (path, text) in setup.files {
        package.write(path, text);
    }
    let dir = package.path().display().to_string();
    let log = package.path().join("termination-log");
    let mut kubesup = namespace
        .kubesup()
        .flag("--termination-log", &log.display().to_string())
        // After the first failure, the program stays down until a manual restart. The second failure makes kubesup
        // exit.
        .flag("--restart-budget", "2/5m")
        .flag("--service-min-backoff-period", "5m")
        .flag("--service-max-backoff-period", "5m");
    for (name, value) in setup.flags {
        kubesup = kubesup.flag(name, value);
    }
    let args: Vec<String> = setup
        .command
        .iter()
        .map(|arg| arg.replace("{directory}", &dir))
        .collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    kubesup = if args.is_empty() {
        kubesup.package(package.path())
    } else {
        kubesup.command(&args)
    };
    let mut kubesup = kubesup.start();
    for place in mistake.channels {
        wait_report(mistake, *place, &kubesup, &namespace, &log);
    }
    if let Some(code) = mistake.code {
        kubesup.run_subcommand(&["restart"]);
        assert_eq!(kubesup.wait_exit(), code, "{}", mistake.description);
        wait_report(mistake, Channel::TerminationLog, &kubesup, &namespace, &log);
    }
}

fn wait_report(
    mistake: &Mistake,
    place: Channel,
    kubesup: &Kubesup,
    namespace: &Namespace<'_>,
    log: &Path,
) {
    let text = || match place {
        Channel::Log => kubesup.log(),
        Channel::Readyz(_) => kubesup.readyz(),
        Channel::Event(_) | Channel::EventHint(_) => events(namespace),
        Channel::TerminationLog => {
            let text = std::fs::read_to_string(log);
            text.unwrap_or_default().replace('\n', " ")
        }
    };
    let prefix = match place {
        Channel::Log | Channel::TerminationLog => String::new(),
        Channel::Readyz(check) => format!("[-]{check} failed"),
        Channel::Event(reason) | Channel::EventHint(reason) => format!("Warning {reason}: "),
    };
    let (description, cause, suggestion) = (mistake.description, mistake.cause, mistake.suggestion);
    // Other Pods can read these two places, so they omit a cause that is in the program's output.
    let is_public = matches!(place, Channel::EventHint(_) | Channel::TerminationLog);
    let is_hint = |channel: &Channel| matches!(channel, Channel::EventHint(_));
    let omits_cause = is_public && mistake.channels.iter().any(is_hint);
    wait_until(
        &format!("{description}: {place:?} contains {cause:?} and {suggestion:?}"),
        text,
        |text| {
            let mut lines = text.lines().filter(|line| line.starts_with(&prefix));
            if omits_cause {
                lines.any(|line| line.contains(suggestion) && !line.contains(cause))
            } else {
                lines.any(|line| mistake.is_reported(place, line))
            }
        },
    );
}

/// Returns the Pod's Events, one on each line.
fn events(namespace: &Namespace<'_>) -> String {
    let events = block_on(namespace.api::<Event>().list(&ListParams::default())).expect("events");
    let line = |event: Event| {
        let [kind, reason, note] =
            [event.type_, event.reason, event.note].map(Option::unwrap_or_default);
        format!("{kind} {reason}: {note}\n")
    };
    events.items.into_iter().map(line).collect()
}

fn run_command(mistake: &Mistake, call: &Call) {
    let dir = TestDir::new();
    let Call {
        manifest, selector, ..
    } = call;
    dir
        .write(
            "demo.yaml",
            &format!(
                "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: demo}}\nspec:\n  serviceName: demo\n  selector: {{matchLabels: {{app: demo}}}}\n\
                 \x20 template:\n    metadata: {{labels: {{app: demo}}, annotations: {{kubesup.dev/service: demo}}}}\n    spec:\n      containers:\n\
                 \x20       - {{name: demo, image: demo, {manifest}}}\n\
                 ---\napiVersion: v1\nkind: Service\nmetadata: {{name: demo}}\nspec: {{clusterIP: None, selector: {selector}}}\n"
            ),
        )
        .write(
            "kubeconfig",
            "apiVersion: v1\nkind: Config\ncurrent-context: c\nclusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}]\n\
             contexts: [{name: c, context: {cluster: c, user: u}}]\nusers: [{name: u, user: {token: t}}]\n",
        );
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = listener.local_addr().expect("an address").to_string();
    let path = dir.path().display().to_string();
    let filled = |arg: &str| {
        let arg = arg.replace("{directory}", &path);
        arg.replace("{taken}", &taken)
    };
    let args: Vec<String> = call.args.iter().map(|arg| filled(arg)).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let log = dir.path().join("termination-log");
    let log_name = log.display().to_string();
    let environment = call.environment.iter();
    let environment: Vec<(&str, String)> = environment
        .map(|(name, value)| (*name, filled(value)))
        .chain([("KUBESUP_TERMINATION_LOG", log_name)])
        .collect();
    let environment: Vec<(&str, &str)> = environment
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    let outcome = command(&args, &environment);
    let description = mistake.description;
    assert_eq!(outcome.code, mistake.code, "{description}: {outcome:#?}");
    for place in mistake.channels {
        let text = match place {
            Channel::TerminationLog => std::fs::read_to_string(&log).unwrap_or_default(),
            _ => format!("{}{}", outcome.log, outcome.stdout),
        };
        // `kubesup check` prints suggested fixes on separate lines.
        let is_reported = mistake.is_reported(*place, &text);
        assert!(is_reported, "{description}: {place:?}: {text}");
    }
}
