//! Owns what the log says of what keeps the service from going on: each reason once when it has lasted a moment, again while it
//! lasts, and once when it is over. Pure: reasons and the time go in, lines come out. Never finds a reason, and never mends one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::Line;

/// A reason that is over sooner is a part of every start, and nobody's news.
///
/// Limit: what a start passes through is over by then, and whoever follows the log does not wait long.
/// At it: the reason is in the log.
const PATIENCE: Duration = Duration::from_secs(2);

/// A reason that lasts is said again after this time, then after twice as long, and so on.
///
/// Limit: whoever reads the last minutes of a log finds it.
/// At it: it is said again.
const AGAIN: Duration = Duration::from_secs(60);

/// The longest time between two such lines.
///
/// Limit: whoever reads the last hour of a log finds it, and a day has some thirty of them.
/// At it: it is said again.
const LONGEST: Duration = Duration::from_secs(3600);

/// Something that is waited for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reason {
    /// What makes it the same reason as before, however its words change.
    pub(super) name: String,
    /// What it keeps from happening.
    pub(super) about: &'static str,
    /// The whole reason, with what to do.
    pub(super) text: String,
    /// Who says that it has come, and that it is over.
    pub(super) told: Told,
}

/// Who says it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Told {
    /// Nobody else.
    Here,
    /// Who found it, in the log alone; here it is repeated there, and told to the cluster.
    InLog,
    /// Who found it; here it is only repeated.
    There,
}

/// All that is waited for.
#[derive(Debug, Default)]
pub(super) struct Waiting(BTreeMap<String, Known>);

#[derive(Debug)]
struct Known {
    reason: Reason,
    since: Duration,
    /// Its beginning has been said here.
    said: bool,
    /// It is no part of every start, and nobody has told the cluster.
    lasts: bool,
    due: Duration,
}

impl Waiting {
    /// These are the reasons now; what there is to say.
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

    /// When there is something to say though nothing happens.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.0.values().map(|known| known.due).min()
    }

    /// What lasts, and the log alone has said.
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

    /// What is due of it.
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
            format!("{about}, for {} now: {text}", For(lasted))
        }))
    }

    fn over(&self, now: Duration) -> Line {
        let lasted = For(now.saturating_sub(self.since));
        // What to do about it is done.
        let text = self.reason.text.split("; ").next().unwrap_or_default();
        Line::info(format!("no more, after {lasted}: {text}"))
    }
}

/// How long something lasts, as people say it.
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

    /// What is said at which second while these are the reasons from these seconds on.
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
    fn a_reason_is_said_when_it_has_come_when_it_goes_and_at_growing_intervals_between() {
        let missing = "ConfigMap shop/c does not exist; create it";
        let reasons = [reason(missing, Told::Here)];
        let text = |line: &str| line.replace("MISSING", missing);
        assert_eq!(
            said(&[(10, &reasons), (500, &[])], 600),
            [
                text("12 WARN cannot start yet: MISSING"),
                text("72 WARN cannot start yet, for 1m2s now: MISSING"),
                text("134 WARN cannot start yet, for 2m4s now: MISSING"),
                text("258 WARN cannot start yet, for 4m8s now: MISSING"),
                "500 INFO no more, after 8m10s: ConfigMap shop/c does not exist".to_owned(),
            ]
        );
    }

    #[test]
    fn what_every_start_passes_through_is_no_news() {
        let reasons = [reason("Pod shop/a has not been read yet", Told::Here)];
        assert_eq!(said(&[(0, &reasons), (1, &[])], 100), [""; 0]);
    }

    #[test]
    fn what_others_say_is_repeated_only() {
        let reasons = [reason("nobody leads the group yet", Told::There)];
        assert_eq!(
            said(&[(0, &reasons), (70, &[])], 200),
            ["60 WARN cannot start yet, for 1m now: nobody leads the group yet"]
        );
    }

    #[test]
    fn the_cluster_is_told_what_the_log_alone_has_whoever_found_it() {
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
    fn a_reason_whose_words_change_is_the_same_one() {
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
                "62 WARN cannot start yet, for 1m2s now: Pod shop/a has not been read yet: 403",
                "63 INFO no more, after 1m3s: Pod shop/a has not been read yet: 403",
            ]
        );
    }

    #[test]
    fn a_day_has_some_thirty_lines_of_one_reason() {
        let reasons = [reason("x", Told::Here)];
        let lines = said(&[(0, &reasons)], 24 * 3600);
        assert!((25..40).contains(&lines.len()), "{lines:#?}");
        assert!(
            lines.iter().any(|line| line.contains("for 23h")),
            "{lines:#?}"
        );
    }

    #[test]
    fn each_reason_has_its_own_time_and_the_next_one_is_waited_for() {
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
