//! Owns the one table of what is done with each command and each file that the documentation shows, and why, where that is not to run
//! it. What is in no row fails the test, and so does a row that nothing needs.

use super::blocks::{Block, Command, blocks, commands};

/// What is done with a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// Starts kubesup here, which goes on until it is stopped.
    Serves,
    /// Asks what [`How::Serves`] has started.
    Asks,
    /// Has to be a target of the Makefile; what it does takes minutes, or is this test.
    Makes,
    /// Runs here with the file that the same page shows as `app.yaml`.
    Copied,
    /// Makes an image, for which there is no daemon: what is copied into it has to be there.
    Builds,
    /// Runs to its end, without a cluster.
    Runs,
    /// Runs to its end in a namespace of the API server.
    Cluster,
    /// The same as a dry run: what it makes has no namespace, and other tests would see it.
    ClusterDry,
    /// Goes on until it is stopped: it has to begin.
    Watches,
    /// Takes a kubelet, which `make test-node` has; here the object that it names has to be there.
    Reaches,
    /// `kubectl exec POD -- kubesup …`: here with the Pod's token instead of in its container.
    InPod,
    /// `kubectl exec POD -- kubesup …` that asks the supervisor beside it: here beside what [`How::Serves`] has started.
    Beside,
    /// What an image's container runs: started as the container's first process, with the Pod's token.
    Supervises,
    /// Cannot be run, for this reason.
    Cannot(&'static str),
}

/// Why Pods are not asked from outside.
const FORWARDS: &str = "only a kubelet forwards a port; tests/group.rs has what stands in for one";

/// What a command begins with. The first row that fits counts.
const COMMANDS: &[(&str, How)] = &[
    ("cargo run -- run -f examples/demo", How::Serves),
    ("curl ", How::Asks),
    ("make ", How::Makes),
    ("docker build ", How::Builds),
    ("docker load ", How::Builds),
    ("kubesup render ", How::Runs),
    ("kubesup check -f app.yaml", How::Copied),
    ("kubesup run -f app.yaml", How::Copied),
    ("kubesup run core/redis ", How::Copied),
    ("kubesup check -f ", How::Runs),
    ("kubesup run -- ", How::Supervises),
    ("kubesup rbac ", How::Cluster),
    ("kubesup leader transfer ", How::Cluster),
    ("kubesup status -l ", How::Cannot(FORWARDS)),
    ("kubesup history --service ", How::Cannot(FORWARDS)),
    ("helm install ", How::ClusterDry),
    (
        "kubectl apply -f manifests/role-label/policy.yaml",
        How::ClusterDry,
    ),
    ("kubectl apply -f examples/", How::Cluster),
    ("kubectl apply -f app.yaml", How::Cluster),
    ("kubectl create serviceaccount ", How::Cluster),
    ("kubectl create configmap ", How::Cluster),
    ("kubectl create secret ", How::Cluster),
    ("kubectl annotate configmap ", How::Cluster),
    ("kubectl label configmap ", How::Cluster),
    ("kubectl delete pod ", How::Cluster),
    ("kubectl edit ", How::Cluster),
    ("kubectl get pods -L kubesup.dev/role --watch", How::Watches),
    ("kubectl get ", How::Cluster),
    ("kubectl rollout status ", How::Cluster),
    ("kubectl scale ", How::Cluster),
    ("kubectl exec demo-0 -- kubesup status", How::Beside),
    ("kubectl exec demo-0 -- kubesup history", How::Beside),
    ("kubectl exec demo-0 -- kubesup restart", How::Beside),
    ("kubectl exec demo-0 -- kubesup ", How::InPod),
    ("kubectl exec ", How::Reaches),
    ("kubectl port-forward ", How::Reaches),
    (
        "cargo install --locked --path .",
        How::Cannot("it builds all of it a second time, and installs it"),
    ),
    (
        "cargo test --test replay",
        How::Cannot("they are run with all others"),
    ),
    ("cargo test", How::Cannot("it runs this test")),
    ("kind load ", How::Cannot("it needs kind")),
];

