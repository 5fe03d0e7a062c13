//! Defines how each command and file in the documentation is tested, or why it cannot be tested.
//!
//! The test fails if a command or file has no rule, or if a rule is unused.

use super::blocks::{Block, Command, blocks, commands};

/// How a command is tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Starts kubesup locally and keeps it running.
    StartDemo,
    /// Queries the locally running demo.
    QueryDemo,
    /// Runs as `make --dry-run`, because the real target takes minutes or runs this test.
    MakeDryRun,
    /// Runs locally with the `app.yaml` from the same page.
    WithAppManifest,
    /// Simulates an image build and checks that the copied files exist.
    BuildImage,
    /// Runs to completion without a cluster.
    Local,
    /// Runs to completion in a namespace of the API server.
    Cluster,
    /// Runs as a server-side dry run, because other tests would see the cluster-scoped objects.
    ClusterDry,
    /// Runs until a timeout and must print output.
    Watch,
    /// Checks only that the target exists, because the command requires a kubelet (see `make test-node`).
    TargetExists,
    /// Runs `kubectl exec POD -- kubesup …` locally with the Pod's token.
    InPod,
    /// Runs `kubectl exec POD -- kubesup …` against the control socket of the locally running demo.
    ControlSocket,
    /// Is skipped for the given reason.
    Skip(&'static str),
}

/// The reason for skipping commands that query Pods from outside the cluster.
const NEEDS_PORT_FORWARD: &str = "port forwarding requires a kubelet; the group tests use a mock";

/// The reason for skipping the commands that install a release.
const NEEDS_RELEASE: &str = "requires a release build; `make test-node` runs the command";

/// The reason for skipping the commands of the README and those that use its project or `examples/chart`.
const NEEDS_NODE: &str =
    "requires a kubelet; `make test-node PART=short` runs the command from its page";

/// The reason for skipping the commands of the guide for node agents.
const NEEDS_NODES: &str = "requires three nodes; `make test-node` runs the command from its page";

/// The reason for skipping the commands that change the password of the Redis example.
const NEEDS_REDIS: &str = "requires a kubelet; `make compare PART=failover` runs the command";

/// The reason for skipping the commands of the guide for recipes.
const NEEDS_RECIPE: &str =
    "requires the guide's recipe; `tests/cli/init/own_recipe.rs` runs the command";

