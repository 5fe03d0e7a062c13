//! Formats supervisor status as a table, a detailed report or a restart preview.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::time::Duration;

use super::changes::Change;
use super::table::{Cell, Paint, Tone, cell, note, plain, table};
use super::{age, ago};
use kubesup_common::excerpt;
use kubesup_service::status_body::{CheckBody, RevisionBody, StatusBody, WatchBody};

/// The displayed fields of `/v1/status`.
pub type Status = StatusBody<Change>;

/// The level of detail in a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Width {
    /// The main columns, with the reason truncated.
    Narrow,
    /// All columns.
    Wide,
}

/// The maximum number of characters of a reason in a narrow table.
///
/// Rationale: the beginning identifies the error, and `-o wide` shows the complete text.
const REASON: usize = 80;

/// The time without contact with the API server after which `kubesup status` reports a watch as stale.
///
/// Rationale: the API server closes each watch after 290 s ± 20%, so even an idle watch has contact sooner.
/// At the limit: `kubesup status` reports the watch as stale.
const OLD: Duration = Duration::from_secs(400);

/// The phase shown for a Pod that could not be queried.
const NOT_ASKED: &str = "unknown";

/// Creates a placeholder status for a Pod that could not be queried.
pub fn unknown(pod: &str, why: &str) -> Status {
    Status {
        pod: Some(pod.to_owned()),
        phase: NOT_ASKED.to_owned(),
        checks: vec![CheckBody {
            name: String::new(),
            ok: false,
            gating: true,
            reasons: vec![why.to_owned()],
        }],
        ..Status::default()
    }
}

/// Returns the reasons of the first failing check. Required checks take precedence.
fn reason(status: &Status) -> Option<String> {
    let failing = |gates: bool| {
        let mut checks = status.checks.iter();
        let check = checks.find(|check| !check.ok && check.gating == gates)?;
        let reasons = check.reasons.join("; ");
        Some(match check.name.as_str() {
            "" => reasons,
            name => format!("{name}: {reasons}"),
        })
    };
    failing(true).or_else(|| failing(false))
}

/// Returns the ID of the current revision.
fn current(status: &Status) -> &str {
    id(status.revisions.in_force.as_ref())
}

fn name(status: &Status) -> &str {
    let pod = status.pod.as_deref().or(status.service_group.as_deref());
    let pod = pod.unwrap_or_default();
    pod.split_once('/').map_or(pod, |(_, name)| name)
}

fn row(status: &Status, usual: &str, now: u64, width: Width) -> Vec<Cell> {
    let (in_force, taken_over) = (current(status), id(status.revisions.taken_over.as_ref()));
    let reason = reason(status).unwrap_or_default();
    let since = |time: Option<u64>| time.map(|time| ago(time, now)).unwrap_or_default();
    let leader = status.leader.as_ref();
    let mut cells = vec![
        plain(name(status)),
        if status.phase == NOT_ASKED {
            cell("?", Tone::Bad)
        } else if status.ready {
            cell("yes", Tone::Good)
        } else {
            cell("no", Tone::Bad)
        },
        plain(&status.phase),
        cell(
            &status.health,
            match status.health.as_str() {
                "OK" => Tone::Good,
                "CRITICAL" => Tone::Bad,
                _ => Tone::Odd,
            },
        ),
        match leader {
            Some(leader) if leader.is_me => cell("leads", Tone::Good),
            Some(leader) => plain(&leader.pod),
            None => plain(""),
        },
        // Mark a differing revision with `!`, which is visible without color.
        if in_force == usual || in_force.is_empty() {
            plain(in_force)
        } else {
            cell(&format!("{in_force} !"), Tone::Odd)
        },
        if taken_over == in_force {
            plain(if in_force.is_empty() { "" } else { "yes" })
        } else if taken_over.is_empty() {
            cell("no", Tone::Odd)
        } else {
            cell(&format!("no: {taken_over}"), Tone::Odd)
        },
        match status.restart_count {
            0 if status.phase == NOT_ASKED => plain(""),
            0 => plain("0"),
            count => cell(&count.to_string(), Tone::Odd),
        },
        plain(&since(Some(status.started_at).filter(|time| *time > 0))),
        plain(&since(status.since)),
    ];
    if width == Width::Wide {
        cells.extend([
            plain(status.service_group.as_deref().unwrap_or_default()),
            plain(
                &leader
                    .map(|leader| leader.term.to_string())
                    .unwrap_or_default(),
            ),
            plain(&status.pid.map(|pid| pid.to_string()).unwrap_or_default()),
            plain(&status.version),
        ]);
    }
    let shown = match width {
        Width::Narrow => excerpt::truncate(&reason, REASON),
        Width::Wide => reason,
    };
    let tone = if status.ready { Tone::Odd } else { Tone::Bad };
    cells.push(cell(
        &shown,
        if shown.is_empty() { Tone::Plain } else { tone },
    ));
    cells
}

