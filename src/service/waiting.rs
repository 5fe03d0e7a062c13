//! Logs the conditions that block the service.
//!
//! A blocker is logged after a short delay, repeated at growing intervals, and logged again when it is resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::Line;

/// How long a blocker must last before it is logged.
///
/// Rationale: the blockers of a normal startup clear within this time.
const PATIENCE: Duration = Duration::from_secs(2);

/// The initial interval between repeated messages for a blocker. The interval then doubles.
///
/// Rationale: the last few minutes of the log show the blocker.
const AGAIN: Duration = Duration::from_secs(60);

/// The maximum interval between repeated log messages for a condition that blocks the service.
///
/// Rationale: the last hour of the log shows the condition, at about 30 messages a day.
/// At the limit: kubesup repeats the message at this interval.
const LONGEST: Duration = Duration::from_secs(3600);

/// A condition that blocks the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reason {
    /// The identity of the blocker, which stays the same when its text changes.
    pub(super) name: String,
    /// The consequence, used as the message prefix.
    pub(super) about: &'static str,
    /// The full description, including the suggested fix.
    pub(super) text: String,
    /// Which component reports the blocker.
    pub(super) told: Told,
}

/// Which component reports a blocker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Told {
    /// Only this module.
    Here,
    /// Another component logs the blocker. This module repeats the message and exposes the blocker for Events.
    InLog,
    /// Another component reports the blocker. This module only repeats the message.
    There,
}

/// The active blockers.
#[derive(Debug, Default)]
pub(super) struct Waiting(BTreeMap<String, Known>);

#[derive(Debug)]
struct Known {
    reason: Reason,
    since: Duration,
    /// Whether this module has logged the blocker.
    said: bool,
    /// Whether the blocker outlasted the initial delay and needs an Event.
    lasts: bool,
    due: Duration,
}

impl Waiting {
    /// Updates the active blockers and returns the records to log.
    pub(super) fn look(&mut self, reasons: Vec<Reason>, now: Duration) -> Vec<Line> {
        let there: BTreeSet<&String> = reasons.iter().map(|reason| &reason.name).collect();
        let mut lines = Vec::new();
        self.0.retain(|name, known| {
            let stays = there.contains(name);
            if !stays && known.said {
                lines.push(known.over(now));
            }
            stays
        });
        for reason in reasons {
            let known = self.0.entry(reason.name.clone());
            let known = known.or_insert_with(|| Known::new(reason.clone(), now));
            known.reason = reason;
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
        lasting.map(|known| known.reason.text.as_str())
    }
}

impl Known {
    fn new(reason: Reason, now: Duration) -> Known {
        let first = match reason.told {
            Told::Here | Told::InLog => PATIENCE,
            Told::There => AGAIN,
        };
        Known {
            reason,
            since: now,
            said: false,
            lasts: false,
            due: now + first,
        }
    }

    /// Returns a log record if one is due.
    fn line(&mut self, now: Duration) -> Option<Line> {
        if now < self.due {
            return None;
        }
        let lasted = now.saturating_sub(self.since);
        self.due = now + lasted.clamp(AGAIN, LONGEST);
        let Reason {
            about, text, told, ..
        } = &self.reason;
        self.lasts |= *told != Told::There;
        let is_new = !self.said && lasted < AGAIN;
        if is_new && *told != Told::Here {
            return None;
        }
        self.said |= *told == Told::Here;
        Some(Line::warn(if is_new {
            format!("{about}: {text}")
        } else {
            format!("{about} (for {}): {text}", For(lasted))
        }))
    }

    fn over(&self, now: Duration) -> Line {
        let lasted = For(now.saturating_sub(self.since));
        // Omit the suggested fix.
        let text = self.reason.text.split("; ").next().unwrap_or_default();
        Line::info(format!("resolved after {lasted}: {text}"))
    }
}

/// Formats a duration for people, such as `1m2s`.
struct For(Duration);

impl fmt::Display for For {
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
    use super::*;
    use crate::Level;

    fn reason(text: &str, told: Told) -> Reason {
        Reason {
            name: text.to_owned(),
            about: "cannot start yet",
            text: text.to_owned(),
            told,
        }
    }