/// The command prefixes and their modes. The first matching row applies.
const COMMANDS: &[(&str, Mode)] = &[
    ("cargo run -- run -f examples/demo", Mode::StartDemo),
    ("curl ", Mode::QueryDemo),
    ("make ", Mode::MakeDryRun),
    ("docker build ", Mode::BuildImage),
    ("docker load ", Mode::BuildImage),
    (
        "kubesup init app ",
        Mode::Skip("`tests/cli/init/recipe.rs` runs the command"),
    ),
    ("kubesup recipes ./", Mode::Skip(NEEDS_RECIPE)),
    ("kubesup init my-app ", Mode::Skip(NEEDS_RECIPE)),
    ("kubesup render -k web ", Mode::Skip(NEEDS_NODE)),
    ("kubesup render ", Mode::Local),
    ("kubesup check -f app.yaml", Mode::WithAppManifest),
    ("kubesup run core/redis ", Mode::WithAppManifest),
    ("kubesup check -f ", Mode::Local),
    ("echo '", Mode::Skip(NEEDS_NODE)),
    ("printf '", Mode::Skip(NEEDS_NODE)),
    ("cp web/", Mode::Skip(NEEDS_NODE)),
    ("mv default.conf", Mode::Skip(NEEDS_NODE)),
    ("mkdir ", Mode::Skip(NEEDS_NODE)),
    ("sed s/Hello/", Mode::Skip(NEEDS_NODE)),
    ("kubectl run trial ", Mode::Skip(NEEDS_NODE)),
    ("kubectl wait pod/trial ", Mode::Skip(NEEDS_NODE)),
    ("kubectl exec trial ", Mode::Skip(NEEDS_NODE)),
    ("kubectl logs trial", Mode::Skip(NEEDS_NODE)),
    ("kubectl delete pod trial", Mode::Skip(NEEDS_NODE)),
    ("kubectl delete -k web", Mode::Skip(NEEDS_NODE)),
    ("kubectl exec -it deployment/web ", Mode::Skip(NEEDS_NODE)),
    ("kubesup status deployment/web", Mode::Skip(NEEDS_NODE)),
    ("kubesup history deployment/web", Mode::Skip(NEEDS_NODE)),
    ("kubesup rbac -k prod ", Mode::Skip(NEEDS_NODE)),
    ("kubesup init web ", Mode::Skip(NEEDS_NODE)),
    ("kubesup adopt ", Mode::Skip(NEEDS_NODE)),
    ("git ", Mode::Skip(NEEDS_NODE)),
    ("kubectl apply -f web-kubesup.yaml", Mode::Skip(NEEDS_NODE)),
    ("kubesup check --strict -k ", Mode::Skip(NEEDS_NODE)),
    ("kubesup rbac -k web ", Mode::Skip(NEEDS_NODE)),
    ("kubectl apply -k ", Mode::Skip(NEEDS_NODE)),
    ("kubectl exec deployment/web ", Mode::Skip(NEEDS_NODE)),
    ("kubectl rollout undo ", Mode::Skip(NEEDS_NODE)),
    (
        "kubectl port-forward deployment/web ",
        Mode::Skip(NEEDS_NODE),
    ),
    ("kubesup leader show --service web", Mode::Skip(NEEDS_NODE)),
    ("kubesup init dns ", Mode::Skip(NEEDS_NODES)),
    ("kubesup status daemonset/dns", Mode::Skip(NEEDS_NODES)),
    (
        "kubesup rollout status daemonset/dns ",
        Mode::Skip(NEEDS_NODES),
    ),
    ("kubectl delete pods --selector ", Mode::Skip(NEEDS_NODES)),
    ("kubectl delete node ", Mode::Skip(NEEDS_NODES)),
    ("touch ", Mode::Skip(NEEDS_NODE)),
    ("kubesup init worker ", Mode::Skip(NEEDS_NODE)),
    ("kubesup rbac -k worker ", Mode::Skip(NEEDS_NODE)),
    (
        "kubesup leader show --service worker",
        Mode::Skip(NEEDS_NODE),
    ),
    ("kubectl create secret tls web-", Mode::Skip(NEEDS_NODE)),
    ("kubectl autoscale ", Mode::Skip(NEEDS_NODE)),
    ("kubectl apply edit-last-applied ", Mode::Skip(NEEDS_NODE)),
    ("kubectl apply -f rbac.yaml", Mode::Skip(NEEDS_NODE)),
    ("kubectl delete -f rbac.yaml", Mode::Skip(NEEDS_NODE)),
    (
        "kubectl rollout status deployment/web",
        Mode::Skip(NEEDS_NODE),
    ),
    ("helm template web ", Mode::Skip(NEEDS_NODE)),
    ("helm install web examples/", Mode::Skip(NEEDS_NODE)),
    ("helm upgrade web ", Mode::Skip(NEEDS_NODE)),
    (
        "kubectl delete \"$(kubectl get pods ",
        Mode::Skip(NEEDS_NODE),
    ),
    (
        "kubesup rollout status deployment/web",
        Mode::Skip(NEEDS_NODE),
    ),
    (
        "kubesup rollout history deployment/web",
        Mode::Skip(NEEDS_NODE),
    ),
    (
        "kubesup rollout undo deployment/web",
        Mode::Skip(NEEDS_NODE),
    ),
    ("kubesup diff -k web", Mode::Skip(NEEDS_NODE)),
    ("kubesup rbac ", Mode::Cluster),
    ("kubesup leader transfer ", Mode::Cluster),
    (
        "kubesup rollout status deployment/haproxy ",
        Mode::Skip("requires the example's Pods; `make test-node` runs the command"),
    ),
    ("kubesup rollout ", Mode::Cluster),
    ("kubesup status demo-0", Mode::Skip(NEEDS_PORT_FORWARD)),
    ("kubesup status -l ", Mode::Skip(NEEDS_PORT_FORWARD)),
    ("kubesup history --service ", Mode::Skip(NEEDS_PORT_FORWARD)),
    ("kubesup status", Mode::Skip(NEEDS_NODE)),
    (
        "kubectl apply -f manifests/components/role-label/policy.yaml",
        Mode::ClusterDry,
    ),
    ("kubectl apply -f examples/", Mode::Cluster),
    ("store_passwords", Mode::Skip(NEEDS_REDIS)),
    ("roll_out_passwords", Mode::Skip(NEEDS_REDIS)),
    ("for pod in ", Mode::Skip(NEEDS_REDIS)),
    ("kubectl patch configmap ", Mode::Skip(NEEDS_NODE)),
    ("kubectl apply -f app.yaml", Mode::Cluster),
    ("kubectl create configmap ", Mode::Cluster),
    ("kubectl create secret ", Mode::Cluster),
    ("kubectl delete pod ", Mode::Cluster),
    ("kubectl edit ", Mode::Cluster),
    ("kubectl get pods -L kubesup.dev/role --watch", Mode::Watch),
    ("kubectl get ", Mode::Cluster),
    ("kubectl rollout status ", Mode::Cluster),
    ("kubectl scale ", Mode::Cluster),
    (
        "kubectl wait statefulset/etcd ",
        Mode::Skip("requires the example's Pods; `make test-node` runs the command"),
    ),
    ("kubectl exec demo-0 -- kubesup status", Mode::ControlSocket),
    (
        "kubectl exec demo-0 -- kubesup history",
        Mode::ControlSocket,
    ),
    (
        "kubectl exec demo-0 -- kubesup restart",
        Mode::ControlSocket,
    ),
    ("kubectl exec demo-0 -- kubesup ", Mode::InPod),
    ("kubectl exec ", Mode::TargetExists),
    ("kubectl port-forward ", Mode::TargetExists),
    (
        "cargo install --locked --path .",
        Mode::Skip("rebuilds and installs kubesup"),
    ),
    (
        "cargo test --test replay",
        Mode::Skip("runs as part of the test suite"),
    ),
    ("cargo test", Mode::Skip("runs this test")),
    ("docker tag ", Mode::Skip("requires Docker")),
    ("docker push ", Mode::Skip("requires a registry")),
    ("kind load ", Mode::Skip("requires kind")),
    (
        "skopeo copy ",
        Mode::Skip("runs in make rehearse PART=publish"),
    ),
    ("cosign ", Mode::Skip("runs in make rehearse PART=publish")),
    (
        "sha256sum ",
        Mode::Skip("runs in make rehearse PART=publish"),
    ),
    (
        "kubectl krew ",
        Mode::Skip("runs in make rehearse PART=publish"),
    ),
    ("tar -xf target/artifacts/", Mode::Skip(NEEDS_RELEASE)),
    ("install -D ", Mode::Skip(NEEDS_RELEASE)),
    ("ln -s kubesup ", Mode::Skip(NEEDS_RELEASE)),
];

