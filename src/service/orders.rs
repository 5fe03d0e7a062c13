//! Passes control requests to the lifecycle and sends exactly one response for each request.

use super::{Clocks, Line, Output, Service};
use kubesup_common::Hook;
use kubesup_lifecycle::decision::{Concluded, DecisionId, How, Taken};
use kubesup_lifecycle::order::{Answer, ENDING, Order, OrderOutcome};
use kubesup_lifecycle::status::Health;
use kubesup_lifecycle::{Command, Event};

/// The maximum number of control requests that can wait for a result.
///
/// Rationale: few clients send requests at the same time, and repeated requests wait for the same restart.
/// At the limit: kubesup rejects further requests.
const WAITING: usize = 16;

const NEWER: &str = "superseded by a newer change; see kubesup history";

/// The pending control requests.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The ID of the request that the lifecycle is handling.
    told: Option<u64>,
    waiting: Vec<(u64, For)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum For {
    Decision(DecisionId),
    Check,
}

impl Orders {
    /// Removes the requests that wait for `target` and returns their IDs.
    fn take(&mut self, what: For) -> Vec<u64> {
        let (done, waiting) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|(_, other)| *other == what);
        self.waiting = waiting;
        let done: Vec<(u64, For)> = done;
        done.into_iter().map(|(number, _)| number).collect()
    }
}

impl Service {
    pub(super) fn on_order(&mut self, number: u64, order: Order, clocks: Clocks) {
        self.say(Line::info(format!("requested by {order}")));
        let begins = matches!(order, Order::Restart | Order::Reconfigure);
        let refusal = if begins && self.is_stopping() {
            Some(ENDING)
        } else if !matches!(order, Order::Signal(_)) && self.orders.waiting.len() >= WAITING {
            Some("too many pending control requests; retry later")
        } else {
            None
        };
        if let Some(why) = refusal {
            return self.answer(number, Answer::new(OrderOutcome::Refused, why));
        }
        self.orders.told = Some(number);
        self.feed(Event::Ordered(order), clocks);
        // A finished lifecycle ignores events.
        if let Some(number) = self.orders.told.take() {
            self.answer(number, Answer::new(OrderOutcome::Refused, ENDING));
        }
    }

    /// Responds to the requests that a lifecycle step completed.
    pub(super) fn answer_orders(&mut self, event: &Event, commands: &[Command]) {
        for command in commands {
            match command {
                Command::Took(taken) => self.taken(*taken),
                Command::Concluded(concluded) => self.concluded(concluded),
                Command::Checked => {
                    let status = self.life.status();
                    let outcome = match status.health {
                        Health::Ok | Health::Warning => OrderOutcome::Done,
                        Health::Critical | Health::Unknown => OrderOutcome::Failed,
                    };
                    let answer = Answer::new(outcome, status.health_line());
                    self.answer_all(For::Check, &answer);
                }
                _ => {}
            }
        }
        if let Event::Ended { job: Hook::Run, .. } = event {
            let gone = "the program exited before the health check finished";
            self.answer_all(For::Check, &Answer::new(OrderOutcome::Failed, gone));
        }
        // A failed action is retried under the same decision, and the lifecycle does not report when it abandons the
        // retries.
        let waiting = self.orders.waiting.iter().map(|(_, what)| *what);
        let is_over = |what: &For| matches!(what, For::Decision(id) if !self.life.is_open(*id));
        let over: Vec<For> = waiting.filter(is_over).collect();
        for what in over {
            self.answer_all(what, &Answer::new(OrderOutcome::Superseded, NEWER));
        }
    }

    fn taken(&mut self, taken: Taken) {
        let Some(number) = self.orders.told.take() else {
            return;
        };
        let what = match taken {
            Taken::As(id) => For::Decision(id),
            Taken::Check => For::Check,
            Taken::Done => return self.answer(number, Answer::new(OrderOutcome::Done, "done")),
            Taken::Refused(why) => {
                return self.answer(number, Answer::new(OrderOutcome::Refused, why));
            }
        };
        self.orders.waiting.push((number, what));
    }

