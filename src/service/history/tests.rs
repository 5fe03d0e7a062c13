use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::decision::{
    DecisionCause, DecisionId, DecisionRecord, DecisionState, DecisionUpdate, LifecycleAction,
};
use kubesup_lifecycle::status::TerminationReason;
use kubesup_lifecycle::{Command, Delivery, Event, ExitCause, Notice, Now};
use kubesup_settings::Hook;

use super::change::last_lines;
use super::difference::of_files;
use super::retention::MAX_ENTRIES;
use super::*;

fn at(seconds: u64) -> Now {
    Now {
        mono: Duration::from_secs(seconds),
        wall: 1_700_000_000 + seconds,
    }
}

fn edit(files: &[&str]) -> RenderRecord {
    RenderRecord {
        cause: "cluster state changed".to_owned(),
        leadership: None,
        differences: vec![Difference {
            object: "ConfigMap shop/demo".to_owned(),
            key: Some("app.toml".to_owned()),
            file: None,
            change: Kind::Changed,
            diff: Vec::new(),
            is_user_edit: true,
        }],
        revision: None,
        restores_revision: false,
        edits: Vec::new(),
        files: files.iter().map(|file| (*file).to_owned()).collect(),
        rejections: Vec::new(),
        check_output: Vec::new(),
        startup_change: None,
    }
}

fn rejected(error: &str) -> RenderRecord {
    RenderRecord {
        rejections: vec![error.to_owned()],
        ..edit(&[])
    }
}

fn rendered() -> Event {
    Event::Delivered {
        delivery: Delivery::default(),
        change: None,
    }
}

/// Returns a decision for the last render.
fn decided(history: &History, id: u64, action: LifecycleAction) -> Command {
    let change = history.pending_change();
    decided_for(id, DecisionCause::Delivered { change }, action, None)
}

fn decided_for(
    id: u64,
    cause: DecisionCause,
    action: LifecycleAction,
    reason: Option<TerminationReason>,
) -> Command {
    let id = DecisionId(id);
    Command::Decided(DecisionRecord {
        id,
        cause,
        action,
        reason,
    })
}

fn concluded(id: u64, state: DecisionState, line: Option<&str>) -> Command {
    let (id, line) = (DecisionId(id), line.map(str::to_owned));
    Command::Concluded(DecisionUpdate {
        id,
        state,
        message: line,
    })
}

fn start(job: Hook, decision: u64) -> Command {
    let decision = Some(DecisionId(decision));
    Command::Start { job, decision }
}

fn ended(job: Hook, code: i32) -> Event {
    ended_with_output(job, code, &[])
}

fn ended_with_output(job: Hook, code: i32, output: &[&str]) -> Event {
    let output = output.iter().map(|line| (*line).to_owned()).collect();
    Event::Ended {
        job,
        code,
        output,
        cause: ExitCause::default(),
    }
}

fn last(history: &History) -> Change {
    (**history.changes().next_back().expect("a change")).clone()
}

/// Returns the history after a startup that ran `init`.
fn running() -> History {
    let mut history = History::default();
    history.record_render(edit(&["hooks/run"]), at(0));
    let commands = [
        decided(&history, 1, LifecycleAction::Start),
        start(Hook::Init, 1),
    ];
    history.record_step(&rendered(), &commands, at(0));
    history.record_step(
        &Event::Started {
            job: Hook::Init,
            pid: 7,
        },
        &[],
        at(0),
    );
    history.record_step(&ended(Hook::Init, 0), &[start(Hook::Run, 1)], at(2));
    let started = Event::Started {
        job: Hook::Run,
        pid: 8,
    };
    history.record_step(&started, &[concluded(1, DecisionState::Done, None)], at(2));
    history
}

#[test]
fn startup_is_recorded_with_hooks() {
    let change = last(&running());
    assert_eq!((change.id, change.last_seen_at), (1, 1_700_000_000));
    assert_eq!(change.action, ChangeAction::Start);
    assert_eq!(change.result.state, ChangeState::Applied);
    let hooks: Vec<_> = change
        .hooks
        .iter()
        .map(|run| (run.hook.name(), run.pid, run.exit_code, run.duration_ms))
        .collect();
    assert_eq!(
        hooks,
        [
            ("init", Some(7), Some(0), Some(2000)),
            ("run", Some(8), None, None)
        ]
    );
}

