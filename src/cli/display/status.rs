//! Formats supervisor status as a table, a detailed report or a restart preview.

use std::collections::{BTreeSet, HashMap};
use std::fmt::Write as _;
use std::time::Duration;

use kubesup_lifecycle::status::Health;
use kubesup_rollout::RolloutPhase;
use kubesup_service::status_body::{CheckName, RevisionBody, RolloutBody, WatchBody};
use kubesup_settings::printable;

use super::causes::{self, Cause};
use super::changes;
use super::table::{Cell, ColorMode, Tone, cell, colored, plain, table};
use super::{FailedQuery, PodStatus, Status, Width, age, ago, pod_name};

/// The time without contact with the API server after which `kubesup status` reports a watch as stale.
///
/// The API server closes each watch after 290 s ± 20%, so even an idle watch has contact sooner.
const STALE_AFTER: Duration = Duration::from_secs(400);

/// Returns whether the service is ready and no error keeps the latest revision from the program.
pub fn is_ok(status: &Status) -> bool {
    let config = status
        .checks
        .iter()
        .filter(|check| check.name == CheckName::Config);
    let reasons: usize = config.map(|check| check.reasons.len()).sum();
    // The check also has one reason for each setting that waits for a container restart, which is not an error.
    status.ready && reasons <= status.configuration.pending_settings.len()
}

/// Returns the ID of the applied or signaled revision.
fn running(status: &Status) -> &str {
    let revisions = &status.revisions;
    id(revisions.applied.as_ref().or(revisions.signaled.as_ref()))
}

/// Returns the program's revision with its state. A `!` marks a revision that differs from the most common one, and is
/// visible without color.
fn running_cell(status: &Status, most_common: &str) -> Cell {
    let running = running(status);
    if running.is_empty() {
        return plain("");
    }
    // A signaled revision stays unconfirmed on this Pod, even if it has passed the stability window.
    let state = if status.revisions.signaled.is_some() {
        "signaled"
    } else if id(status.revisions.stable.as_ref()) == running {
        "stable"
    } else {
        "applied"
    };
    if running == most_common {
        plain(&format!("{running} {state}"))
    } else {
        cell(&format!("{running} {state} !"), Tone::Warning)
    }
}

/// Returns the state of the latest revision, and in a wide table its ID. The cell is empty if the program runs that
/// revision.
fn latest_cell(status: &Status, width: Width) -> Cell {
    let revisions = &status.revisions;
    let latest = id(revisions.latest.as_ref());
    let (state, tone) = if revisions.failed.is_some() {
        ("failed", Tone::Error)
    } else if revisions.rejected.is_some() {
        ("rejected", Tone::Error)
    } else if latest.is_empty() || latest == running(status) {
        return plain("");
    } else {
        ("waiting", Tone::Warning)
    };
    match width {
        Width::Narrow => cell(state, tone),
        Width::Wide => cell(&format!("{latest} {state}"), tone),
    }
}

/// Returns the health, or `unchecked` for a running program without a health check.
fn health_cell(status: &Status) -> Cell {
    if status.health_unchecked {
        return plain("unchecked");
    }
    let tone = match status.health.known() {
        Some(Health::Ok) => Tone::Success,
        Some(Health::Critical) => Tone::Error,
        Some(Health::Warning | Health::Unknown) | None => Tone::Warning,
    };
    cell(&status.health.to_string(), tone)
}

/// Returns the row of a Pod that could not be queried.
fn unknown_row(error: &FailedQuery, columns: usize) -> Vec<Cell> {
    let mut cells = vec![
        plain(&error.pod),
        cell("?", Tone::Error),
        plain("unknown"),
        cell("", Tone::Warning),
    ];
    cells.resize(columns, plain(""));
    cells
}

