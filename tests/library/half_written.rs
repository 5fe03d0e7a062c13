//! Renders random packages into the same directory, and checks that the directory always contains exactly the files of
//! the latest successful render.

use std::collections::BTreeMap;
use std::path::Path;

use kubesup_os::files::{FileModes, Secrecy, ServiceFiles, export};
use kubesup_render::package::redaction::SecretPaths;
use kubesup_render::package::{Package, Source};
use kubesup_render::template::Limits;
use kubesup_render::template::{self, Strictness};
use kubesup_settings::Hook;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::temp_dir_in;

/// The file that stores the seeds of past failures.
const SEEDS: &str = "tests/library/half_written.seeds";

fn text() -> impl Strategy<Value = String> {
    let part = prop::sample::select(vec![
        "text\n",
        "{{cfg.a}}",
        "{{#each cfg.list}}{{this}},{{/each}}",
        "{{toJson cfg}}",
        "{{> part}}",
        "{{#eachAlive members as |m|}}{{m.id}}\n{{/eachAlive}}",
        "{{toUppercase cfg.a}}",
        "{{nope 1}}",
        "{{#if cfg.a}}",
        "{{/if}}",
        "{{strJoin cfg.list \",\"}}",
        "\\{{",
        "ü",
        "{{required \"it\" cfg.b}}",
    ]);
    prop::collection::vec(part, 0..5).prop_map(|parts| parts.concat())
}

fn context() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        "[a-z\n]{0,8}".prop_map(Value::from),
        any::<i32>().prop_map(Value::from)
    ];
    (leaf.clone(), leaf.clone(), prop::collection::vec(leaf, 0..3), any::<bool>())
        .prop_map(|(a, b, list, alive)| json!({"cfg": {"a": a, "b": b, "list": list}, "members": [{"id": "m", "alive": alive}]}))
}

/// Generates hooks and config files. `d` is a file in some packages and a directory in others, but never both.
fn package() -> impl Strategy<Value = Package> {
    let hook = prop::sample::select(vec![Hook::Run, Hook::Init, Hook::PostStop]);
    let path = prop::sample::select(vec!["a", "b", "part", "d/a", "d/b", "d", "d/e/f"]);
    let hooks = prop::collection::btree_map(hook, text(), 0..3);
    let config = prop::collection::btree_map(path, text(), 0..4);
    (hooks, config).prop_map(|(hooks, mut config)| {
        if config.keys().any(|path| path.starts_with("d/")) {
            config.remove("d");
        }
        let source = |text| Source {
            origin: "it".into(),
            text,
        };
        Package {
            hooks: hooks
                .into_iter()
                .map(|(hook, text)| (hook, source(text)))
                .collect(),
            config: config
                .into_iter()
                .map(|(path, text)| (path.to_owned(), source(text)))
                .collect(),
            ..Package::default()
        }
    })
}

/// Creates a directory in memory if possible. Disk file systems flush a file that replaces another file, which would
/// dominate this test.
fn in_memory() -> TempDir {
    let directory = temp_dir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    directory.expect("a directory")
}

/// Returns all files in `hooks` and `config`, including temporary files.
fn on_disk(root: &Path) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    let mut directories = vec![root.join("hooks"), root.join("config")];
    while let Some(directory) = directories.pop() {
        for entry in directory.read_dir().into_iter().flatten() {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                directories.push(path);
            } else {
                let name = path
                    .strip_prefix(root)
                    .expect("a path under the root")
                    .display()
                    .to_string();
                files.insert(name, std::fs::read_to_string(&path).expect("text"));
            }
        }
    }
    files
}

#[test]
fn directory_holds_latest_of_few_renders() {
    assert_latest_render(50);
}

#[test]
#[ignore = "needs time for 10,400 renders: run make test-exhaustive"]
fn directory_holds_latest_successful_render() {
    assert_latest_render(1_300);
}

/// Renders eight packages for each case.
fn assert_latest_render(cases: u32) {
    let config = ProptestConfig {
        cases,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(SEEDS))),
        ..ProptestConfig::default()
    };
    proptest!(config, |(packages in prop::collection::vec((package(), context()), 8..=8))| {
        let directory = in_memory();
        let mut service = ServiceFiles::open(directory.path().join("svc"), None, kubesup_os::files::Readers::Group).expect("a service directory");
        let mut latest = BTreeMap::new();
        for (package, context) in packages {
            let rendered = template::compile(&package, Strictness::Lenient).and_then(|templates| templates.render(context, &SecretPaths::default(), &Limits::default()));
            if let Ok(rendered) = rendered {
                service.write(&rendered.files, &BTreeMap::new(), Secrecy::Open).expect("the files are written");
                let exported = directory.path().join("export");
                let _ = std::fs::remove_dir_all(&exported);
                let written = export::rendering(&exported, &rendered.files, Secrecy::Open, &FileModes::default()).expect("an export");
                prop_assert_eq!(written.len(), rendered.files.len());
                prop_assert_eq!(on_disk(&exported), rendered.files.clone());
                latest = rendered.files;
            }
            prop_assert_eq!(on_disk(&directory.path().join("svc")), latest.clone());
        }
    });
}
