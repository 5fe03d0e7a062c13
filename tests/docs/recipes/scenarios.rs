//! Runs the edits of a recipe. Each scenario has a program of its own, so that their waits overlap.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::chart::Chart;
use super::clients::Clients;
use super::edits::{Attempt, printed_since, results, wait_results};
use super::request::{self, Exchange, is_open};
use super::workload::{Workload, report};
use crate::support::port::Port;
use crate::support::recipes::{Case, Edit, Outcome};
use crate::support::{WAIT_TIMEOUT, block_on, wait_for, wait_until};

/// Limits the scenarios that run concurrently, for all recipes together. More would slow down other tests on two CPUs.
static RUNNING: Semaphore = Semaphore::const_new(16);

#[derive(Clone, Copy)]
enum Scenario<'a> {
    Success(&'a Edit),
    Failure(&'a Edit),
    WithoutCheck(&'a Edit),
    Cost,
    Clients,
    Forgeries,
}

/// A recipe under test.
struct Subject<'a> {
    case: &'a Case,
    chart: Chart,
    /// The first edit.
    good: &'a Edit,
    backend_port: u16,
}

/// Runs every scenario, or those whose name contains `TEST_RECIPE_SCENARIO`.
pub fn run(case: &Case) {
    let backend = case.data.backend.as_deref().map(Case::load);
    let backend = backend.as_ref().map(start_backend);
    let unused_port = Port::reserve();
    let subject = Subject {
        case,
        chart: Chart::adapted(case),
        good: case.data.edits.first().expect("an edit"),
        backend_port: backend
            .as_ref()
            .map_or(unused_port.number(), Workload::port),
    };
    subject.assert_complete();

    let filter = std::env::var_os("TEST_RECIPE_SCENARIO").unwrap_or_default();
    let mut scenarios = subject.scenarios();
    scenarios.retain(|(name, _)| name.contains(&*filter.to_string_lossy()));
    assert!(
        !scenarios.is_empty(),
        "no scenario matches TEST_RECIPE_SCENARIO"
    );

    let failed: Vec<_> = thread::scope(|scope| {
        let (subject, mut threads) = (&subject, Vec::new());
        for (name, scenario) in scenarios {
            let builder = thread::Builder::new().name(format!("{}, {name}", case.name));
            let thread = builder.spawn_scoped(scope, move || {
                let _permit = block_on(RUNNING.acquire());
                subject.run(scenario);
            });
            threads.push((name, thread.expect("a thread")));
        }
        let joined = threads
            .into_iter()
            .map(|(name, thread)| (name, thread.join()));
        joined
            .filter_map(|(name, result)| result.is_err().then_some(name))
            .collect()
    });
    assert!(failed.is_empty(), "failed scenarios: {failed:?}");
}

fn start_backend(case: &Case) -> Workload<'_> {
    Workload::start(case, Chart::adapted(case), 0)
}

