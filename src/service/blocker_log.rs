//! Logs the conditions that block the service.
//!
//! A blocker is logged after a short delay, repeated at growing intervals, and logged again when it is resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use kubesup_rollout::ConfigMapRevisionId;

use super::LogRecord;

/// How long a blocker must last before it is logged.
///
/// The blockers of a normal startup clear within this time.
const INITIAL_DELAY: Duration = Duration::from_secs(2);

/// The initial interval between repeated messages for a blocker. The interval then doubles.
const MIN_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum interval between repeated log messages for a condition that blocks the service.
///
/// The last hour of the log shows the condition, at about 30 messages a day.
const MAX_INTERVAL: Duration = Duration::from_secs(3600);

/// A condition that blocks the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Blocker {
    /// The identity of the blocker, which stays the same when its text changes.
    pub(super) name: String,
    /// The consequence, used as the message prefix.
    pub(super) impact: &'static str,
    /// The description in the message that reports the end of the blocker.
    pub(super) summary: String,
    /// The full description, including the suggested fix.
    pub(super) text: String,
    /// Which component reports the blocker.
    pub(super) reporting: Reporting,
}

impl Blocker {
    /// Creates a blocker that its text identifies.
    pub(super) fn new(impact: &'static str, text: String, reporting: Reporting) -> Blocker {
        Blocker {
            name: text.clone(),
            impact,
            summary: text.clone(),
            text,
            reporting,
        }
    }
}

/// Which component reports a blocker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reporting {
    /// Only this module.
    Here,
    /// Another component logs the blocker. This module repeats the message and exposes the blocker for Events.
    InLog,
    /// Another component reports the blocker. This module only repeats the message.
    Elsewhere,
}

/// The source of the description of a failure on this member, in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnFailure {
    /// This member's error, which the rollout state does not show yet.
    Local(ConfigMapRevisionId),
    /// The rollout state, which repeats that error without the program's output.
    Recorded(ConfigMapRevisionId),
}

/// The log messages about the current rejections and rollbacks.
#[derive(Debug, Default)]
pub(super) struct RejectionLog {
    failure: Option<String>,
    own_failure: Option<OwnFailure>,
    errors: Vec<String>,
}

impl RejectionLog {
    /// Returns a record for each new reason why the latest revision is not accepted, or one if no reason remains.
    ///
    /// `own_failure` is the source of `failure`, if the revision has failed on this member of a group.
    pub(super) fn update(
        &mut self,
        failure: Option<String>,
        own_failure: Option<OwnFailure>,
        errors: Vec<String>,
        is_retrying: bool,
    ) -> Vec<LogRecord> {
        let logged = std::mem::replace(
            self,
            RejectionLog {
                failure,
                own_failure,
                errors,
            },
        );
        // A newer edit can still be untested, so the message does not call it valid. A retry can fail again.
        if self.is_empty() && !logged.is_empty() && !is_retrying {
            return vec![LogRecord::info(
                "the previous configuration error no longer applies",
            )];
        }
        let is_repeated = match (logged.own_failure, own_failure) {
            (Some(OwnFailure::Local(local)), Some(OwnFailure::Recorded(recorded))) => {
                local == recorded
            }
            _ => self.failure == logged.failure,
        };
        let mut records = Vec::new();
        if !is_repeated {
            records.extend(self.failure.clone().map(LogRecord::warn));
        }
        for line in self.errors.iter().filter(|it| !logged.errors.contains(it)) {
            records.push(LogRecord::warn(format!("configuration rejected: {line}")));
        }
        records
    }

    fn is_empty(&self) -> bool {
        self.failure.is_none() && self.errors.is_empty()
    }
}

/// The active blockers.
#[derive(Debug, Default)]
pub(super) struct BlockerLog(BTreeMap<String, ActiveBlocker>);

#[derive(Debug)]
struct ActiveBlocker {
    blocker: Blocker,
    since: Duration,
    /// Whether this module has logged the blocker.
    logged: bool,
    /// Whether the blocker outlasted the initial delay and needs an Event.
    lasts: bool,
    due: Duration,
}

impl BlockerLog {
    /// Updates the active blockers and returns the records to log.
    pub(super) fn update(&mut self, blockers: Vec<Blocker>, now: Duration) -> Vec<LogRecord> {
        let active: BTreeSet<&String> = blockers.iter().map(|blocker| &blocker.name).collect();
        let mut lines = Vec::new();
        self.0.retain(|name, known| {
            let stays = active.contains(name);
            if !stays && known.logged {
                lines.push(known.resolved(now));
            }
            stays
        });
        for blocker in blockers {
            let known = self.0.entry(blocker.name.clone());
            let known = known.or_insert_with(|| ActiveBlocker::new(blocker.clone(), now));
            known.blocker = blocker;
            lines.extend(known.line(now));
        }
        lines
    }

