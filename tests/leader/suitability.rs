//! Tests that the `suitability` hook determines the next leader.

use std::time::Duration;

use serde_json::{Value, json};

use super::group::{Group, Member, TERM, Timing};
use super::journal::now;
use crate::support::wait_until;

/// Returns the number of completed runs of the member's `suitability` hook.
fn hook_runs(member: &Member) -> u32 {
    let metrics = member.kubesup.get("/metrics").1;
    let series = "hab_sup_hook_duration_seconds_count{hook=\"suitability\"} ";
    let count = metrics.lines().find_map(|line| line.strip_prefix(series));
    count.map_or(0, |count| count.parse().expect("a count"))
}

/// The second-best candidate tries to acquire the Lease 150 ms after the best. A loaded machine can reverse that order,
/// so the test allows three attempts.
#[test]
#[ignore = "needs an API server: run make test"]
fn most_suitable_follower_becomes_leader() {
    let out_of_order = || check_succession_order().err();
    let all: Vec<String> = std::iter::from_fn(out_of_order).take(3).collect();
    assert!(all.len() < 3, "{all:#?}");
}

/// Runs one attempt. The error names the member that became the leader out of order.
fn check_succession_order() -> Result<(), String> {
    let group = Group::new(Timing::Defaults);
    group.hook(
        "suitability",
        "echo some words\necho more words >&2\necho \" $SUITABILITY\"\n",
    );
    let start_member = |number, suitability: &str| {
        group.pod(number);
        let kubesup = group.namespace.kubesup();
        group.start_with(number, kubesup.env("SUITABILITY", suitability))
    };
    let first = start_member(0, "1");
    group.wait(&first, "starts leads 1");
    let others = [
        start_member(1, "5"),
        start_member(2, "9"),
        start_member(3, "7"),
    ];
    for other in &others {
        group.wait(other, "starts follows");
        let seen = || hook_runs(other);
        wait_until("the hook has exited", seen, |count| *count > 0);
    }
    let [fair, best, good] = &others;
    let logs = |stream: &str| best.kubesup.read(&format!("logs/suitability.{stream}.log"));
    for (stream, text) in [("stdout", "some words\n 9\n"), ("stderr", "more words\n")] {
        wait_until(
            "the hook log is written",
            || logs(stream),
            |log| log == text,
        );
    }

    let hand_over = |from: &Member, to: &Member, term: u64| {
        from.kubesup.signal(TERM);
        let next = group.wait_term(term);
        let message = || format!("{} became the leader instead of {}", next.pod, to.pod);
        (next.pod == to.pod).then_some(()).ok_or_else(message)
    };
    hand_over(&first, best, 2)?;
    let election = || {
        let census: Value = serde_json::from_str(&best.kubesup.get("/census").1).expect("JSON");
        let status = &census["census_groups"]["demo.default"]["election_status"];
        json!([census["last_election_counter"], status])
    };
    wait_until("/census shows the election result", election, |election| {
        *election == json!([2, "ElectionFinished"])
    });
    hand_over(best, good, 3)?;
    hand_over(good, fair, 4)
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failing_hook_yields_zero_and_hanging_hook_times_out() {
    let group = Group::new(Timing::Defaults);
    group.hook(
        "suitability",
        "[ -n \"$HANGS\" ] || exit 3\ntrap '' TERM\necho 1\nsleep 60\n",
    );
    group.pod(0);
    let failing = group.start(0);
    group.wait(&failing, "starts leads 1");
    let log = failing.kubesup.log();
    let expected = "suitability hook failed, using 0: exited with status 3";
    assert!(log.contains(expected), "{log}");
    let (_, status) = failing.kubesup.get("/v1/status");
    assert!(status.contains(expected), "{status}");

    group.pod(1);
    let hangs = group.namespace.kubesup().env("HANGS", "1");
    let hangs = hangs
        .flag("--suitability-timeout", "500ms")
        .flag("--suitability-interval", "600ms");
    let mut hangs = group.start_with(1, hangs);
    group.wait(&hangs, "starts follows");
    let seen = || hook_runs(&hangs);
    wait_until("the hook was killed and restarted", seen, |count| {
        *count > 1
    });
    let log = hangs.kubesup.log();
    assert!(log.contains("using 0: timed out and was killed"), "{log}");
    assert_eq!(failing.kubesup.item()["process"]["state"], "up");
    let before = now();
    hangs.kubesup.signal(TERM);
    assert_eq!(hangs.kubesup.wait_exit(), 0);
    let took = now().saturating_sub(before);
    assert!(took < Duration::from_secs(3), "{}", hangs.kubesup.log());
}