impl<'a> Subject<'a> {
    fn first(&self, outcome: Outcome) -> Option<&'a Edit> {
        self.case
            .data
            .edits
            .iter()
            .find(|edit| edit.expect == outcome)
    }

    /// Asserts that the test data covers each part of the recipe.
    fn assert_complete(&self) {
        let is_good = matches!(self.good.expect, Outcome::Reload | Outcome::Restart);
        assert!(
            is_good && self.good.shows.is_some(),
            "the first edit must be a good one with shows"
        );
        let has = |outcome| self.first(outcome).is_some();
        if self.chart.get("check").is_some() {
            assert!(has(Outcome::Rejected), "no edit tests the check");
        }
        if self.chart.reloads() {
            assert_eq!(self.good.expect, Outcome::Reload);
            assert!(
                has(Outcome::Rejected) || has(Outcome::Refused),
                "no edit has a typo"
            );
        }
        if self
            .chart
            .get("restart-if-changed")
            .is_some_and(|it| it.trim() != "none")
        {
            assert!(has(Outcome::Restart), "no edit tests restart-if-changed");
        }
    }

    fn scenarios(&self) -> Vec<(String, Scenario<'a>)> {
        let mut scenarios = vec![("cost".to_owned(), Scenario::Cost)];
        if self.case.data.clients.is_some() {
            scenarios.push(("clients".to_owned(), Scenario::Clients));
        }
        if !self.case.data.forgeries.is_empty() {
            scenarios.push(("forgeries".to_owned(), Scenario::Forgeries));
        }
        for edit in &self.case.data.edits {
            let scenario = match edit.expect {
                Outcome::Reload | Outcome::Restart => Scenario::Success(edit),
                _ => Scenario::Failure(edit),
            };
            scenarios.push((edit.name.clone(), scenario));
            let needs_check = edit.without_check.as_deref() == Some("skip");
            if edit.expect == Outcome::Rejected && self.chart.reloads() && !needs_check {
                scenarios.push((
                    format!("{} without the check", edit.name),
                    Scenario::WithoutCheck(edit),
                ));
            }
        }
        scenarios
    }

    fn run(&self, scenario: Scenario<'_>) {
        let mut chart = self.chart.clone();
        // A failure after a successful start or reload must occur within the window.
        let window = match scenario {
            Scenario::Failure(edit) if edit.expect == Outcome::Failed => "5s",
            Scenario::WithoutCheck(_) => "3s",
            _ => "1s",
        };
        chart.set("stability-window", window);
        if let Scenario::WithoutCheck(_) = scenario {
            chart.remove("check");
        }

        let start = |backend_port| Workload::start(self.case, chart.clone(), backend_port);
        match scenario {
            Scenario::Success(edit) => {
                let workload = start(self.backend_port);
                if let Some(name) = &edit.after {
                    let first = self.case.data.edits.iter().find(|it| it.name == *name);
                    Attempt::begin(&workload, first.expect(name)).finish();
                }
                succeed(workload, edit);
            }
            Scenario::Failure(edit) => self.fail(start(self.backend_port), edit, None),
            Scenario::WithoutCheck(edit) => {
                let message = edit.without_check.as_ref().or(edit.message.as_ref());
                self.fail(
                    start(self.backend_port),
                    edit,
                    Some(message.expect("a message")),
                );
            }
            Scenario::Cost => self.measure(&start(self.backend_port)),
            Scenario::Clients => self.keep_clients(start),
            Scenario::Forgeries => self.forge(&start(self.backend_port)),
        }
    }

    /// A bad edit leaves the program's behavior as it was, and does not affect the next edit.
    fn fail(&self, workload: Workload<'_>, edit: &Edit, message_without_check: Option<&str>) {
        let before = wait_for("the probe succeeds", WAIT_TIMEOUT, || {
            results(&workload, edit)
        });
        let attempt = Attempt::begin(&workload, edit);
        match message_without_check {
            Some(message) => attempt.finish_without_check(message),
            None => attempt.finish(),
        }
        let is_pending = || {
            workload
                .history()
                .iter()
                .any(|it| it["result"]["state"] == "pending")
        };
        wait_until("the rollback ends", is_pending, |is_pending| !is_pending);
        wait_results("the previous results return", &workload, edit, &before);
        succeed(workload, self.good);
    }

    /// Prints how many probes fail during the first edit, and whether it closes an idle connection.
    fn measure(&self, workload: &Workload<'_>) {
        let probe = &self.case.data.probe;
        let exchange = probe
            .send
            .is_some()
            .then(|| Exchange::new(workload, probe, ""));
        let mut idle = exchange.as_ref().map(|exchange| {
            let mut stream = exchange.connect().expect("a connection");
            exchange.on(&mut stream).expect("a response");
            stream
        });

        let attempt = Attempt::begin(workload, self.good);
        idle.take_if(|stream| !is_open(stream));
        let send = || match &exchange {
            Some(exchange) => exchange.on_new_connection().is_ok(),
            None => request::send(workload, probe).is_ok(),
        };
        let probes = repeat_during(send, || attempt.finish());

        let failed = probes.iter().filter(|succeeded| !**succeeded).count();
        let idle = match idle.as_mut().map(is_open) {
            Some(true) => "an idle connection stayed open",
            Some(false) => "an idle connection was closed",
            None => "the probe leaves no connection open",
        };
        report(&format!(
            "{failed} of {} probes failed, and {idle}",
            probes.len()
        ));
    }

    /// The connections and the cache survive a rejected, a refused and a good edit.
    fn keep_clients(&self, start: impl Fn(u16) -> Workload<'a>) {
        let data = self.case.data.clients.as_ref().expect("clients");
        let backend = self
            .case
            .data
            .backend
            .as_deref()
            .filter(|_| data.cached)
            .map(Case::load);
        let mut backend = backend.as_ref().map(start_backend);
        let port = backend.as_ref().map_or(self.backend_port, Workload::port);
        let workload = start(port);
        let mut clients = Clients::connect(&workload, data);
        if let Some(backend) = &mut backend {
            backend.stop();
        }

        let bad = [Outcome::Rejected, Outcome::Refused].map(|outcome| self.first(outcome));
        for edit in bad.into_iter().flatten().chain([self.good]) {
            Attempt::begin(&workload, edit).finish();
            clients.assert_kept();
        }
    }

    /// Text from a client is neither the confirmation nor the error.
    fn forge(&self, workload: &Workload<'_>) {
        let confirmation = self.chart.get("reconfigure-confirm").unwrap_or_default();
        let patterns = [
            confirmation.strip_prefix("line:").map(str::to_owned),
            confirmation.strip_prefix("output:").map(regex::escape),
            self.chart.get("reconfigure-error").map(str::to_owned),
        ];
        let patterns: Vec<_> = patterns
            .iter()
            .flatten()
            .map(|it| request::pattern(it))
            .collect();

        // The lines of the start can match the confirmation.
        let stable = || workload.status()["revisions"]["stable"].is_object();
        wait_until("the start is stable", stable, |is_stable| *is_stable);
        let forgeries = &self.case.data.forgeries;
        for forgery in forgeries {
            let lengths = workload.streams().map(|text| text.len());
            let logged = workload.expand(forgery.logged.as_deref().expect("a forgery with logged"));
            // The program can reject the request. It only has to log it.
            let response = request::send(workload, forgery);
            let description = format!("the output has {logged:?} after {response:?}");
            let printed = wait_until(
                &description,
                || printed_since(workload, lengths),
                |it| it.contains(&logged),
            );
            for line in printed.lines() {
                let is_forged = patterns.iter().any(|it| it.is_match(line.as_bytes()));
                assert!(!is_forged, "a client has forged the line {line:?}");
            }
        }

        let send_all = || {
            for forgery in forgeries {
                let _rejected = request::send(workload, forgery);
            }
            thread::sleep(Duration::from_millis(20));
        };
        for edit in self.first(Outcome::Refused).into_iter().chain([self.good]) {
            repeat_during(send_all, || Attempt::begin(workload, edit).finish());
        }
    }
}

