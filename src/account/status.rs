//! Owns how supervisors do, for people: a row for each, what stands in the way of one, and what a restart would bring it.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;
use std::time::Duration;

use serde::Deserialize;

use super::changes::Change;
use super::table::{Cell, Paint, Tone, cell, note, plain, table};
use super::{age, ago};

/// What `/v1/status` says, as far as it is shown.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Status {
    /// `shop/demo-0`.
    pub pod: Option<String>,
    /// Of kubesup.
    pub version: Option<String>,
    /// When kubesup was started.
    pub started_at: Option<u64>,
    /// `demo.default`.
    pub service_group: Option<String>,
    /// Whether a probe finds it ready.
    pub ready: bool,
    /// Why, or why not.
    pub checks: Vec<Check>,
    /// Where in its life the service is.
    pub phase: String,
    /// When the main process last came or went.
    pub since: Option<u64>,
    /// In Habitat's spelling.
    pub health: String,
    /// Why it is no better.
    pub health_reason: Option<String>,
    /// Who leads.
    pub leader: Option<Leader>,
    /// The main process.
    pub pid: Option<i32>,
    /// Restarts after failures.
    pub restart_count: u64,
    /// What is not as it is to be.
    pub configuration: Configuration,
    /// How far the inputs have come.
    pub revisions: Revisions,
    /// Annotations that mean nothing, and the like.
    pub warnings: Vec<String>,
    /// How old the view is.
    pub watches: Vec<Watch>,
    /// The newest first.
    pub last_changes: Vec<Change>,
}

/// One check of `/readyz`.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Check {
    name: String,
    ok: bool,
    gating: bool,
    reasons: Vec<String>,
}

/// Who leads.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Leader {
    pod: String,
    term: u64,
    is_me: bool,
}

/// What is not as it is to be.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Configuration {
    rejections: Vec<String>,
    pending: Vec<String>,
    drifted: Vec<String>,
    reconfigure_failure: Option<String>,
}

/// How far the inputs have come.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Revisions {
    candidate: Option<Revision>,
    in_force: Option<Revision>,
    taken_over: Option<Revision>,
}

/// One revision of the inputs.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Revision {
    id: String,
    since: u64,
    objects: BTreeMap<String, String>,
}

/// One watch.
#[derive(Debug, Clone, PartialEq, Deserialize, Default)]
#[serde(default)]
pub struct Watch {
    watch: String,
    age_seconds: Option<f64>,
    trouble: Option<String>,
}

/// How much is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Width {
    /// What fits a terminal.
    Narrow,
    /// All.
    Wide,
}

/// What is shown of a reason in a row that is not wide.
///
/// Limit: the beginning says what is wrong; `-o wide` and the Pod itself have all of it.
/// At it: it ends with `…`.
const REASON: usize = 80;

/// An idle watch is heard sooner than after this time.
///
/// Limit: the API server ends each after 290 s ± 20 %.
/// At it: the view is called old.
const OLD: Duration = Duration::from_secs(400);

/// The phase of one that nobody could ask.
const NOT_ASKED: &str = "not asked";

impl Status {
    /// Of a Pod that could not be asked, for this reason.
    pub fn unknown(pod: &str, why: &str) -> Status {
        Status {
            pod: Some(pod.to_owned()),
            phase: NOT_ASKED.to_owned(),
            checks: vec![Check {
                name: String::new(),
                ok: false,
                gating: true,
                reasons: vec![why.to_owned()],
            }],
            ..Status::default()
        }
    }

    /// The first reason why a probe does not find it ready, else why it is not well.
    fn reason(&self) -> Option<String> {
        let failing = |gates: bool| {
            let mut checks = self.checks.iter();
            let check = checks.find(|check| !check.ok && check.gating == gates)?;
            let reasons = check.reasons.join("; ");
            Some(match check.name.as_str() {
                "" => reasons,
                name => format!("{name}: {reasons}"),
            })
        };
        failing(true).or_else(|| failing(false))
    }

    /// The revision in force.
    fn in_force(&self) -> &str {
        id(self.revisions.in_force.as_ref())
    }

    fn name(&self) -> &str {
        let pod = self.pod.as_deref().or(self.service_group.as_deref());
        let pod = pod.unwrap_or_default();
        pod.split_once('/').map_or(pod, |(_, name)| name)
    }