/// The kind of a code block that is not a command, identified by its language and prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockKind {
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
    /// Output after a failed edit, which a test in `tests/rollout` compares with the real output.
    RolloutFailure,
    /// A recipe file, from which `tests/cli/init/own_recipe.rs` creates a project.
    Recipe,
    /// The lines that a recipe requires in the program's file, which the `recipes` module or a node test uses.
    RecipeLines,
    /// Lines of a file in `examples/demo`.
    DemoExcerpt,
    /// A part of the `/services` response, which `tests/node/readme.sh` compares with the real response.
    Services,
    /// A part of a project, which `tests/node/readme.sh` or `tests/node/agent.sh` deploys.
    Project,
    /// The reason for a longer window, whose text the unit tests of `rollout/window.rs` assert.
    Window,
    /// A part of a recipe or of a container. Only the feature is tested, not the block.
    Fragment,
    /// A file for another tool. It is not tested.
    OtherTool,
}

const FILES: &[(&str, &str, BlockKind)] = &[
    ("yaml", "apiVersion: ", BlockKind::Manifest),
    ("yaml", "files:", BlockKind::Recipe),
    ("conf", "", BlockKind::RecipeLines),
    ("yaml", "kubesup.dev/", BlockKind::Annotations),
    ("yaml", "metadata:\n  name: postgres", BlockKind::Exports),
    ("handlebars", "add_header Database ", BlockKind::Template),
    ("handlebars", "upstream web {", BlockKind::Template),
    ("handlebars", "{{#if svc.leader}}", BlockKind::Template),
    ("handlebars", "{{#eachAlive bind.", BlockKind::Template),
    ("handlebars", "greeting = ", BlockKind::DemoExcerpt),
    (
        "handlebars",
        "#!/bin/sh\nexec demo ",
        BlockKind::DemoExcerpt,
    ),
    ("yaml", "kind: ConfigMap", BlockKind::DemoExcerpt),
    ("json", "[{\"service_group\": ", BlockKind::Services),
    ("json", "{\n  \"id\": ", BlockKind::Change),
    ("text", "[demo-1] ", BlockKind::RolloutFailure),
    ("text", "POD     READY  ", BlockKind::RolloutFailure),
    (
        "text",
        "If an image and a live file ",
        BlockKind::RolloutFailure,
    ),
    ("text", "window    ", BlockKind::Window),
    ("text", "", BlockKind::Message),
    ("yaml", "adoption:", BlockKind::Fragment),
    ("yaml", "livenessProbe:", BlockKind::Fragment),
    ("yaml", "resources:", BlockKind::Project),
    ("yaml", "env:", BlockKind::Project),
    ("yaml", "containers:", BlockKind::Project),
    ("yaml", "images:", BlockKind::Project),
    ("yaml", "configMapGenerator:", BlockKind::Project),
    ("nginx", "server {", BlockKind::Project),
    ("diff", "-", BlockKind::Project),
    ("yaml", "serviceAccountName:", BlockKind::Project),
    ("handlebars", "server {", BlockKind::Template),
    ("yaml", "secretGenerator:", BlockKind::Project),
    ("yaml", "patches:", BlockKind::Project),
    ("yaml", "---\napiVersion: v1", BlockKind::Project),
    ("handlebars", "{{#if svc.me.leader}}", BlockKind::Project),
    (
        "handlebars",
        "#!/bin/sh\n{{#if svc.me.leader}}",
        BlockKind::Project,
    ),
    ("handlebars", "#!/bin/sh\nsed ", BlockKind::Project),
    ("handlebars", "#!/bin/sh\nsh -n ", BlockKind::Project),
    ("yaml", "generatorOptions:", BlockKind::Project),
    ("yaml", "- name: web-templates", BlockKind::Project),
    ("yaml", "extraInitContainers:", BlockKind::OtherTool),
    ("yaml", "entryPoints:", BlockKind::OtherTool),
    ("yaml", "replacements:", BlockKind::OtherTool),
    ("yaml", "resource.customizations.", BlockKind::OtherTool),
    ("dockerfile", "", BlockKind::OtherTool),
];

