//! Tests the lifecycle during and after a demotion.

use super::*;

const LEADS: (&str, &str) = ("config/a", "leads");
const FOLLOWS: (&str, &str) = ("config/a", "follows");
const INIT: (&str, &str) = ("hooks/init", "i");

fn demoted(life: &mut Harness, pairs: &[(&str, &str)]) -> Vec<String> {
    life.deliver(DeliveryKind::Demotion, pairs)
}

/// Returns a leader whose demotion has just begun.
fn losing(pairs: &[(&str, &str)]) -> Harness {
    let mut life = Harness::new(policy());
    life.delivered(pairs);
    if pairs.contains(&INIT) {
        life.ended(Hook::Init, 0);
    }
    assert!(life.machine.has_loaded());
    assert_eq!(life.feed(Event::DemotionBegun), [""; 0]);
    life
}

#[test]
fn demotion_waits_for_demoted_files() {
    let mut life = losing(&[RUN, LEADS, RECONFIGURE]);
    assert!(!life.machine.has_loaded());
    assert_eq!(
        demoted(&mut life, &[RUN, FOLLOWS, RECONFIGURE]),
        ["start reconfigure"]
    );
    assert!(!life.machine.has_loaded());
    life.ended(Hook::Reconfigure, 0);
    assert!(life.machine.has_loaded());
}

#[test]
fn demotion_with_unchanged_files_completes_immediately() {
    let mut life = losing(&[RUN, LEADS]);
    assert_eq!(demoted(&mut life, &[RUN, LEADS]), [""; 0]);
    assert!(life.machine.has_loaded());
}

#[test]
fn killed_program_restarts_only_with_demoted_files() {
    let mut life = losing(&[RUN, LEADS]);
    assert_eq!(life.feed(Event::KillProgram), ["kill run"], "immediately");
    assert_eq!(life.ended(Hook::Run, 137), [""; 0]);
    assert_eq!(life.after(600 * S), [""; 0], "no job starts");
    assert_eq!(life.machine.next_deadline(), None, "no timer is set");
    assert_eq!(demoted(&mut life, &[RUN, FOLLOWS]), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn crashed_program_waits_for_demoted_files() {
    let mut life = losing(&[RUN, LEADS]);
    life.ended(Hook::Run, 1);
    assert_eq!(life.after(60 * S), [""; 0]);
    assert_eq!(demoted(&mut life, &[RUN, FOLLOWS]), ["start run"]);
}

#[test]
fn backoff_continues_after_demoted_files_arrive() {
    let mut life = losing(&[RUN, LEADS]);
    life.ended(Hook::Run, 1);
    assert_eq!(demoted(&mut life, &[RUN, FOLLOWS]), [""; 0]);
    assert_eq!(life.next(), ["start run"]);
}

#[test]
fn init_reruns_with_demoted_files() {
    let mut life = Harness::new(policy());
    assert_eq!(life.delivered(&[RUN, INIT, LEADS]), ["start init"]);
    life.feed(Event::DemotionBegun);
    assert_eq!(life.ended(Hook::Init, 0), [""; 0]);
    assert_eq!(demoted(&mut life, &[RUN, INIT, FOLLOWS]), ["start init"]);
    assert_eq!(life.ended(Hook::Init, 0), ["start run"]);
}

#[test]
fn shutdown_does_not_wait_for_demoted_files() {
    let mut life = losing(&[RUN, LEADS]);
    life.feed(Event::KillProgram);
    life.ended(Hook::Run, 137);
    assert_eq!(life.stop(), ["finish 0"]);
}

#[test]
fn hung_reconfigure_setting_is_killed_with_program() {
    let by_setting = Policy {
        reconfigure: ReconfigureKind::Setting,
        ..policy()
    };
    let mut life = Harness::new(by_setting);
    life.delivered(&[RUN, LEADS]);
    life.feed(Event::DemotionBegun);
    assert_eq!(
        demoted(&mut life, &[RUN, FOLLOWS]),
        ["start reconfigure"],
        "immediately"
    );
    assert!(!life.machine.has_loaded());
    assert_eq!(
        life.feed(Event::KillProgram),
        ["kill run", "kill reconfigure"]
    );
    life.ended(Hook::Reconfigure, 137);
    assert_eq!(life.ended(Hook::Run, 137), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn hook_can_demote_by_requesting_restart() {
    let mut life = losing(&[RUN, LEADS, RECONFIGURE]);
    demoted(&mut life, &[RUN, FOLLOWS, RECONFIGURE]);
    assert_eq!(life.ended(Hook::Reconfigure, 3), ["signal run 15"]);
    assert!(!life.machine.has_loaded(), "the program is still running");
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn restart_request_during_drain_stops_program() {
    let drains = Policy {
        drain: Some(Drain {
            linger: 3 * S,
            max: 10 * S,
            probe_delay: Duration::ZERO,
        }),
        ..policy()
    };
    let mut life = Harness::new(drains);
    life.delivered(&[RUN, LEADS, RECONFIGURE]);
    assert_eq!(life.stop(), ["drain"]);
    let files = [RUN, FOLLOWS, RECONFIGURE];
    assert_eq!(demoted(&mut life, &files), ["start reconfigure"]);
    let commands = life.ended(Hook::Reconfigure, 3);
    assert_eq!(commands, ["end drain", "signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["finish 0"]);
}

#[test]
fn signal_reload_uses_restart_for_demotion() {
    let mut life = Harness::new(Policy {
        reconfigure: ReconfigureKind::Signal,
        ..policy()
    });
    life.delivered(&[RUN, FOLLOWS]);
    life.after(5 * S);
    assert_eq!(life.delivered(&[RUN, LEADS]), ["start reconfigure"]);
    life.ended(Hook::Reconfigure, 0);
    assert!(life.machine.has_loaded());
    life.feed(Event::DemotionBegun);
    assert_eq!(demoted(&mut life, &[RUN, FOLLOWS]), ["signal run 15"]);
    assert!(!life.machine.has_loaded());
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn stray_promotion_is_reverted_by_matching_action() {
    let follower = [RUN, FOLLOWS, RECONFIGURE];
    for (stray, commands) in [
        (follower, &[][..]),
        ([RUN, LEADS, RECONFIGURE], &["start reconfigure"]),
        (
            [("hooks/run", "leads"), FOLLOWS, RECONFIGURE],
            &["signal run 15"],
        ),
    ] {
        let mut life = losing(&follower);
        life.feed(Event::WriteBegun(files(&stray)));
        life.feed(Event::WriteEnded {
            is_torn: false,
            is_stray_promotion: true,
        });
        assert_eq!(demoted(&mut life, &follower), commands, "{stray:?}");
        assert_eq!(life.machine.has_loaded(), commands.is_empty());
    }
}

#[test]
fn hook_exit_during_write_may_promote_stopping_program() {
    let follower = [RUN, FOLLOWS, RECONFIGURE];
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.after(60 * S);
    assert_eq!(life.delivered(&follower), ["start reconfigure"]);
    life.feed(Event::WriteBegun(files(&[RUN, LEADS, RECONFIGURE])));
    life.ended(Hook::Reconfigure, 0);
    life.stop();
    life.feed(WRITTEN);
    life.delivered(&[RUN, LEADS, RECONFIGURE]);
    life.feed(Event::DemotionBegun);
    demoted(&mut life, &follower);
    assert!(!life.machine.has_loaded());
}
