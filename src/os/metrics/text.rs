//! Negotiates the exposition format and converts `OpenMetrics` to the Prometheus text format.

use std::fmt::Write as _;

/// A metrics exposition format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// `OpenMetrics`, which Prometheus prefers.
    OpenMetrics,
    /// The Prometheus text format, for browsers and `promtool check metrics`.
    Text,
}

impl Format {
    /// Selects the format for an `Accept` header.
    pub fn accepted(accept: &str) -> Format {
        let mut types = accept.split(',').map(|one| one.split(';').next());
        let is_open_metrics = |one: Option<&str>| {
            one.is_some_and(|one| {
                one.trim()
                    .eq_ignore_ascii_case("application/openmetrics-text")
            })
        };
        if types.any(is_open_metrics) {
            Format::OpenMetrics
        } else {
            Format::Text
        }
    }

    /// Returns the `Content-Type` of the format.
    pub fn content_type(self) -> &'static str {
        match self {
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Format::Text => "text/plain; version=0.0.4; charset=utf-8",
        }
    }
}

/// Converts `OpenMetrics` to the Prometheus text format: adds `_total` to counter metadata and removes the `# EOF` and
/// `# UNIT` lines.
pub fn to_prometheus_text(open: &str) -> String {
    let mut text = String::with_capacity(open.len());
    let mut lines = open.lines().peekable();
    let mut counter = None;
    while let Some(line) = lines.next() {
        let describes = |kind: &str, line: &str| {
            let rest = line.strip_prefix("# ")?.strip_prefix(kind)?;
            let (name, rest) = rest.strip_prefix(' ')?.split_once(' ')?;
            Some((name.to_owned(), rest.to_owned()))
        };
        if line == "# EOF" || line.starts_with("# UNIT ") {
            continue;
        }
        if let Some((name, help)) = describes("HELP", line) {
            // The `TYPE` line follows the `HELP` line.
            let kind = lines.peek().and_then(|next| describes("TYPE", next));
            counter = kind.filter(|(_, kind)| kind == "counter").map(|_| name);
            if let Some(name) = &counter {
                // Writing to a String cannot fail.
                let _ = writeln!(text, "# HELP {name}_total {help}");
                continue;
            }
        } else if let (Some((name, kind)), Some(counter)) = (describes("TYPE", line), &counter)
            && name == *counter
        {
            let _ = writeln!(text, "# TYPE {name}_total {kind}");
            continue;
        }
        let _ = writeln!(text, "{line}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openmetrics_requires_accept_header() {
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.1";
        assert_eq!(Format::accepted(prometheus), Format::OpenMetrics);
        for other in ["", "*/*", "text/plain", "text/html,application/xhtml+xml"] {
            assert_eq!(Format::accepted(other), Format::Text, "{other}");
        }
    }

    #[test]
    fn text_format_adds_total_to_counter_metadata() {
        let open = "# HELP a_b Counted.\n# TYPE a_b counter\na_b_total{x=\"# HELP\"} 1\n\
                    # HELP c A gauge.\n# TYPE c gauge\nc 2\n# EOF\n";
        assert_eq!(
            to_prometheus_text(open),
            "# HELP a_b_total Counted.\n# TYPE a_b_total counter\na_b_total{x=\"# HELP\"} 1\n\
             # HELP c A gauge.\n# TYPE c gauge\nc 2\n"
        );
    }
}
