//! Describes why a process exited and which processes remain.

use std::fmt::{self, Write as _};

use kubesup_settings::signal::{KILL, display, name};

/// The exit status with which a reload hook requests a restart.
pub const RESTART_EXIT_CODE: i32 = 3;

/// The exit status of a shell whose child received SIGKILL.
const KILLED: i32 = 137;
/// The exit status of a shell for a command that is not executable.
const CANNOT_RUN: i32 = 126;
/// The exit status of a shell for a command that does not exist.
const NOT_FOUND: i32 = 127;

/// Details of an exit that the exit status does not convey.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ExitCause {
    /// The signal that terminated the process.
    pub signal: Option<i32>,
    /// The OOM kills that occurred while the process ran.
    pub out_of_memory: Option<OutOfMemory>,
    /// Whether the job was not started, because another process has damaged the container. kubesup then exits.
    pub needs_new_container: bool,
    /// Whether an HTTP health check has failed because the program responded with an error status.
    pub is_error_response: bool,
}

/// The exit status if the program exists, but cannot be started.
pub const CANNOT_START: i32 = 126;

/// OOM kills in the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfMemory {
    /// The number of processes that the kernel killed.
    pub kills: u64,
    /// The container's memory limit in bytes, if any.
    pub limit: Option<u64>,
}

impl ExitCause {
    /// Describes the exit, and always includes the status, because users search for values such as 137.
    pub fn with_code(self, code: i32) -> String {
        let text = match self.signal {
            Some(_) => format!("{} (status {code})", self.summary(code)),
            None => self.summary(code),
        };
        self.with_oom_kills(text, code)
    }

    /// Describes an unexpected exit. The text follows the name of the process.
    pub fn describe(self, code: i32) -> String {
        self.with_oom_kills(self.summary(code), code)
    }

    fn summary(self, code: i32) -> String {
        match self.signal {
            Some(KILL) => "was killed by an external SIGKILL".to_owned(),
            Some(number) => format!("was terminated by {}", display(number)),
            None => format!("exited with status {}", Code(code)),
        }
    }

    fn with_oom_kills(self, mut text: String, code: i32) -> String {
        // Writing to a `String` cannot fail.
        let _ = match self.out_of_memory {
            None => Ok(()),
            Some(memory) if self.signal == Some(KILL) || code == KILLED => {
                write!(text, ": {memory}")
            }
            Some(memory) => {
                let kills = memory.kills;
                write!(
                    text,
                    "; the kernel also killed {kills} of the container's processes: {memory}"
                )
            }
        };
        text
    }
}

/// C library error messages that indicate a container misconfiguration, each with a hint.
const ERROR_HINTS: [(&str, &str); 4] = [
    (
        "address already in use",
        "another process is using the port: containers in a Pod share ports, and hostNetwork shares them with \
         the node",
    ),
    (
        "read-only file system",
        "the container cannot write to that path (securityContext.readOnlyRootFilesystem): mount an emptyDir",
    ),
    (
        "permission denied",
        "the container's user lacks permission: compare securityContext.runAsUser and fsGroup with the file's \
         owner and mode",
    ),
    (
        "no space left on device",
        "the disk or volume is full: free up space or raise the volume's sizeLimit",
    ),
];

/// Returns a hint if a line of output contains a known system error.
pub fn advice(line: &str) -> Option<&'static str> {
    let line = line.to_lowercase();
    let appears = |error: &str| {
        line.split_once(error).is_some_and(|(_, rest)| {
            // Ignore other errors, such as "permission denied for table".
            !rest.trim_start().starts_with(char::is_alphanumeric)
        })
    };
    let mut hints = ERROR_HINTS.iter();
    hints
        .find(|(error, _)| appears(error))
        .map(|(_, advice)| *advice)
}

/// An exit status that displays the conventional meaning of 126, 127 and 128+n.
#[derive(Debug, Clone, Copy)]
pub struct Code(pub i32);

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Code(code) = self;
        let meaning = match *code {
            CANNOT_RUN => Some("not executable"),
            NOT_FOUND => Some("command not found"),
            _ => name(code - 128),
        };
        match meaning {
            Some(meaning) => write!(f, "{code} ({meaning})"),
            None => write!(f, "{code}"),
        }
    }
}