#[test]
fn reconfigure_is_pending_until_hook_succeeds() {
    let mut history = running();
    history.record_render(edit(&["config/app.conf"]), at(10));
    assert_eq!(last(&history).result.state, ChangeState::Pending);
    let commands = [
        decided(&history, 2, LifecycleAction::Reconfigure),
        start(Hook::Reconfigure, 2),
    ];
    history.record_step(&rendered(), &commands, at(10));
    let change = last(&history);
    assert_eq!(change.action, ChangeAction::Reconfigure);
    assert_eq!(change.result.state, ChangeState::Pending);
    assert_eq!(change.changed[0].key.as_deref(), Some("app.toml"));
    history.record_step(
        &ended_with_output(Hook::Reconfigure, 3, &["no such port"]),
        &[concluded(2, DecisionState::Failed, Some("code 3"))],
        at(11),
    );
    let change = last(&history);
    assert_eq!(change.result.state, ChangeState::Failed);
    assert_eq!(change.hooks[0].exit_code, Some(3));
    assert_eq!(change.hooks[0].output, ["no such port"]);
    // The retry.
    history.record_step(&Event::Tick, &[start(Hook::Reconfigure, 2)], at(12));
    history.record_step(
        &ended(Hook::Reconfigure, 0),
        &[concluded(2, DecisionState::Done, None)],
        at(12),
    );
    let change = last(&history);
    assert_eq!(change.result.state, ChangeState::Applied);
    assert_eq!(change.hooks.len(), 2);
    assert_eq!(history.changes().len(), 2);
}

#[test]
fn restart_records_termination_reason() {
    let mut history = running();
    history.record_render(edit(&["hooks/run"]), at(10));
    let change = history.pending_change();
    let reason = Some(TerminationReason::RunHookUpdated);
    let due = decided_for(
        2,
        DecisionCause::Delivered { change },
        LifecycleAction::Restart,
        reason,
    );
    history.record_step(&rendered(), &[due], at(10));
    history.record_step(&ended(Hook::Run, 143), &[start(Hook::Run, 2)], at(11));
    assert_eq!(last(&history).result.state, ChangeState::Pending);
    history.record_step(
        &Event::Tick,
        &[concluded(2, DecisionState::Done, None)],
        at(11),
    );
    let change = last(&history);
    assert_eq!(change.action, ChangeAction::Restart);
    assert_eq!(change.reason, reason);
    assert_eq!(change.result.state, ChangeState::Applied);
    let json = serde_json::to_value(&change).expect("JSON");
    assert_eq!(json["reason"], "run_hook_updated");
}

#[test]
fn undelivered_render_is_superseded_by_next() {
    let mut history = History::default();
    history.record_render(edit(&["hooks/run"]), at(0));
    history.record_render(edit(&["config/app.conf"]), at(1));
    let states: Vec<_> = history
        .changes()
        .map(|change| change.result.state)
        .collect();
    assert_eq!(states, [ChangeState::Superseded, ChangeState::Pending]);
    assert_eq!(history.pending_change(), Some(2));
}

#[test]
fn rejection_is_recorded_once_with_errors() {
    let mut history = running();
    history.record_render(rejected("port is no integer"), at(10));
    history.record_render(rejected("port is no integer"), at(15));
    history.record_render(rejected("another problem"), at(20));
    let entries: Vec<_> = history
        .changes()
        .skip(1)
        .map(|change| {
            (
                change.action,
                change.result.state,
                change.result.errors.clone(),
            )
        })
        .collect();
    assert_eq!(
        entries,
        [
            (
                ChangeAction::Reject,
                ChangeState::Rejected,
                vec!["port is no integer".to_owned()]
            ),
            (
                ChangeAction::Reject,
                ChangeState::Rejected,
                vec!["another problem".to_owned()]
            )
        ]
    );
}

#[test]
fn repeated_long_rejection_adds_no_entry() {
    let mut history = running();
    for second in 10..15 {
        history.record_render(rejected(&"a pattern ".repeat(1_000)), at(second));
    }
    assert_eq!(history.changes().len(), 2);
}

