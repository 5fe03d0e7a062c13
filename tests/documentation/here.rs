//! Runs the documented commands that do not require a cluster, against the demo or in a sample project.

use std::time::Duration;

use serde_json::Value;

use super::place::Place;
use super::rules::{How, Shown, files, known_commands};
use crate::support::kubesup::http_get;
use crate::support::network::in_own_network;
use crate::support::{SOON, wait_for};

/// The timeout for the demo's `init` hook to compile the program.
const COMPILED: Duration = Duration::from_secs(120);

/// Runs all commands of one mode and reports all failures together.
fn each(how: How, mut run: impl FnMut(&str) -> Result<String, String>) {
    let mut failed = Vec::new();
    let mut known = known_commands();
    known.retain(|(_, done)| *done == how);
    for (command, _) in &known {
        if let Err(error) = run(&command.text) {
            failed.push(format!("{}: {}\n{error}", command.place, command.text));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
#[ignore = "needs root and Debian programs: run make test"]
fn demo_starts_and_serves_documented_requests() {
    // The documented ports, 8080 and 9631, require a separate network namespace.
    let test =
        "documentation::here::the_demo_starts_as_it_is_told_and_answers_all_that_it_is_asked";
    in_own_network(test, || {
        let mut known = known_commands();
        known.retain(|(_, how)| *how == How::Serves);
        known.dedup_by(|one, other| one.0.text == other.0.text);
        for (command, _) in known {
            let place = Place::new();
            let mut demo = place.start(&command.text, &[]);
            wait_for(&command.text, COMPILED, || {
                match http_get("127.0.0.1:9631", "/readyz?verbose") {
                    Ok((200, _)) => Ok(()),
                    other => Err(format!("{other:?}\n{}", demo.log())),
                }
            });
            each(How::Asks, |text| place.run(text, &[]));
            a_change_is_told_as_it_is_shown(&place);
            each(How::Beside, |text| {
                // One of the commands restarts the program.
                wait_for("the demo is ready", SOON, || {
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
fn a_change_is_told_as_it_is_shown(place: &Place) {
    let file = place.path("examples/demo/config-map.yaml");
    let text = std::fs::read_to_string(&file).expect("the ConfigMap");
    std::fs::write(&file, text.replace("Hello from", "Edited in")).expect("a file");
    let told = wait_for("the edit is in the history", SOON, || {
        let (_, text) =
            http_get("127.0.0.1:9631", "/v1/history").map_err(|error| error.to_string())?;
        let history: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let newest = history["changes"][0].clone();
        let is_done = newest["decision"] == "reconfigure" && newest["result"]["state"] == "applied";
        if is_done { Ok(newest) } else { Err(text) }
    });
    for block in files(Shown::Change) {
        let shown: Value = serde_json::from_str(&block.text).expect(&block.place);
        same_form(&shown, &told, &block.place);
    }
}

/// Asserts the same keys, key order and value types. `null` matches any value, and an empty array matches any array.
fn same_form(shown: &Value, told: &Value, place: &str) {
    match (shown, told) {
        (Value::Null, _) | (_, Value::Null) => {}
        (Value::Object(shown), Value::Object(told)) => {
            let keys = |object: &serde_json::Map<String, Value>| {
                object.keys().cloned().collect::<Vec<_>>()
            };
            assert_eq!(keys(shown), keys(told), "{place}");
            for (key, value) in shown {
                same_form(value, &told[key], &format!("{place}: {key}"));
            }
        }
        (Value::Array(shown), Value::Array(told)) => {
            if let (Some(shown), Some(told)) = (shown.first(), told.first()) {
                same_form(shown, told, place);
            }
        }
        _ => assert_eq!(
            std::mem::discriminant(shown),
            std::mem::discriminant(told),
            "{place}: {shown} and {told}"
        ),
    }
}

#[test]
#[ignore = "needs bash: run make test"]
fn standalone_commands_succeed_in_sample_project() {
    let place = Place::new();
    each(How::Runs, |text| place.run(text, &[]));
    each(How::Makes, |text| {
        place.run(&text.replacen("make", "make --dry-run", 1), &[])
    });
}
