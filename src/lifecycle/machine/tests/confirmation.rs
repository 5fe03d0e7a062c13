//! Tests reloads that the program must confirm.

use kubesup_settings::{Confirmation, LinePattern};

use super::*;
use crate::control::ControlRequest;
use crate::decision::DecisionState;

const CONFIG_3: (&str, &str) = ("config/a", "3");
const RELOAD: [&str; 1] = ["start reconfigure"];
const NOTHING: [&str; 0] = [];
const METHODS: [ReconfigureKind; 4] = [
    ReconfigureKind::Hook,
    ReconfigureKind::Setting,
    ReconfigureKind::Signal,
    ReconfigureKind::None,
];

/// Returns a program that has just started with `CONFIG_1`.
fn started(reconfigure: ReconfigureKind) -> Harness {
    let policy = Policy {
        reconfigure,
        ..policy()
    };
    let mut life = Harness::new(policy.with(|settings| {
        settings.reconfigure_confirm = Some(Confirmation::Workers);
        settings.watch = vec!["/tls".into()];
    }));
    life.write(&[CONFIG_1]);
    life
}

/// Returns a program that has been notified of `CONFIG_2`.
fn confirming(reconfigure: ReconfigureKind) -> Harness {
    let mut life = started(reconfigure);
    life.after(60 * S);
    life.concluded.clear();
    assert_eq!(life.write(&[CONFIG_2]), RELOAD, "{reconfigure:?}");
    life.ended(Hook::Reconfigure, 0);
    life
}

/// Returns a program that has refused `CONFIG_2`, and that has been notified again.
fn retrying(reconfigure: ReconfigureKind) -> Harness {
    let mut life = confirming(reconfigure);
    life.next();
    assert_eq!(life.next(), RELOAD, "{reconfigure:?}");
    life.ended(Hook::Reconfigure, 0);
    life
}

impl Harness {
    fn begin_write(&mut self, data: &[(&str, &str)]) {
        let files = files(&[&[RUN, RECONFIGURE], data].concat());
        self.feed(Event::WriteBegun(files));
    }

    fn end_write(&mut self, data: &[(&str, &str)]) -> Vec<String> {
        self.feed(WRITTEN);
        self.delivered(&[&[RUN, RECONFIGURE], data].concat())
    }

    fn write(&mut self, data: &[(&str, &str)]) -> Vec<String> {
        self.begin_write(data);
        self.end_write(data)
    }

    fn confirm(&mut self) -> Vec<String> {
        let since = self.machine.awaited_confirmation().expect("a wait");
        self.feed(Event::Confirmed { since })
    }

    /// Ends the next reload's hook, after any hold.
    fn notify(&mut self) {
        if !self.machine.runs(Hook::Reconfigure) {
            assert_eq!(self.next(), RELOAD);
        }
        self.ended(Hook::Reconfigure, 0);
    }

    fn results(&self) -> Vec<DecisionState> {
        self.concluded.iter().map(|update| update.state).collect()
    }
}

#[test]
fn confirmed_reload_is_applied_with_every_method() {
    for method in METHODS {
        let mut life = confirming(method);
        life.after(59 * S);
        assert!(!life.machine.has_loaded(), "{method:?}");
        assert_eq!(life.machine.may_confirm_until(), Some(120 * S));
        assert_eq!(life.confirm(), NOTHING);
        assert!(life.machine.has_loaded() && !life.machine.status().signaled);
        let notice = Notice::Reconfigured { signaled: false };
        assert_eq!(life.notified.last(), Some(&notice));
        assert_eq!(life.results(), [DecisionState::Done]);
        assert_eq!(life.machine.next_deadline(), None, "no repeated signal");
    }
}

#[test]
fn missing_confirmation_fails_reload_at_timeout() {
    for method in METHODS {
        let mut life = confirming(method);
        assert_eq!(life.next(), NOTHING);
        assert_eq!(life.now, 120 * S);
        let Some(Notice::ReconfigureFailed { error, .. }) = life.notified.last() else {
            panic!("{method:?}: {:?}", life.notified);
        };
        assert!(error.is_refusal());
        assert_eq!(
            error.to_string(),
            "the program did not confirm the reload: waited 60s for a new worker process"
        );
        assert_eq!(life.results(), [DecisionState::Failed]);
        life.notify();
        assert!(!life.machine.has_loaded(), "a retry needs a confirmation");
        life.confirm();
        assert_eq!(life.machine.status().reconfigure_failure, None);
    }
}