/// Generated files, which are not tested.
const GENERATED: &[(&str, &str)] = &[(
    "docs/sample-services-response.md",
    "generated by `make test-node`",
)];

fn is_generated(file: &str) -> bool {
    GENERATED.iter().any(|(generated, _)| *generated == file)
}

fn row_of(command: &Command) -> Option<usize> {
    COMMANDS
        .iter()
        .position(|(start, _)| command.text.starts_with(start))
}

/// Returns the commands that match a rule, with their modes, in document order.
pub fn known_commands() -> Vec<(Command, Mode)> {
    let all = commands().into_iter();
    let all = all.filter(|command| !is_generated(&command.file));
    let known = all.filter_map(|command| row_of(&command).map(|row| (command, COMMANDS[row].1)));
    known.collect()
}

fn kind_of(block: &Block) -> Option<usize> {
    FILES.iter().position(|(language, start, _)| {
        block.language == *language && block.text.starts_with(start)
    })
}

/// Returns the blocks of this kind.
pub fn files(kind: BlockKind) -> Vec<Block> {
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
        shown.find(|block| kind_of(block).is_some_and(|row| FILES[row].2 == BlockKind::Manifest));
    manifest.filter(|_| copied).map(|block| block.text)
}

#[test]
fn rules_cover_all_snippets_and_are_all_used() {
    let (mut unknown, mut used) = (Vec::new(), Vec::new());
    for command in commands()
        .iter()
        .filter(|command| !is_generated(&command.file))
    {
        match row_of(command) {
            Some(row) => used.push(COMMANDS[row].0.to_owned()),
            None => unknown.push(format!("{}: {}", command.location, command.text)),
        }
    }
    for block in blocks().iter().filter(|block| !is_generated(&block.file)) {
        match kind_of(block) {
            Some(row) => used.push(format!("{:?}", FILES[row])),
            None if ["sh", "console"].contains(&&*block.language) => {}
            None => unknown.push(format!("{}: a `{}` block", block.location, block.language)),
        }
    }
    assert!(
        unknown.is_empty(),
        "add a documentation test rule for each of these:\n{}",
        unknown.join("\n")
    );
    let rows = COMMANDS.iter().map(|(start, _)| (*start).to_owned());
    let rows = rows.chain(FILES.iter().map(|row| format!("{row:?}")));
    let unused: Vec<String> = rows.filter(|row| !used.contains(row)).collect();
    assert!(unused.is_empty(), "unused rules: {unused:#?}");
    for (generated, reason) in GENERATED {
        let has_block = blocks().iter().any(|block| block.file == *generated);
        assert!(has_block, "{generated} ({reason}) has no code block");
    }
}