    /// Returns the messages, with their times, for blockers that change at the given seconds.
    fn said(story: &[(u64, &[Reason])], until: u64) -> Vec<String> {
        let mut waiting = Waiting::default();
        let mut said = Vec::new();
        for second in 0..=until {
            let of_now = story.iter().rev().find(|(from, _)| *from <= second);
            let reasons = of_now.map_or_else(Vec::new, |(_, reasons)| reasons.to_vec());
            for line in waiting.look(reasons, Duration::from_secs(second)) {
                let level = if line.level == Level::Warn {
                    "WARN"
                } else {
                    "INFO"
                };
                said.push(format!("{second} {level} {}", line.text));
            }
        }
        said
    }

    #[test]
    fn blocker_is_logged_repeated_and_resolved() {
        let missing = "ConfigMap shop/c does not exist; create it";
        let reasons = [reason(missing, Told::Here)];
        let text = |line: &str| line.replace("MISSING", missing);
        assert_eq!(
            said(&[(10, &reasons), (500, &[])], 600),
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
        let reasons = [reason("Pod shop/a has not been read yet", Told::Here)];
        assert_eq!(said(&[(0, &reasons), (1, &[])], 100), [""; 0]);
    }

    #[test]
    fn blocker_reported_elsewhere_is_only_repeated() {
        let reasons = [reason("the group has no leader yet", Told::There)];
        assert_eq!(
            said(&[(0, &reasons), (70, &[])], 200),
            ["60 WARN cannot start yet (for 1m): the group has no leader yet"]
        );
    }

    #[test]
    fn lasting_lists_blockers_without_other_event() {
        let reasons =
            [Told::Here, Told::InLog, Told::There].map(|told| reason(&format!("{told:?}"), told));
        let mut waiting = Waiting::default();
        let lines = [0, 2].map(|second| {
            let lines = waiting.look(reasons.to_vec(), Duration::from_secs(second));
            (lines.len(), waiting.lasting().collect::<Vec<_>>().join(" "))
        });
        assert_eq!(lines, [(0, String::new()), (1, "Here InLog".to_owned())]);
        assert_eq!(waiting.look(Vec::new(), Duration::from_secs(9)).len(), 1);
        assert_eq!(waiting.lasting().count(), 0);
    }

    #[test]
    fn blocker_keeps_identity_when_text_changes() {
        let worded = |text: &str, told| Reason {
            text: text.to_owned(),
            ..reason("Pod shop/a", told)
        };
        let before = [worded("Pod shop/a has not been read yet", Told::Here)];
        let after = [worded("Pod shop/a has not been read yet: 403", Told::There)];
        assert_eq!(
            said(&[(0, &before), (5, &after), (63, &[])], 200),
            [
                "2 WARN cannot start yet: Pod shop/a has not been read yet",
                "62 WARN cannot start yet (for 1m2s): Pod shop/a has not been read yet: 403",
                "63 INFO resolved after 1m3s: Pod shop/a has not been read yet: 403",
            ]
        );
    }

    #[test]
    fn blocker_logs_about_30_lines_per_day() {
        let reasons = [reason("x", Told::Here)];
        let lines = said(&[(0, &reasons)], 24 * 3600);
        assert!((25..40).contains(&lines.len()), "{lines:#?}");
        assert!(
            lines.iter().any(|line| line.contains("for 23h")),
            "{lines:#?}"
        );
    }

    #[test]
    fn each_blocker_has_separate_deadline() {
        let (a, b) = (reason("a", Told::Here), reason("b", Told::Here));
        let mut waiting = Waiting::default();
        assert_eq!(waiting.next_deadline(), None);
        let seconds = Duration::from_secs;
        assert_eq!(waiting.look(vec![a.clone()], seconds(0)), []);
        assert_eq!(waiting.look(vec![a.clone(), b.clone()], seconds(1)), []);
        assert_eq!(waiting.next_deadline(), Some(PATIENCE));
        assert_eq!(
            waiting.look(vec![a.clone(), b.clone()], seconds(2)).len(),
            1
        );
        assert_eq!(waiting.lasting().collect::<Vec<_>>(), ["a"]);
        assert_eq!(waiting.next_deadline(), Some(seconds(3)));
    }
}
