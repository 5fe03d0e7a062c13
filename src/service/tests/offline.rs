//! Tests offline starts, and starts after an exit with an unverified revision.

use serde_json::json;

use super::S;
use crate::test_support::shell::Shell;
use crate::{Input, Keepsake, OnTrial, Remembered};
use kubesup_common::Hook;
use kubesup_common::settings::Key;
use kubesup_state::{Kept, Observation, WatchKey};

const APP: &str = "config/app.conf";

/// Returns the state that a running service would cache.
fn kept(shell: &Shell) -> Kept {
    let Keepsake { pod, world, proved } = shell.service.to_keep().expect("the program is up");
    Kept {
        at: "yesterday".into(),
        pod,
        world,
        proved,
    }
}

fn up(given: &[(Key, &str)]) -> Shell {
    let mut shell = Shell::running(given);
    assert!(shell.service.to_keep().is_none(), "the program may still fail");
    shell.pass(2 * S);
    shell
}

/// Returns the next start of the container, with this cache loaded.
fn next(kept: Kept, on_trial: Option<OnTrial>, given: &[(Key, &str)]) -> Shell {
    let mut shell = Shell::new(given);
    shell.service.await_memory();
    let remembered = Remembered {
        kept: Some(kept),
        on_trial,
    };
    shell.tell(Input::Remembered(Box::new(remembered)));
    shell
}

#[test]
fn offline_start_uses_cache_then_applies_one_change() {
    let mut shell = next(kept(&up(&[])), None, &[]);
    shell.pass(8 * S);
    assert_eq!(shell.started, []);
    shell.pass(2 * S);
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
    let snapshot = shell.service.snapshot();
    assert_eq!(snapshot.view.recalled.as_deref(), Some("yesterday"));
    assert_eq!(
        shell
            .said("starting from state cached at yesterday")
            .len(),
        1
    );
    shell.pass(60 * S);
    assert!(shell.service.to_keep().is_none(), "restored state is not cached again");

    shell.see_pod(json!({}));
    shell.pass(S);
    assert_eq!(shell.writes.len(), 1, "waits for the remaining watches");
    shell.see_config("b");
    shell.pass(S);
    assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(shell.disk[APP], "b leads=false");
    assert_eq!(shell.service.snapshot().view.recalled, None);
}

/// Returns an error update from the watch on this Pod.
fn trouble(problem: &str) -> Observation {
    Observation::Trouble {
        watch: WatchKey::Pod,
        problem: Some(problem.to_owned()),
    }
}

#[test]
fn unreachable_api_server_starts_program_immediately() {
    for is_read_first in [true, false] {
        let refused = Input::Observed(vec![trouble("refused"), Observation::ServerAway]);
        let kept = kept(&up(&[]));
        let mut shell = if is_read_first {
            let mut shell = next(kept, None, &[]);
            assert_eq!(shell.started, [], "the API server may be reachable");
            shell.tell(refused);
            shell
        } else {
            let mut shell = Shell::new(&[]);
            shell.service.await_memory();
            shell.tell(refused);
            assert_eq!(shell.started, [], "the cache is still loading");
            let remembered = Remembered {
                kept: Some(kept),
                on_trial: None,
            };
            shell.tell(Input::Remembered(Box::new(remembered)));
            shell
        };
        shell.pass(S / 10);
        assert_eq!(shell.started, [Hook::Run]);
        assert_eq!(shell.disk[APP], "a leads=false");
        assert_eq!(
            shell.said("starting"),
            ["starting from state cached at yesterday: refused"]
        );
        // The API server only restarted, so the state is unchanged.
        shell.see_pod(json!({}));
        shell.see_config("a");
        shell.pass(10 * S);
        assert_eq!((&*shell.started, shell.writes.len()), (&[Hook::Run][..], 1));
        assert_eq!(shell.service.snapshot().view.recalled, None);
        shell.see_config("b");
        shell.pass(S);
        assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    }
}

