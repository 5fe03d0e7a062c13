//! Tests each time limit of `--wait`, with one poll in each second.

use std::time::Duration;

use kubesup_rollout::{ConfigMapRevision, PodId, Wait};

use super::super::report::TemporaryRejection;
use super::super::step::Step;
use super::super::unready::{Blocked, Condition, Diagnosis, UnreadyPod};
use super::{Decision, End, Next, Poll, Progress, Queries, Show, Waiter};

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn progressing(change: impl FnOnce(&mut Progress)) -> Poll {
    let mut progress = Progress {
        latest: None,
        step: Step::Waiting(Wait::Join.into()),
        is_large: false,
        missing_reports: Vec::new(),
        size_problem: None,
        exceeded_deadline: None,
        silent_pod: None,
    };
    change(&mut progress);
    Poll::Progressing(Box::new(progress))
}

fn rejection(reason: &str) -> TemporaryRejection {
    TemporaryRejection {
        pod: "web-0".to_owned(),
        reason: reason.to_owned(),
    }
}

fn down_pod(blocks: Option<Blocked>) -> UnreadyPod {
    UnreadyPod {
        name: "web-0".to_owned(),
        diagnosis: Diagnosis {
            condition: Condition::Down,
            reason: String::new(),
            output: Vec::new(),
        },
        template: None,
        blocks,
        timeout: secs(300),
    }
}

/// The queries and the decision of each second.
struct Run(Vec<(Queries, Decision)>);

/// Polls until the command ends, or for 200 seconds. Each diagnosis finds `unready`.
fn run(poll: impl Fn(u64) -> Poll, unready: Option<UnreadyPod>) -> Run {
    let (mut waiter, mut seconds) = (Waiter::new(secs(2)), Vec::new());
    for second in 0..200 {
        let (poll, now) = (poll(second), secs(second));
        let queries = waiter.queries(&poll, now);
        if let (Poll::Progressing(progress), true) = (&poll, queries.diagnosis) {
            waiter.record_diagnosis(unready.clone(), progress.is_large, now);
        }
        let decision = waiter.decide(poll, now, now);
        let has_ended = matches!(decision.next, Next::End(_));
        seconds.push((queries, decision));
        if has_ended {
            break;
        }
    }
    Run(seconds)
}

impl Run {
    /// Returns the second in which the command ended, and the reason.
    fn end(mut self) -> Option<(usize, End)> {
        match self.0.pop().unwrap().1.next {
            Next::End(end) => Some((self.0.len(), end)),
            _ => None,
        }
    }

    fn seconds(&self, matches: impl Fn(&Queries, &Decision) -> bool) -> Vec<usize> {
        let seconds = self.0.iter().enumerate();
        (seconds.filter(|(_, (queries, decision))| matches(queries, decision)))
            .map(|(second, _)| second)
            .collect()
    }
}

#[test]
fn result_counts_only_after_first_observation() {
    assert_eq!(run(|_| Poll::Ended, None).end(), Some((2, End::Result)));
    // The workload arrives just after its ConfigMaps.
    let late = |second| match second {
        1..40 => progressing(|_| {}),
        _ => Poll::Ended,
    };
    assert_eq!(run(late, None).end(), Some((40, End::Result)));
    // A slow response can describe the time before the release.
    let slow = Waiter::new(secs(2)).decide(Poll::Ended, secs(1), secs(9));
    assert_eq!(slow, Next::PollAtEarliest.into());
}

#[test]
fn progress_alone_never_ends_wait() {
    assert_eq!(run(|_| progressing(|_| {}), None).end(), None);
}

#[test]
fn rejection_ends_wait_only_if_it_lasts() {
    let rejected = |timeout| Poll::Rejected(rejection("no endpoints"), secs(timeout));
    let end = |second| Some((second, End::LastingRejection));
    assert_eq!(run(|_| rejected(300), None).end(), end(102));
    assert_eq!(run(|_| rejected(10), None).end(), end(12));
    let interrupted = |second| match second {
        50 => progressing(|_| {}),
        _ => rejected(300),
    };
    assert_eq!(run(interrupted, None).end(), end(151));
    let changing = |second: u64| Poll::Rejected(rejection(&second.to_string()), secs(300));
    assert_eq!(run(changing, None).end(), end(102));
}

