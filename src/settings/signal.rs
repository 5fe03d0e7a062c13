//! Converts between signal names and numbers.

use std::str::FromStr as _;

use nix::sys::signal::Signal;

/// `SIGHUP`, which makes kubesup re-render the files.
pub const HUP: i32 = Signal::SIGHUP as i32;
/// `SIGKILL`, which terminates a process unconditionally.
pub const KILL: i32 = Signal::SIGKILL as i32;
/// `SIGTERM`, the default stop signal.
pub const TERM: i32 = Signal::SIGTERM as i32;

/// Parses a signal such as `TERM`, `SIGTERM`, `15` or `SIGRTMIN+3` (used by systemd images).
pub fn number(text: &str) -> Option<i32> {
    if let Ok(number) = text.parse::<i32>() {
        return (1..=64).contains(&number).then_some(number);
    }
    let upper = text.to_ascii_uppercase();
    let name = if upper.starts_with("SIG") {
        upper
    } else {
        format!("SIG{upper}")
    };
    let real_time = |first: &str| {
        name.strip_prefix(first).map(|offset| match offset {
            "" => Some(0),
            offset => offset.parse::<i32>().ok(),
        })
    };
    let number = match (real_time("SIGRTMIN"), real_time("SIGRTMAX")) {
        (Some(offset), _) => RTMIN.checked_add(offset?)?,
        (_, Some(offset)) => RTMAX.checked_add(offset?)?,
        _ => return Signal::from_str(&name).ok().map(|signal| signal as i32),
    };
    (RTMIN..=RTMAX).contains(&number).then_some(number)
}

/// Returns the name of a signal without the `SIG` prefix, or `None` for a real-time signal.
pub fn name(signal: i32) -> Option<&'static str> {
    let signal = Signal::try_from(signal).ok()?;
    Some(signal.as_str().trim_start_matches("SIG"))
}

/// Formats a signal for a message, such as `SIGTERM`, or `signal 35` for a real-time signal.
pub fn display(signal: i32) -> String {
    name(signal).map_or_else(|| format!("signal {signal}"), |name| format!("SIG{name}"))
}

/// The first real-time signal, as numbered by container runtimes. The C library reserves the previous two.
const RTMIN: i32 = 34;
const RTMAX: i32 = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_signal_names_and_numbers() {
        assert_eq!(number("QUIT"), Some(3));
        assert_eq!(number("sigterm"), Some(15));
        assert_eq!(number("28"), Some(28));
        assert_eq!(number("NOPE"), None);
        assert_eq!(number("65"), None);
        assert_eq!(number("SIGRTMIN"), Some(34));
        assert_eq!(number("SIGRTMIN+3"), Some(37));
        assert_eq!(number("RTMAX-14"), Some(50));
        for none in ["SIGRTMIN-1", "SIGRTMAX+1", "SIGRTMIN+", "SIGRTMINX"] {
            assert_eq!(number(none), None, "{none}");
        }
    }

    #[test]
    fn parses_all_habitat_stop_signals() {
        let numbers = [
            ("INT", 2),
            ("ILL", 4),
            ("ABRT", 6),
            ("FPE", 8),
            ("KILL", 9),
            ("SEGV", 11),
            ("TERM", 15),
            ("HUP", 1),
            ("QUIT", 3),
            ("ALRM", 14),
            ("USR1", 10),
            ("USR2", 12),
            ("CHLD", 17),
        ];
        for (name, expected) in numbers {
            assert_eq!(number(name), Some(expected), "{name}");
        }
    }
}