impl fmt::Display for OutOfMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.limit {
            Some(limit) => write!(f, "out of memory (limit {})", quantity(limit)),
            None => write!(f, "out of memory"),
        }
    }
}

/// Formats bytes as a Kubernetes quantity.
fn quantity(bytes: u64) -> String {
    let units = [("Ti", 40), ("Gi", 30), ("Mi", 20), ("Ki", 10)];
    let fits = |(_, shift): &(&str, u32)| bytes > 0 && bytes.trailing_zeros() >= *shift;
    match units.into_iter().find(fits) {
        Some((unit, shift)) => format!("{}{unit}", bytes >> shift),
        None => bytes.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RemainingProcesses;

    const MEMORY: OutOfMemory = OutOfMemory {
        kills: 2,
        limit: Some(64 << 20),
    };

    #[test]
    fn exit_description_includes_cause() {
        let describe = |code, signal, out_of_memory| {
            ExitCause {
                signal,
                out_of_memory,
                ..ExitCause::default()
            }
            .describe(code)
        };
        assert_eq!(describe(3, None, None), "exited with status 3");
        assert_eq!(
            describe(127, None, None),
            "exited with status 127 (command not found)"
        );
        assert_eq!(describe(139, Some(11), None), "was terminated by SIGSEGV");
        assert_eq!(describe(163, Some(35), None), "was terminated by signal 35");
        assert_eq!(describe(143, None, None), "exited with status 143 (TERM)");
        assert_eq!(
            describe(137, Some(9), None),
            "was killed by an external SIGKILL"
        );
        assert_eq!(
            describe(137, Some(9), Some(MEMORY)),
            "was killed by an external SIGKILL: out of memory (limit 64Mi)"
        );
        assert_eq!(
            describe(137, None, Some(MEMORY)),
            "exited with status 137 (KILL): out of memory (limit 64Mi)"
        );
        assert_eq!(
            describe(1, None, Some(MEMORY)),
            "exited with status 1; the kernel also killed 2 of the container's processes: out of memory (limit 64Mi)"
        );
    }

    #[test]
    fn known_system_errors_have_hints() {
        for (line, prefix) in [
            (
                "nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address already in use)",
                Some("another process is using the port"),
            ),
            (
                "Error: Os { code: 30, message: \"Read-only file system\" }",
                Some("the container cannot write to that path"),
            ),
            (
                "PermissionError: [Errno 13] Permission denied: '/data/x'",
                Some("the container's user lacks permission"),
            ),
            ("open /x: permission denied", Some("the container's user")),
            ("ERROR: permission denied for table users", None),
            ("cannot open the data", None),
        ] {
            let advice = advice(line);
            assert!(
                advice.is_some() == prefix.is_some()
                    && advice.is_none_or(|advice| advice.starts_with(prefix.unwrap_or_default())),
                "{line}: {advice:?}"
            );
        }
    }

    #[test]
    fn bytes_format_as_kubernetes_quantity() {
        let written = [0, 1000, 1024, 1536 << 20, 2 << 30, 1 << 40].map(quantity);
        assert_eq!(written, ["0", "1000", "1Ki", "1536Mi", "2Gi", "1Ti"]);
    }

    #[test]
    fn remaining_processes_lists_first_few() {
        let left = |processes, first: &[(i32, &str)], denied| {
            let first = first.iter().map(|(pid, name)| (*pid, (*name).to_owned()));
            RemainingProcesses {
                processes,
                first: first.collect(),
                not_permitted: denied,
            }
            .to_string()
        };
        assert_eq!(left(1, &[(7, "sleep")], 0), "1 process: 7 (sleep)");
        assert_eq!(
            left(3, &[(7, "a"), (8, "b")], 1),
            "3 processes: 7 (a), 8 (b) and others; cannot signal 1 owned by another user: give kubesup the KILL \
             capability"
        );
    }
}