    fn row(&self, usual: &str, now: u64, width: Width) -> Vec<Cell> {
        let (in_force, taken_over) = (self.in_force(), id(self.revisions.taken_over.as_ref()));
        let reason = self.reason().unwrap_or_default();
        let since = |time: Option<u64>| time.map(|time| ago(time, now)).unwrap_or_default();
        let leader = self.leader.as_ref();
        let mut cells = vec![
            plain(self.name()),
            if self.phase == NOT_ASKED {
                cell("?", Tone::Bad)
            } else if self.ready {
                cell("yes", Tone::Good)
            } else {
                cell("no", Tone::Bad)
            },
            plain(&self.phase),
            cell(
                &self.health,
                match self.health.as_str() {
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
            // Also without colours the one that is different is to be seen.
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
            match self.restart_count {
                0 if self.phase == NOT_ASKED => plain(""),
                0 => plain("0"),
                count => cell(&count.to_string(), Tone::Odd),
            },
            plain(&since(self.started_at)),
            plain(&since(self.since)),
        ];
        if width == Width::Wide {
            cells.extend([
                plain(self.service_group.as_deref().unwrap_or_default()),
                plain(
                    &leader
                        .map(|leader| leader.term.to_string())
                        .unwrap_or_default(),
                ),
                plain(&self.pid.map(|pid| pid.to_string()).unwrap_or_default()),
                plain(self.version.as_deref().unwrap_or_default()),
            ]);
        }
        let shown = match width {
            Width::Narrow => shortened(&reason),
            Width::Wide => reason,
        };
        let tone = if self.ready { Tone::Odd } else { Tone::Bad };
        cells.push(cell(
            &shown,
            if shown.is_empty() { Tone::Plain } else { tone },
        ));
        cells
    }

    /// How old what it has seen is, in words; whether that is too old. `None` without a cluster.
    fn view(&self) -> Option<(String, bool)> {
        let failing = self.watches.iter().find(|watch| watch.trouble.is_some());
        if let Some(watch) = failing {
            let trouble = watch.trouble.as_deref().unwrap_or_default();
            let (what, heard) = (&watch.watch, watch.heard());
            return Some((format!("old: {what}, heard {heard}: {trouble}"), true));
        }
        let age_of = |watch: &Watch| watch.age_seconds.unwrap_or(f64::INFINITY);
        let oldest = self.watches.iter();
        let oldest = oldest.max_by(|one, other| age_of(one).total_cmp(&age_of(other)))?;
        let (what, heard) = (&oldest.watch, oldest.heard());
        Some(if age_of(oldest) > OLD.as_secs_f64() {
            (format!("old: {what}, heard {heard}"), true)
        } else {
            (
                format!("fresh: every watch was heard, the last one {heard}"),
                false,
            )
        })
    }
}

impl Watch {
    fn heard(&self) -> String {
        match self.age_seconds.map(Duration::try_from_secs_f64) {
            Some(Ok(time)) => format!("{} ago", age(time)),
            _ => "never".to_owned(),
        }
    }
}

fn id(revision: Option<&Revision>) -> &str {
    revision.map_or("", |revision| &revision.id)
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(REASON) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// A row for each.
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
        .map(|status| status.row(usual, now, width))
        .collect();
    table(&heads, &rows, paint)
}

/// The revision that most have, of those the one that was there first.
fn usual(all: &[Status]) -> &str {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for id in all.iter().map(Status::in_force).filter(|id| !id.is_empty()) {
        *counts.entry(id).or_default() += 1;
    }
    let most = counts.values().copied().max().unwrap_or_default();
    let ids = all.iter().map(Status::in_force);
    let mut most_often = ids.filter(|id| counts.get(id) == Some(&most));
    most_often.next().unwrap_or_default()
}

/// One supervisor: its row, all that stands in its way, what happened last, and how old its view is.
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
    if let Some((said, is_old)) = status.view() {
        let tone = if is_old { Tone::Odd } else { Tone::Plain };
        note(&mut text, "view", &said, tone, paint);
    }
    text
}

/// What a restart of the program would do, as things are.
pub fn of_a_restart(status: &Status) -> String {
    let mut text = String::new();
    let mut add = |line: &str| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}", kubesup_common::printable::line(line));
    };
    match status.pid {
        Some(pid) => add(&format!(
            "stops the main process, pid {pid}, and starts it again"
        )),
        None => add(&format!("starts the program, which is {}", status.phase)),
    }
    let (in_force, taken_over) = (status.in_force(), id(status.revisions.taken_over.as_ref()));
    if in_force == taken_over {
        add(&format!(
            "the configuration stays as it is: revision {in_force}"
        ));
    } else {
        add(&format!(
            "brings revision {in_force}, which the program has not taken over"
        ));
    }
    let configuration = &status.configuration;
    for line in &configuration.drifted {
        add(&format!("writes again what somebody has changed: {line}"));
    }
    for line in &configuration.rejections {
        add(&format!("does not bring what was rejected: {line}"));
    }
    for line in &configuration.pending {
        add(&format!(
            "does not bring what kubesup itself reads at its start: {line}"
        ));
    }
    if status.leader.as_ref().is_some_and(|leader| leader.is_me) {
        add(
            "it leads the group, and keeps the lead while it restarts; kubesup leader transfer hands it over first",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn status(pod: &str, revision: &str) -> Status {
        serde_json::from_value(json!({
            "pod": format!("shop/{pod}"), "version": "1", "started_at": 1_000, "service_group": "demo.default",
            "ready": true, "checks": [], "phase": "running", "since": 1_040, "health": "OK", "pid": 42,
            "leader": {"pod": "demo-1", "term": 7, "is_me": pod == "demo-1"},
            "revisions": {"in_force": {"id": revision, "since": 1, "objects": {}}, "taken_over": {"id": revision}, "candidate": null},
            "something": "of a newer version",
        }))
        .expect("a status")
    }

    #[test]
    fn a_group_is_a_row_a_pod_and_another_revision_stands_out() {
        let mut sick = status("demo-2", "bbb");
        sick.ready = false;
        sick.health = "CRITICAL".into();
        sick.restart_count = 3;
        sick.revisions.taken_over = Some(Revision {
            id: "aaa".into(),
            ..Revision::default()
        });
        sick.checks = vec![
            Check {
                name: "accepted".into(),
                reasons: vec!["a typo".into()],
                ..Check::default()
            },
            Check {
                name: "healthy".into(),
                gating: true,
                reasons: vec!["refused\n".into()],
                ..Check::default()
            },
        ];
        let silent = Status::unknown("demo-3", "the Pod is Pending");
        let all = [
            status("demo-0", "aaa"),
            status("demo-1", "aaa"),
            sick,
            silent,
        ];
        insta::assert_snapshot!(rows(&all, 1_100, Width::Narrow, Paint::None), @r"
        POD     READY  STATE      HEALTH    LEADER  REVISION  TAKEN OVER  RESTARTS  AGE   SINCE  REASON
        demo-0  yes    running    OK        demo-1  aaa       yes         0         100s  60s    -
        demo-1  yes    running    OK        leads   aaa       yes         0         100s  60s    -
        demo-2  no     running    CRITICAL  demo-1  bbb !     no: aaa     3         100s  60s    healthy: refused\n
        demo-3  ?      not asked  -         -       -         -           -         -     -      the Pod is Pending
        ");
    }

    #[test]
    fn of_one_all_that_stands_in_its_way_is_told_and_whether_its_view_is_old() {
        let mut one_of = status("demo-0", "aaa");
        one_of.checks = vec![Check {
            name: "fresh".into(),
            reasons: vec!["own Pod: refused".into()],
            ..Check::default()
        }];
        one_of.watches = vec![
            Watch {
                watch: "own Pod".into(),
                age_seconds: Some(12.3),
                trouble: None,
            },
            Watch {
                watch: "ConfigMap c".into(),
                age_seconds: Some(50.0),
                trouble: None,
            },
        ];
        insta::assert_snapshot!(one(&one_of, 1_100, Width::Narrow, Paint::None), @r"
        POD     READY  STATE    HEALTH  LEADER  REVISION  TAKEN OVER  RESTARTS  AGE   SINCE  REASON
        demo-0  yes    running  OK      demo-1  aaa       yes         0         100s  60s    fresh: own Pod: refused

        beside      fresh: own Pod: refused
        view        fresh: every watch was heard, the last one 50s ago
        ");
        one_of.watches[1].age_seconds = Some(900.0);
        let old = |status: &Status| status.view().expect("watches");
        assert_eq!(
            old(&one_of),
            ("old: ConfigMap c, heard 15m ago".into(), true)
        );
        one_of.watches[0].trouble = Some("refused".into());
        assert_eq!(
            old(&one_of),
            ("old: own Pod, heard 12s ago: refused".into(), true)
        );
    }

    #[test]
    fn what_a_restart_would_bring_and_what_not_is_told_before_it() {
        let mut status = status("demo-1", "bbb");
        status.revisions.taken_over = None;
        status.configuration = Configuration {
            rejections: vec!["a typo".into()],
            pending: vec!["group".into()],
            drifted: vec!["config/app.conf".into()],
            reconfigure_failure: None,
        };
        insta::assert_snapshot!(of_a_restart(&status), @r"
        stops the main process, pid 42, and starts it again
        brings revision bbb, which the program has not taken over
        writes again what somebody has changed: config/app.conf
        does not bring what was rejected: a typo
        does not bring what kubesup itself reads at its start: group
        it leads the group, and keeps the lead while it restarts; kubesup leader transfer hands it over first
        ");
    }
}
