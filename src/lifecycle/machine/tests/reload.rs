//! Tests how changed configuration and service files reach the program.

use super::*;
use crate::control::ControlRequest;
use crate::decision::DecisionState;

const CERT_1: (&str, &str) = ("files/tls.crt", "1");
const CERT_2: (&str, &str) = ("files/tls.crt", "2");
const CHECK: (&str, &str) = ("hooks/health-check", "");
const NOTHING: [&str; 0] = [];

/// Returns a program that has just started with these files.
fn started(reconfigure: ReconfigureKind, files: &[(&str, &str)]) -> Harness {
    let mut life = Harness::new(Policy {
        reconfigure,
        ..policy()
    });
    life.delivered(files);
    life
}

/// Returns a program that has run with these files for a minute.
fn settled(reconfigure: ReconfigureKind, files: &[(&str, &str)]) -> Harness {
    let mut life = started(reconfigure, files);
    life.after(60 * S);
    life.concluded.clear();
    life
}

impl Harness {
    fn changed(&self) -> Vec<&str> {
        self.machine.changed_files().collect()
    }

    fn states(&self) -> Vec<DecisionState> {
        self.concluded.iter().map(|update| update.state).collect()
    }

    fn demote(&mut self, pairs: &[(&str, &str)]) -> Vec<String> {
        self.feed(Event::DemotionBegun);
        self.deliver(DeliveryKind::Demotion, pairs)
    }
}

#[test]
fn action_depends_on_method_hooks_and_directory() {
    use ReconfigureKind as Kind;
    let (reload, updated) = (Some("start reconfigure"), Some("start file-updated"));
    let restart = Some("signal run 15");
    let both = &[RECONFIGURE, FILE_UPDATED][..];
    for (kind, hooks, for_config, for_files) in [
        (Kind::Hook, &[][..], restart, restart),
        (Kind::HabitatHook, &[], restart, None),
        (Kind::HabitatHook, &[RECONFIGURE], reload, reload),
        (Kind::HabitatHook, &[FILE_UPDATED], restart, updated),
        (Kind::None, &[], None, None),
        (Kind::Hook, &[RECONFIGURE], reload, reload),
        (Kind::Hook, &[FILE_UPDATED], restart, updated),
        (Kind::Hook, both, reload, updated),
        (Kind::Setting, &[], reload, reload),
        (Kind::Signal, &[], reload, reload),
        (Kind::Signal, both, reload, updated),
        (Kind::Restart, both, restart, restart),
        (Kind::None, &[RECONFIGURE], None, None),
        (Kind::None, both, None, updated),
    ] {
        for (change, expected) in [(CONFIG_2, for_config), (CERT_2, for_files)] {
            let before = [&[RUN, CONFIG_1, CERT_1], hooks].concat();
            let mut life = settled(kind, &before);
            let commands = life.delivered(&[&before[..], &[change]].concat());
            let case = format!("{kind:?} {hooks:?} {change:?}");
            assert_eq!(commands, expected.as_slice(), "{case}");
            assert_eq!(life.machine.has_loaded(), expected.is_none(), "{case}");
        }
    }
}

#[test]
fn failed_file_updated_is_reported_and_retried_after_revert() {
    let mut life = settled(ReconfigureKind::Hook, &[RUN, FILE_UPDATED, CERT_1]);
    life.delivered(&[RUN, FILE_UPDATED, CERT_2]);
    assert_eq!(life.ended(Hook::FileUpdated, 7), NOTHING);
    assert!(matches!(
        life.notified.last(),
        Some(Notice::ReconfigureFailed {
            error: crate::ReloadError {
                failure: crate::ReloadFailure::Status(7),
                ..
            },
            ..
        })
    ));
    let failure = life.machine.status().reconfigure_failure;
    assert!(
        failure.is_some_and(|text| text.starts_with("the file-updated hook failed with status 7"))
    );
    assert!(!life.machine.has_loaded());
    assert_eq!(life.next(), ["start file-updated"]);
    assert_eq!(life.after(60 * S), ["kill file-updated"]);
    life.ended(Hook::FileUpdated, 137);

    let commands = life.delivered(&[RUN, FILE_UPDATED, CERT_1]);
    assert_eq!(commands, ["start file-updated"]);
    assert_eq!(life.changed(), [CERT_1.0]);
    assert_eq!(life.ended(Hook::FileUpdated, 0), NOTHING);
    assert!(life.machine.has_loaded());
    assert_eq!(life.machine.status().reconfigure_failure, None);
}

