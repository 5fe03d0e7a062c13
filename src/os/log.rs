//! Writes kubesup's log to stderr, as text or JSON. Control characters are escaped, so that untrusted input cannot
//! forge a line or control a terminal. Rendered content is never logged.
//!
//! The built-in formats of `tracing-subscriber` are unsuitable: their JSON keys differ from those of the program's
//! lines, and they do not escape newlines.

use std::io::{self, IsTerminal as _, Write};
use std::str::FromStr as _;

use kubesup_settings::keys;
use kubesup_settings::printable;
use kubesup_settings::printable::SEPARATOR;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{self, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::clock;
use crate::stdio;

/// The method for writing log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteMode {
    /// Queues lines, so that the supervisor never waits for a reader.
    Queued,
    /// Uses blocking writes, for commands that exit after their work.
    Direct,
}

/// Parses `KUBESUP_LOG`: a level, or levels by module, such as `info,kubesup_cluster=debug`.
pub fn filter(text: Option<&str>) -> Result<Targets, String> {
    let text = text.map(str::trim).filter(|text| !text.is_empty());
    let text = text.unwrap_or("info");
    for part in text.split(',') {
        let (module, level) = part.split_once('=').unwrap_or(("", part));
        // `Targets` would treat an unknown level as a module name and silence all other modules.
        let is_level = !level.is_empty() && level.parse::<LevelFilter>().is_ok();
        if !is_level || (module.is_empty() && part.contains('=')) {
            let hint = keys::hint(&level.to_lowercase(), LEVELS);
            return Err(format!(
                "invalid KUBESUP_LOG directive {part:?}: expected a level ({}) or MODULE=LEVEL{hint}",
                LEVELS.join(", ")
            ));
        }
    }
    let targets = Targets::from_str(text)
        .map_err(|error| format!("invalid KUBESUP_LOG value {text:?}: {error}"))?;
    // `kube` logs undecodable response bodies, which may contain secrets, and duplicates kubesup's errors. Enable its
    // logs only on explicit request.
    let quiet = ["kube_client", "kube_runtime"];
    let modules = || text.split(',').filter_map(|part| part.split_once('='));
    let is_named = |library: &str| modules().any(|(module, _)| library.starts_with(module));
    let quiet = quiet.into_iter().filter(|library| !is_named(library));
    Ok(targets.with_targets(quiet.map(|library| (library, LevelFilter::OFF))))
}

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Starts logging.
pub fn start(targets: Targets, mode: WriteMode) {
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(mode)
        .fmt_fields(format::debug_fn(field).delimited(" "))
        .with_ansi(io::stderr().is_terminal())
        .event_format(EventFormatter::when(stdio::is_json_enabled));
    // Ignore repeated calls, which occur in tests.
    let _ = tracing_subscriber::registry()
        .with(targets)
        .with(lines)
        .try_init();
    if mode == WriteMode::Queued {
        // The default panic hook would block on stderr.
        std::panic::set_hook(Box::new(|panic| {
            let text = panic.to_string();
            print_fatal(&printable::line(&text));
        }));
    }
}

/// Prints a fatal error in the current log format, with a log line for each line of the text.
pub fn print_fatal(text: &str) {
    let mut lines = String::new();
    for line in text.lines() {
        let line = printable::line(line);
        if stdio::is_json_enabled() {
            lines.push_str(&stdio::format_log_line(
                clock::wall(),
                "ERROR",
                "kubesup",
                &line,
                "{}",
            ));
        } else {
            lines.push_str("kubesup: ");
            lines.push_str(&line);
        }
        lines.push('\n');
    }
    stdio::stderr().write_lines(lines.as_bytes());
}

/// Returns whether a line of a container's log is one of kubesup's `INFO` or `WARN` lines in the text format.
///
/// The kubelet mixes these lines with the program's output, so only their format identifies them.
pub fn is_info_or_warning(line: &str) -> bool {
    // The level follows a timestamp with microseconds.
    matches!(line.get(26..34), Some("Z  INFO " | "Z  WARN "))
}