#[test]
fn failed_hook_does_not_wait_for_confirmation() {
    let mut life = started(ReconfigureKind::Hook);
    life.after(60 * S);
    life.write(&[CONFIG_2]);
    life.ended(Hook::Reconfigure, 1);
    assert_eq!(life.machine.awaited_confirmation(), None);
    assert!(matches!(
        life.notified.last(),
        Some(Notice::ReconfigureFailed { error, .. }) if !error.is_refusal()
    ));
}

#[test]
fn only_restore_after_refusal_needs_no_confirmation() {
    for method in METHODS {
        let mut life = retrying(method);
        life.write(&[CONFIG_1]);
        life.notify();
        assert!(life.machine.has_loaded(), "{method:?}");
        assert!(life.now <= 130 * S, "the retry must not delay the restore");

        // The program can confirm the restore, which must not count for the next edit.
        let quiet = life.now + 5 * S;
        assert_eq!(life.machine.may_confirm_until(), Some(quiet));
        life.after(5 * S);
        life.write(&[CONFIG_2]);
        life.notify();
        life.confirm();
        life.write(&[CONFIG_1]);
        life.notify();
        assert!(!life.machine.has_loaded(), "{method:?}");
    }
}

#[test]
fn fix_ends_retry_and_needs_own_confirmation() {
    for method in METHODS {
        let mut life = retrying(method);
        let retry = life.machine.awaited_confirmation().expect("a wait");
        assert_eq!(life.machine.may_confirm_until(), Some(life.now + 5 * S));
        life.after(5 * S);
        assert_eq!(life.write(&[CONFIG_3]), RELOAD, "{method:?}");
        life.notify();
        life.feed(Event::Confirmed { since: retry });
        assert!(!life.machine.has_loaded(), "{method:?}");
        life.confirm();
        assert_eq!(life.results(), [DecisionState::Failed, DecisionState::Done]);
    }
}

#[test]
fn confirmation_after_another_write_applies_nothing() {
    let mut life = confirming(ReconfigureKind::Signal);
    assert_eq!(life.write(&[CONFIG_3]), NOTHING);
    life.confirm();
    assert_eq!(life.results(), [DecisionState::Superseded]);
    life.notify();
    assert!(!life.machine.has_loaded());
    life.confirm();
    assert!(life.machine.has_loaded());
}

#[test]
fn returning_endpoint_waits_only_for_confirmation() {
    let mut life = confirming(ReconfigureKind::Signal);
    assert_eq!(life.write(&[CONFIG_1]), NOTHING);
    assert_eq!(life.machine.next_deadline(), Some(65 * S));
    life.after(S);
    assert_eq!(life.confirm(), RELOAD);
}

#[test]
fn other_writes_do_not_hide_refusal() {
    let mut life = confirming(ReconfigureKind::Signal);
    life.write(&[CONFIG_3]);
    life.next();
    assert_eq!(life.results(), [DecisionState::Failed]);
    assert_eq!(life.next(), RELOAD);
    assert!(life.now <= 121 * S);
}

#[test]
fn rollback_with_new_endpoints_follows_refusal_immediately() {
    let endpoints = ("config/endpoints", "2");
    let mut life = confirming(ReconfigureKind::Signal);
    life.write(&[CONFIG_2, endpoints]);
    assert_eq!(life.next(), NOTHING);
    assert_eq!(life.write(&[CONFIG_1, endpoints]), RELOAD);
}

#[test]
fn watching_program_confirms_from_start_of_write() {
    let mut life = started(ReconfigureKind::None);
    life.after(60 * S);
    life.concluded.clear();
    life.begin_write(&[CONFIG_2]);
    life.after(S);
    life.end_write(&[CONFIG_2]);
    life.notify();
    life.after(S);
    life.write(&[CONFIG_2]);
    assert_eq!(life.machine.awaited_confirmation(), Some(60 * S));

    life.begin_write(&[CONFIG_3]);
    life.feed(Event::Confirmed { since: 60 * S });
    assert_eq!(life.machine.awaited_confirmation(), None);
    assert_eq!(life.results(), []);
}