#[test]
fn change_in_both_directories_runs_hooks_serially() {
    let with = |config, cert| [RUN, RECONFIGURE, FILE_UPDATED, config, cert];
    let mut life = settled(ReconfigureKind::Hook, &with(CONFIG_1, CERT_1));
    let commands = life.delivered(&with(CONFIG_2, CERT_2));
    assert_eq!(commands, ["start file-updated"]);
    assert_eq!(life.changed(), [CERT_1.0]);
    assert_eq!(life.ended(Hook::FileUpdated, 0), ["start reconfigure"]);
    assert_eq!(life.changed(), [CONFIG_1.0]);
    assert_eq!(life.states(), []);
    assert_eq!(life.ended(Hook::Reconfigure, 0), NOTHING);
    assert_eq!(life.states(), [DecisionState::Done]);
}

#[test]
fn failing_hook_does_not_block_other_hook() {
    let with = |config, cert| [RUN, RECONFIGURE, FILE_UPDATED, config, cert];
    for (failing, first, other) in [
        (Hook::FileUpdated, with(CONFIG_1, CERT_2), Hook::Reconfigure),
        (Hook::Reconfigure, with(CONFIG_2, CERT_1), Hook::FileUpdated),
    ] {
        let start = |hook: Hook| [format!("start {}", hook.name())];
        let mut life = settled(ReconfigureKind::Hook, &with(CONFIG_1, CERT_1));
        life.delivered(&first);
        life.ended(failing, 1);
        assert_eq!(life.delivered(&with(CONFIG_2, CERT_2)), start(other));
        assert_eq!(life.ended(other, 0), start(failing));
        assert!(life.machine.status().reconfigure_failure.is_some());
    }
}

#[test]
fn changed_files_accumulate_until_reload_succeeds() {
    let same = ("config/same", "");
    let before = [RUN, same, CONFIG_1, CERT_1];
    let mut life = started(ReconfigureKind::Setting, &before);
    life.delivered(&[RUN, same, CONFIG_2, CERT_1]);
    assert_eq!(life.changed(), [CONFIG_1.0]);
    life.ended(Hook::Reconfigure, 1);
    life.delivered(&[RUN, same, CONFIG_1]);
    assert_eq!(life.changed(), [CONFIG_1.0, CERT_1.0]);
    life.ended(Hook::Reconfigure, 0);
    life.feed(Event::Control(ControlRequest::Reconfigure));
    assert_eq!(life.changed(), NOTHING);
}

#[test]
fn file_updated_can_request_restart() {
    let mut life = settled(ReconfigureKind::Hook, &[RUN, FILE_UPDATED]);
    life.change_service_file();
    assert_eq!(life.ended(Hook::FileUpdated, 3), ["signal run 15"]);
}

#[test]
fn change_during_init_runs_hook_after_startup() {
    let files = [RUN, FILE_UPDATED, CERT_1, ("hooks/init", "1")];
    let mut life = started(ReconfigureKind::Hook, &files);
    assert_eq!(life.change_service_file(), NOTHING);
    let commands = life.ended(Hook::Init, 0);
    assert_eq!(commands, ["start run", "start file-updated"]);
}

#[test]
fn exit_kills_hook_and_restart_applies_files() {
    let mut life = started(ReconfigureKind::Hook, &[RUN, FILE_UPDATED]);
    life.change_service_file();
    assert_eq!(life.change_service_file(), NOTHING);
    assert_eq!(life.ended(Hook::Run, 1), ["kill file-updated"]);
    assert_eq!(life.change_service_file(), NOTHING);
    assert_eq!(life.ended(Hook::FileUpdated, 137), NOTHING);
    assert_eq!(life.next(), ["start run"]);
    assert!(life.machine.has_loaded());
    life.stop();
    assert_eq!(life.change_service_file(), NOTHING);
}

