//! Tests this version with the history file that each version has left.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::history::{configure, json_of, local, wait_latest_change};
use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::{samples, wait_until};

const SAMPLE: &str = "history.jsonl";
const FILE: &str = "svc/demo/.history";

/// Returns a package whose check rejects the greeting `rejected`, and whose reload fails with `refused`.
fn package() -> TestDir {
    let dir = demo_package();
    dir.write(
        "hooks/check",
        "#!/bin/sh\ntest {{cfg.greeting}} != rejected || { echo invalid greeting; echo in line 1; exit 1; }\n",
    )
    .write(
        "hooks/reconfigure",
        "#!/bin/sh\n! grep refused {{pkg.svc_config_path}}/app.conf\n",
    );
    configure(&dir, "hello");
    dir
}

/// Stops kubesup, and returns its history file.
fn stop(mut kubesup: Kubesup) -> String {
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    fs::read_to_string(kubesup.into_root().path().join(FILE)).expect("a history")
}

fn record(directory: &Path) {
    let dir = package();
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    configure(&dir, "rejected");
    wait_latest_change(&kubesup, "the edit is rejected", |change| {
        change["action"] == "reject"
    });
    configure(&dir, "refused");
    let has_rollback = |history: &Value| {
        let changes = history["changes"].as_array().expect("changes");
        changes.iter().any(|it| it["action"] == "roll_back")
    };
    let history = || json_of(&kubesup, "/v1/history");
    wait_until("the edit is rolled back", history, has_rollback);
    configure(&dir, "fixed");
    wait_latest_change(&kubesup, "the edit is applied", |change| {
        change["changed"].to_string().contains("fixed") && change["result"]["state"] == "applied"
    });
    fs::write(directory.join(SAMPLE), stop(kubesup)).expect("a file");
}

fn entries(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).expect("JSON");
    text.lines().map(parse).collect()
}

/// Returns whether `actual` has every field of `expected` with the same value.
fn contains(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(key, it)| contains(&actual[key], it))
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(a, b)| contains(a, b))
        }
        _ => actual == expected,
    }
}

#[test]
fn next_container_keeps_every_history_entry_in_samples() {
    for directory in samples::of_all_versions("history", record) {
        let sample = fs::read_to_string(directory.join(SAMPLE)).expect("a sample");
        let dir = package();
        let mut first = local(&dir).start();
        first.wait_ready();
        first.kill_all();
        let root = first.into_root();
        fs::write(root.path().join(FILE), &sample).expect("a file");
        let kubesup = local(&dir).root(root).start();
        kubesup.wait_ready();

        let (stored, loaded) = (entries(&sample), entries(&stop(kubesup)));
        assert!(
            stored
                .iter()
                .any(|it| !it["result"]["check_output"].is_null())
        );
        for mut expected in stored {
            expected["previous_container"] = json!(true);
            let result = &mut expected["result"];
            if result["state"] == "pending" {
                result["state"] = json!("superseded");
            }
            if let Some(line @ Value::String(_)) = result.get_mut("check_output") {
                *line = json!([line.take()]);
            }
            assert!(
                loaded.iter().any(|it| contains(it, &expected)),
                "{}: cannot find {expected:#} in {loaded:#?}",
                directory.display()
            );
        }
    }
}