/// What becomes of a block that is no command: its language, and what it begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// A whole object: the API server takes it, and its image has what it runs.
    Manifest,
    /// Annotations of a Pod, with or without their key.
    Annotations,
    /// The metadata of a Service that is bound.
    Exports,
    /// A template, which renders with the Services of the annotations.
    Template,
    /// One entry of `/v1/history`.
    Change,
    /// What kubesup says.
    Message,
    /// What somebody has who comes from elsewhere: nothing of it is kubesup's.
    Before,
}

const FILES: &[(&str, &str, Shown)] = &[
    ("yaml", "apiVersion: ", Shown::Manifest),
    ("yaml", "kubesup.dev/", Shown::Annotations),
    (
        "yaml",
        "metadata:\n  annotations:\n    kubesup.dev/",
        Shown::Annotations,
    ),
    ("yaml", "metadata:\n  name: postgres", Shown::Exports),
    ("handlebars", "{{#if bind.db}}", Shown::Template),
    ("json", "{\n  \"id\": ", Shown::Change),
    ("text", "", Shown::Message),
    ("dockerfile", "", Shown::Before),
    ("bash", "#!/bin/sh\n", Shown::Before),
    ("hcl", "template {", Shown::Before),
];

/// Files that nobody wrote.
const RECORDS: &[(&str, &str)] = &[(
    "docs/services-on-a-node.md",
    "`make test-node` has written it",
)];

fn is_record(file: &str) -> bool {
    RECORDS.iter().any(|(record, _)| *record == file)
}

fn row_of(command: &Command) -> Option<usize> {
    COMMANDS
        .iter()
        .position(|(start, _)| command.text.starts_with(start))
}

/// The commands with what is done with them, in their order.
pub fn known_commands() -> Vec<(Command, How)> {
    let all = commands().into_iter();
    let all = all.filter(|command| !is_record(&command.file));
    let known = all.filter_map(|command| row_of(&command).map(|row| (command, COMMANDS[row].1)));
    known.collect()
}

fn kind_of(block: &Block) -> Option<usize> {
    FILES.iter().position(|(language, start, _)| {
        block.language == *language && block.text.starts_with(start)
    })
}

/// The blocks that are files of this kind.
pub fn files(kind: Shown) -> Vec<Block> {
    let is_kind = |block: &Block| kind_of(block).is_some_and(|row| FILES[row].2 == kind);
    let found: Vec<Block> = blocks().into_iter().filter(is_kind).collect();
    assert!(!found.is_empty(), "there is no {kind:?}");
    found
}

/// What a page shows as `app.yaml`, when it does.
pub fn app(file: &str) -> Option<String> {
    let mut shown = blocks().into_iter().filter(|block| block.file == file);
    let copied = commands()
        .iter()
        .any(|command| command.file == file && command.text.contains("app.yaml"));
    let manifest =
        shown.find(|block| kind_of(block).is_some_and(|row| FILES[row].2 == Shown::Manifest));
    manifest.filter(|_| copied).map(|block| block.text)
}

#[test]
fn every_command_and_every_file_of_the_documentation_has_a_rule_and_every_rule_is_used() {
    let (mut unknown, mut used) = (Vec::new(), Vec::new());
    for command in commands()
        .iter()
        .filter(|command| !is_record(&command.file))
    {
        match row_of(command) {
            Some(row) => used.push(COMMANDS[row].0.to_owned()),
            None => unknown.push(format!("{}: {}", command.place, command.text)),
        }
    }
    for block in blocks().iter().filter(|block| !is_record(&block.file)) {
        match kind_of(block) {
            Some(row) => used.push(format!("{:?}", FILES[row])),
            None if ["sh", "console"].contains(&&*block.language) => {}
            None => unknown.push(format!("{}: a block `{}`", block.place, block.language)),
        }
    }
    assert!(
        unknown.is_empty(),
        "tests/documentation/rules.rs does not say how to try these:\n{}",
        unknown.join("\n")
    );
    let rows = COMMANDS.iter().map(|(start, _)| (*start).to_owned());
    let rows = rows.chain(FILES.iter().map(|row| format!("{row:?}")));
    let idle: Vec<String> = rows.filter(|row| !used.contains(row)).collect();
    assert!(
        idle.is_empty(),
        "rules that nothing needs any more: {idle:#?}"
    );
    for (record, reason) in RECORDS {
        let is_there = blocks().iter().any(|block| block.file == *record);
        assert!(is_there, "{record}, of which {reason}, has no block");
    }
}
