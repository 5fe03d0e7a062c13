//! Tests `restart-if-changed` on one Pod. The recipes test it with real programs.

use serde_json::json;

use crate::support::files_pod::FilesPod;
use crate::support::kubesup::Kubesup;
use crate::support::package::TestDir;
use crate::support::wait_until;

/// Reads `port` only at startup, and exits for the port `bad`.
const PROGRAM: &str = r#"value() { sed -n "s/^ *$1 //p" $DIR/app; }
port=$(value port); [ $port != bad ] || exit 1
load() { echo "serving $(value text) on $port"; }
trap load HUP; load
while sleep 0.02; do :; done"#;

fn start(content: &str, rules: &str) -> (FilesPod, Kubesup) {
    let annotations = json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/reconfigure-confirm": "line:^serving ",
        "kubesup.dev/restart-if-changed": rules,
        "kubesup.dev/stability-window": "1s",
    });
    let pod = FilesPod::new(content, annotations);
    let kubesup = pod.kubesup().command(&["sh", "-c", PROGRAM]).start();
    wait_stable(&kubesup, "serving a on 4711\n");
    (pod, kubesup)
}

/// Waits until the output ends with this line, and the latest revision is stable.
fn wait_stable(kubesup: &Kubesup, line: &str) {
    let observe = || {
        let status: serde_json::Value =
            serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
        (kubesup.output(), status["revisions"].clone())
    };
    wait_until(line, observe, |(output, revisions)| {
        output.ends_with(line) && revisions["stable"]["id"] == revisions["latest"]["id"]
    });
}

#[test]
fn only_listed_setting_restarts_program() {
    let (pod, kubesup) = start("port 4711\ntext a\n", "settings: port");
    let pid = kubesup.main_pid();
    pod.edit("# port 1\ntext b\n  port 4711\n");
    wait_stable(&kubesup, "serving b on 4711\n");
    assert_eq!(kubesup.main_pid(), pid);

    pod.edit("port 4712\ntext b\n");
    wait_stable(&kubesup, "serving b on 4712\n");
    assert_ne!(kubesup.main_pid(), pid);
    let history = kubesup.run_subcommand(&["history"]).stdout;
    let causes = history.matches("a reload cannot apply port in app");
    assert_eq!(causes.count(), 1, "{history}");
    assert!(!kubesup.log().contains("port 4712"), "{}", kubesup.log());
}

#[test]
fn wrong_startup_value_is_rolled_back() {
    let (pod, kubesup) = start("port 4711\ntext a\n", "settings: port");
    pod.edit("port bad\ntext b\n");
    kubesup.wait_readyz("exited with status 1");
    kubesup.wait_printed("serving a on 4711\nserving a on 4711\n");
}

#[test]
fn every_edit_restarts_while_always_rule_matches() {
    let (pod, kubesup) = start("port 4711\ntext a\nlimit 1\n", "always: ^limit ");
    for (content, line, restarts) in [
        ("port 4711\ntext b\nlimit 1\n", "serving b on 4711\n", true),
        ("port 4711\ntext c\n", "serving c on 4711\n", true),
        ("port 4711\ntext d\n", "serving d on 4711\n", false),
    ] {
        let pid = kubesup.main_pid();
        pod.edit(content);
        wait_stable(&kubesup, line);
        assert_eq!(kubesup.main_pid() != pid, restarts, "{content}");
    }
}

#[test]
fn watched_file_restarts_while_always_rule_matches() {
    let volume = TestDir::new();
    volume.write("tls.crt", "1");
    let annotations = json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/restart-if-changed": "always: ^tls ",
        "kubesup.dev/watch": volume.path(),
    });
    let pod = FilesPod::new("port 4711\ntext a\ntls on\n", annotations);
    let kubesup = pod.kubesup().command(&["sh", "-c", PROGRAM]).start();
    kubesup.wait_printed("serving a on 4711\n");
    let pid = kubesup.main_pid();
    volume.write("tls.crt", "2");
    kubesup.wait_printed("serving a on 4711\nserving a on 4711\n");
    assert_ne!(kubesup.main_pid(), pid);
}

#[test]
fn misspelled_file_in_rules_is_reported() {
    let (_pod, kubesup) = start("port 4711\ntext a\n", "files: ap\nsettings: port");
    assert!(
        kubesup.log().contains("did you mean app?"),
        "{}",
        kubesup.log()
    );
}