fn row(status: &Status, most_common: &str, now: u64, width: Width, has_leader: bool) -> Vec<Cell> {
    let since = |time: Option<u64>| time.map_or_default(|time| ago(time, now));
    let leader = status.leader.as_ref();
    let mut cells = vec![
        plain(pod_name(status)),
        if status.ready && status.health_unchecked {
            plain("assumed")
        } else if status.ready {
            cell("yes", Tone::Success)
        } else {
            cell("no", Tone::Error)
        },
        plain(&status.phase.to_string()),
        health_cell(status),
    ];
    if has_leader {
        cells.push(match leader {
            Some(leader) if leader.is_self => cell("self", Tone::Success),
            Some(leader) => plain(&leader.pod),
            None => plain(""),
        });
    }
    cells.extend([
        running_cell(status, most_common),
        latest_cell(status, width),
        plain(&status.restart_count.to_string()),
    ]);
    if width == Width::Wide {
        cells.extend([
            plain(&since(Some(status.started_at).filter(|time| *time > 0))),
            plain(&since(status.last_transition_at)),
            plain(status.service_group.as_deref().unwrap_or_default()),
            plain(&leader.map_or_default(|leader| leader.term.to_string())),
            plain(&status.pid.map_or_default(|pid| pid.to_string())),
            plain(&status.version),
        ]);
    }
    cells
}

/// Formats and escapes a line with a label.
fn labeled_line(name: &str, value: &str, tone: Tone, width: Width, color: ColorMode) -> String {
    let line = width.labeled(&format!("{name:<12}"), &printable::line(value));
    format!("{}\n", colored(&line, tone, color))
}

fn cause_line(cause: &Cause<'_>, width: Width, color: ColorMode) -> String {
    let (name, tone) = match cause.check {
        None => ("error", Tone::Error),
        Some(check) if check.required => ("not ready", Tone::Error),
        Some(_) => ("degraded", Tone::Warning),
    };
    labeled_line(name, &cause.to_string(), tone, width, color)
}

/// Describes the watches and returns whether they are stale. Returns `None` in local mode.
fn watch_summary(status: &Status) -> Option<(String, bool)> {
    let failing = status.watches.iter().find(|watch| watch.error.is_some());
    if let Some(watch) = failing {
        // The `watches` check reports the error.
        let (watch_name, heard) = (&watch.watch, last_contact(watch));
        return Some((format!("stale: {watch_name}, last contact {heard}"), true));
    }
    let age_of = |watch: &WatchBody| watch.age_seconds.unwrap_or(f64::INFINITY);
    let oldest = status
        .watches
        .iter()
        .max_by(|single, other| age_of(single).total_cmp(&age_of(other)))?;
    let (watch_name, last_contact) = (&oldest.watch, last_contact(oldest));
    Some(if age_of(oldest) > STALE_AFTER.as_secs_f64() {
        (
            format!("stale: {watch_name}, last contact {last_contact}"),
            true,
        )
    } else {
        (format!("up to date: oldest contact {last_contact}"), false)
    })
}

fn last_contact(watch: &WatchBody) -> String {
    match watch.age_seconds.map(Duration::try_from_secs_f64) {
        Some(Ok(time)) => format!("{} ago", age(time)),
        _ => "never".to_owned(),
    }
}

fn id(revision: Option<&RevisionBody>) -> &str {
    revision.map_or("", |revision| &revision.id)
}

/// Formats a table with a row for each supervisor. A narrow table has the column `LEADER` only if a Pod has a leader.
fn rows(all: &[PodStatus], now: u64, width: Width, color: ColorMode) -> String {
    let has_leader = width == Width::Wide || all.iter().flatten().any(|it| it.leader.is_some());
    let mut headers = vec!["POD", "READY", "STATE", "HEALTH"];
    headers.extend(has_leader.then_some("LEADER"));
    headers.extend(["REVISION", "LATEST", "RESTARTS"]);
    if width == Width::Wide {
        headers.extend([
            "AGE",
            "LAST TRANSITION",
            "SERVICE",
            "TERM",
            "PID",
            "VERSION",
        ]);
    }
    let most_common = most_common(all);
    let rows = all.iter().map(|status| match status {
        Ok(status) => row(status, most_common, now, width, has_leader),
        Err(error) => unknown_row(error, headers.len()),
    });
    table(&headers, &rows.collect::<Vec<_>>(), color)
}

/// Formats a row for each supervisor, and then each distinct cause under the names of the Pods that report it.
pub fn group(all: &[PodStatus], now: u64, width: Width, color: ColorMode) -> String {
    let mut text = rows(all, now, width, color);
    let mut previous = Vec::new();
    for (cause, pods) in causes::shared(all) {
        if pods != previous {
            let heading = match pods.len() {
                count @ 2.. if count == all.len() => format!("All {count} Pods:"),
                _ => format!("{}:", pods.join(", ")),
            };
            // Writing to a String cannot fail.
            let _ = writeln!(text, "\n{}", width.labeled("", &printable::line(&heading)));
        }
        text.push_str(&cause_line(&cause, width, color));
        previous = pods;
    }
    let windows = all
        .iter()
        .flatten()
        .filter_map(|it| it.longer_window.as_ref());
    for window in windows.collect::<BTreeSet<_>>() {
        text.push('\n');
        text.push_str(&labeled_line("window", window, Tone::Plain, width, color));
    }
    text
}

