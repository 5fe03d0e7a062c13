//! Runs the documented commands that do not require a cluster, against the demo or in a sample project.

use serde_json::Value;

use super::rules::{BlockKind, Mode, files, known_commands};
use super::workdir::Workdir;
use crate::support::kubesup::http_get;
use crate::support::network::in_own_network;
use crate::support::{SETUP_TIMEOUT, WAIT_TIMEOUT, wait_for};

/// Runs all commands of one mode and reports all failures together.
fn run_all(mode: Mode, mut run: impl FnMut(&str) -> Result<String, String>) {
    let mut failed = Vec::new();
    let mut known = known_commands();
    known.retain(|(_, command_mode)| *command_mode == mode);
    for (command, _) in &known {
        if let Err(error) = run(&command.text) {
            failed.push(format!("{}: {}\n{error}", command.location, command.text));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn demo_starts_and_serves_documented_requests() {
    // The documented ports, 8080 and 9631, require a separate network namespace.
    let test = "docs::local::demo_starts_and_serves_documented_requests";
    in_own_network(test, || {
        let mut known = known_commands();
        known.retain(|(_, mode)| *mode == Mode::StartDemo);
        known.dedup_by(|one, other| one.0.text == other.0.text);
        for (command, _) in known {
            let place = Workdir::new();
            let mut demo = place.start(&command.text, &[]);
            wait_for(&command.text, SETUP_TIMEOUT, || {
                match http_get("127.0.0.1:9631", "/readyz?verbose") {
                    Ok((200, _)) => Ok(()),
                    other => Err(format!("{other:?}\n{}", demo.log())),
                }
            });
            run_all(Mode::QueryDemo, |text| place.run(text, &[]));
            assert_history_matches_docs(&place);
            run_all(Mode::ControlSocket, |text| {
                // One of the commands restarts the program.
                wait_for("the demo is ready", WAIT_TIMEOUT, || {
                    match http_get("127.0.0.1:9631", "/readyz") {
                        Ok((200, _)) => Ok(()),
                        other => Err(format!("{other:?}")),
                    }
                });
                let words = text.strip_prefix("kubectl exec demo-0 -- ");
                place.run(words.expect("demo-0"), &[])
            });
            assert_eq!(demo.interrupt(), Some(0), "{}", demo.log());
        }
    });
}

/// Edits the greeting and asserts that the history entry has the documented structure.
fn assert_history_matches_docs(place: &Workdir) {
    let file = place.path("examples/demo/config-map.yaml");
    let text = std::fs::read_to_string(&file).expect("the ConfigMap");
    std::fs::write(&file, text.replace("Hello from", "Edited in")).expect("a file");
    let actual = wait_for("the edit is in the history", WAIT_TIMEOUT, || {
        let (_, text) =
            http_get("127.0.0.1:9631", "/v1/history").map_err(|error| error.to_string())?;
        let history: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let latest = history["changes"][0].clone();
        let is_done = latest["action"] == "reconfigure" && latest["result"]["state"] == "applied";
        if is_done { Ok(latest) } else { Err(text) }
    });
    for block in files(BlockKind::Change) {
        let documented: Value = serde_json::from_str(&block.text).expect(&block.location);
        assert_same_structure(&documented, &actual, &block.location);
    }
}

/// Asserts the same keys, key order and value types. `null` matches any value, and an empty array matches any array.
fn assert_same_structure(documented: &Value, actual: &Value, place: &str) {
    match (documented, actual) {
        (Value::Null, _) | (_, Value::Null) => {}
        (Value::Object(documented), Value::Object(actual)) => {
            let keys = |object: &serde_json::Map<String, Value>| {
                object.keys().cloned().collect::<Vec<_>>()
            };
            assert_eq!(keys(documented), keys(actual), "{place}");
            for (key, value) in documented {
                assert_same_structure(value, &actual[key], &format!("{place}: {key}"));
            }
        }
        (Value::Array(documented), Value::Array(actual)) => {
            if let (Some(documented), Some(actual)) = (documented.first(), actual.first()) {
                assert_same_structure(documented, actual, place);
            }
        }
        _ => assert_eq!(
            std::mem::discriminant(documented),
            std::mem::discriminant(actual),
            "{place}: {documented} and {actual}"
        ),
    }
}

#[test]
#[ignore = "needs bash: run make test"]
fn standalone_commands_succeed_in_sample_project() {
    let place = Workdir::new();
    run_all(Mode::Local, |text| place.run(text, &[]));
    run_all(Mode::MakeDryRun, |text| {
        place.run(&text.replacen("make", "make --dry-run", 1), &[])
    });
}