/// A good edit takes effect, and a new process then behaves as the current one does.
fn succeed(mut workload: Workload<'_>, edit: &Edit) {
    let shows = edit.shows.as_deref().map(|text| workload.expand(text));
    if let (Some(shows), Ok(before)) = (&shows, results(&workload, edit)) {
        assert!(
            !before.contains(shows),
            "{before:?} has {shows:?} before the edit"
        );
    }
    Attempt::begin(&workload, edit).finish();

    let shows = shows.unwrap_or_default();
    let after = wait_for(
        &format!("the results have {shows:?}"),
        WAIT_TIMEOUT,
        || match results(&workload, edit) {
            Ok(results) if results.contains(&shows) => Ok(results),
            other => Err(other),
        },
    );
    workload.replace();
    wait_results(
        "a new process gives the same results",
        &workload,
        edit,
        &after,
    );
}

/// Calls `action` repeatedly while `step` runs, and returns its results.
fn repeat_during<T: Send>(action: impl Fn() -> T + Sync, step: impl FnOnce()) -> Vec<T> {
    /// Also ends the loop if the step panics.
    struct SetOnDrop<'a>(&'a AtomicBool);

    impl Drop for SetOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let repeating = scope.spawn(|| {
            let mut results = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                results.push(action());
                thread::sleep(Duration::from_millis(1));
            }
            results
        });
        let guard = SetOnDrop(&is_done);
        step();
        drop(guard);
        repeating.join().expect("the action")
    })
}