    /// Returns when the next message is due.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.0.values().map(|known| known.due).min()
    }

    /// Returns the lasting blockers that no other component reports as an Event.
    pub(super) fn lasting(&self) -> impl Iterator<Item = &str> {
        let lasting = self.0.values().filter(|known| known.lasts);
        lasting.map(|known| known.blocker.text.as_str())
    }
}

impl ActiveBlocker {
    fn new(blocker: Blocker, now: Duration) -> ActiveBlocker {
        let first = match blocker.reporting {
            Reporting::Here | Reporting::InLog => INITIAL_DELAY,
            Reporting::Elsewhere => MIN_INTERVAL,
        };
        ActiveBlocker {
            blocker,
            since: now,
            logged: false,
            lasts: false,
            due: now + first,
        }
    }

    /// Returns a log record if one is due.
    fn line(&mut self, now: Duration) -> Option<LogRecord> {
        if now < self.due {
            return None;
        }
        let lasted = now.saturating_sub(self.since);
        self.due = now + lasted.clamp(MIN_INTERVAL, MAX_INTERVAL);
        let Blocker {
            impact,
            text,
            reporting,
            ..
        } = &self.blocker;
        self.lasts |= *reporting != Reporting::Elsewhere;
        let is_new = !self.logged && lasted < MIN_INTERVAL;
        if is_new && *reporting != Reporting::Here {
            return None;
        }
        self.logged |= *reporting == Reporting::Here;
        Some(LogRecord::warn(if is_new {
            format!("{impact}: {text}")
        } else {
            format!("{impact} (for {}): {text}", HumanDuration(lasted))
        }))
    }

    fn resolved(&self, now: Duration) -> LogRecord {
        let lasted = HumanDuration(now.saturating_sub(self.since));
        let summary = &self.blocker.summary;
        LogRecord::info(format!("resolved after {lasted}: {summary}"))
    }
}