#[test]
fn rejection_is_shown_again_only_after_other_output() {
    let poll = |second| match second {
        10 => progressing(|_| {}),
        ..20 => Poll::Rejected(rejection("first"), secs(300)),
        _ => Poll::Rejected(rejection("second"), secs(300)),
    };
    let shown = run(poll, None).seconds(|_, it| matches!(it.show, Show::Rejection(_)));
    assert_eq!(shown, [2, 11, 20]);

    let mut waiter = Waiter::new(Duration::ZERO);
    waiter.decide(poll(3), secs(3), secs(3));
    waiter.record_outage();
    let after_warning = waiter.decide(poll(5), secs(5), secs(5));
    assert_eq!(after_warning.show, Show::Rejection(rejection("first")));
}

#[test]
fn oversized_group_gets_time_to_become_large() {
    let problem = || "too many".to_owned();
    let oversized = |fits_at| {
        let poll = |second| progressing(|it| it.size_problem = (second != fits_at).then(problem));
        run(poll, None).end()
    };
    assert_eq!(oversized(100), Some((20, End::TooLarge(problem()))));
    assert_eq!(oversized(15), Some((36, End::TooLarge(problem()))));
}

#[test]
fn old_progress_deadline_applies_from_start_of_command() {
    let poll = |_| progressing(|it| it.exceeded_deadline = Some(secs(60)));
    assert_eq!(run(poll, None).end(), Some((60, End::ProgressDeadline)));
}

#[test]
fn silent_pod_is_asked_repeatedly() {
    let asked = |name: fn(u64) -> u64| {
        let poll = |second| progressing(|it| it.silent_pod = Some(name(second).to_string()));
        run(poll, None).seconds(|_, it| matches!(it.next, Next::Ask(_)))
    };
    assert_eq!(asked(|_| 0)[..3], [20, 40, 60]);
    assert_eq!(asked(|second| second / 15), [0; 0]);
}

#[test]
fn unready_pod_ends_wait_only_if_it_blocks_change() {
    let (poll, pod) = (|_| progressing(|_| {}), down_pod(Some(Blocked::Update)));
    let end = Some((35, End::UnreadyPod(pod.clone())));
    assert_eq!(run(poll, Some(pod)).end(), end);

    let harmless = run(poll, Some(down_pod(None)));
    let shown = Show::Progress {
        unready: Some(down_pod(None)),
        elapsed: secs(7),
        needs_audit: false,
    };
    assert_eq!(harmless.0[7].1.show, shown);
    assert_eq!(harmless.end(), None);
}

#[test]
fn large_group_is_diagnosed_rarely_and_only_in_stall() {
    let diagnosed = |is_large, step_length: u64| {
        let poll = |second: u64| {
            let wait = Wait::Canary((second / step_length).to_string());
            progressing(|it| (it.is_large, it.step) = (is_large, Step::Waiting(wait.into())))
        };
        run(poll, None).seconds(|it, _| it.diagnosis)
    };
    assert_eq!(diagnosed(false, 10)[..3], [5, 10, 15]);
    assert_eq!(diagnosed(true, 1000), [15, 75, 135, 195]);
    assert_eq!(diagnosed(true, 10), [0; 0]);
}

#[test]
fn each_revision_is_announced_once() {
    let revision = |name: &str| ConfigMapRevision::new([(name.into(), [].into())].into()).id();
    let poll = |second| {
        let latest = match second {
            ..3 | 6 => None,
            3..9 => Some(revision("first")),
            _ => Some(revision("second")),
        };
        progressing(|it| it.latest = latest)
    };
    assert_eq!(run(poll, None).seconds(|it, _| it.changed_keys), [3, 9]);
}

#[test]
fn missing_report_causes_audits() {
    let poll = |_| progressing(|it| it.missing_reports = vec![PodId::long("web-0")]);
    assert_eq!(
        run(poll, None).seconds(|_, it| matches!(
            it.show,
            Show::Progress {
                needs_audit: true,
                ..
            }
        )),
        [5, 25, 65, 145]
    );
}