/// Formats events as text, or as JSON after JSON output is enabled.
struct EventFormatter {
    plain: format::Format<format::Full>,
    is_json: fn() -> bool,
}

impl EventFormatter {
    fn when(is_json: fn() -> bool) -> EventFormatter {
        EventFormatter {
            plain: format::Format::default().with_target(false),
            is_json,
        }
    }
}

impl<S, N> FormatEvent<S, N> for EventFormatter
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        if !(self.is_json)() {
            return self.plain.format_event(context, writer, event);
        }
        let mut fields = Fields::default();
        event.record(&mut fields);
        for span in context.event_scope().into_iter().flatten() {
            if let Some(of_span) = span.extensions().get::<FormattedFields<N>>() {
                fields.add(span.name(), &of_span.fields);
            }
        }
        let meta = event.metadata();
        let (level, target) = (meta.level().as_str(), meta.target());
        let all = format!("{{{}}}", fields.others);
        let line = stdio::format_log_line(clock::wall(), level, target, &fields.message, &all);
        writeln!(writer, "{line}")
    }
}

/// The fields of an event, formatted for a JSON object.
#[derive(Debug, Default)]
struct Fields {
    message: String,
    others: String,
}

impl Fields {
    fn add(&mut self, name: &str, text: &str) {
        if !self.others.is_empty() {
            self.others.push(',');
        }
        stdio::quote(&mut self.others, name);
        self.others.push(':');
        stdio::quote(&mut self.others, &printable::line(text));
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, text: &str) {
        match field.name() {
            "message" => self.message = printable::line(text).into_owned(),
            JOINED => joined(text).for_each(|(name, value)| self.add(name, value)),
            name => self.add(name, text),
        }
    }
}

/// The name of the field that contains the joined `name=value` pairs of a service log record.
const JOINED: &str = "fields";

/// Splits a joined field into its names and values.
fn joined(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let fields = text.split(SEPARATOR);
    fields.filter_map(|field| field.split_once('='))
}

/// Writes a field or the message of an event.
fn field(writer: &mut Writer<'_>, field: &Field, value: &dyn std::fmt::Debug) -> std::fmt::Result {
    let text = format!("{value:?}");
    match field.name() {
        "message" => writer.write_str(&printable::line(&text)),
        JOINED => {
            let fields = joined(&text).map(|(name, value)| {
                if value.is_empty() || value.contains([' ', '"']) {
                    format!("{name}=\"{}\"", value.replace('"', "\\\""))
                } else {
                    format!("{name}={value}")
                }
            });
            writer.write_str(&fields.collect::<Vec<_>>().join(" "))
        }
        name => write!(writer, "{name}={}", printable::line(&text)),
    }
}

impl<'a> MakeWriter<'a> for WriteMode {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter(*self)
    }
}