#[test]
fn watching_program_cannot_confirm_watched_file() {
    let mut life = started(ReconfigureKind::None);
    life.after(60 * S);
    let certificate = ("/tls/tls.crt", "2");
    assert_eq!(life.write(&[CONFIG_1, certificate]), NOTHING);
    assert!(life.machine.status().signaled);
    life.write(&[CONFIG_2, certificate]);
    life.notify();
    life.confirm();
    assert!(!life.machine.status().signaled);
}

#[test]
fn reload_waits_until_first_workers_have_started() {
    let mut life = started(ReconfigureKind::Setting);
    assert_eq!(life.write(&[CONFIG_2]), NOTHING);
    life.notify();
    assert_eq!(life.machine.awaited_confirmation(), Some(5 * S));
}

#[test]
fn request_joins_reload_that_awaits_confirmation() {
    let mut life = confirming(ReconfigureKind::Signal);
    let request = Event::Control(ControlRequest::Reconfigure);
    assert_eq!(life.feed(request), NOTHING);
    assert_eq!(life.confirm(), NOTHING);
    assert_eq!(life.ack, Some(ControlAck::Decision(life.concluded[0].id)));
}

#[test]
fn exit_ends_wait_for_confirmation() {
    let mut life = confirming(ReconfigureKind::Signal);
    life.ended(Hook::Run, 1);
    assert_eq!(life.machine.awaited_confirmation(), None);
}

/// Returns a program with `reconfigure-error` whose reload hook has exited with this status.
fn awaiting_error(code: i32) -> Harness {
    let mut life = Harness::new(policy().with(|settings| {
        settings.reconfigure_error = Some(LinePattern::parse("^error").expect("a pattern"));
    }));
    life.write(&[CONFIG_1]);
    life.after(60 * S);
    life.concluded.clear();
    assert_eq!(life.write(&[CONFIG_2]), RELOAD);
    life.ended(Hook::Reconfigure, code);
    life
}

#[test]
fn exit_status_decides_after_second_without_error_line() {
    for (code, result) in [(0, DecisionState::Done), (1, DecisionState::Failed)] {
        let mut life = awaiting_error(code);
        assert_eq!(life.results(), []);
        life.next();
        assert_eq!((life.now, life.results()), (61 * S, vec![result]));
        assert_eq!(life.machine.has_loaded(), code == 0);
        assert_eq!(life.machine.awaited_refusal(), None);
    }
}

#[test]
fn error_line_fails_only_its_own_reload() {
    let mut life = awaiting_error(0);
    let since = life.machine.awaited_refusal().expect("a wait");
    let refused = |since| Event::Refused {
        since,
        line: "error: typo".into(),
    };
    life.feed(refused(since.saturating_sub(S)));
    assert_eq!(life.results(), []);
    life.feed(refused(since));
    assert_eq!(life.results(), [DecisionState::Failed]);
    let failure = life
        .machine
        .status()
        .reconfigure_failure
        .expect("a failure");
    assert!(
        failure.starts_with("the program refused the reload: error: typo"),
        "{failure}"
    );
}

#[test]
fn confirmed_reload_does_not_delay_check_of_next_edit() {
    let mut life = confirming(ReconfigureKind::Signal);
    life.confirm();
    assert!(life.machine.reads_files_until() <= Some(life.now));

    let mut life = awaiting_error(0);
    life.next();
    assert_eq!(life.machine.reads_files_until(), Some(life.now + 5 * S));
}

#[test]
fn confirmation_does_not_cover_earlier_file_updated_hook() {
    let hook = ("hooks/file-updated", "f");
    let mut life = Harness::new(policy().with(|settings| {
        settings.reconfigure_confirm = Some(Confirmation::Workers);
    }));
    life.write(&[CONFIG_1, hook, ("files/a", "1")]);
    life.after(60 * S);
    life.write(&[CONFIG_2, hook, ("files/a", "2")]);
    life.ended(Hook::FileUpdated, 0);
    life.notify();
    life.confirm();
    assert_eq!(life.machine.reads_files_until(), Some(65 * S));
}