#[test]
fn repeated_failure_keeps_latest_errors() {
    let mut history = running();
    history.record_render(edit(&["hooks/post-run"]), at(10));
    let restart = decided(&history, 2, LifecycleAction::Restart);
    history.record_step(&rendered(), &[restart], at(10));
    for number in 0..100 {
        let line = format!("post-run failed on attempt {number}");
        let degraded = concluded(2, DecisionState::Degraded, Some(&line));
        history.record_step(&Event::Tick, &[degraded], at(11 + number));
    }
    let errors = last(&history).result.errors;
    let entries: Vec<_> = (40..100)
        .map(|number| format!("post-run failed on attempt {number}"))
        .collect();
    assert_eq!(errors, entries);
}

#[test]
fn unchanged_render_adds_no_entry() {
    let mut history = running();
    let nothing = RenderRecord {
        differences: Vec::new(),
        ..edit(&[])
    };
    history.record_render(nothing, at(10));
    assert_eq!(history, running());
}

#[test]
fn failure_adds_entry_with_last_output() {
    let mut history = running();
    let job = Hook::Run;
    let notice = Box::new(Notice::Failed {
        job,
        code: 1,
        cause: ExitCause::default(),
        output: vec!["boom".to_owned()],
    });
    let reason = Some(TerminationReason::RunHookFailed);
    let commands = [decided_for(
        2,
        DecisionCause::Ended { job, notice },
        LifecycleAction::Restart,
        reason,
    )];
    history.record_step(
        &ended_with_output(Hook::Run, 1, &["boom"]),
        &commands,
        at(3),
    );
    let change = last(&history);
    assert_eq!(change.cause, "the program exited with status 1");
    assert_eq!(change.action, ChangeAction::Restart);
    assert_eq!(change.reason, reason);
    assert_eq!(change.hooks[0].output, ["boom"]);
    assert_eq!(change.hooks[0].duration_ms, Some(1000));
    history.record_step(&Event::Tick, &[start(Hook::Run, 2)], at(4));
    history.record_step(
        &Event::Tick,
        &[concluded(2, DecisionState::Done, None)],
        at(4),
    );
    assert_eq!(last(&history).result.state, ChangeState::Applied);
    assert_eq!(history.changes().len(), 2);
}

#[test]
fn shutdown_is_applied_when_kubesup_exits() {
    let mut history = running();
    let stop = decided_for(
        2,
        DecisionCause::Stop { signal: 15 },
        LifecycleAction::Stop,
        None,
    );
    history.record_step(&Event::Stop { signal: 15 }, &[stop], at(10));
    assert_eq!(last(&history).result.state, ChangeState::Pending);
    let line = "kubesup is exiting with status 3";
    history.record_step(
        &ended(Hook::Run, 143),
        &[
            concluded(2, DecisionState::Done, Some(line)),
            Command::Finish { code: 3 },
        ],
        at(11),
    );
    let change = last(&history);
    assert_eq!(
        (change.cause.as_str(), change.action),
        ("received SIGTERM", ChangeAction::Stop)
    );
    assert_eq!(change.result.state, ChangeState::Applied);
    assert_eq!(change.result.errors, [line]);
}

#[test]
fn health_checks_are_omitted() {
    let mut history = running();
    let before = history.clone();
    history.record_step(
        &Event::Tick,
        &[Command::Start {
            job: Hook::HealthCheck,
            decision: None,
        }],
        at(10),
    );
    history.record_step(&ended(Hook::HealthCheck, 0), &[], at(10));
    assert_eq!(history, before);
}

#[test]
fn retains_100_edits_and_sequences_updates() {
    let mut history = running();
    for round in 0..250 {
        history.record_render(edit(&["config/app.conf"]), at(round));
    }
    let ids: Vec<u64> = history.changes().map(|change| change.id).collect();
    let expected = (152..=251).collect::<Vec<_>>();
    assert_eq!(expected.len(), MAX_ENTRIES);
    assert_eq!(
        (ids[0], &ids[1..]),
        (1, &expected[..]),
        "the startup entry is retained too"
    );
    let seen = history.sequence();
    assert!(history.since(seen).is_empty());
    let commands = [
        decided(&history, 2, LifecycleAction::Reconfigure),
        start(Hook::Reconfigure, 2),
    ];
    history.record_step(&rendered(), &commands, at(300));
    history.record_render(edit(&["config/other"]), at(301));
    let newer: Vec<u64> = history.since(seen).iter().map(|change| change.id).collect();
    assert_eq!(newer, [251, 252]);
}