/// A writer that accepts complete lines.
#[derive(Debug)]
pub struct LineWriter(WriteMode);

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0 {
            WriteMode::Queued => {
                stdio::stderr().write_lines(bytes);
                Ok(bytes.len())
            }
            WriteMode::Direct => io::stderr().write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use kubesup_settings::log_record::LogRecord;

    use super::*;

    #[derive(Clone, Default)]
    struct Captured(Arc<Mutex<Vec<u8>>>);

    impl Write for Captured {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn untrusted_input_is_escaped_in_text_format() {
        let captured = Captured::default();
        let writer = captured.clone();
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(move || writer.clone())
            .fmt_fields(format::debug_fn(field).delimited(" "))
            .with_ansi(false)
            .without_time()
            .with_target(false);
        let untrusted = "a\nERROR forged \u{1b}[31m";
        let error = io::Error::other(untrusted);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), || {
            let _span = tracing::info_span!("watch", kind = %untrusted).entered();
            tracing::warn!(%error, holder = %untrusted, name = untrusted, number = 7, "said {untrusted}");
            let line = LogRecord::info("")
                .with("code", 3)
                .with("last_line", "say \"x\"\n");
            let fields = tracing::field::display(line.joined());
            tracing::info!(fields, "ended");
        });
        let text = String::from_utf8(captured.0.lock().unwrap().clone()).unwrap();
        let escaped = "a\\nERROR forged \\u{1b}[31m";
        assert_eq!(
            text,
            format!(
                " WARN watch{{kind={escaped}}}: said {escaped} error={escaped} holder={escaped} name=\"{escaped}\" number=7\n INFO watch{{kind={escaped}}}: ended code=3 last_line=\"say \\\"x\\\"\\n\"\n"
            )
        );
    }

    #[test]
    fn own_lines_are_recognized_in_text_format() {
        let captured = Captured::default();
        let writer = captured.clone();
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(move || writer.clone())
            .with_ansi(false)
            .event_format(EventFormatter::when(|| false));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), || {
            tracing::info!("started");
            tracing::warn!("exited");
            tracing::error!("failed");
        });
        let text = String::from_utf8(captured.0.lock().unwrap().clone()).unwrap();
        let recognized: Vec<_> = text.lines().map(is_info_or_warning).collect();
        assert_eq!(recognized, [true, true, false], "{text}");
    }

    #[test]
    fn json_format_includes_fields_and_target() {
        let captured = Captured::default();
        let writer = captured.clone();
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(move || writer.clone())
            .fmt_fields(format::debug_fn(field).delimited(" "))
            .event_format(EventFormatter::when(|| true));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), || {
            let _span = tracing::info_span!("watch", kind = "Pod").entered();
            tracing::warn!(seconds = 7, name = "a\"b\n", "the watch failed");
            let line = LogRecord::info("stopped")
                .with("duration", "5s")
                .with("last_line", "a = b");
            let fields = tracing::field::display(line.joined());
            tracing::info!(fields, "{}", line.text);
        });
        let text = String::from_utf8(captured.0.lock().unwrap().clone()).unwrap();
        let (first, second) = text.trim_end().split_once('\n').unwrap();
        let second: serde_json::Value = serde_json::from_str(second).unwrap();
        assert_eq!(second["message"], "stopped");
        assert_eq!(second["fields"]["last_line"], "a = b");
        let mut object: serde_json::Value = serde_json::from_str(first).unwrap();
        let time = object["time"].take();
        let time = time.as_str().unwrap().parse::<jiff::Timestamp>();
        assert!(time.is_ok(), "{text}");
        assert_eq!(
            object,
            serde_json::json!({
                "time": null, "level": "WARN", "target": "kubesup_os::log::tests", "message": "the watch failed",
                "fields": {"seconds": "7", "name": "a\"b\\n", "watch": "kind=\"Pod\""},
            })
        );
        assert!(text.ends_with("}\n") && text.lines().count() == 2, "{text}");
    }

    #[test]
    fn kube_logs_require_explicit_filter() {
        let prints = |text| {
            let filter = filter(Some(text)).expect("a filter");
            filter.would_enable("kube_client::client", &tracing::Level::WARN)
        };
        let all = [
            "",
            "debug",
            "info,kubesup=debug",
            "kube=warn",
            "kube_client=warn",
        ];
        assert_eq!(all.map(prints), [false, false, false, true, true]);
    }

    #[test]
    fn filter_accepts_only_levels_and_module_levels() {
        for valid in [
            "debug",
            "WARN",
            "off",
            "info,kubesup_cluster=debug",
            "kube=trace",
            " ",
        ] {
            assert!(filter(Some(valid)).is_ok(), "{valid}");
        }
        for (invalid, expected) in [
            (
                "debgu",
                "\"debgu\": expected a level (off, error, warn, info, debug, trace) or MODULE=LEVEL; did you \
                 mean debug?",
            ),
            ("info,kubesup", "\"kubesup\": expected a level"),
            ("kubesup=lots", "\"kubesup=lots\": expected a level"),
            ("info,", "\"\": expected a level"),
            ("=info", "\"=info\": expected a level"),
        ] {
            let error = filter(Some(invalid)).expect_err("an error");
            assert!(error.contains(expected), "{invalid}: {error}");
        }
    }
}
