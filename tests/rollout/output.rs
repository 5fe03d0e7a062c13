//! Tests how the commands, the API, Events, metrics and the web page describe a rollout.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::assert_outcome;
use super::group::{ALL_VERBS, Group, run};
use crate::support::api_server::{ApiServer, User};
use crate::support::browser::Browser;
use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::kubesup::command;
use crate::support::namespace::Namespace;
use crate::support::{repository, wait_for, wait_until};

const PAGE: &str = include_str!("../../docs/reference/commands.md");

const LIVE_FILE_ADVICE: &str =
    "If an image and a live file depend on each other, apply and revert them together.";

/// Checks that the output fits in 100 columns, and returns it as one line.
fn unwrapped(output: &str) -> String {
    assert!(output.lines().all(|line| line.len() <= 100), "{output}");
    words(output)
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Group {
    /// Returns an API server that can forward the ports of the first two Pods.
    pub fn forwarding_server(&self) -> PortForwardServer {
        let pods = [(0, "demo-0"), (1, "demo-1")].into_iter();
        let pods = pods.filter(|(number, _)| self.pods.contains_key(number));
        let pods = pods.map(|(number, name)| ForwardedPod {
            name,
            phase: "Running",
            address: Some(self.kubesup(number).address().to_owned()),
        });
        PortForwardServer::in_front_of(self.namespace.client(), pods.collect())
    }

    /// Waits until all outputs of `demo-0` and of the group show the last edit in this state.
    fn expect_state_everywhere(&mut self, state: &str) {
        let id = self.latest.clone();
        self.until(
            "the API shows the revision",
            |group| group.status(0)["revisions"].take(),
            |revisions| revisions[state]["id"] == id && revisions["latest"]["id"] == id,
        );
        let series = format!("kubesup_revision_info{{state=\"{state}\",revision=\"{id}\"}} 1");
        self.until(
            &series,
            |group| group.kubesup(0).get("/metrics").1,
            |metrics| metrics.contains(&series),
        );
        self.until(
            "kubesup status shows the revision",
            |group| group.kubesup(0).run_subcommand(&["status"]).stdout,
            |status| {
                status
                    .lines()
                    .any(|line| line.contains(state) && line.contains(&id))
            },
        );
        self.until(
            "kubesup history shows the revision",
            |group| group.kubesup(0).run_subcommand(&["history"]).stdout,
            |history| history.contains(&id),
        );
        self.expect_status(&format!("\nlatest    {id}\n"));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn one_edit_has_one_id_in_all_outputs() {
    let mut group = Group::new(1);
    assert!(group.kubesup(0).readyz().contains("[+]rollout ok"));
    group.edit("new");
    let good = group.latest.clone();
    let success = format!("revision {good} successfully rolled out\n");
    assert_outcome(&group.wait("3m"), 0, &success);
    group.expect_state_everywhere("stable");
    group.expect_status(&format!("\nstable    {good}\n"));

    group.edit("unhealthy");
    let bad = group.latest.clone();
    group.settle("Failed", "new");
    group.expect_state_everywhere("failed");
    group.expect_status(&format!("\nfailed    {bad}\n"));
    let rollout = group.status(0)["rollout"].take();
    let member = json!({"pod": "demo-0", "revision": good, "state": "stable", "activity": null, "available": true});
    assert_eq!(rollout["members"], json!([member]));
    assert_eq!([&rollout["revision"], &rollout["latest"]], [&good, &bad]);
    let kubesup = group.kubesup(0);
    kubesup.wait_readyz(&format!(
        "[-]rollout failed (informational): the rollout of revision {bad}"
    ));
    assert_eq!(kubesup.get("/readyz").0, 200);
    let metrics = kubesup.get("/metrics").1;
    assert!(metrics.contains("kubesup_rollout_phase{phase=\"Failed\"} 1"));

    let expected = [
        format!("demo-0 RolloutComplete: revision {good} is stable"),
        format!("demo-0 RolloutFailed: revision {bad} failed on Pod demo-0: "),
        format!("demo-0 RolloutStarted: started the rollout of revision {good}"),
        format!("demo-0 RolloutStarted: started the rollout of revision {bad}"),
    ];
    group.until("each change has one Event", Group::events, |events| {
        let count = |prefix: &str| events.iter().filter(|it| it.starts_with(prefix)).count();
        count("demo-0 Rollout") == 4 && expected.iter().all(|it| count(it) == 1)
    });

    // A Secret only adds a suffix, so a search for the edit's ID still finds the Pod's revision.
    let secret = json!({"metadata": {"name": "tls"}, "stringData": {"tls.crt": "renewed"}});
    group.namespace.put::<Secret>(secret);
    group.until(
        "the ID has a suffix",
        |group| group.status(0)["revisions"]["stable"]["id"].take(),
        |id| {
            id.as_str()
                .is_some_and(|id| id.starts_with(&format!("{good}-")))
        },
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failure_starts_with_program_error_only_for_permitted_caller() {
    let mut group = Group::new(2);
    let server = group.forwarding_server();
    for (edit, reason, error) in [
        (
            "refused",
            "the check hook exited with status 1",
            "private output",
        ),
        (
            "crashing",
            "the program exited with status 1",
            "cannot bind the port",
        ),
        (
            "unhealthy",
            "failed its health check",
            "cannot reach the database",
        ),
    ] {
        group.edit(edit);
        group.settle("Failed", "old");
        let state = group.state();
        let pod = state["stage"]["failed"]["pod"].as_str().expect("a Pod");
        let arguments = ["rollout", "status", "deployment/demo", "--wait"];
        // The command omits the error if the Pod responds too slowly.
        let outcome = wait_until(
            error,
            || group.run_with(&server.kubeconfig(), &arguments),
            |outcome| outcome.log.contains(error),
        );
        assert_eq!(outcome.code, Some(1), "{outcome:?}");
        let lines: Vec<&str> = outcome.log.lines().collect();
        let lead =
            format!("The edit to ConfigMap demo-config failed on {pod} and was rolled back.");
        assert!(lines[1] == lead && lines[2].contains(reason), "{outcome:?}");
        assert!(
            lines[0].starts_with(&format!("[{pod}] ")) && lines[0].contains(error),
            "{outcome:?}"
        );
        let (latest, namespace) = (&group.latest, &group.namespace.name);
        let workload = format!("-n {namespace} deployment/demo");
        assert_eq!(
            lines[3..],
            [
                "Changed: a.toml (greeting) in ConfigMap demo-config.",
                "All 2 Pods run the previous configuration, and new Pods start with it.",
                "Fix or revert the ConfigMap.",
                &format!("See the edit: kubesup rollout history {workload} --revision {latest}"),
                &format!("Undo it: kubesup rollout undo {workload}"),
                &format!("Retry it, if the cause was temporary: kubesup rollout retry {workload}"),
            ]
        );
        assert!(!outcome.log.contains("<hidden"), "{outcome:?}");
        let canary = group.kubesup(u8::from(pod == "demo-1"));
        wait_until(
            "kubesup status shows the cause once",
            || {
                let table = group.run_with(&server.kubeconfig(), &["status", "demo-0", "demo-1"]);
                [table.stdout, canary.run_subcommand(&["status"]).stdout].map(|it| unwrapped(&it))
            },
            |texts| {
                texts
                    .iter()
                    .all(|it| it.matches(reason).count() == 1 && it.matches(error).count() == 1)
            },
        );
        if reason.contains("check hook") {
            let documented = "nginx: [emerg] unknown directive \"sever\"";
            let message = lines
                .join("\n")
                .replace(&workload, "deployment/demo")
                .replace(latest, "9c2e51d07b6f")
                .replace(pod, "demo-1")
                .replace(error, documented);
            assert!(PAGE.contains(&message), "commands.md lacks:\n{message}");
            let stable = state["stable"].as_str().expect("an ID");
            let arguments = ["status", "demo-0", "demo-1"];
            wait_until(
                "commands.md shows the status",
                || {
                    let status = group.run_with(&server.kubeconfig(), &arguments).stdout;
                    unwrapped(&status)
                        .replace(stable, "381afbd44e3d")
                        .replace(&group.latest, "9c2e51d07b6f")
                        .replace(&format!("Pod {pod}"), "Pod demo-1")
                        .replace(error, documented)
                },
                |status| words(PAGE).contains(&format!("```text {status} ```")),
            );
        }

        // A member cannot forward ports.
        let outcome = group.command(&["status"]);
        assert_outcome(&outcome, 1, &format!("run kubectl logs {pod}."));
        let event = format!("RolloutFailed: revision {}", group.latest);
        group.until(&event, Group::events, |events| {
            events.iter().any(|it| it.contains(&event))
        });
        let public = format!("{outcome:?} {state} {:?}", group.events());
        assert!(!public.contains(error), "{public}");
        assert!(!state.to_string().contains("<hidden"), "{state}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pipeline_gets_no_output_of_pod_with_secret() {
    const OUTPUT: &str = "cannot bind the port";
    // The annotations of each member name a Secret.
    let mut group = Group::new(1);
    let server = group.forwarding_server();
    group.edit("crashing");
    group.settle("Failed", "old");
    let kubeconfig = server.kubeconfig().display().to_string();
    for subcommand in [
        &["rollout", "status", "--wait"][..],
        &["rollout", "status", "--wait", "-ojson"],
        &["rollout", "status", "-ojson"],
        &["status"],
        &["history"],
    ] {
        let arguments = [
            subcommand,
            &["deployment/demo", "-n", &group.namespace.name],
        ]
        .concat();
        let print = |flags: &[&str]| {
            let outcome = command(
                &[&arguments, flags].concat(),
                &[("KUBECONFIG", &kubeconfig)],
            );
            words(&(outcome.stdout + &outcome.log))
        };
        wait_until(
            OUTPUT,
            || print(&["--show-output"]),
            |it| it.contains(OUTPUT),
        );
        let is_hidden = |text: &String| {
            assert!(!text.contains(OUTPUT), "{text}");
            text.contains("to see it, run kubectl logs demo-0, or pass --show-output")
        };
        wait_until("the command names the log", || print(&[]), is_hidden);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn workload_selects_running_group_and_wrong_name_lists_groups() {
    let mut group = Group::new(2);
    let server = group.forwarding_server();
    let id = group.latest.clone();
    for command in [&["status"][..], &["history"], &["rollout", "status"]] {
        let arguments = [command, &["deployment/demo"]].concat();
        group.until(
            "the command shows each Pod and the revision",
            |group| group.run_with(&server.kubeconfig(), &arguments),
            |it| {
                it.code == Some(0)
                    && ["demo-0", "demo-1", &id]
                        .iter()
                        .all(|text| it.stdout.contains(text))
            },
        );
        let arguments = [command, &["deployment/typo"]].concat();
        let admin = group.namespace.server.kubeconfig(User::Admin);
        let namespace = &group.namespace.name;
        let error = format!(
            "cannot find Deployment {namespace}/typo; the groups in namespace {namespace} are deployment/demo"
        );
        assert_outcome(&group.run_with(&admin, &arguments), 2, &error);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_succeeds_only_for_new_config_map_name_with_available_pods() {
    let mut group = Group::new(1);
    // Kustomize gives an edited ConfigMap another name.
    group.annotations["kubesup.dev/config"] = json!("demo-config-2");
    group.edit("new");
    group.deploy(1);
    assert_outcome(&group.wait("4s"), 1, "did not finish within 4s");
    group.expect_status("waiting for the workload's rolling update");
    group.expect_start(1, "new");
    assert_eq!(group.journal(0), ["old"]);
    group.remove(0);
    group.finish_update();
    let success = format!("revision {} successfully rolled out", group.latest);
    assert_outcome(&group.wait("3m"), 0, &success);

    group.fail(&["*"]);
    group.expect_status("waiting for demo-1 to become available");
    assert_outcome(&group.wait("4s"), 1, "did not finish within 4s");
    group.fail(&[]);
    assert_outcome(&group.wait("3m"), 0, &success);
}

/// Starts a rolling update of one Pod, whose replacement `demo-1` has this file in its package.
fn release(file: &str, text: &str) -> Group {
    let mut group = Group::new(1);
    group.package.write(file, text);
    group.annotations["kubesup.dev/rollout-timeout"] = json!("1s");
    group.annotations["kubesup.dev/restart-budget"] = json!("unlimited");
    group.deploy(1);
    // The controller has not observed the new template.
    assert_outcome(&group.wait("4s"), 1, "did not finish within 4s");
    group.create_pod(1);
    group.report_updated(1);
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_release_shows_error_of_new_pod() {
    for (file, text, error) in [
        ("config/typo", "{{toJsn 1}}", "unknown helper toJsn"),
        (
            "hooks/run",
            "#!/bin/sh\necho unknown directive\necho exiting\nexit 1\n",
            "unknown directive",
        ),
        (
            "hooks/health-check",
            "#!/bin/sh\necho no database\nexit 2\n",
            "no database",
        ),
    ] {
        let mut group = release(file, text);
        let server = group.forwarding_server();
        let arguments = ["rollout", "status", "deployment/demo"];
        group.until(
            error,
            |group| group.run_with(&server.kubeconfig(), &arguments),
            |outcome| outcome.stdout.contains(error),
        );
        let arguments = [&arguments[..], &["--wait", "--timeout=2m"]].concat();
        let outcome = group.run_with(&server.kubeconfig(), &arguments);
        assert_outcome(&outcome, 1, "update of deployment/demo failed on demo-1.");
        assert!(outcome.log.contains(error), "{outcome:?}");
        assert!(!outcome.log.contains(LIVE_FILE_ADVICE), "{outcome:?}");
    }
}

/// Returns a group of one Pod with the live file `site.conf`. Its check rejects a file that contains `typo`.
fn group_with_live_file() -> Group {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/files"] = json!("demo-config-2");
    group.annotations["kubesup.dev/rollout-timeout"] = json!("10s");
    group.annotations["kubesup.dev/restart-budget"] = json!("unlimited");
    let check = "#!/bin/sh\n! grep typo {{pkg.svc_files_path}}/site.conf && test {{cfg.greeting}} != refused\n";
    group.package.write("hooks/check", check);
    group
        .namespace
        .config_map("demo-config-2", json!({"site.conf": "old"}));
    group.add(0);
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_failed_release_of_live_file_mentions_image() {
    let mut group = group_with_live_file();
    group.edit("refused");
    let outcome = group.wait("3m");
    assert_outcome(
        &outcome,
        1,
        "Changed: a.toml (greeting) in ConfigMap demo-config.",
    );
    assert!(!outcome.log.contains("image"), "{outcome:?}");

    group.edit("old");
    group
        .namespace
        .config_map("demo-config-2", json!({"site.conf": "typo"}));
    let outcome = group.wait("3m");
    assert_outcome(
        &outcome,
        1,
        " changes site.conf in ConfigMap demo-config-2\n",
    );
    assert!(!outcome.log.contains("image"), "{outcome:?}");
    unwrapped(&(outcome.stdout + &outcome.log));

    group
        .namespace
        .config_map("demo-config-2", json!({"site.conf": "old"}));
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    group.annotations["example.com/release"] = json!("2");
    group.deploy(1);
    group
        .namespace
        .config_map("demo-config-2", json!({"site.conf": "another typo"}));
    group.create_pod(1);
    group.report_updated(1);
    let server = group.forwarding_server();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=2m",
    ];
    let outcome = group.run_with(&server.kubeconfig(), &arguments);
    assert_outcome(&outcome, 1, LIVE_FILE_ADVICE);
    let advice = outcome.log.split_once(LIVE_FILE_ADVICE).expect("advice").1;
    assert!(
        PAGE.contains(&format!("```text\n{LIVE_FILE_ADVICE}{advice}```")),
        "{advice}"
    );
    unwrapped(&(outcome.stdout + &outcome.log));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stalled_undo_advises_revert_of_file() {
    let mut group = group_with_live_file();
    let (template, revision) = (group.annotations.clone(), group.state()["stable"].take());
    group.annotations["example.com/release"] = json!("2");
    group.deploy(1);
    group
        .namespace
        .config_map("demo-config-2", json!({"site.conf": "new"}));
    group.expect_start(1, "old");
    group.remove(0);
    group.finish_update();
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");

    // The previous image does not start with the new file.
    group.annotations = template;
    group
        .package
        .write("hooks/run", "#!/bin/sh\necho unknown directive\nexit 1\n");
    group.deploy(1);
    group.create_pod(0);
    group.report_updated(1);
    let server = group.forwarding_server();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=2m",
    ];
    let outcome = group.run_with(&server.kubeconfig(), &arguments);
    let revision = revision.as_str().expect("an ID");
    let progress = "rolling update: 1 of 1 new Pods created, 1 old Pod left";
    assert_outcome(&outcome, 1, progress);
    // The update is itself an undo, so the message must not also suggest a return to the last release.
    let lines = outcome.log.lines().filter(|it| !it.starts_with("Cause: "));
    let cause = "The rolling update of deployment/demo failed on demo-0";
    let advice = lines.skip_while(|it| !it.starts_with(cause)).skip(1);
    assert_eq!(
        advice.collect::<Vec<_>>(),
        [
            &format!(
                "This Pod template last worked with revision {revision} of the ConfigMaps. Revert them too."
            ),
            LIVE_FILE_ADVICE,
            "kubectl rollout undo restores only the Pod template, and kubesup rollout undo only the ConfigMaps.",
        ],
        "{outcome:?}"
    );
}

/// A StatefulSet of one, or the strategy `Recreate`, leaves no old Pod, so the workload's status shows no update.
#[test]
#[ignore = "needs an API server: run make test"]
fn release_fails_without_old_pod() {
    let mut group = group_with_live_file();
    group.annotations["example.com/release"] = json!("2");
    group
        .package
        .write("hooks/run", "#!/bin/sh\necho unknown directive\nexit 1\n");
    group.deploy(1);
    group.remove(0);
    group.create_pod(0);
    group.finish_update();
    let server = group.forwarding_server();
    let arguments = ["rollout", "status", "deployment/demo"];
    group.until(
        "the new Pod's error",
        |group| group.run_with(&server.kubeconfig(), &arguments),
        |outcome| outcome.stdout.contains("unknown directive"),
    );
    let arguments = [&arguments[..], &["--wait", "--timeout=40s"]].concat();
    let outcome = group.run_with(&server.kubeconfig(), &arguments);
    for text in [
        "unknown directive",
        "update of deployment/demo failed on demo-0.",
        "apply the manifests of the last release that worked",
        LIVE_FILE_ADVICE,
    ] {
        assert_outcome(&outcome, 1, text);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn link_error_fails_first_deployment_and_release() {
    for (old_pods, change) in [(0, "start"), (1, "update")] {
        let mut group = if old_pods == 0 {
            Group::empty()
        } else {
            Group::new(old_pods)
        };
        std::fs::remove_file(group.package.path().join("hooks/check")).expect("a hook");
        group.arguments = &["--link", "greeting=/proc/version", "--check", "true"];
        group.annotations["kubesup.dev/rollout-timeout"] = json!("1s");
        group.deploy(2);
        (old_pods..2).for_each(|number| group.create_pod(number));
        group.report_updated(usize::from(2 - old_pods));
        let server = group.forwarding_server();
        let arguments = [
            "rollout",
            "status",
            "deployment/demo",
            "--wait",
            "--timeout=1m",
        ];
        let outcome = group.run_with(&server.kubeconfig(), &arguments);
        assert_outcome(&outcome, 1, &format!("{change} of deployment/demo failed"));
        assert_outcome(
            &outcome,
            1,
            "cannot link /proc/version: a file already exists; remove it",
        );
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn first_deployment_shows_output_while_program_crashes() {
    let mut group = Group::empty();
    group
        .package
        .write("hooks/run", "#!/bin/sh\necho no database >&2\nexit 7\n");
    group.annotations["kubesup.dev/service-min-backoff-period"] = json!("30s");
    group.deploy(2);
    (0..2).for_each(|number| group.create_pod(number));
    group.report_updated(2);
    let server = group.forwarding_server();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=15s",
    ];
    wait_until(
        "the command prints the output",
        || group.run_with(&server.kubeconfig(), &arguments).stdout,
        // The reason can quote the program too, but not after the container has exited.
        |progress| progress.contains("] no database"),
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn crash_loop_fails_release_without_port_forwarding() {
    let group = release("hooks/run", "#!/bin/sh\nexit 7\n");
    let kubeconfig = group.namespace.server.kubeconfig(User::Kubesup);
    let name = group.namespace.name.clone();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=2m",
    ];
    let outcome = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| run(&kubeconfig, &name, &arguments));
        let mut restarts = 0;
        wait_for("the command exits", Duration::from_secs(180), || {
            restarts += 1;
            let container = json!({
                "name": "demo", "image": "demo", "imageID": "", "ready": false, "restartCount": restarts,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                "lastState": {"terminated": {"exitCode": 7, "message": "the program exited with status 7\n"}},
            });
            let status = json!({"containerStatuses": [container]});
            group.namespace.status("demo-1", status);
            waiting.is_finished().then_some(()).ok_or(restarts)
        });
        waiting.join().expect("an outcome")
    });
    assert_outcome(
        &outcome,
        1,
        "failed on demo-1.\nCause: the program exited with status 7",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn signal_is_reported_as_unconfirmed() {
    let mut group = Group::empty().with_reload_signal().with_members(2);
    // The program ignores the signal, like a program that cannot reload an option.
    group.edit("new");
    assert_outcome(
        &group.wait("3m"),
        3,
        "2 of 2 Pods have not confirmed a reload",
    );
    group.expect_state_everywhere("signaled");
    for number in [0, 1] {
        assert_eq!(group.journal(number), ["old"]);
        let status = group.status(number);
        assert_ne!(
            status["revisions"]["applied"]["id"], group.latest,
            "{status}"
        );
        assert_eq!(status["rollout"]["phase"], "Unconfirmed", "{status}");
    }
}

#[test]
#[ignore = "needs an API server and a browser: run make test-system"]
fn page_shows_revision_and_progress_of_each_member() {
    let mut group = Group::new(1);
    let stable = group.latest.clone();
    group.annotations["checksum/config"] = json!("new");
    group.deploy(2);
    group.edit("new");
    let latest = Value::from(group.latest.clone());
    group.until("the edit is proposed", Group::state, |it| {
        it["target"] == latest
    });
    let browser = Browser::at(group.kubesup(0).address());
    let text = browser.wait_text("#rollout", "Progressing");
    assert!(
        text.contains(&format!("target revision {}", group.latest)),
        "{text}"
    );
    browser.wait_text("#rollout", "waiting for the workload's rolling update");
    let row = browser.text("#rollout tbody tr");
    assert!(
        ["demo-0", &stable, "stable"]
            .iter()
            .all(|it| row.contains(it)),
        "{row}"
    );
    assert_eq!(browser.accessibility_violations(), json!([]));
    assert_eq!(browser.console_errors(), [""; 0]);
}

/// If `KUBESUP_WRITE_DOCS` is set, this test also writes the screenshot for the README.
#[test]
#[ignore = "needs an API server and a browser: run make test-system"]
fn page_and_status_report_failed_canary_once() {
    let group = Group::in_namespace(Namespace::named(ApiServer::shared(), "prod".to_owned()));
    group.grant(ALL_VERBS);
    let mut group = group.with_members(3);
    for (edit, error) in [
        ("crashing", "cannot bind the port"),
        ("refused", "private output"),
        ("unhealthy", "cannot reach the database"),
    ] {
        group.edit(edit);
        group.settle("Failed", "old");
        let state = group.state();
        let pod = state["stage"]["failed"]["pod"].as_str().expect("a Pod");
        let canary: u8 = pod.trim_start_matches("demo-").parse().expect("a number");
        let browser = Browser::at(group.kubesup(canary).address());
        browser.wait_text("#live", "live");
        let failure = browser.wait_text("main > :first-child", "3 of 3");
        if edit == "crashing" && std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
            browser.resize((1200, 885));
            let file = repository().join("docs/images/failed-canary.png");
            std::fs::write(file, browser.screenshot("png")).expect("a screenshot");
        }
        for part in [
            &format!("The edit failed on {pod}"),
            error,
            "Fix or revert ConfigMap",
        ] {
            assert_eq!(failure.matches(part).count(), 1, "{part}: {failure}");
        }
        let page = browser.text("body");
        assert_eq!(page.matches("failed on").count(), 1, "{page}");
        let banner = browser.text("#banner");
        assert!(
            banner.starts_with("READY") && !banner.contains('✗'),
            "{banner}"
        );
        let green = "return [...document.querySelectorAll('#changes tr:has(.badge.is-good)')].map(row => row.innerText)";
        let green = browser.run(green).to_string();
        assert!(
            green.contains("applied") && !green.contains("failed to start"),
            "{green}"
        );
        assert_eq!(
            browser.run("return document.getElementById('banner').className"),
            "degraded"
        );
        assert_eq!(browser.accessibility_violations(), json!([]));
        assert_eq!(browser.console_errors(), [""; 0]);

        let status = group.kubesup(canary).run_subcommand(&["status"]).stdout;
        assert_eq!(status.matches("failed on").count(), 1, "{status}");
        assert_eq!(status.matches("degraded").count(), 1, "{status}");

        // Only the canary has the output. Only one browser can run at a time.
        drop(browser);
        let other = Browser::at(group.kubesup((canary + 1) % 3).address());
        other.wait_text(
            "#failure",
            &format!("kubectl logs -n {} {pod}", group.namespace.name),
        );
    }
}