/// Returns the most common revision. Ties go to the revision listed first.
fn most_common(all: &[PodStatus]) -> &str {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for id in all
        .iter()
        .flatten()
        .map(running)
        .filter(|id| !id.is_empty())
    {
        *counts.entry(id).or_default() += 1;
    }
    let most = counts.values().copied().max().unwrap_or_default();
    let ids = all.iter().flatten().map(running);
    let mut most_often = ids.filter(|id| counts.get(id) == Some(&most));
    most_often.next().unwrap_or_default()
}

/// Formats a supervisor's row, failing checks, warnings, last change and watch state.
pub fn single(status: &Status, now: u64, width: Width, color: ColorMode) -> String {
    let mut text = rows(&[Ok(status.clone())], now, width, color);
    text.push('\n');
    for cause in causes::of(status) {
        text.push_str(&cause_line(&cause, width, color));
    }
    let mut add = |name: &str, value: &str, tone: Tone| {
        text.push_str(&labeled_line(name, value, tone, width, color));
    };
    for warning in &status.warnings {
        add("warning", warning, Tone::Warning);
    }
    for path in &status.configuration.drifted {
        let line = format!("another process changed {path}");
        add("warning", &line, Tone::Warning);
    }
    if let Some(stable) = &status.revisions.stable {
        let line = format!("revision {}, for {}", stable.id, ago(stable.since, now));
        add("stable", &line, Tone::Plain);
    }
    if let Some(line) = status.rollout.as_ref().map(rollout_summary) {
        add("rollout", &line, Tone::Plain);
    }
    if let Some(window) = &status.longer_window {
        add("window", window, Tone::Plain);
    }
    if let Some(change) = status.last_changes.first().map(changes::parse) {
        let summary = format!(
            "{} ago: {}",
            ago(change.last_seen_at, now),
            changes::summary(&change)
        );
        add("last change", &summary, Tone::Plain);
    }
    if let Some((summary, is_stale)) = watch_summary(status) {
        let tone = if is_stale { Tone::Warning } else { Tone::Plain };
        add("watches", &summary, tone);
    }
    text
}

/// Describes the rollout's phase, revisions and next step. The `rollout` check reports failures and errors.
fn rollout_summary(rollout: &RolloutBody) -> String {
    let target = match &rollout.phase {
        Some(phase) if *phase == RolloutPhase::Failed => "failed",
        _ => "target",
    };
    let revisions = [
        ("stable", &rollout.stable),
        (target, &rollout.target),
        ("this Pod", &rollout.revision),
    ];
    let revisions = revisions
        .into_iter()
        .filter_map(|(name, id)| Some(format!(", {name} {}", id.as_ref()?)));
    let waiting = rollout.waiting.iter().map(|step| format!("; {step}"));
    let phase = match &rollout.phase {
        Some(phase) => phase.to_string(),
        None => "not joined".to_owned(),
    };
    std::iter::once(phase)
        .chain(revisions)
        .chain(waiting)
        .collect()
}