#[test]
fn reachable_api_server_with_errors_gets_full_timeout() {
    let mut shell = Shell::new(&[]);
    shell.service.await_memory();
    shell.tell(Input::Observed(vec![
        trouble("refused"),
        Observation::ServerAway,
    ]));
    shell.tell(Input::Observed(vec![trouble("503")]));
    let remembered = Remembered {
        kept: Some(kept(&up(&[]))),
        on_trial: None,
    };
    shell.tell(Input::Remembered(Box::new(remembered)));
    shell.pass(8 * S);
    assert_eq!(shell.started, []);
    shell.pass(2 * S);
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn outage_during_startup_fills_gaps_from_cache() {
    let mut shell = next(kept(&up(&[])), None, &[]);
    shell.see_pod(json!({"new": "annotation"}));
    shell.tell(Input::Observed(vec![
        trouble("refused"),
        Observation::ServerAway,
    ]));
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
}

#[test]
fn missing_object_keeps_cached_value() {
    let mut shell = next(kept(&up(&[])), None, &[]);
    shell.pass(10 * S);
    shell.see_pod(json!({"new": "annotation"}));
    shell.lose_config();
    let annotation = |shell: &Shell| {
        let service = shell.service.in_force().expect("current configuration");
        service.world.pod.annotations.contains_key("new")
    };
    shell.pass(4 * S);
    assert!(!annotation(&shell));
    shell.pass(2 * S);
    assert!(annotation(&shell));
    assert_eq!(shell.disk[APP], "a leads=false");
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn online_start_waits_for_cache_but_renders_latest() {
    let mut shell = Shell::new(&[]);
    shell.service.await_memory();
    shell.see_pod(json!({}));
    shell.see_config("b");
    assert_eq!(shell.started, []);
    let remembered = Remembered {
        kept: Some(kept(&up(&[]))),
        on_trial: None,
    };
    shell.tell(Input::Remembered(Box::new(remembered)));
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn next_start_skips_unverified_revision() {
    let mut before = up(&[]);
    let kept = kept(&before);
    assert_eq!(before.service.on_trial(), None);
    before.see_config("b");
    before.pass(S);
    let on_trial = before.service.on_trial().expect("the hook is running");
    assert_eq!(on_trial.suspect.ends, 0);
    assert!(before.service.is_only_told());
    let mut shell = next(kept, Some(on_trial), &[]);
    shell.see_pod(json!({}));
    shell.see_config("b");
    assert_eq!(
        (&*shell.started, &*shell.disk[APP]),
        (&[Hook::Run][..], "a leads=false")
    );
    shell.pass(2 * S);
    assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(shell.disk[APP], "b leads=false");
    // The revision already caused one container exit, so the cache must record it immediately.
    assert!(shell.service.on_trial().is_some() && !shell.service.is_only_told());
}

#[test]
fn rejected_edit_does_not_block_next_container() {
    let mut shell = next(kept(&up(&[])), None, &[]);
    shell.see_pod(json!({}));
    shell.see_config_with("b", "= no TOML");
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
    assert!(shell.said("revision ")[0].contains("was rejected, starting the program with"));
    let rejections = shell.service.snapshot().rejections;
    assert!(rejections[0].contains("was rejected"), "{rejections:?}");
    // Once the program is up, the revision is retried and rejected like any other edit.
    shell.pass(2 * S);
    assert_eq!(shell.started, [Hook::Run]);
    let rejections = shell.service.snapshot().rejections;
    assert!(!rejections[0].contains("was rejected, starting"), "{rejections:?}");
    shell.see_config("b");
    shell.pass(S);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn unverified_revision_does_not_replace_last_known_good() {
    let mut shell = up(&[]);
    shell.pass(60 * S);
    shell.see_config("b");
    shell.pass(S);
    let is_kept = |shell: &Shell| shell.service.to_keep().map(|kept| kept.proved.is_some());
    assert_eq!(is_kept(&shell), None, "the hook is running");
    shell.end(Hook::Reconfigure, 0);
    assert_eq!(
        is_kept(&shell),
        Some(true),
        "reloaded, but not verified by a start"
    );
}

#[test]
fn offline_member_runs_without_leader() {
    let given = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut before = Shell::new(&given);
    before.see_pod(json!({}));
    before.see_config("a");
    before.see_lease(crate::test_support::shell::released(3));
    before.pass(3 * S);
    assert_eq!(before.disk[APP], "a leads=true");
    let mut shell = next(kept(&before), None, &given);
    shell.pass(11 * S);
    assert_eq!(
        (&*shell.started, &*shell.disk[APP]),
        (&[Hook::Run][..], "a leads=false")
    );
}

#[test]
fn restored_member_is_not_candidate_until_synced() {
    let given = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut shell = next(kept(&up(&[])), None, &given);
    shell.pass(11 * S);
    shell.see_pod(json!({}));
    shell.see_lease(crate::test_support::shell::released(3));
    shell.pass(60 * S);
    assert_eq!(
        shell.disk[APP], "a leads=false",
        "the ConfigMap may have changed"
    );
    shell.see_config("a");
    shell.pass(3 * S);
    assert_eq!(shell.disk[APP], "a leads=true");
}
