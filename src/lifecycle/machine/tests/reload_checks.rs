//! Tests the quick health checks after the canary's reload.

use kubesup_settings::{Confirmation, HealthCheck};

use super::*;

const RELOAD: [&str; 1] = ["start reconfigure"];

/// The result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Response {
    Success,
    ErrorStatus,
    Refused,
}

fn output() -> Confirmation {
    Confirmation::Output("reloaded".into())
}

/// Returns a healthy program with an HTTP health check.
fn serving(reconfigure: ReconfigureKind, confirm: Option<Confirmation>) -> Harness {
    let policy = Policy {
        check: CheckKind::Setting,
        reconfigure,
        ..policy()
    };
    let mut life = Harness::new(policy.with(|settings| {
        settings.health_check = HealthCheck::parse("http://:80/").ok();
        settings.reconfigure_confirm = confirm;
    }));
    life.verify(false);
    life.delivered(&[RUN, CONFIG_1]);
    life.respond(60 * S, Response::Success);
    life
}

/// Returns a canary that has been notified of `CONFIG_2`.
fn notified(reconfigure: ReconfigureKind, confirm: Option<Confirmation>) -> Harness {
    let mut life = serving(reconfigure, confirm);
    life.verify(true);
    life.reload_edit();
    life
}

impl Harness {
    fn verify(&mut self, is_canary: bool) {
        self.feed(Event::Verification(Verification {
            checks_often: true,
            is_canary,
            ..Verification::default()
        }));
    }

    fn reload_edit(&mut self) {
        assert_eq!(self.delivered(&[RUN, CONFIG_2]), RELOAD);
        self.ended(Hook::Reconfigure, 0);
    }

    /// Ends each health check with this response, for at most this long. Returns the time until harm is found.
    fn respond(&mut self, time: Duration, response: Response) -> Option<Duration> {
        let since = self.now;
        while !self.machine.is_harmed_by_reload() {
            if self.machine.runs(Hook::HealthCheck) {
                let cause = ExitCause {
                    is_error_response: response == Response::ErrorStatus,
                    ..ExitCause::default()
                };
                let code = if response == Response::Success { 0 } else { 2 };
                self.end(Hook::HealthCheck, code, Vec::new(), cause);
            } else if self.machine.next_deadline() <= Some(since + time) {
                self.next();
            } else {
                self.now = since + time;
                return None;
            }
        }
        Some(self.now.saturating_sub(since))
    }

    /// Asserts that errors are found within half a second, and that the rollback begins immediately.
    #[track_caller]
    fn assert_quick_rollback(&mut self) {
        assert!(self.respond(S / 2, Response::ErrorStatus).is_some());
        assert!(self.machine.status().health.is_passing(), "still ready");
        self.verify(false);
        assert_eq!(self.delivered(&[RUN, CONFIG_1]), RELOAD);
        assert!(!self.machine.is_harmed_by_reload());
    }
}

#[test]
fn errors_are_found_even_if_first_checks_pass() {
    for delay in [Duration::ZERO, S / 10, S] {
        let mut life = notified(ReconfigureKind::Setting, None);
        if !delay.is_zero() {
            life.respond(delay, Response::Success);
        }
        life.assert_quick_rollback();
    }
}

#[test]
fn rollback_does_not_wait_for_workers_and_needs_its_own_confirmation() {
    let mut life = notified(ReconfigureKind::Signal, Some(Confirmation::Workers));
    life.assert_quick_rollback();
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(life.machine.awaited_confirmation(), Some(life.now));
}

#[test]
fn rollback_during_reload_is_one_decision() {
    let mut life = notified(ReconfigureKind::Signal, Some(Confirmation::Workers));
    let before = life.causes.len();
    life.assert_quick_rollback();
    assert_eq!(life.causes.len(), before + 1, "{:?}", life.causes);
}

#[test]
fn errors_count_only_after_confirmation_by_output() {
    let mut life = notified(ReconfigureKind::Signal, Some(output()));
    assert_eq!(life.respond(S, Response::ErrorStatus), None);
    let since = life.machine.awaited_confirmation().expect("a wait");
    life.feed(Event::Confirmed { since });
    life.assert_quick_rollback();
}

#[test]
fn pause_counts_no_sooner_than_without_quick_checks() {
    let mut life = notified(ReconfigureKind::Setting, None);
    assert_eq!(life.respond(3 * S, Response::Refused), None);
    assert_eq!(
        life.machine.condition(),
        crate::status::Condition::Failing(2)
    );
}

#[test]
fn errors_below_threshold_are_no_harm() {
    let mut life = notified(ReconfigureKind::Setting, None);
    for _ in 0..4 {
        assert_eq!(life.respond(S / 5, Response::ErrorStatus), None);
        life.respond(S / 5, Response::Success);
    }
}

#[test]
fn other_errors_wait_for_stability_window() {
    let mut follower = serving(ReconfigureKind::Setting, None);
    follower.reload_edit();

    let unconfirmed = notified(ReconfigureKind::Signal, None);

    let mut late = notified(ReconfigureKind::Setting, None);
    late.respond(2 * S, Response::Success);

    let mut earlier = serving(ReconfigureKind::Setting, None);
    earlier.respond(2 * S, Response::ErrorStatus);
    earlier.verify(true);
    earlier.reload_edit();

    for (index, mut life) in [follower, unconfirmed, late, earlier]
        .into_iter()
        .enumerate()
    {
        assert_eq!(life.respond(30 * S, Response::ErrorStatus), None, "{index}");
    }
}