/// Describes the effect of restarting the program now.
pub fn restart_preview(status: &Status) -> String {
    let mut text = String::new();
    let mut add = |line: &str| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}", printable::line(line));
    };
    match status.pid {
        Some(pid) => add(&format!(
            "would stop the main process (pid {pid}) and start the program again"
        )),
        None => add(&format!(
            "would start the program (currently {})",
            status.phase
        )),
    }
    let configuration = &status.configuration;
    let written = configuration.revision.as_deref().unwrap_or_default();
    // A restart retries this member's own failure, but not the failure of a rollout.
    let own_failure = configuration.failures.iter().find(|it| it.pod.is_none());
    let retried = own_failure.map(|it| &it.message);
    if let Some(line) = retried {
        add(&format!("would retry the failed configuration: {line}"));
    } else if written == id(status.revisions.applied.as_ref()) {
        add(&format!("would keep revision {written}"));
    } else if written == id(status.revisions.signaled.as_ref()) {
        add(&format!(
            "would apply revision {written}, which was only signaled"
        ));
    } else {
        add(&format!(
            "would apply revision {written}, which the program has not loaded yet"
        ));
    }
    for line in &configuration.drifted {
        add(&format!("would restore a modified file: {line}"));
    }
    for line in configuration
        .rejections
        .iter()
        .filter(|it| Some(*it) != retried)
    {
        add(&format!(
            "would not apply the rejected configuration: {line}"
        ));
    }
    for line in &configuration.pending_settings {
        add(&format!(
            "would not apply a setting that requires a kubesup restart: {line}"
        ));
    }
    if status.leader.as_ref().is_some_and(|leader| leader.is_self) {
        add(
            "this Pod would remain the leader during the restart; to transfer leadership first, run kubesup \
             leader transfer",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use kubesup_lifecycle::status::Phase;
    use kubesup_service::status_body::{CheckBody, ConfigurationBody, FailureBody};
    use serde_json::json;

    use super::*;

    fn status(pod: &str, revision: &str) -> Status {
        serde_json::from_value(json!({
            "pod": format!("shop/{pod}"), "version": "1", "started_at": 1_000, "service_group": "demo.default",
            "ready": true, "checks": [], "phase": "running", "last_transition_at": 1_040, "health": "OK", "pid": 42,
            "leader": {"pod": "demo-1", "term": 7, "is_self": pod == "demo-1"},
            "revisions": {"latest": {"id": revision, "since": 1, "objects": {}}, "applied": {"id": revision}, "stable": null},
            "something": "from a newer version",
        }))
        .expect("a status")
    }

    #[expect(clippy::unnecessary_wraps, reason = "each state is optional")]
    fn revision(id: &str) -> Option<RevisionBody> {
        Some(RevisionBody {
            id: id.into(),
            ..RevisionBody::default()
        })
    }

    #[test]
    fn table_shows_each_revision_state() {
        let mut all = ["demo-0", "demo-1", "demo-2"].map(|pod| status(pod, "aaa"));
        for status in &mut all {
            status.revisions.stable = revision("aaa");
            status.revisions.latest = revision("bbb");
        }
        all[0].revisions.rejected = revision("bbb");
        all[1].revisions.failed = revision("bbb");
        all[2].revisions.signaled = all[2].revisions.applied.take();
        insta::assert_snapshot!(group(&all.map(Ok), 1_100, Width::Narrow, ColorMode::None), @r"
        POD     READY  STATE    HEALTH  LEADER  REVISION      LATEST    RESTARTS
        demo-0  yes    running  OK      demo-1  aaa stable    rejected  0
        demo-1  yes    running  OK      self    aaa stable    failed    0
        demo-2  yes    running  OK      demo-1  aaa signaled  waiting   0
        ");
    }

    #[test]
    fn longer_window_is_explained_once() {
        let mut all = ["demo-0", "demo-1"].map(|pod| status(pod, "aaa"));
        for status in &mut all {
            status.longer_window = Some("31s instead of 10s".to_owned());
        }
        for text in [
            single(&all[0], 1_100, Width::Narrow, ColorMode::None),
            group(&all.map(Ok), 1_100, Width::Narrow, ColorMode::None),
        ] {
            let lines = text.matches("\nwindow      31s instead of 10s\n");
            assert_eq!(lines.count(), 1, "{text}");
        }
    }

    #[test]
    fn table_marks_pod_with_different_revision() {
        let mut unhealthy = status("demo-2", "bbb");
        unhealthy.ready = false;
        unhealthy.health = Health::Critical.into();
        unhealthy.restart_count = 3;
        unhealthy.revisions.latest = revision("aaa");
        unhealthy.checks = vec![
            CheckBody {
                name: CheckName::Config.into(),
                reasons: vec!["a typo".into()],
                ..CheckBody::default()
            },
            CheckBody {
                name: CheckName::Healthy.into(),
                required: true,
                reasons: vec!["refused\n".into()],
                ..CheckBody::default()
            },
        ];
        let unreachable = FailedQuery {
            pod: "demo-3".into(),
            message: "the Pod is Pending".into(),
        };
        let all = [
            Ok(status("demo-0", "aaa")),
            Ok(status("demo-1", "aaa")),
            Ok(unhealthy),
            Err(unreachable),
        ];
        insta::assert_snapshot!(group(&all, 1_100, Width::Narrow, ColorMode::None), @r"
        POD     READY  STATE    HEALTH    LEADER  REVISION       LATEST   RESTARTS
        demo-0  yes    running  OK        demo-1  aaa applied    -        0
        demo-1  yes    running  OK        self    aaa applied    -        0
        demo-2  no     running  CRITICAL  demo-1  bbb applied !  waiting  3
        demo-3  ?      unknown  -         -       -              -        -

        demo-2:
        not ready   healthy: refused\n
        degraded    config: a typo

        demo-3:
        error       the Pod is Pending
        ");
    }

    #[test]
    fn table_shows_values_of_newer_version() {
        let status = crate::display::read(&json!({
            "pod": "shop/demo-0", "phase": "paused", "health": "SLOW",
            "checks": [{"name": "disk", "required": true, "reasons": ["full"]}], "rollout": {"phase": "Held"},
        }));
        insta::assert_snapshot!(single(&status.expect("a status"), 0, Width::Narrow, ColorMode::None), @r"
        POD     READY  STATE   HEALTH  REVISION  LATEST  RESTARTS
        demo-0  no     paused  SLOW    -         -       0

        not ready   disk: full
        rollout     Held
        ");
    }

    #[test]
    fn details_show_failing_checks_and_stale_watches() {
        let mut supervisor = status("demo-0", "aaa");
        supervisor.checks = vec![CheckBody {
            name: CheckName::Watches.into(),
            reasons: vec!["this Pod: refused".into()],
            ..CheckBody::default()
        }];
        supervisor.watches = vec![
            WatchBody {
                watch: "this Pod".into(),
                age_seconds: Some(12.3),
                ..WatchBody::default()
            },
            WatchBody {
                watch: "ConfigMap c".into(),
                age_seconds: Some(50.0),
                ..WatchBody::default()
            },
        ];
        insta::assert_snapshot!(single(&supervisor, 1_100, Width::Narrow, ColorMode::None), @r"
        POD     READY  STATE    HEALTH  LEADER  REVISION     LATEST  RESTARTS
        demo-0  yes    running  OK      demo-1  aaa applied  -       0

        degraded    watches: this Pod: refused
        watches     up to date: oldest contact 50s ago
        ");
        supervisor.watches[1].age_seconds = Some(900.0);
        let old = |status: &Status| watch_summary(status).expect("watches");
        assert_eq!(
            old(&supervisor),
            ("stale: ConfigMap c, last contact 15m ago".into(), true)
        );
        supervisor.watches[0].error = Some("refused".into());
        assert_eq!(
            old(&supervisor),
            ("stale: this Pod, last contact 12s ago".into(), true)
        );
    }

    fn failing(name: CheckName, required: bool, reason: &str) -> CheckBody {
        CheckBody {
            name: name.into(),
            ok: false,
            required,
            reasons: vec![reason.into()],
        }
    }

    #[test]
    fn failed_rollout_shows_complete_cause_once() {
        let summary = "the check hook exited with status 1";
        let error = format!("{summary}: app.conf:3: unknown directive | test failed");
        let message = format!("the rollout of revision bbb failed on Pod demo-1: {summary}");
        let mut all = ["demo-0", "demo-1", "demo-2"].map(|pod| status(pod, "aaa"));
        for status in &mut all {
            status.checks = [CheckName::Config, CheckName::Rollout]
                .map(|it| failing(it, false, &message))
                .into();
            status.configuration.failures = vec![FailureBody {
                message: message.clone(),
                reason: Some(summary.into()),
                pod: Some("demo-1".into()),
            }];
        }
        let (mut rejecting, mut returned) = (all.clone(), all);
        rejecting[1].checks[0].reasons.push(error.clone());
        let output = ["app.conf:3: unknown directive", "test failed"];
        let result = json!({"state": "rejected", "errors": [error], "check_output": output});
        returned[1].revisions.latest = revision("3f9ac0ffee12");
        returned[1].last_changes = vec![json!({"revision": "3f9ac0ffee12", "result": result})];
        for all in [rejecting, returned] {
            let table = group(&all.clone().map(Ok), 1_100, Width::Narrow, ColorMode::None);
            assert!(table.contains("\nAll 3 Pods:\n"), "{table}");
            for text in [
                table,
                single(&all[1], 1_100, Width::Narrow, ColorMode::None),
            ] {
                assert!(text.contains(&format!("  config: {error}")), "{text}");
                assert_eq!(text.matches(summary).count(), 1, "{text}");
            }
        }
    }

    #[test]
    fn narrow_output_has_every_cause_within_100_columns() {
        let long = ["the template cannot be rendered"; 15].join(", ");
        let all = ["web-5d8f7c9b6d-x2k4q", "web-5d8f7c9b6d-z7m8w"].map(|pod| {
            let mut status = status(pod, "3f9ac0ffee12");
            status.leader = None;
            status.revisions.rejected = revision("bbb");
            status.checks = vec![failing(CheckName::Config, false, &long)];
            status.checks[0]
                .reasons
                .push("a new Pod cannot start".into());
            status
        });
        for text in [
            group(&all.clone().map(Ok), 1_100, Width::Narrow, ColorMode::None),
            single(&all[0], 1_100, Width::Narrow, ColorMode::None),
        ] {
            assert!(text.lines().all(|line| line.len() <= 100), "{text}");
            assert_eq!(text.matches("rendered").count(), 15, "{text}");
            assert_eq!(text.matches("a new Pod cannot start").count(), 1, "{text}");
        }
        assert!(group(&all.map(Ok), 1_100, Width::Wide, ColorMode::None).contains(&long));
    }

    #[test]
    fn cause_precedes_its_symptom() {
        for (phase, symptom, cause) in [
            (
                Phase::Draining,
                "restarting",
                failing(CheckName::Healthy, true, "refused"),
            ),
            (
                Phase::Waiting,
                "not started",
                failing(CheckName::Leader, false, "refused"),
            ),
        ] {
            let mut status = status("demo-0", "aaa");
            status.phase = phase.into();
            status.checks = vec![failing(CheckName::Running, true, symptom), cause];
            let table = group(&[Ok(status)], 1_100, Width::Narrow, ColorMode::None);
            let first = table.lines().nth(4);
            assert!(first.is_some_and(|it| it.ends_with(": refused")), "{table}");
        }
    }

    #[test]
    fn pending_setting_is_not_an_error() {
        let mut status = status("demo-0", "aaa");
        status.checks = vec![CheckBody {
            name: CheckName::Config.into(),
            reasons: vec!["group".into()],
            ..CheckBody::default()
        }];
        assert!(!is_ok(&status));
        status.configuration.pending_settings = vec!["group".into()];
        assert!(is_ok(&status));
    }

    #[test]
    fn restart_preview_announces_retry_only_without_canary() {
        let preview = |pod: Option<&str>| {
            let mut status = status("demo-0", "bbb");
            status.configuration = ConfigurationBody {
                revision: Some("bbb".into()),
                rejections: vec!["revision ccc failed".into()],
                failures: vec![FailureBody {
                    message: "revision ccc failed".into(),
                    reason: None,
                    pod: pod.map(str::to_owned),
                }],
                ..ConfigurationBody::default()
            };
            restart_preview(&status)
        };
        insta::assert_snapshot!(preview(None), @r"
        would stop the main process (pid 42) and start the program again
        would retry the failed configuration: revision ccc failed
        ");
        insta::assert_snapshot!(preview(Some("demo-1")), @r"
        would stop the main process (pid 42) and start the program again
        would keep revision bbb
        would not apply the rejected configuration: revision ccc failed
        ");
    }

    #[test]
    fn restart_preview_lists_applied_and_skipped_changes() {
        let mut status = status("demo-1", "bbb");
        status.revisions.applied = None;
        status.configuration = ConfigurationBody {
            revision: Some("bbb".into()),
            rejections: vec!["a typo".into()],
            pending_settings: vec!["group".into()],
            drifted: vec!["config/app.conf".into()],
            ..ConfigurationBody::default()
        };
        insta::assert_snapshot!(restart_preview(&status), @r"
        would stop the main process (pid 42) and start the program again
        would apply revision bbb, which the program has not loaded yet
        would restore a modified file: config/app.conf
        would not apply the rejected configuration: a typo
        would not apply a setting that requires a kubesup restart: group
        this Pod would remain the leader during the restart; to transfer leadership first, run kubesup leader transfer
        ");
    }
}