    fn concluded(&mut self, concluded: &Concluded) {
        let said = || concluded.line.clone().unwrap_or_default();
        let answer = match concluded.how {
            How::Troubled => return,
            How::Done => Answer::new(OrderOutcome::Done, self.done()),
            How::Failed => Answer::new(OrderOutcome::Failed, said()),
            How::Superseded => Answer::new(OrderOutcome::Superseded, NEWER),
        };
        self.answer_all(For::Decision(concluded.id), &answer);
    }

    fn done(&self) -> String {
        match self.life.status().pid {
            Some(pid) => format!("done, main process PID is {pid}"),
            None => "done".to_owned(),
        }
    }

    fn answer_all(&mut self, what: For, answer: &Answer) {
        for number in self.orders.take(what) {
            self.answer(number, answer.clone());
        }
    }

    fn answer(&mut self, number: u64, answer: Answer) {
        self.outputs.push(Output::Answer(number, answer));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::super::Input;
    use super::*;
    use crate::history::{Decision, State};
    use crate::test_support::shell::Shell;

    impl Shell {
        fn order(&mut self, number: u64, order: Order) {
            self.tell(Input::Ordered { number, order });
        }

        /// Returns the responses so far, in order.
        fn answered(&mut self) -> Vec<(u64, OrderOutcome)> {
            let answers = std::mem::take(&mut self.answers).into_iter();
            answers
                .map(|(number, answer)| (number, answer.outcome))
                .collect()
        }
    }

    #[test]
    fn request_gets_one_response_and_history_entry() {
        let mut shell = Shell::running(&[]);
        shell.order(1, Order::Restart);
        shell.order(2, Order::Restart);
        assert_eq!(shell.answered(), []);
        shell.end(Hook::Run, 143);
        assert_eq!(
            shell.answered(),
            [(1, OrderOutcome::Done), (2, OrderOutcome::Done)]
        );
        let history = shell.service.history();
        let change = history.changes().last().expect("a change");
        assert_eq!(change.cause, "requested by kubesup restart");
        assert_eq!(change.decision, Decision::Restart);
        assert_eq!(change.result.state, State::Applied);
        assert_eq!(shell.said("requested by kubesup restart").len(), 2);
    }

    #[test]
    fn repeated_signal_does_not_evict_history() {
        let mut shell = Shell::running(&[]);
        let before = shell.service.history().changes().len();
        for number in 0..50 {
            shell.pass(Duration::from_secs(60));
            shell.order(number, Order::Signal(10));
        }
        assert_eq!(shell.answered().len(), 50);
        let history = shell.service.history();
        assert_eq!(history.changes().len(), before + 1);
        let last = history.changes().last().expect("a change");
        assert_eq!(last.at, shell.now.as_secs());
    }

    #[test]
    fn response_reports_failure_or_supersession() {
        let mut shell = Shell::running(&[]);
        shell.order(1, Order::Reconfigure);
        shell.end(Hook::Reconfigure, 4);
        let (_, answer) = shell.answers.pop().expect("a response");
        assert_eq!(answer.outcome, OrderOutcome::Failed);
        assert!(answer.message.contains("status 4"), "{answer:?}");
        shell.order(2, Order::Restart);
        shell.tell(Input::Signal(super::super::Signal::Stop(15)));
        shell.end(Hook::Run, 143);
        assert_eq!(shell.answered(), [(2, OrderOutcome::Superseded)]);
        for (number, order) in [(3, Order::Restart), (4, Order::Signal(10))] {
            shell.order(number, order);
            assert_eq!(shell.answered(), [(number, OrderOutcome::Refused)]);
        }
    }

    #[test]
    fn request_is_rejected_before_start_or_over_limit() {
        let mut shell = Shell::new(&[]);
        shell.order(1, Order::Restart);
        assert_eq!(shell.answered(), [(1, OrderOutcome::Refused)]);
        shell.see_pod(json!({}));
        shell.see_config("a");
        for number in 0..20 {
            shell.order(number, Order::Restart);
        }
        assert_eq!(shell.answered().len(), 20 - WAITING);
        shell.end(Hook::Run, 143);
        assert_eq!(shell.answered().len(), WAITING);
    }
}
