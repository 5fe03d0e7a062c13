//! Serves `/v1/history`: parses the query and returns matching changes, newest first.

use std::borrow::Cow;
use std::sync::Arc;

use kubesup_service::history::{Change, ChangeAction, History};
use kubesup_service::status_body::HistoryBody;
use kubesup_settings::duration;
use kubesup_settings::printable;
use kubesup_settings::private::Audience;
use serde::Deserialize as _;
use serde::de::value::{Error as Unknown, StrDeserializer};

/// Whether a client gets the old and new values in history entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeDetail {
    Keys,
    Values,
}

impl ChangeDetail {
    /// Returns the part of an entry that the client may read.
    pub(super) fn view(self, change: &Change) -> Cow<'_, Change> {
        let mut change = Cow::Borrowed(change);
        if change.has_values() {
            for difference in &mut change.to_mut().changed {
                if self == ChangeDetail::Keys {
                    difference.diff.clear();
                }
                // These lines come from a ConfigMap, so they stay if the client gives up other private text.
                for line in &mut difference.diff {
                    *line = Audience::Trusted.view(line).into_owned();
                }
            }
        }
        change
    }
}

/// A filter for history entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HistoryQuery {
    limit: usize,
    /// The actions to include. An empty list matches all actions.
    actions: Vec<ChangeAction>,
    /// The earliest time to include, in Unix seconds.
    since: u64,
}

impl Default for HistoryQuery {
    fn default() -> Self {
        HistoryQuery {
            limit: usize::MAX,
            actions: Vec::new(),
            since: 0,
        }
    }
}

impl HistoryQuery {
    /// Parses a query. `now` is in Unix seconds. Errors describe the valid values.
    pub(super) fn parse(query: &[(String, String)], now: u64) -> Result<HistoryQuery, String> {
        let mut parsed = HistoryQuery::default();
        for (name, text) in query {
            let invalid = |allowed: &str| {
                let (name, text) = (printable::line(name), printable::line(text));
                format!("{name}={text}: {allowed}")
            };
            match name.as_str() {
                "limit" => {
                    let limit = number(text).filter(|limit| *limit > 0);
                    let limit = limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX));
                    parsed.limit =
                        limit.ok_or_else(|| invalid("expected a positive integer, such as 10"))?;
                }
                "action" => {
                    for word in text.split(',') {
                        let word = StrDeserializer::<Unknown>::new(word);
                        let action = ChangeAction::deserialize(word);
                        let action = action.map_err(|error| invalid(&error.to_string()))?;
                        parsed.actions.push(action);
                    }
                }
                "since" => {
                    let ago =
                        |text| Some(now.saturating_sub(duration::parse(text).ok()?.as_secs()));
                    let since = number(text).or_else(|| ago(text));
                    let allowed = "expected a time in Unix seconds or a duration, such as 10m";
                    parsed.since = since.ok_or_else(|| invalid(allowed))?;
                }
                _ => {
                    return Err(invalid(
                        "unknown parameter; expected limit, action or since",
                    ));
                }
            }
        }
        Ok(parsed)
    }

    /// Returns the response with the matching entries.
    pub(super) fn body<'a>(
        &self,
        history: &'a History,
        detail: ChangeDetail,
    ) -> HistoryBody<Cow<'a, Change>> {
        let changes = history.changes().rev().map(Arc::as_ref);
        let changes = changes.filter(|change| self.includes(change));
        HistoryBody {
            changes: changes.take(self.limit).map(|it| detail.view(it)).collect(),
        }
    }

    fn includes(&self, change: &Change) -> bool {
        let action_matches = self.actions.is_empty() || self.actions.contains(&change.action);
        action_matches && change.last_seen_at >= self.since
    }
}

/// Parses an unsigned integer, saturating at `u64::MAX`.
fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &[(&str, &str)]) -> Result<HistoryQuery, String> {
        let pairs = query.iter();
        let pairs: Vec<_> = pairs
            .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
            .collect();
        HistoryQuery::parse(&pairs, 10_000)
    }

    #[test]
    fn parses_count_action_and_time_filters() {
        assert_eq!(parse(&[]), Ok(HistoryQuery::default()));
        let all = [
            ("limit", "3"),
            ("action", "reject,restart"),
            ("since", "9000"),
        ];
        let parsed = HistoryQuery {
            limit: 3,
            actions: vec![ChangeAction::Reject, ChangeAction::Restart],
            since: 9000,
        };
        assert_eq!(parse(&all), Ok(parsed));
        assert_eq!(parse(&[("since", "10m")]).expect("a time").since, 9400);
        assert_eq!(parse(&[("since", "10h")]).expect("a time").since, 0);
        let huge = parse(&[("limit", "99999999999999999999999")]).expect("a number");
        assert_eq!(huge, HistoryQuery::default());
    }

    #[test]
    fn invalid_query_error_lists_valid_values() {
        for (name, text, part) in [
            ("limit", "0", "limit=0: expected a positive integer"),
            ("limit", "-1", "such as 10"),
            ("limit", "", "limit=: "),
            (
                "action",
                "rejected",
                "unknown variant `rejected`, expected one of `none`",
            ),
            ("action", "", "expected one of"),
            ("since", "yesterday", "since=yesterday: expected a time"),
            ("limt", "3", "expected limit, action or since"),
            ("a\nb", "\u{1b}[2J", "a\\nb="),
        ] {
            let error = parse(&[(name, text)]).expect_err("an error");
            assert!(error.contains(part), "{error}");
        }
    }
}
