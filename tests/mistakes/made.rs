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
use crate::support::package::{Folder, demo_package};
use crate::support::wait_until;

/// A user mistake and the expected diagnostic.
pub struct Mistake {
    /// A description of the mistake.
    pub done: &'static str,
    pub how: How,
    /// The cause that every report must contain.
    pub cause: &'static str,
    /// The suggested fix that every report must contain.
    pub remedy: &'static str,
    pub places: &'static [Place],
    /// The exit status of kubesup, or `None` if kubesup keeps running.
    pub code: Option<i32>,
}

pub enum How {
    /// Run a supervisor in the Pod `demo-0`.
    InPod(Setup),
    /// Run a command to completion.
    Called(Call),
}

/// The differences from a working Pod. In the command, `{folder}` expands to the package directory.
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
/// `{folder}` expands to a directory with manifests and a kubeconfig for an unreachable cluster. `{taken}` expands to
/// an address that is in use.
pub struct Call {
    pub words: &'static [&'static str],
    pub environment: &'static [(&'static str, &'static str)],
    /// Additional fields of the container spec.
    pub manifest: &'static str,
    /// The selector of the Service.
    pub selector: &'static str,
}

impl Call {
    pub const PLAIN: Call = Call {
        words: &[],
        environment: &[],
        manifest: "",
        selector: "{app: demo}",
    };
}

/// A place where users look for diagnostics.
#[derive(Debug, Clone, Copy)]
pub enum Place {
    /// The supervisor's stderr, or the complete output of a command.
    Log,
    /// A Warning Event on the Pod with this reason.
    Event(&'static str),
    /// A failed check of `/readyz?verbose`.
    Readyz(&'static str),
    /// The termination message that `kubectl describe pod` shows.
    TerminationLog,
}

/// Reproduces all mistakes concurrently, each in a separate namespace or directory, and checks their reports.
pub fn make(mistakes: &'static [Mistake]) {
    thread::scope(|scope| {
        for mistake in mistakes {
            scope.spawn(move || match &mistake.how {
                How::InPod(setup) => in_pod(mistake, setup),
                How::Called(call) => called(mistake, call),
            });
        }
    });
}

impl Mistake {
    /// Returns whether any line contains both the cause and the suggested fix.
    fn is_told<'a>(&self, mut lines: impl Iterator<Item = &'a str>) -> bool {
        lines.any(|line| line.contains(self.cause) && line.contains(self.remedy))
    }
}

/// Creates a namespace with the permissions that all of these Pods have.
fn namespace() -> Namespace<'static> {
    Namespace::granting(&[
        json!({"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["create", "patch"]}),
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
    let folder = package.path().display().to_string();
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
    let words: Vec<String> = setup
        .command
        .iter()
        .map(|word| word.replace("{folder}", &folder))
        .collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    kubesup = if words.is_empty() {
        kubesup.package(package.path())
    } else {
        kubesup.command(&words)
    };
    let mut kubesup = kubesup.start();
    for place in mistake.places {
        look(mistake, *place, &kubesup, &namespace, &log);
    }
    if let Some(code) = mistake.code {
        kubesup.beside(&["restart"]);
        assert_eq!(kubesup.wait_exit(), code, "{}", mistake.done);
        look(mistake, Place::TerminationLog, &kubesup, &namespace, &log);
    }
}

fn look(mistake: &Mistake, place: Place, kubesup: &Kubesup, namespace: &Namespace<'_>, log: &Path) {
    let text = || match place {
        Place::Log => kubesup.log(),
        Place::Readyz(_) => kubesup.readyz(),
        Place::Event(_) => events(namespace),
        // The first line is the reason, and the remaining lines are program output.
        Place::TerminationLog => {
            let text = std::fs::read_to_string(log);
            text.unwrap_or_default().replace('\n', " ")
        }
    };
    let begin = match place {
        Place::Log | Place::TerminationLog => String::new(),
        Place::Readyz(check) => format!("[-]{check} failed"),
        Place::Event(reason) => format!("Warning {reason}: "),
    };
    let (done, cause, remedy) = (mistake.done, mistake.cause, mistake.remedy);
    wait_until(
        &format!("{done}: {place:?} contains {cause:?} and {remedy:?}"),
        text,
        |text| mistake.is_told(text.lines().filter(|line| line.starts_with(&begin))),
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

fn called(mistake: &Mistake, call: &Call) {
    let folder = Folder::new();
    let Call {
        manifest, selector, ..
    } = call;
    folder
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
    let path = folder.path().display().to_string();
    let filled = |word: &str| {
        let word = word.replace("{folder}", &path);
        word.replace("{taken}", &taken)
    };
    let words: Vec<String> = call.words.iter().map(|word| filled(word)).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let log = folder.path().join("termination-log");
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
    let outcome = command(&words, &environment);
    let done = mistake.done;
    assert_eq!(outcome.code, mistake.code, "{done}: {outcome:#?}");
    for place in mistake.places {
        let text = match place {
            Place::TerminationLog => std::fs::read_to_string(&log).unwrap_or_default(),
            _ => format!("{}{}", outcome.log, outcome.stdout),
        };
        // `kubesup check` prints suggested fixes on separate lines.
        let is_told = text.contains(mistake.cause) && text.contains(mistake.remedy);
        assert!(is_told, "{done}: {place:?}: {text}");
    }
}
