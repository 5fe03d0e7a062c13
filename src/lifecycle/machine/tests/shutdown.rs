//! Tests the shutdown sequence, its deadlines and its signals.

use super::*;

#[test]
fn shutdown_signals_waits_and_runs_post_stop() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, ("hooks/post-stop", "")]);
    assert_eq!(life.stop(), ["signal run 15"]);
    assert_eq!(life.after(20 * S), [""; 0]);
    assert_eq!(life.ended(Hook::Run, 0), ["start post-stop"]);
    assert_eq!(life.ended(Hook::PostStop, 0), ["finish 0"]);
    assert_eq!(life.ended(Hook::Run, 0), [""; 0]);
}

#[test]
fn unresponsive_program_is_killed_in_time_for_post_stop() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, ("hooks/post-stop", "")]);
    life.stop();
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 24 * S + S / 2);
    life.ended(Hook::Run, 137);
    assert_eq!(life.next(), ["kill post-stop"]);
    assert_eq!(life.now, 29 * S + S / 2);
    assert_eq!(life.ended(Hook::PostStop, 137), ["finish 0"]);
}

#[test]
fn second_signal_shortens_grace_period() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.stop();
    life.stop();
    assert_eq!(life.machine.next_deadline(), Some(S));
}

#[test]
fn different_stop_signal_is_forwarded() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["signal run 15"]);
    assert_eq!(life.feed(Event::Stop { signal: 2 }), ["signal run 2"]);
    assert_eq!(life.stop(), [""; 0], "the signal was already sent");
    assert_eq!(life.feed(Event::Stop { signal: 2 }), [""; 0]);
    assert_eq!(life.feed(Event::Stop { signal: 3 }), ["signal run 3"]);

    let mut named = Harness::new(Policy {
        stop_signal: Some(3),
        ..policy()
    });
    named.delivered(&[RUN, CONFIG_1]);
    assert_eq!(named.delivered(&[RUN, CONFIG_2]), ["signal run 3"]);
    assert_eq!(
        named.stop(),
        [""; 0],
        "the package's stop signal was already sent"
    );
    assert_eq!(named.feed(Event::Stop { signal: 2 }), ["signal run 2"]);
}

#[test]
fn different_signal_during_drain_sends_both() {
    let mut life = Harness::new(Policy {
        drain: Some(Drain {
            linger: 3 * S,
            max: 10 * S,
            probe_delay: Duration::ZERO,
        }),
        ..policy()
    });
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["drain"]);
    assert_eq!(
        life.feed(Event::Stop { signal: 2 }),
        ["end drain", "signal run 15", "signal run 2"]
    );
}

#[test]
fn process_target_applies_only_to_main_process() {
    let mut life = Harness::new(Policy {
        signal_target: SignalTarget::Process,
        ..policy()
    });
    life.delivered(&[RUN, INIT_HOOK]);
    life.ended(Hook::Init, 0);
    assert_eq!(life.stop(), ["signal run 15 alone"]);
    assert_eq!(life.next(), ["kill run"]);

    let mut starting = Harness::new(Policy {
        signal_target: SignalTarget::Process,
        ..policy()
    });
    starting.delivered(&[RUN, INIT_HOOK]);
    assert_eq!(
        starting.stop(),
        ["signal init 15"],
        "hooks are signaled as a group"
    );
}

const INIT_HOOK: (&str, &str) = ("hooks/init", "");

#[test]
fn shutdown_without_deletion_uses_probe_grace_period() {
    let probed = |drain| {
        let mut life = Harness::new(Policy {
            grace: 60 * S,
            probe_grace: Some(5 * S),
            drain,
            ..policy()
        });
        life.delivered(&[RUN]);
        life
    };
    let mut life = probed(None);
    life.stop();
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 4 * S + S / 2);

    let drain = Drain {
        linger: 3 * S,
        max: 10 * S,
        probe_delay: Duration::ZERO,
    };
    let mut drains = probed(Some(drain));
    assert_eq!(drains.stop(), ["drain"]);
    assert_eq!(drains.next(), ["end drain", "signal run 15"]);
    assert_eq!(
        drains.now,
        2 * S + S / 4,
        "half of the remaining time is reserved for the program"
    );
    assert_eq!(drains.next(), ["kill run"]);
    assert_eq!(drains.now, 4 * S + S / 2);

    let mut deleted = probed(None);
    deleted.feed(Event::Deleted { grace: 60 * S });
    deleted.stop();
    assert_eq!(deleted.machine.next_deadline(), Some(59 * S + S / 2));
}

