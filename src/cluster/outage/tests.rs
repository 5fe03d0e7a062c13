//! Tests the delays, and simulates watches with a paused clock.

use std::cell::RefCell;

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::*;
use crate::timeouts::Timeouts;

const REFUSED: Cause = Cause::Server {
    retry_after: Duration::ZERO,
};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn schedule() -> Schedule {
    Schedule {
        bounds: Timeouts::default().outage_backoff,
        established: 0,
        outage: None,
    }
}

#[test]
fn delay_is_proportional_to_outage_up_to_30s() {
    let range = |duration| {
        let delay = |random| schedule().delay(seconds(duration), Duration::ZERO, random);
        [0.0, 1.0].map(|random| delay(random).as_millis())
    };
    assert_eq!(range(0), [500, 1_000]);
    assert_eq!(range(5), [3_750, 7_500]);
    assert_eq!(range(20), [15_000, 30_000]);
    assert_eq!(range(1_000_000), [15_000, 30_000]);
}

#[test]
fn retry_after_delays_every_watch_up_to_one_minute() {
    for (requested, honored) in [(8, 8), (u64::MAX, 60)] {
        let (mut schedule, now) = (schedule(), Instant::now());
        let retry_after = seconds(requested);
        let due = now + seconds(honored);
        assert_eq!(
            schedule.fail(Cause::Server { retry_after }, now, 0.0),
            Some(due)
        );
        assert_eq!(schedule.take_turn(now, 0.0), Err(due));
    }
}

#[test]
fn outage_needs_server_failure_and_no_established_watch() {
    let (mut schedule, now) = (schedule(), Instant::now());
    assert_eq!(schedule.fail(Cause::Watch, now, 0.0), None);
    assert!(schedule.fail(REFUSED, now, 0.0).is_some());
    schedule.establish();
    assert_eq!(schedule.fail(REFUSED, now, 0.0), None);
    assert_eq!(schedule.take_turn(now, 0.0), Ok(()));
}

#[test]
fn attempt_without_response_does_not_block_other_watches() {
    let (mut schedule, now) = (schedule(), Instant::now());
    let due = schedule.fail(REFUSED, now, 1.0).unwrap();
    assert_eq!(schedule.take_turn(due, 1.0), Ok(()));
    let next = due + Duration::from_millis(1_500);
    assert_eq!(schedule.take_turn(due, 1.0), Err(next));
    assert_eq!(schedule.take_turn(next, 1.0), Ok(()));
}

/// One attempt of a simulated watch.
#[derive(Debug, Clone, Copy)]
struct Attempt {
    watch: usize,
    at: Duration,
    failure: Option<Cause>,
}

/// Runs three watches for five minutes, and returns their attempts. `server` receives the number of the watch and the
/// time, and returns the failure.
async fn simulate(server: impl Fn(usize, Duration) -> Option<Cause>) -> Vec<Attempt> {
    let timeouts = Timeouts::default();
    let coordinator = Coordinator::new(timeouts.outage_backoff);
    let (began, attempts) = (Instant::now(), RefCell::new(Vec::new()));
    let run = async |watch| {
        let mut retries = Retries::new(Arc::clone(&coordinator));
        let mut backoff = Backoff::new(timeouts.backoff.clone());
        loop {
            let at = began.elapsed();
            let failure = server(watch, at);
            attempts.borrow_mut().push(Attempt { watch, at, failure });
            sleep(LATENCY).await;
            let Some(cause) = failure else {
                let _established = coordinator.establish();
                return std::future::pending::<()>().await;
            };
            retries.after_failure(cause, &mut backoff).await;
        }
    };
    let _elapsed = timeout(seconds(300), join_all([0, 1, 2].map(run))).await;
    attempts.into_inner()
}

/// The duration of a simulated request.
const LATENCY: Duration = Duration::from_millis(10);
/// The number of simulations in each test, because the delays are random.
const RUNS: usize = 200;

/// Returns when the watches with these numbers were all established.
fn recovery(attempts: &[Attempt], watches: &[usize]) -> Duration {
    let established = |watch: &usize| {
        let mut own = attempts.iter().filter(|attempt| attempt.watch == *watch);
        own.find(|attempt| attempt.failure.is_none()).unwrap().at
    };
    watches.iter().map(established).max().unwrap()
}

#[tokio::test(start_paused = true)]
async fn every_watch_recovers_soon_after_outage() {
    for (outage, limit) in [(1, 2), (5, 8), (20, 31), (200, 31)] {
        for _ in 0..RUNS {
            let attempts = simulate(|_, at| (at < seconds(outage)).then_some(REFUSED)).await;
            let recovered = recovery(&attempts, &[0, 1, 2]);
            assert!(recovered < seconds(outage + limit), "{attempts:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pods_return_gradually_after_20s_outage() {
    const PODS: usize = 1000;
    let mut early = 0;
    for _ in 0..PODS {
        let attempts = simulate(|_, at| (at < seconds(20)).then_some(REFUSED)).await;
        if recovery(&attempts, &[0, 1, 2]) < seconds(24) {
            early += 1;
        }
    }
    assert!(early < PODS / 3, "{early} Pods within 4 s");
}

#[tokio::test(start_paused = true)]
async fn long_outage_has_one_attempt_in_15s() {
    let attempts = simulate(|_, _| Some(REFUSED)).await;
    let late: Vec<_> = attempts.iter().filter(|it| it.at > seconds(20)).collect();
    assert!(late.len() >= 8, "{late:?}");
    for pair in late.windows(2) {
        assert!(pair[0].at + seconds(15) <= pair[1].at, "{late:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn forbidden_watch_does_not_delay_others() {
    for _ in 0..RUNS {
        let attempts = simulate(|watch, at| match watch {
            _ if at < seconds(60) => Some(REFUSED),
            0 => Some(Cause::Watch),
            _ => None,
        })
        .await;
        let first = attempts.iter().find(|it| it.at >= seconds(60)).unwrap();
        let recovered = recovery(&attempts, &[1, 2]);
        assert!(recovered <= first.at + 3 * LATENCY, "{attempts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn granted_permission_is_noticed_within_9s() {
    for _ in 0..RUNS {
        let attempts = simulate(|_, at| (at < seconds(100)).then_some(Cause::Watch)).await;
        let recovered = recovery(&attempts, &[0, 1, 2]);
        assert!(recovered <= seconds(109) + 2 * LATENCY, "{attempts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn forbidden_responses_of_starting_server_keep_long_delay() {
    for _ in 0..RUNS {
        let attempts = simulate(|_, at| match at.as_secs() {
            ..60 => Some(REFUSED),
            60..75 => Some(Cause::Watch),
            _ => None,
        })
        .await;
        let rejected = attempts.iter().map(|attempt| attempt.failure);
        let rejected = rejected.filter(|failure| *failure == Some(Cause::Watch));
        assert!(rejected.count() <= 3, "{attempts:?}");
        assert!(recovery(&attempts, &[0, 1, 2]) < seconds(106));
    }
}

#[tokio::test(start_paused = true)]
async fn always_rejected_watch_backs_off_and_starves_no_other() {
    for _ in 0..RUNS {
        let server = |watch, at| (watch == 0 || at < seconds(60)).then_some(REFUSED);
        let attempts = simulate(server).await;
        assert!(recovery(&attempts, &[1, 2]) < seconds(121), "{attempts:?}");
        let late = attempts.iter().filter(|it| it.at > seconds(150)).count();
        assert!((4..=10).contains(&late), "{attempts:?}");
    }
}