#[test]
fn hook_runs_per_entry_are_limited() {
    let mut history = running();
    for second in 0..1000 {
        history.record_step(&Event::Tick, &[start(Hook::PostRun, 1)], at(second));
        history.record_step(&ended(Hook::PostRun, 1), &[], at(second));
    }
    assert_eq!(history.changes().len(), 1);
    assert!(last(&history).hooks.len() <= 20);
}

#[test]
fn output_is_limited_to_last_20_lines() {
    let output: Vec<String> = (0..30).map(|line| format!("line {line}")).collect();
    let lines = last_lines(&output);
    assert_eq!(lines[0], kubesup_settings::private::mark("…"));
    assert_eq!(lines[1..], output[10..]);
    assert_eq!(last_lines(&lines), lines);
    assert_eq!(last_lines(&output[..20]), output[..20]);
}

#[test]
fn lists_added_changed_and_removed_files() {
    let files = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        let pairs = pairs.iter();
        pairs
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()))
            .collect()
    };
    let old = files(&[("a", "1"), ("b", "1"), ("c", "1")]);
    let new = files(&[("a", "1"), ("b", "2"), ("d", "1")]);
    assert_eq!(of_files(&old, &new), ["b", "d", "c"]);
}

mod persist;
mod retention;

mod differences {
    use kubesup_render::package::{Package, Source};
    use kubesup_settings::Hook;
    use kubesup_state::{ClusterState, Document, Inputs, OverlayFile, Sensitivity, ServiceFile};

    use super::super::difference::{between, of_packages};
    use super::*;

    fn cluster_state() -> ClusterState {
        ClusterState {
            omits_peers: false,
            has_default_canary: false,
            watched: std::sync::Arc::default(),
            pod: kubesup_state::LocalPod {
                name: "demo-0".to_owned(),
                namespace: "shop".to_owned(),
                ..kubesup_state::LocalPod::default()
            },
            members: Arc::default(),
            inputs: std::sync::Arc::default(),
            binds: BTreeMap::new(),
            election: kubesup_state::Election::default(),
        }
    }

    /// Returns a cluster state with these inputs.
    fn with(
        config: Vec<Document>,
        overlay: BTreeMap<String, OverlayFile>,
        files: BTreeMap<String, ServiceFile>,
    ) -> ClusterState {
        ClusterState {
            inputs: Arc::new(Inputs::new(config, overlay, files, BTreeMap::new(), "")),
            ..cluster_state()
        }
    }