#[test]
fn late_deletion_overrides_probe_grace_period() {
    for drain in [
        None,
        Some(Drain {
            linger: 3 * S,
            max: 10 * S,
            probe_delay: Duration::ZERO,
        }),
    ] {
        let mut life = Harness::new(Policy {
            grace: 60 * S,
            probe_grace: Some(5 * S),
            drain,
            ..policy()
        });
        life.delivered(&[RUN]);
        life.stop();
        life.now += S / 2;
        life.feed(Event::Deleted { grace: 60 * S });
        if drain.is_some() {
            life.next();
            assert_eq!(life.now, 10 * S);
        }
        assert_eq!(life.next(), ["kill run"]);
        assert_eq!(life.now, 59 * S + S / 2);
    }
}

#[test]
fn grace_period_starts_at_earlier_deletion() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.feed(Event::Deleted { grace: 30 * S });
    life.after(10 * S);
    life.stop();
    assert_eq!(life.machine.next_deadline(), Some(29 * S + S / 2));
}

#[test]
fn late_deletion_shortens_running_timers() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.stop();
    life.now += S;
    life.feed(Event::Deleted { grace: 5 * S });
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 4 * S + S / 2, "counted from the signal");

    let mut hook = Harness::new(policy());
    hook.delivered(&[RUN, ("hooks/post-stop", "")]);
    hook.stop();
    hook.ended(Hook::Run, 143);
    hook.feed(Event::Deleted { grace: 5 * S });
    assert_eq!(hook.next(), ["kill post-stop"]);
    assert_eq!(hook.now, 4 * S + S / 2);

    let mut rest = Harness::new(policy());
    rest.has_remaining = true;
    rest.delivered(&[RUN]);
    rest.stop();
    rest.ended(Hook::Run, 143);
    rest.feed(Event::Deleted { grace: 5 * S });
    assert_eq!(rest.next(), ["kill rest"]);
    assert_eq!(rest.now, 4 * S + S / 2);
}

#[test]
fn second_deletion_only_shortens_grace_period() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.feed(Event::Deleted { grace: 30 * S });
    life.now += 4 * S;
    life.feed(Event::Deleted { grace: 10 * S });
    life.feed(Event::Deleted { grace: 60 * S });
    life.stop();
    assert_eq!(life.machine.next_deadline(), Some(9 * S + S / 2));
    // The kubelet always allows at least two seconds.
    life.now += S;
    life.feed(Event::Deleted { grace: S });
    assert_eq!(life.machine.next_deadline(), Some(6 * S + S / 2));
}

#[test]
fn held_signal_starts_grace_period() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.after(100 * S);
    assert_eq!(life.feed(Event::StopHeld), [""; 0]);
    life.after(4 * S);
    assert_eq!(life.stop(), ["signal run 15"]);
    assert_eq!(life.machine.next_deadline(), Some(129 * S + S / 2));
}

