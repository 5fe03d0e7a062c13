//! Defines how each command and file in the documentation is tested, or why it cannot be tested.
//!
//! The test fails if a command or file has no rule, or if a rule is unused.

use super::blocks::{Block, Command, blocks, commands};

/// How a command is tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// Starts kubesup locally and keeps it running.
    Serves,
    /// Queries the locally running demo.
    Asks,
    /// Runs as `make --dry-run`, because the real target takes minutes or runs this test.
    Makes,
    /// Runs locally with the `app.yaml` from the same page.
    Copied,
    /// Simulates an image build and checks that the copied files exist.
    Builds,
    /// Runs to completion without a cluster.
    Runs,
    /// Runs to completion in a namespace of the API server.
    Cluster,
    /// Runs as a server-side dry run, because other tests would see the cluster-scoped objects.
    ClusterDry,
    /// Runs until a timeout and must print output.
    Watches,
    /// Checks only that the target exists, because the command requires a kubelet (see `make test-node`).
    Reaches,
    /// Runs `kubectl exec POD -- kubesup …` locally with the Pod's token.
    InPod,
    /// Runs `kubectl exec POD -- kubesup …` against the control socket of the locally running demo.
    Beside,
    /// Runs as the entrypoint of a container, with the Pod's token.
    Supervises,
    /// Is skipped for the given reason.
    Cannot(&'static str),
}

/// The reason for skipping commands that query Pods from outside the cluster.
const FORWARDS: &str = "port forwarding requires a kubelet; the group tests use a mock";

/// The command prefixes and their modes. The first matching row applies.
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
        How::Cannot("rebuilds and installs kubesup"),
    ),
    (
        "cargo test --test replay",
        How::Cannot("runs as part of the test suite"),
    ),
    ("cargo test", How::Cannot("runs this test")),
    ("kind load ", How::Cannot("requires kind")),
];

/// The kind of a code block that is not a command, identified by its language and prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// A complete object. The API server must accept it, and its image must contain its program.
    Manifest,
    /// Pod annotations, with or without the enclosing `metadata` key.
    Annotations,
    /// The metadata of a bound Service.
    Exports,
    /// A template that must render with the Services from the annotations.
    Template,
    /// An entry of `/v1/history`.
    Change,
    /// Output of kubesup.
    Message,
    /// A file for another tool, shown in a migration guide. It is not tested.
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

/// Generated files, which are not tested.
const RECORDS: &[(&str, &str)] = &[(
    "docs/services-on-a-node.md",
    "generated by `make test-node`",
)];

fn is_record(file: &str) -> bool {
    RECORDS.iter().any(|(record, _)| *record == file)
}

fn row_of(command: &Command) -> Option<usize> {
    COMMANDS
        .iter()
        .position(|(start, _)| command.text.starts_with(start))
}

/// Returns the commands that match a rule, with their modes, in document order.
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

/// Returns the blocks of this kind.
pub fn files(kind: Shown) -> Vec<Block> {
    let is_kind = |block: &Block| kind_of(block).is_some_and(|row| FILES[row].2 == kind);
    let found: Vec<Block> = blocks().into_iter().filter(is_kind).collect();
    assert!(!found.is_empty(), "no block of kind {kind:?}");
    found
}

/// Returns the manifest that a page uses as `app.yaml`, if any.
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
fn rules_cover_all_snippets_and_are_all_used() {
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
            None => unknown.push(format!("{}: a `{}` block", block.place, block.language)),
        }
    }
    assert!(
        unknown.is_empty(),
        "add a documentation test rule for each of these:\n{}",
        unknown.join("\n")
    );
    let rows = COMMANDS.iter().map(|(start, _)| (*start).to_owned());
    let rows = rows.chain(FILES.iter().map(|row| format!("{row:?}")));
    let idle: Vec<String> = rows.filter(|row| !used.contains(row)).collect();
    assert!(
        idle.is_empty(),
        "unused rules: {idle:#?}"
    );
    for (record, reason) in RECORDS {
        let is_there = blocks().iter().any(|block| block.file == *record);
        assert!(is_there, "{record} ({reason}) has no code block");
    }
}
