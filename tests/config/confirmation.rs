//! Tests `reconfigure-confirm` with output, and `reconfigure-error`. The recipes test them with real programs.

use serde_json::{Value, json};

use crate::support::files_pod::FilesPod;
use crate::support::kubesup::Kubesup;
use crate::support::wait_until;

/// Loads its file on SIGHUP, or on its own if `WATCHES` is set. Prints the confirmation in two pieces.
const PROGRAM: &str = r#"load() {
    seen=$(cat $DIR/app)
    if [ $seen = typo ]; then echo refused; else printf 'loaded %s: re' $seen; sleep 0.1; echo ady; fi
}
trap load HUP; echo $$ >$DIR/pid; load
while sleep 0.02; do [ -z "$WATCHES" ] || [ $(cat $DIR/app) = $seen ] || load; done"#;

/// Waits until the program has printed the output, and its revision has become the target of a rollback.
fn wait_stable(kubesup: &Kubesup, output: &str) {
    kubesup.wait_printed(output);
    let observe = || (revisions(kubesup), kubesup.log());
    wait_until("the latest revision is stable", observe, |(now, _)| {
        now["applied"]["id"] == now["latest"]["id"] && now["stable"]["id"] == now["latest"]["id"]
    });
}

fn revisions(kubesup: &Kubesup) -> Value {
    let mut status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    status["revisions"].take()
}

fn verify(method: &str) {
    let annotations = json!({
        "kubesup.dev/reconfigure": method,
        "kubesup.dev/reconfigure-confirm": "output:ready",
        "kubesup.dev/reconfigure-timeout": "4s",
        "kubesup.dev/stability-window": "1s",
    });
    let pod = FilesPod::new("first", annotations);
    let kubesup = pod
        .kubesup()
        .env("WATCHES", if method == "none" { "yes" } else { "" })
        .command(&["sh", "-c", PROGRAM])
        .start();
    let first = "loaded first: ready\n";
    wait_stable(&kubesup, first);
    pod.edit("second");
    let second = "loaded second: ready\n";
    wait_stable(&kubesup, &format!("{first}{second}"));
    let applied = revisions(&kubesup)["applied"]["id"].take();

    pod.edit("typo");
    kubesup.wait_readyz(r#"waited 4s for the output in reconfigure-confirm: "ready""#);
    assert_eq!(revisions(&kubesup)["applied"]["id"], applied);

    kubesup.wait_printed(&format!("{first}{second}refused\n{second}"));
    let revisions = revisions(&kubesup);
    assert_eq!(revisions["applied"]["id"], applied);
    assert_eq!(revisions["failed"], revisions["latest"]);
}

#[test]
fn output_confirms_signal() {
    verify("signal:HUP");
}

#[test]
fn output_confirms_command() {
    verify("exec:sh -c 'kill -HUP $(cat $DIR/pid)'");
}

#[test]
fn output_confirms_watching_program() {
    verify("none");
}

/// Announces each reload before it reads its file, as Mosquitto does, and logs the file's first line as a request.
const ANNOUNCING_PROGRAM: &str = r#"load() {
    echo reloading; sleep 0.2; seen=$(cat $DIR/app)
    if [ $seen = typo ]; then echo "error: unknown word $seen" >&2; echo 'error: see above' >&2; else echo "GET /error: $seen"; fi
}
trap load HUP; echo $$ >$DIR/pid; load
while sleep 0.02; do :; done"#;

fn verify_error(mut annotations: Value) {
    if annotations["kubesup.dev/reconfigure-error"].is_null() {
        annotations["kubesup.dev/reconfigure-error"] = json!("^error: ");
    }
    annotations["kubesup.dev/stability-window"] = json!("1s");
    let pod = FilesPod::new("first", annotations);
    let command = ["sh", "-c", ANNOUNCING_PROGRAM];
    let kubesup = pod.kubesup().command(&command).start();
    let first = "reloading\nGET /error: first\n";
    wait_stable(&kubesup, first);
    let pid = kubesup.main_pid();
    pod.edit("second");
    let second = "reloading\nGET /error: second\n";
    wait_stable(&kubesup, &format!("{first}{second}"));
    let applied = revisions(&kubesup)["applied"]["id"].take();

    // `reconfigure-timeout` is longer than this wait.
    pod.edit("typo");
    kubesup.wait_readyz("the program refused the reload: error: unknown word typo");
    kubesup.wait_printed(&format!("{first}{second}reloading\n{second}"));
    let revisions = revisions(&kubesup);
    assert_eq!(revisions["applied"]["id"], applied);
    assert_eq!(revisions["failed"], revisions["latest"]);
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn error_line_fails_reload_after_its_confirmation() {
    verify_error(json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/reconfigure-confirm": "line:^reloading$",
    }));
}

#[test]
fn error_line_fails_reload_command_that_has_succeeded() {
    verify_error(json!({"kubesup.dev/reconfigure": "exec:sh -c 'kill -HUP $(cat $DIR/pid)'"}));
}

#[test]
fn error_line_fails_reload_without_its_confirmation() {
    verify_error(json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/reconfigure-confirm": "line:^GET /",
        "kubesup.dev/reconfigure-timeout": "1h",
    }));
}

#[test]
fn error_line_explains_failed_reload_command() {
    let command = "exec:sh -c 'kill -HUP $(cat $DIR/pid); ! grep -q typo $DIR/app'";
    verify_error(json!({"kubesup.dev/reconfigure": command}));
}

#[test]
fn error_pattern_can_have_prefix_of_confirmation() {
    verify_error(json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/reconfigure-confirm": "line:^reloading$",
        "kubesup.dev/reconfigure-error": "line:^error: ",
    }));
}