/// Formats a duration for people, such as `1m2s`.
struct HumanDuration(Duration);

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
            (0, 0, seconds) => write!(f, "{seconds}s"),
            (0, minutes, 0) => write!(f, "{minutes}m"),
            (0, minutes, seconds) => write!(f, "{minutes}m{seconds}s"),
            (hours, 0, _) => write!(f, "{hours}h"),
            (hours, minutes, _) => write!(f, "{hours}h{minutes}m"),
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::{ConfigMapRevision, Contents};

    use super::*;
    use crate::Level;

    fn blocker(text: &str, reporting: Reporting) -> Blocker {
        Blocker::new("cannot start yet", text.to_owned(), reporting)
    }

    /// Returns the messages, with their times, for blockers that change at the given seconds.
    fn logged(scenario: &[(u64, &[Blocker])], until: u64) -> Vec<String> {
        let mut waiting = BlockerLog::default();
        let mut logged = Vec::new();
        for second in 0..=until {
            let of_now = scenario.iter().rev().find(|(from, _)| *from <= second);
            let blockers = of_now.map_or_else(Vec::new, |(_, blockers)| blockers.to_vec());
            for line in waiting.update(blockers, Duration::from_secs(second)) {
                let level = if line.level == Level::Warn {
                    "WARN"
                } else {
                    "INFO"
                };
                logged.push(format!("{second} {level} {}", line.text));
            }
        }
        logged
    }

    #[test]
    fn recorded_failure_does_not_repeat_local_failure() {
        let revision = ConfigMapRevision::new(Contents::new()).id();
        let mut log = RejectionLog::default();
        let mut count = |message: &str, source| {
            log.update(Some(message.to_owned()), source, Vec::new(), false)
                .len()
        };
        let recorded = Some(OwnFailure::Recorded(revision));
        assert_eq!(count("GET /a failed", Some(OwnFailure::Local(revision))), 1);
        assert_eq!(count("GET failed", recorded), 0);
        assert_eq!(count("GET failed", recorded), 0);
        assert_eq!(count("the retry failed", recorded), 1);
        assert_eq!(count("failed on another Pod", None), 1);
    }

    #[test]
    fn error_that_begins_like_previous_error_is_logged() {
        let mut log = RejectionLog::default();
        let mut count = |error: &str| log.update(None, None, vec![error.to_owned()], false).len();
        assert_eq!(
            ["status 127", "status 1", "status 1"].map(&mut count),
            [1, 1, 0]
        );
    }

    #[test]
    fn blocker_is_logged_repeated_and_resolved() {
        let missing = "ConfigMap shop/c does not exist; create it";
        let blockers = [Blocker {
            summary: "ConfigMap shop/c does not exist".to_owned(),
            ..blocker(missing, Reporting::Here)
        }];
        let text = |line: &str| line.replace("MISSING", missing);
        assert_eq!(
            logged(&[(10, &blockers), (500, &[])], 600),
            [
                text("12 WARN cannot start yet: MISSING"),
                text("72 WARN cannot start yet (for 1m2s): MISSING"),
                text("134 WARN cannot start yet (for 2m4s): MISSING"),
                text("258 WARN cannot start yet (for 4m8s): MISSING"),
                "500 INFO resolved after 8m10s: ConfigMap shop/c does not exist".to_owned(),
            ]
        );
    }

    #[test]
    fn brief_blocker_is_not_logged() {
        let blockers = [blocker("Pod shop/a has not been read yet", Reporting::Here)];
        assert_eq!(logged(&[(0, &blockers), (1, &[])], 100), [""; 0]);
    }

    #[test]
    fn blocker_reported_elsewhere_is_only_repeated() {
        let blockers = [blocker("the group has no leader yet", Reporting::Elsewhere)];
        assert_eq!(
            logged(&[(0, &blockers), (70, &[])], 200),
            ["60 WARN cannot start yet (for 1m): the group has no leader yet"]
        );
    }

    #[test]
    fn lasting_lists_blockers_without_other_event() {
        let blockers = [Reporting::Here, Reporting::InLog, Reporting::Elsewhere]
            .map(|reporting| blocker(&format!("{reporting:?}"), reporting));
        let mut waiting = BlockerLog::default();
        let lines = [0, 2].map(|second| {
            let lines = waiting.update(blockers.to_vec(), Duration::from_secs(second));
            (lines.len(), waiting.lasting().collect::<Vec<_>>().join(" "))
        });
        assert_eq!(lines, [(0, String::new()), (1, "Here InLog".to_owned())]);
        assert_eq!(waiting.update(Vec::new(), Duration::from_secs(9)).len(), 1);
        assert_eq!(waiting.lasting().count(), 0);
    }

    #[test]
    fn blocker_keeps_identity_when_text_changes() {
        let worded = |text: &str, reporting| Blocker {
            name: "Pod shop/a".to_owned(),
            ..blocker(text, reporting)
        };
        let before = [worded("Pod shop/a has not been read yet", Reporting::Here)];
        let after = [worded(
            "Pod shop/a has not been read yet: 403",
            Reporting::Elsewhere,
        )];
        assert_eq!(
            logged(&[(0, &before), (5, &after), (63, &[])], 200),
            [
                "2 WARN cannot start yet: Pod shop/a has not been read yet",
                "62 WARN cannot start yet (for 1m2s): Pod shop/a has not been read yet: 403",
                "63 INFO resolved after 1m3s: Pod shop/a has not been read yet: 403",
            ]
        );
    }

    #[test]
    fn blocker_logs_about_30_lines_per_day() {
        let blockers = [blocker("x", Reporting::Here)];
        let lines = logged(&[(0, &blockers)], 24 * 3600);
        assert!((25..40).contains(&lines.len()), "{lines:#?}");
        assert!(
            lines.iter().any(|line| line.contains("for 23h")),
            "{lines:#?}"
        );
    }

    #[test]
    fn each_blocker_has_separate_deadline() {
        let (a, b) = (blocker("a", Reporting::Here), blocker("b", Reporting::Here));
        let mut waiting = BlockerLog::default();
        assert_eq!(waiting.next_deadline(), None);
        let seconds = Duration::from_secs;
        assert_eq!(waiting.update(vec![a.clone()], seconds(0)), []);
        assert_eq!(waiting.update(vec![a.clone(), b.clone()], seconds(1)), []);
        assert_eq!(waiting.next_deadline(), Some(INITIAL_DELAY));
        assert_eq!(
            waiting.update(vec![a.clone(), b.clone()], seconds(2)).len(),
            1
        );
        assert_eq!(waiting.lasting().collect::<Vec<_>>(), ["a"]);
        assert_eq!(waiting.next_deadline(), Some(seconds(3)));
    }
}
