//! Tests control requests in each state.

use super::super::super::control::ControlRequest;
use super::super::super::decision::DecisionState;
use super::*;

const HEALTH: (&str, &str) = ("hooks/health-check", "h");
const INIT: (&str, &str) = ("hooks/init", "i");
const POST_STOP: (&str, &str) = ("hooks/post-stop", "p");

impl Harness {
    fn request(&mut self, request: ControlRequest) -> Vec<String> {
        self.ack = None;
        self.feed(Event::Control(request))
    }

    /// Returns why the last request was rejected.
    fn rejection(&self) -> &'static str {
        match self.ack {
            Some(ControlAck::Rejected(reason)) => reason,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the state of the decision for the last request.
    fn outcome(&self) -> Option<DecisionState> {
        let Some(ControlAck::Decision(id)) = self.ack else {
            panic!("{:?}", self.ack);
        };
        let mut concluded = self.concluded.iter().rev();
        concluded
            .find(|concluded| concluded.id == id)
            .map(|concluded| concluded.state)
    }
}

#[test]
fn restart_is_immediate_and_not_counted_as_failure() {
    let mut life = Harness::new(policy());
    life.group(&[RUN, RECONFIGURE], 50);
    assert_eq!(life.request(ControlRequest::Restart), ["signal run 15"]);
    assert_eq!(life.outcome(), None);
    assert_eq!(life.causes.last().unwrap(), "requested by kubesup restart");
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert_eq!(life.outcome(), Some(DecisionState::Done));
    assert_eq!(life.machine.status().restart_count, 0);
}

#[test]
fn concurrent_restart_requests_share_one_restart() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, POST_STOP]);
    life.request(ControlRequest::Restart);
    let first = life.ack;
    assert_eq!(life.request(ControlRequest::Restart), [""; 0]);
    assert_eq!(life.ack, first);
    life.ended(Hook::Run, 143);
    assert_eq!(life.request(ControlRequest::Restart), [""; 0]);
    assert_eq!(life.ack, first, "post-stop runs");
    assert_eq!(life.ended(Hook::PostStop, 0), ["start run"]);
    assert_eq!(life.outcome(), Some(DecisionState::Done));
}

#[test]
fn restart_skips_backoff_and_stops_hung_init() {
    let mut life = Harness::new(policy());
    life.delivered(&[INIT, RUN]);
    assert_eq!(life.request(ControlRequest::Restart), ["signal init 15"]);
    assert_eq!(life.ended(Hook::Init, 143), ["start init"]);
    life.ended(Hook::Init, 0);
    assert_eq!(life.outcome(), Some(DecisionState::Done));
    assert_eq!(life.ended(Hook::Run, 1), [""; 0], "backing off");
    assert_eq!(life.request(ControlRequest::Restart), ["start init"]);
    life.ended(Hook::Init, 0);
    assert_eq!(life.outcome(), Some(DecisionState::Done));

    let mut hooked = Harness::new(policy());
    hooked.delivered(&[RUN, POST_STOP]);
    assert_eq!(hooked.ended(Hook::Run, 1), ["start post-stop"]);
    assert_eq!(hooked.request(ControlRequest::Restart), [""; 0]);
    assert_eq!(hooked.ended(Hook::PostStop, 0), ["start run"]);
}

#[test]
fn restart_request_replaces_pending_restart() {
    let mut life = Harness::new(policy());
    life.group(&[RUN, CONFIG_1], 50);
    assert_eq!(
        life.group(&[RUN, CONFIG_2], 50),
        [""; 0],
        "the restart waits for a permit"
    );
    life.request(ControlRequest::Reconfigure);
    assert!(life.rejection().starts_with("a restart is pending"));
    assert_eq!(life.request(ControlRequest::Restart), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert_eq!(life.after(20 * S), [""; 0], "no second restart");
}

#[test]
fn impossible_request_is_rejected_with_reason() {
    let requests = [ControlRequest::Restart, ControlRequest::Reconfigure];
    let mut life = Harness::new(policy());
    for request in requests {
        assert_eq!(life.request(request), [""; 0], "{request}");
        life.rejection();
    }
    life.delivered(&[RUN]);
    assert_eq!(life.request(ControlRequest::Reconfigure), [""; 0]);
    assert!(life.rejection().contains("kubesup restart"));
    life.stop();
    for request in [ControlRequest::Restart, ControlRequest::Reconfigure] {
        assert_eq!(life.request(request), [""; 0], "{request}");
        assert!(life.rejection().starts_with("kubesup is shutting down"));
    }
    assert_eq!(life.ended(Hook::Run, 0), ["finish 0"]);
}

#[test]
fn requests_are_rejected_during_demotion() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, RECONFIGURE, HEALTH]);
    life.feed(Event::DemotionBegun);
    for request in [ControlRequest::Restart, ControlRequest::Reconfigure] {
        assert_eq!(life.request(request), [""; 0], "{request}");
        assert!(life.rejection().starts_with("a demotion is in progress"));
    }
}

#[test]
fn reconfigure_request_runs_hook_without_change() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, RECONFIGURE]);
    assert_eq!(
        life.request(ControlRequest::Reconfigure),
        ["start reconfigure"]
    );
    let first = life.ack;
    assert_eq!(life.request(ControlRequest::Reconfigure), [""; 0]);
    assert_eq!(life.ack, first, "one at a time");
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(life.outcome(), Some(DecisionState::Done));
    assert_eq!(life.after(100 * S), [""; 0]);

    life.request(ControlRequest::Reconfigure);
    life.ended(Hook::Reconfigure, 4);
    assert_eq!(life.outcome(), Some(DecisionState::Failed));
    assert_eq!(life.next(), ["start reconfigure"], "the hook is retried");
}