#[test]
fn signal_is_held_for_5s_after_each_start() {
    let mut life = started(ReconfigureKind::Signal, &[RUN, CONFIG_1]);
    for config in [CONFIG_2, CONFIG_1] {
        let since = life.now;
        assert!(!life.machine.status().signaled);
        assert_eq!(life.delivered(&[RUN, config]), NOTHING);
        assert_eq!(
            life.feed(Event::Control(ControlRequest::Reconfigure)),
            NOTHING
        );
        assert!(!life.machine.has_loaded());
        assert_eq!(life.next(), ["start reconfigure"]);
        assert_eq!(life.now, since + 5 * S);
        life.ended(Hook::Reconfigure, 0);
        assert!(life.machine.status().signaled);
        assert_eq!(life.states().last(), Some(&DecisionState::Signaled));
        life.feed(Event::Control(ControlRequest::Restart));
        assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    }
}

#[test]
fn signal_is_held_until_healthy_or_60s() {
    let held = || {
        let mut life = started(ReconfigureKind::Signal, &[RUN, CHECK, CONFIG_1]);
        life.ended(Hook::HealthCheck, 2);
        assert_eq!(life.delivered(&[RUN, CHECK, CONFIG_2]), NOTHING);
        assert_eq!(life.after(59 * S), ["start health-check"]);
        life
    };
    assert_eq!(held().ended(Hook::HealthCheck, 0), ["start reconfigure"]);
    assert_eq!(held().after(S), ["start reconfigure"]);
}

#[test]
fn signal_is_not_held_once_program_was_healthy() {
    let mut life = started(ReconfigureKind::Signal, &[RUN, CHECK, CONFIG_1]);
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.next(), ["start health-check"]);
    life.ended(Hook::HealthCheck, 2);
    let commands = life.delivered(&[RUN, CHECK, CONFIG_2]);
    assert_eq!(commands, ["start reconfigure"]);
}

#[test]
fn demotion_does_not_wait_for_held_signal() {
    let mut life = started(ReconfigureKind::Signal, &[RUN, CHECK, CONFIG_1]);
    life.delivered(&[RUN, CHECK, CONFIG_2]);
    let commands = life.demote(&[RUN, CHECK, ("config/a", "3")]);
    assert!(
        commands.contains(&"signal run 15".to_owned()),
        "{commands:?}"
    );
}

#[test]
fn only_burst_is_followed_by_one_more_signal() {
    let mut life = settled(ReconfigureKind::Signal, &[RUN]);
    let signal = |life: &mut Harness| {
        assert_eq!(life.change_service_file(), ["start reconfigure"]);
        life.ended(Hook::Reconfigure, 0);
    };
    signal(&mut life);
    assert_eq!(life.machine.next_deadline(), None);
    for _ in 0..3 {
        assert_eq!(life.after(4 * S), NOTHING);
        signal(&mut life);
    }
    assert_eq!(life.after(5 * S), ["start reconfigure"]);
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(life.machine.next_deadline(), None);
}

#[test]
fn none_restarts_for_promotion_and_demotion() {
    let mut life = settled(ReconfigureKind::None, &[RUN, CONFIG_1]);
    let commands = life.deliver(DeliveryKind::Promotion, &[RUN, CONFIG_2]);
    assert_eq!(commands, ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert_eq!(life.demote(&[RUN, CONFIG_1]), ["signal run 15"]);
    assert!(!life.machine.has_loaded());
}

#[test]
fn none_reports_change_as_signaled() {
    let mut life = started(ReconfigureKind::None, &[RUN, CONFIG_1]);
    assert!(!life.machine.status().signaled);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), NOTHING);
    assert!(life.machine.status().signaled);
    let state = life.concluded.last().map(|update| update.state);
    assert_eq!(state, Some(crate::decision::DecisionState::Signaled));
}

#[test]
fn none_does_not_restart_if_role_changes_no_file() {
    let mut life = started(ReconfigureKind::None, &[RUN, CONFIG_1]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), NOTHING);
    let commands = life.deliver(DeliveryKind::Promotion, &[RUN, CONFIG_2]);
    assert_eq!(commands, NOTHING);
    assert_eq!(life.demote(&[RUN, CONFIG_2]), NOTHING);
    assert!(life.machine.has_loaded());
}
