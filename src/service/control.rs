//! Passes control requests to the lifecycle and sends exactly one response for each request.

use kubesup_lifecycle::control::{ControlOutcome, ControlRequest, ControlResponse, SHUTTING_DOWN};
use kubesup_lifecycle::decision::{ControlAck, DecisionId, DecisionState, DecisionUpdate};
use kubesup_lifecycle::{Command, Lifecycle};

use crate::{LogRecord, Output};

/// The maximum number of control requests that can wait for a result.
///
/// Repeated requests wait for the same restart.
const MAX_PENDING: usize = 16;

const SUPERSEDED: &str = "superseded by a newer change; see kubesup history";

/// The pending control requests.
#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    /// The request that the lifecycle is handling.
    in_flight: Option<Pending>,
    waiting: Vec<(Pending, DecisionId)>,
    /// The requests that wait until a failed revision is on disk again.
    deferred: Vec<Pending>,
}

/// A request and its ID.
pub(super) type Pending = (u64, ControlRequest);

/// The first step of a new request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstStep {
    /// The request has its response.
    Refused,
    /// The request waits for a retry of the failed changes, so that the program restarts or reloads only once.
    Deferred,
    /// The lifecycle must receive the request.
    Ready,
}

impl PendingRequests {
    /// Removes the requests that wait for `target` and returns them.
    fn take(&mut self, target: DecisionId) -> Vec<Pending> {
        let (done, waiting) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|(_, other)| *other == target);
        self.waiting = waiting;
        let done: Vec<(Pending, DecisionId)> = done;
        done.into_iter().map(|(pending, _)| pending).collect()
    }

    /// Decides what happens to a new request. `has_failures` means that a change is rolled back.
    pub(super) fn admit(
        &mut self,
        (number, request): Pending,
        is_stopping: bool,
        has_failures: bool,
        outputs: &mut Vec<Output>,
    ) -> FirstStep {
        let action = match request {
            ControlRequest::Restart => "restart the program",
            ControlRequest::Reconfigure => "reload the program",
        };
        let line = LogRecord::info(format!("received a request to {action}"));
        outputs.push(Output::Log(line.with("command", request.to_string())));
        let rejection = if is_stopping {
            Some(SHUTTING_DOWN)
        } else if self.waiting.len() + self.deferred.len() >= MAX_PENDING {
            Some("too many pending control requests; retry later")
        } else {
            None
        };
        if let Some(reason) = rejection {
            outputs.push(refusal(number, reason));
            return FirstStep::Refused;
        }
        if has_failures || !self.deferred.is_empty() {
            self.deferred.push((number, request));
            return FirstStep::Deferred;
        }
        FirstStep::Ready
    }

    /// Removes the requests that waited for a retry and returns them.
    pub(super) fn take_deferred(&mut self) -> Vec<Pending> {
        std::mem::take(&mut self.deferred)
    }

    /// Records that the lifecycle is about to receive a request.
    pub(super) fn sending(&mut self, pending: Pending) {
        self.in_flight = Some(pending);
    }

    /// Refuses the request if the lifecycle has not acknowledged it. A finished lifecycle ignores events.
    pub(super) fn sent(&mut self, outputs: &mut Vec<Output>) {
        if let Some((number, _)) = self.in_flight.take() {
            outputs.push(refusal(number, SHUTTING_DOWN));
        }
    }

    /// Responds to the requests that a lifecycle step completed.
    pub(super) fn respond(
        &mut self,
        commands: &[Command],
        lifecycle: &Lifecycle,
        outputs: &mut Vec<Output>,
    ) {
        for command in commands {
            match command {
                Command::Ack(taken) => self.taken(*taken, outputs),
                Command::Concluded(concluded) => self.concluded(concluded, lifecycle, outputs),
                _ => {}
            }
        }
        // A failed action is retried under the same decision, and the lifecycle does not report when it abandons the
        // retries.
        let waiting = self.waiting.iter().map(|(_, target)| *target);
        let over: Vec<DecisionId> = waiting.filter(|id| !lifecycle.is_open(*id)).collect();
        for target in over {
            self.respond_all(
                target,
                &ControlResponse::new(ControlOutcome::Superseded, SUPERSEDED),
                outputs,
            );
        }
    }

    fn taken(&mut self, taken: ControlAck, outputs: &mut Vec<Output>) {
        let Some((number, request)) = self.in_flight.take() else {
            return;
        };
        match taken {
            ControlAck::Decision(id) => self.waiting.push(((number, request), id)),
            ControlAck::Rejected(reason) => outputs.push(refusal(number, reason)),
        }
    }

    fn concluded(
        &mut self,
        concluded: &DecisionUpdate,
        lifecycle: &Lifecycle,
        outputs: &mut Vec<Output>,
    ) {
        let message = || concluded.message.clone().unwrap_or_default();
        let answer = match concluded.state {
            DecisionState::Degraded => return,
            DecisionState::Done => {
                for (number, request) in self.take(concluded.id) {
                    outputs.push(success(number, request, lifecycle));
                }
                return;
            }
            DecisionState::Signaled => {
                ControlResponse::new(ControlOutcome::Done, "signaled the program to reload")
            }
            DecisionState::Failed => ControlResponse::new(ControlOutcome::Failed, message()),
            DecisionState::Superseded => {
                ControlResponse::new(ControlOutcome::Superseded, SUPERSEDED)
            }
        };
        self.respond_all(concluded.id, &answer, outputs);
    }

    fn respond_all(
        &mut self,
        target: DecisionId,
        answer: &ControlResponse,
        outputs: &mut Vec<Output>,
    ) {
        for (number, _) in self.take(target) {
            outputs.push(Output::ControlResponse(number, answer.clone()));
        }
    }
}