#[test]
fn shutdown_completes_in_every_stage() {
    let mut waiting = Harness::new(policy());
    assert_eq!(waiting.stop(), ["finish 0"]);

    let mut init = Harness::new(policy());
    init.delivered(&[RUN, ("hooks/init", "")]);
    assert_eq!(init.stop(), ["signal init 15"]);
    assert_eq!(init.ended(Hook::Init, 143), ["finish 0"]);

    let mut backoff = Harness::new(policy());
    backoff.delivered(&[RUN]);
    backoff.ended(Hook::Run, 1);
    assert_eq!(backoff.stop(), ["finish 0"]);

    let mut restarting = Harness::new(policy());
    restarting.delivered(&[RUN, CONFIG_1]);
    restarting.delivered(&[RUN, CONFIG_2]);
    assert_eq!(restarting.stop(), [""; 0]);
    assert_eq!(restarting.ended(Hook::Run, 143), ["finish 0"]);

    let mut reconfiguring = Harness::new(policy());
    reconfiguring.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    reconfiguring.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    assert_eq!(reconfiguring.stop(), ["signal run 15", "kill reconfigure"]);

    // Shutdown does not wait for a restart permit.
    let mut spread = Harness::new(policy());
    spread.group(&[RUN, CONFIG_1], 3);
    assert_eq!(spread.group(&[RUN, CONFIG_2], 3), [""; 0]);
    assert_eq!(spread.stop(), ["signal run 15"]);
    assert_eq!(spread.ended(Hook::Run, 143), ["finish 0"]);
}

#[test]
fn deletion_disables_restart_and_reconfigure() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1]);
    life.feed(Event::Deleted { grace: 30 * S });
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), [""; 0]);
    assert_eq!(life.ended(Hook::Run, 9), ["finish 9"]);
}

#[test]
fn hooks_exit_with_program_and_results_are_ignored() {
    let mut life = Harness::new(policy().with(|settings| {
        settings.service_min_backoff_period = Duration::ZERO;
    }));
    let all = [RUN, CONFIG_1, RECONFIGURE, ("hooks/health-check", "")];
    life.delivered(&all);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE, ("hooks/health-check", "")]);
    assert_eq!(
        life.ended(Hook::Run, 1),
        ["kill health-check", "kill reconfigure"]
    );
    assert_eq!(
        life.machine.next_deadline(),
        Some(5 * S),
        "no timer spins while the old hooks exit"
    );
    assert_eq!(life.ended(Hook::Reconfigure, 137), [""; 0]);
    assert_eq!(
        life.ended(Hook::HealthCheck, 137),
        ["start run", "start health-check"]
    );
    assert_eq!(life.machine.status().reconfigure_failure, None);
}

#[test]
fn shutdown_kills_running_hooks() {
    let all = |config| {
        [
            RUN,
            config,
            RECONFIGURE,
            ("hooks/health-check", ""),
            ("hooks/post-run", ""),
        ]
    };
    let mut life = Harness::new(policy());
    life.delivered(&all(CONFIG_1));
    life.delivered(&all(CONFIG_2));
    let mut commands = life.stop();
    commands.sort();
    assert_eq!(
        commands,
        [
            "kill health-check",
            "kill post-run",
            "kill reconfigure",
            "signal run 15"
        ]
    );
    assert_eq!(life.ended(Hook::PostRun, 137), [""; 0], "not retried");
}

#[test]
fn package_stop_signal_overrides_received_signal() {
    let mut life = Harness::new(Policy {
        stop_signal: Some(3),
        ..policy()
    });
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["signal run 3"]);
}

#[test]
fn rewritten_stop_signal_applies_to_restart() {
    let mut life = Harness::new(policy().with(|settings| {
        settings.rewrite_signal = RewriteSignals::parse("TERM=QUIT").expect("a table");
    }));
    life.delivered(&[RUN, CONFIG_1]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), ["signal run 3"]);
    life.ended(Hook::Run, 0);
    assert_eq!(life.stop(), ["signal run 3"]);
}

#[test]
fn declared_signal_applies_only_if_none_was_received() {
    let declared = || Policy {
        declared_stop_signal: 2,
        ..policy()
    };
    let restart = |policy| {
        let mut life = Harness::new(policy);
        life.delivered(&[RUN, CONFIG_1]);
        life.delivered(&[RUN, CONFIG_2])
    };
    assert_eq!(restart(declared()), ["signal run 2"]);
    let rewritten = declared().with(|settings| {
        settings.rewrite_signal = RewriteSignals::parse("INT=USR1").expect("a table");
    });
    assert_eq!(restart(rewritten), ["signal run 10"]);
    let package = Policy {
        stop_signal: Some(3),
        ..declared()
    };
    assert_eq!(restart(package), ["signal run 3"]);

    let mut life = Harness::new(declared());
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["signal run 15"]);
}
