//! Tests control requests in each lifecycle stage.

use super::super::super::decision::How;
use super::super::super::order::Order;
use super::*;

const HEALTH: (&str, &str) = ("hooks/health-check", "h");
const INIT: (&str, &str) = ("hooks/init", "i");
const POST_STOP: (&str, &str) = ("hooks/post-stop", "p");

impl Life {
    fn order(&mut self, order: Order) -> Vec<String> {
        self.taken = None;
        self.feed(Event::Ordered(order))
    }

    /// Returns why the last request was rejected.
    fn refusal(&self) -> &'static str {
        match self.taken {
            Some(Taken::Refused(why)) => why,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the state of the decision for the last request.
    fn outcome(&self) -> Option<How> {
        let Some(Taken::As(id)) = self.taken else {
            panic!("{:?}", self.taken);
        };
        let mut concluded = self.concluded.iter().rev();
        concluded
            .find(|concluded| concluded.id == id)
            .map(|concluded| concluded.how)
    }
}

#[test]
fn a_restart_is_begun_at_once_whatever_the_size_of_the_group_and_is_no_failure() {
    let mut life = Life::new(policy());
    life.group(&[RUN, RECONFIGURE], 50);
    assert_eq!(life.order(Order::Restart), ["signal run 15"]);
    assert_eq!(life.outcome(), None);
    assert_eq!(life.causes.last().unwrap(), "asked by kubesup restart");
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert_eq!(life.outcome(), Some(How::Done));
    assert_eq!(life.machine.status().restart_count, 0);
}

#[test]
fn who_asks_for_a_restart_twice_has_one_and_both_hear_of_it() {
    let mut life = Life::new(policy());
    life.rendered(&[RUN, POST_STOP]);
    life.order(Order::Restart);
    let first = life.taken;
    assert_eq!(life.order(Order::Restart), [""; 0]);
    assert_eq!(life.taken, first);
    life.ended(Hook::Run, 143);
    assert_eq!(life.order(Order::Restart), [""; 0]);
    assert_eq!(life.taken, first, "post-stop runs");
    assert_eq!(life.ended(Hook::PostStop, 0), ["start run"]);
    assert_eq!(life.outcome(), Some(How::Done));
}

#[test]
fn a_restart_does_not_wait_for_a_backoff_and_ends_an_init_that_hangs() {
    let mut life = Life::new(policy());
    life.rendered(&[INIT, RUN]);
    assert_eq!(life.order(Order::Restart), ["signal init 15"]);
    assert_eq!(life.ended(Hook::Init, 143), ["start init"]);
    life.ended(Hook::Init, 0);
    assert_eq!(life.outcome(), Some(How::Done));
    assert_eq!(life.ended(Hook::Run, 1), [""; 0], "it backs off");
    assert_eq!(life.order(Order::Restart), ["start init"]);
    life.ended(Hook::Init, 0);
    assert_eq!(life.outcome(), Some(How::Done));

    let mut hooked = Life::new(policy());
    hooked.rendered(&[RUN, POST_STOP]);
    assert_eq!(hooked.ended(Hook::Run, 1), ["start post-stop"]);
    assert_eq!(hooked.order(Order::Restart), [""; 0]);
    assert_eq!(hooked.ended(Hook::PostStop, 0), ["start run"]);
}

#[test]
fn a_restart_takes_the_place_of_one_that_is_due() {
    let mut life = Life::new(policy());
    life.group(&[RUN, CONFIG_1], 50);
    assert_eq!(life.group(&[RUN, CONFIG_2], 50), [""; 0], "it is spread");
    life.order(Order::Reconfigure);
    assert!(life.refusal().starts_with("a restart is due"));
    assert_eq!(life.order(Order::Restart), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert_eq!(life.after(20 * S), [""; 0], "there is no other");
}

#[test]
fn what_cannot_be_done_is_refused_with_its_reason_and_changes_nothing() {
    let orders = [Order::Restart, Order::Reconfigure, Order::HealthCheck];
    let mut life = Life::new(policy());
    for order in orders.into_iter().chain([Order::Signal(10)]) {
        assert_eq!(life.order(order), [""; 0], "{order}");
        life.refusal();
    }
    life.rendered(&[RUN]);
    assert_eq!(life.order(Order::Reconfigure), [""; 0]);
    assert!(life.refusal().contains("kubesup restart"));
    assert_eq!(life.order(Order::HealthCheck), [""; 0]);
    assert!(life.refusal().contains("no health-check hook"));
    life.stop();
    for order in [Order::Restart, Order::Reconfigure] {
        assert_eq!(life.order(order), [""; 0], "{order}");
        assert!(life.refusal().starts_with("kubesup is stopping"));
    }
    assert_eq!(life.ended(Hook::Run, 0), ["finish 0"]);
}

#[test]
fn a_lead_that_is_being_given_up_goes_before_orders() {
    let mut life = Life::new(policy());
    life.rendered(&[RUN, RECONFIGURE, HEALTH]);
    life.feed(Event::DemotionBegun);
    for order in [Order::Restart, Order::Reconfigure, Order::HealthCheck] {
        assert_eq!(life.order(order), [""; 0], "{order}");
        assert!(life.refusal().starts_with("the lead is being given up"));
    }
}

#[test]
fn a_reconfigure_runs_the_hook_though_nothing_has_changed_and_its_end_is_the_answer() {
    let mut life = Life::new(policy());
    life.rendered(&[RUN, RECONFIGURE]);
    assert_eq!(life.order(Order::Reconfigure), ["start reconfigure"]);
    let first = life.taken;
    assert_eq!(life.order(Order::Reconfigure), [""; 0]);
    assert_eq!(life.taken, first, "one at a time");
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(life.outcome(), Some(How::Done));
    assert_eq!(life.after(100 * S), [""; 0]);

    life.order(Order::Reconfigure);
    life.ended(Hook::Reconfigure, 4);
    assert_eq!(life.outcome(), Some(How::Failed));
    assert_eq!(life.next(), ["start reconfigure"], "it is tried again");
}

#[test]
fn a_health_check_is_run_between_two_others_and_does_not_count() {
    let mut life = Life::new(policy().with(|settings| {
        settings.health_check_threshold = 1;
        settings.on_health_failure = OnHealthFailure::Restart;
    }));
    assert_eq!(
        life.rendered(&[RUN, HEALTH]),
        ["start run", "start health-check"]
    );
    assert_eq!(life.order(Order::HealthCheck), [""; 0]);
    assert_eq!(life.taken, Some(Taken::Check), "the one that runs answers");
    assert_eq!(life.ended(Hook::HealthCheck, 0), ["checked"]);
    assert_eq!(life.order(Order::HealthCheck), ["start health-check"]);
    assert_eq!(life.ended(Hook::HealthCheck, 2), ["checked"]);
    assert_eq!(life.machine.status().health, Health::Critical);
}

#[test]
fn a_signal_is_for_the_program_as_it_is_also_while_that_stops() {
    let mut life = Life::new(
        Policy {
            signal_to: SignalTo::Process,
            ..policy()
        }
        .with(|settings| {
            settings.rewrite_signal = RewriteSignals::default();
        }),
    );
    life.rendered(&[RUN]);
    assert_eq!(life.order(Order::Signal(10)), ["signal run 10 alone"]);
    assert_eq!(life.taken, Some(Taken::Done));
    assert_eq!(life.causes.last().unwrap(), "asked by kubesup signal USR1");
    assert_eq!(life.stop(), ["signal run 15 alone"]);
    assert_eq!(life.order(Order::Signal(3)), ["signal run 3 alone"]);
    assert_eq!(life.order(Order::Signal(9)), ["signal run 9"]);
}