fn refusal(number: u64, reason: &'static str) -> Output {
    Output::ControlResponse(
        number,
        ControlResponse::new(ControlOutcome::Refused, reason),
    )
}

/// Returns the response to a request that succeeded.
fn success(number: u64, request: ControlRequest, lifecycle: &Lifecycle) -> Output {
    let action = match request {
        ControlRequest::Restart => "restarted the program",
        ControlRequest::Reconfigure => "reloaded the program",
    };
    let message = match lifecycle.status().pid {
        Some(pid) => format!("{action} (pid {pid})"),
        None => action.to_owned(),
    };
    Output::ControlResponse(number, ControlResponse::new(ControlOutcome::Done, message))
}

#[cfg(test)]
mod tests {
    use kubesup_settings::Hook;
    use serde_json::json;

    use super::super::Input;
    use super::*;
    use crate::history::{ChangeAction, ChangeState};
    use crate::test_support::simulator::Simulator;

    impl Simulator {
        fn request(&mut self, number: u64, request: ControlRequest) {
            self.send(Input::Control { number, request });
        }

        /// Returns the responses so far, in order.
        fn take_outcomes(&mut self) -> Vec<(u64, ControlOutcome)> {
            let responses = std::mem::take(&mut self.responses).into_iter();
            responses
                .map(|(number, answer)| (number, answer.outcome))
                .collect()
        }
    }

    #[test]
    fn request_gets_one_response_and_history_entry() {
        let mut simulator = Simulator::running(&[]);
        simulator.request(1, ControlRequest::Restart);
        simulator.request(2, ControlRequest::Restart);
        assert_eq!(simulator.take_outcomes(), []);
        simulator.end(Hook::Run, 143);
        assert_eq!(
            simulator.take_outcomes(),
            [(1, ControlOutcome::Done), (2, ControlOutcome::Done)]
        );
        let history = simulator.service.history();
        let change = history.changes().last().expect("a change");
        assert_eq!(change.cause, "requested by kubesup restart");
        assert_eq!(change.action, ChangeAction::Restart);
        assert_eq!(change.result.state, ChangeState::Applied);
        assert_eq!(
            simulator
                .logged("received a request to restart the program")
                .len(),
            2
        );
    }

    #[test]
    fn response_reports_failure_or_supersession() {
        let mut simulator = Simulator::running(&[]);
        simulator.request(1, ControlRequest::Reconfigure);
        simulator.end(Hook::Reconfigure, 4);
        let (_, answer) = simulator.responses.pop().expect("a response");
        assert_eq!(answer.outcome, ControlOutcome::Failed);
        assert!(answer.message.contains("status 4"), "{answer:?}");
        simulator.request(2, ControlRequest::Restart);
        simulator.send(Input::Signal(super::super::Signal::Stop(15)));
        simulator.end(Hook::Run, 143);
        assert_eq!(simulator.take_outcomes(), [(2, ControlOutcome::Superseded)]);
        for (number, request) in [
            (3, ControlRequest::Restart),
            (4, ControlRequest::Reconfigure),
        ] {
            simulator.request(number, request);
            assert_eq!(
                simulator.take_outcomes(),
                [(number, ControlOutcome::Refused)]
            );
        }
    }

    #[test]
    fn request_is_rejected_before_start_or_over_limit() {
        let mut simulator = Simulator::new(&[]);
        simulator.request(1, ControlRequest::Restart);
        assert_eq!(simulator.take_outcomes(), [(1, ControlOutcome::Refused)]);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        for number in 0..20 {
            simulator.request(number, ControlRequest::Restart);
        }
        assert_eq!(simulator.take_outcomes().len(), 20 - MAX_PENDING);
        simulator.end(Hook::Run, 143);
        assert_eq!(simulator.take_outcomes().len(), MAX_PENDING);
    }
}