/// Describes the watches and returns whether they are stale. Returns `None` in local mode.
fn view(status: &Status) -> Option<(String, bool)> {
    let failing = status.watches.iter().find(|watch| watch.trouble.is_some());
    if let Some(watch) = failing {
        let trouble = watch.trouble.as_deref().unwrap_or_default();
        let (what, heard) = (&watch.watch, last_contact(watch));
        return Some((format!("stale: {what}, last contact {heard}: {trouble}"), true));
    }
    let age_of = |watch: &WatchBody| watch.age_seconds.unwrap_or(f64::INFINITY);
    let oldest = status.watches.iter();
    let oldest = oldest.max_by(|one, other| age_of(one).total_cmp(&age_of(other)))?;
    let (what, heard) = (&oldest.watch, last_contact(oldest));
    Some(if age_of(oldest) > OLD.as_secs_f64() {
        (format!("stale: {what}, last contact {heard}"), true)
    } else {
        (
            format!("up to date: oldest contact {heard}"),
            false,
        )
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

/// Formats a table with a row for each supervisor.
pub fn rows(all: &[Status], now: u64, width: Width, paint: Paint) -> String {
    let mut heads = vec![
        "POD",
        "READY",
        "STATE",
        "HEALTH",
        "LEADER",
        "REVISION",
        "TAKEN OVER",
        "RESTARTS",
        "AGE",
        "SINCE",
    ];
    if width == Width::Wide {
        heads.extend(["SERVICE", "TERM", "PID", "VERSION"]);
    }
    heads.push("REASON");
    let usual = usual(all);
    let rows: Vec<Vec<Cell>> = all
        .iter()
        .map(|status| row(status, usual, now, width))
        .collect();
    table(&heads, &rows, paint)
}

/// Returns the most common revision. Ties go to the revision listed first.
fn usual(all: &[Status]) -> &str {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for id in all.iter().map(current).filter(|id| !id.is_empty()) {
        *counts.entry(id).or_default() += 1;
    }
    let most = counts.values().copied().max().unwrap_or_default();
    let ids = all.iter().map(current);
    let mut most_often = ids.filter(|id| counts.get(id) == Some(&most));
    most_often.next().unwrap_or_default()
}

/// Formats a supervisor's row, failing checks, warnings, last change and watch state.
pub fn one(status: &Status, now: u64, width: Width, paint: Paint) -> String {
    let mut text = rows(std::slice::from_ref(status), now, width, paint);
    text.push('\n');
    for check in status.checks.iter().filter(|check| !check.ok) {
        let (name, tone) = if check.gating {
            ("not ready", Tone::Bad)
        } else {
            ("beside", Tone::Odd)
        };
        for reason in &check.reasons {
            note(
                &mut text,
                name,
                &format!("{}: {reason}", check.name),
                tone,
                paint,
            );
        }
    }
    for warning in &status.warnings {
        note(&mut text, "warning", warning, Tone::Odd, paint);
    }
    if let Some(change) = status.last_changes.first() {
        let said = format!("{} ago: {}", ago(change.at, now), change.sentence());
        note(&mut text, "last", &said, Tone::Plain, paint);
    }
    if let Some((said, is_old)) = view(status) {
        let tone = if is_old { Tone::Odd } else { Tone::Plain };
        note(&mut text, "view", &said, tone, paint);
    }
    text
}

/// Describes the effect of restarting the program now.
pub fn of_a_restart(status: &Status) -> String {
    let mut text = String::new();
    let mut add = |line: &str| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}", kubesup_common::printable::line(line));
    };
    match status.pid {
        Some(pid) => add(&format!(
            "would stop the main process (pid {pid}) and start the program again"
        )),
        None => add(&format!("would start the program (currently {})", status.phase)),
    }
    let (in_force, taken_over) = (current(status), id(status.revisions.taken_over.as_ref()));
    if in_force == taken_over {
        add(&format!(
            "would keep revision {in_force}"
        ));
    } else {
        add(&format!(
            "would apply revision {in_force}, which the program has not loaded yet"
        ));
    }
    let configuration = &status.configuration;
    for line in &configuration.drifted {
        add(&format!("would restore a modified file: {line}"));
    }
    for line in &configuration.rejections {
        add(&format!("would not apply the rejected configuration: {line}"));
    }
    for line in &configuration.pending {
        add(&format!(
            "would not apply a setting that requires a kubesup restart: {line}"
        ));
    }
    if status.leader.as_ref().is_some_and(|leader| leader.is_me) {
        add(
            "this Pod would remain the leader during the restart; to transfer leadership first, run kubesup \
             leader transfer",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use kubesup_service::status_body::Configuration;

    fn status(pod: &str, revision: &str) -> Status {
        serde_json::from_value(json!({
            "pod": format!("shop/{pod}"), "version": "1", "started_at": 1_000, "service_group": "demo.default",
            "ready": true, "checks": [], "phase": "running", "since": 1_040, "health": "OK", "pid": 42,
            "leader": {"pod": "demo-1", "term": 7, "is_me": pod == "demo-1"},
            "revisions": {"in_force": {"id": revision, "since": 1, "objects": {}}, "taken_over": {"id": revision}, "candidate": null},
            "something": "from a newer version",
        }))
        .expect("a status")
    }

    #[test]
    fn table_marks_pod_with_different_revision() {
        let mut sick = status("demo-2", "bbb");
        sick.ready = false;
        sick.health = "CRITICAL".into();
        sick.restart_count = 3;
        sick.revisions.taken_over = Some(RevisionBody {
            id: "aaa".into(),
            ..RevisionBody::default()
        });
        sick.checks = vec![
            CheckBody {
                name: "accepted".into(),
                reasons: vec!["a typo".into()],
                ..CheckBody::default()
            },
            CheckBody {
                name: "healthy".into(),
                gating: true,
                reasons: vec!["refused\n".into()],
                ..CheckBody::default()
            },
        ];
        let silent = unknown("demo-3", "the Pod is Pending");
        let all = [
            status("demo-0", "aaa"),
            status("demo-1", "aaa"),
            sick,
            silent,
        ];
        insta::assert_snapshot!(rows(&all, 1_100, Width::Narrow, Paint::None), @r"
        POD     READY  STATE    HEALTH    LEADER  REVISION  TAKEN OVER  RESTARTS  AGE   SINCE  REASON
        demo-0  yes    running  OK        demo-1  aaa       yes         0         100s  60s    -
        demo-1  yes    running  OK        leads   aaa       yes         0         100s  60s    -
        demo-2  no     running  CRITICAL  demo-1  bbb !     no: aaa     3         100s  60s    healthy: refused\n
        demo-3  ?      unknown  -         -       -         -           -         -     -      the Pod is Pending
        ");
    }

    #[test]
    fn details_show_failing_checks_and_stale_watches() {
        let mut one_of = status("demo-0", "aaa");
        one_of.checks = vec![CheckBody {
            name: "fresh".into(),
            reasons: vec!["this Pod: refused".into()],
            ..CheckBody::default()
        }];
        one_of.watches = vec![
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
        insta::assert_snapshot!(one(&one_of, 1_100, Width::Narrow, Paint::None), @r"
        POD     READY  STATE    HEALTH  LEADER  REVISION  TAKEN OVER  RESTARTS  AGE   SINCE  REASON
        demo-0  yes    running  OK      demo-1  aaa       yes         0         100s  60s    fresh: this Pod: refused

        beside      fresh: this Pod: refused
        view        up to date: oldest contact 50s ago
        ");
        one_of.watches[1].age_seconds = Some(900.0);
        let old = |status: &Status| view(status).expect("watches");
        assert_eq!(
            old(&one_of),
            ("stale: ConfigMap c, last contact 15m ago".into(), true)
        );
        one_of.watches[0].trouble = Some("refused".into());
        assert_eq!(
            old(&one_of),
            ("stale: this Pod, last contact 12s ago: refused".into(), true)
        );
    }

    #[test]
    fn restart_preview_lists_applied_and_skipped_changes() {
        let mut status = status("demo-1", "bbb");
        status.revisions.taken_over = None;
        status.configuration = Configuration {
            rejections: vec!["a typo".into()],
            pending: vec!["group".into()],
            drifted: vec!["config/app.conf".into()],
            ..Configuration::default()
        };
        insta::assert_snapshot!(of_a_restart(&status), @r"
        would stop the main process (pid 42) and start the program again
        would apply revision bbb, which the program has not loaded yet
        would restore a modified file: config/app.conf
        would not apply the rejected configuration: a typo
        would not apply a setting that requires a kubesup restart: group
        this Pod would remain the leader during the restart; to transfer leadership first, run kubesup leader transfer
        ");
    }
}
