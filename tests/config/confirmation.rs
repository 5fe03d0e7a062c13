//! Tests `reconfigure-confirm: output:TEXT` in a labeled Pod. The recipes test both kinds with real programs.

use serde_json::{Value, json};

use crate::support::injected::InjectedPod;
use crate::support::kubesup::Kubesup;
use crate::support::wait_until;

/// Loads its file on SIGHUP, or on its own if `WATCHES` is set. Prints the confirmation in two pieces.
const PROGRAM: &str = r#"load() {
    seen=$(cat $FILE)
    if [ $seen = typo ]; then echo refused; else printf 'loaded %s: re' $seen; sleep 0.1; echo ady; fi
}
trap load HUP; echo $$ >$PID_FILE; load
while sleep 0.02; do [ -z "$WATCHES" ] || [ $(cat $FILE) = $seen ] || load; done"#;

fn wait_applied(kubesup: &Kubesup, output: &str) {
    kubesup.wait_printed(output);
    let observe = || (revisions(kubesup), kubesup.log());
    wait_until("the latest revision is applied", observe, |(now, _)| {
        now["applied"]["id"] == now["latest"]["id"]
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
    });
    let mut pod = InjectedPod::new(&[("app", b"first")], annotations);
    let kubesup = pod
        .kubesup()
        .env("FILE", &format!("{}/app", pod.mount_path()))
        .env("PID_FILE", &format!("{}/pid", pod.dir.path().display()))
        .env("WATCHES", if method == "none" { "yes" } else { "" })
        .command(&["sh", "-c", PROGRAM])
        .start();
    let first = "loaded first: ready\n";
    wait_applied(&kubesup, first);
    pod.source.update(&[("app", b"second")]);
    wait_applied(&kubesup, &format!("{first}loaded second: ready\n"));
    let applied = revisions(&kubesup)["applied"].take();

    pod.source.update(&[("app", b"typo")]);
    kubesup.wait_readyz(r#"waited 4s for the output in reconfigure-confirm: "ready""#);
    assert_eq!(revisions(&kubesup)["applied"], applied);
    assert!(kubesup.output().contains("ready\nrefused\n"));
}

#[test]
fn output_confirms_signal() {
    verify("signal:HUP");
}

#[test]
fn output_confirms_command() {
    verify("exec:sh -c 'kill -HUP $(cat $PID_FILE)'");
}

#[test]
fn output_confirms_watching_program() {
    verify("none");
}