    fn document(data: &[(&str, &str)]) -> Document {
        Document {
            object: "ConfigMap shop/demo".to_owned(),
            sensitivity: Sensitivity::Public,
            data: data
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).into()))
                .collect(),
        }
    }

    fn shown(differences: &[Difference]) -> Vec<String> {
        let show = |difference: &Difference| {
            let key = difference.key.as_deref().unwrap_or("-");
            format!("{} {key} {:?}", difference.object, difference.change)
        };
        differences.iter().map(show).collect()
    }

    #[test]
    fn lists_changes_to_bound_service() {
        let bound = |exists, exports: &[(&str, &str)]| {
            let exports = exports.iter();
            let group = kubesup_state::BoundGroup {
                service_group: "pg.default".to_owned(),
                namespace: "data".to_owned(),
                service: "pg".to_owned(),
                group: "default".to_owned(),
                org: None,
                unread: None,
                exists,
                external_name: None,
                is_address: false,
                port_names: Vec::new(),
                exports: exports
                    .map(|(key, text)| ((*key).to_owned(), (*text).to_owned()))
                    .collect(),
                members: BTreeMap::new(),
                leader: kubesup_state::BoundLeader::default(),
            };
            ClusterState {
                binds: [("db".to_owned(), group)].into(),
                ..cluster_state()
            }
        };
        let (absent, present) = (bound(false, &[]), bound(true, &[("user", "1")]));
        assert_eq!(
            shown(&between(Some(&absent), &present)),
            [
                "Service data/pg - Added",
                "Service data/pg annotation kubesup.dev/export.user Added"
            ]
        );
        assert_eq!(
            shown(&between(Some(&present), &bound(true, &[("user", "2")]))),
            ["Service data/pg annotation kubesup.dev/export.user Changed"]
        );
        assert_eq!(between(Some(&present), &present), []);
        let mut led = present.clone();
        if let Some(group) = led.binds.get_mut("db") {
            group.leader = kubesup_state::BoundLeader::Vacant;
        }
        assert_eq!(
            shown(&between(Some(&present), &led)),
            ["leader of Service data/pg - Changed"]
        );
    }

    #[test]
    fn lists_config_map_keys_without_values() {
        let old = with(
            vec![document(&[("a", "secret-1"), ("b", "same"), ("c", "x")])],
            BTreeMap::new(),
            BTreeMap::new(),
        );
        let new = with(
            vec![document(&[("a", "secret-2"), ("b", "same"), ("d", "x")])],
            BTreeMap::new(),
            BTreeMap::new(),
        );
        let found = between(Some(&old), &new);
        assert_eq!(
            shown(&found),
            [
                "ConfigMap shop/demo a Changed",
                "ConfigMap shop/demo d Added",
                "ConfigMap shop/demo c Removed"
            ]
        );
        let json = serde_json::to_string(&found).expect("JSON");
        assert!(!json.contains("secret"), "{json}");
        assert_eq!(
            shown(&between(Some(&new), &cluster_state())),
            ["ConfigMap shop/demo - Removed"]
        );
        assert_eq!(between(Some(&new), &new), []);
        assert_eq!(between(None, &new).len(), 3);
    }

    #[test]
    fn lists_hook_by_config_map_key() {
        let file = OverlayFile {
            origin: kubesup_state::ObjectKey::new("ConfigMap shop/demo-hooks", "run"),
            content: "".into(),
        };
        let new = with(
            Vec::new(),
            BTreeMap::from([("hooks/run".to_owned(), file)]),
            BTreeMap::new(),
        );
        assert_eq!(
            shown(&between(Some(&cluster_state()), &new)),
            ["ConfigMap shop/demo-hooks run Added"]
        );
        assert_eq!(
            shown(&between(Some(&new), &cluster_state())),
            ["ConfigMap shop/demo-hooks run Removed"]
        );
    }

    #[test]
    fn lists_service_file_by_object_and_key() {
        let file = |content: &[u8]| ServiceFile {
            origin: kubesup_state::ObjectKey::new("Secret shop/demo-tls", "tls.key"),
            sensitivity: Sensitivity::Secret,
            directory: String::new(),
            content: content.into(),
        };
        let with = |content: &[u8]| {
            with(
                Vec::new(),
                BTreeMap::new(),
                BTreeMap::from([("tls.key".to_owned(), file(content))]),
            )
        };
        assert_eq!(
            shown(&between(Some(&with(b"old")), &with(b"new"))),
            ["Secret shop/demo-tls tls.key Changed"]
        );
    }

    #[test]
    fn lists_pod_labels_and_fields() {
        let mut new = cluster_state();
        new.pod.labels.insert("tier".to_owned(), "web".to_owned());
        new.pod.ip = "10.0.0.1".to_owned();
        assert_eq!(
            shown(&between(Some(&cluster_state()), &new)),
            [
                "Pod shop/demo-0 label tier Added",
                "Pod shop/demo-0 status.podIP Changed"
            ]
        );
    }

    #[test]
    fn lists_package_files() {
        let source = |text: &str| Source {
            origin: "".into(),
            text: text.to_owned(),
        };
        let mut old = Package::default();
        old.hooks.insert(Hook::PostRun, source("a"));
        let mut new = old.clone();
        new.metadata.path = "/package".to_owned();
        new.hooks.insert(Hook::PostRun, source("b"));
        new.default_toml = Some(source("x = 1"));
        new.config.insert("app.conf".to_owned(), source(""));
        assert_eq!(
            shown(&of_packages(&old, &new)),
            [
                "package /package config/app.conf Added",
                "package /package default.toml Added",
                "package /package hooks/post-run Changed"
            ]
        );
    }
}
