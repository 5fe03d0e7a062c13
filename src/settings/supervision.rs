//! Parses process supervision settings: exit code and signal mappings, health checks and the user.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::{command, signal};

/// The maximum time that is reserved for the `post-stop` hook within the Pod's termination grace period.
///
/// At the limit, kubesup kills the hook if the grace period is about to expire.
pub const POST_STOP_SHARE: Duration = Duration::from_secs(5);

/// Maps the program's exit codes to kubesup's exit codes, such as 143 to 0.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RemapExit(BTreeMap<i32, i32>);

impl RemapExit {
    /// Parses a list such as `143=0,137=1`, with codes from 0 to 255. A single code maps to 0, as with tini's `-e`.
    pub fn parse(text: &str) -> Result<RemapExit, String> {
        let code = |text: &str| {
            let is_number = !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit());
            match text.parse::<u8>() {
                Ok(code) if is_number => Ok(i32::from(code)),
                _ => Err(format!("invalid exit code {text:?}: expected 0 to 255")),
            }
        };
        pairs(text, "=0", "143=0,137=1", |from, to| {
            Ok((code(from)?, code(to)?))
        })
        .map(RemapExit)
    }

    /// Returns the mapped exit code.
    pub fn apply(&self, code: i32) -> i32 {
        self.0.get(&code).copied().unwrap_or(code)
    }
}

/// Rules that replace or drop signals before they reach the program.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RewriteSignals(BTreeMap<i32, Option<i32>>);

/// `SIGKILL` and `SIGSTOP`, which cannot be caught and therefore cannot be rewritten.
const UNCATCHABLE: [i32; 2] = [9, 19];

/// The result of rewriting a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rewritten {
    /// No rule matches the signal.
    Same,
    /// The program receives this signal instead.
    To(i32),
    /// The signal is ignored.
    Dropped,
}

impl RewriteSignals {
    /// Parses a list such as `TERM=QUIT,HUP=none`. Signals are names or numbers. A target of `0` or `none` drops the
    /// signal.
    pub fn parse(text: &str) -> Result<RewriteSignals, String> {
        let signal = |text: &str| {
            signal::number(text).ok_or_else(|| {
                format!(
                    "invalid signal {text:?}: expected a name such as QUIT, or a number from 1 to 64"
                )
            })
        };
        pairs(text, "", "TERM=QUIT,HUP=none", |from, to| {
            let from_number = signal(from)?;
            if UNCATCHABLE.contains(&from_number) {
                return Err(format!(
                    "cannot rewrite signal {from:?}: the signal cannot be caught"
                ));
            }
            let to = match to {
                "0" | "none" => None,
                _ => Some(signal(to)?),
            };
            Ok((from_number, to))
        })
        .map(RewriteSignals)
    }

    /// Returns the result of rewriting this signal.
    pub fn of(&self, signal: i32) -> Rewritten {
        match self.0.get(&signal) {
            None => Rewritten::Same,
            Some(None) => Rewritten::Dropped,
            Some(Some(to)) => Rewritten::To(*to),
        }
    }

    /// Returns the signal that kubesup sends to stop the program. Rules that drop the signal are ignored.
    pub fn for_program(&self, signal: i32) -> i32 {
        self.0.get(&signal).copied().flatten().unwrap_or(signal)
    }
}

/// Parses `A=B,C=D` and rejects duplicate keys. Appends `default_suffix` to items without `=`.
fn pairs<T>(
    text: &str,
    default_suffix: &str,
    example: &str,
    read: impl Fn(&str, &str) -> Result<(i32, T), String>,
) -> Result<BTreeMap<i32, T>, String> {
    let mut pairs = BTreeMap::new();
    for item in text.split(',').map(str::trim) {
        let completed = if item.contains('=') || item.is_empty() {
            item.to_owned()
        } else {
            format!("{item}{default_suffix}")
        };
        let Some((from, to)) = completed.split_once('=') else {
            return Err(format!(
                "invalid mapping {item:?}: expected FROM=TO, such as {example}"
            ));
        };
        let (from, to) = read(from.trim(), to.trim())?;
        if pairs.insert(from, to).is_some() {
            return Err(format!("{item:?}: duplicate mapping for {from}"));
        }
    }
    Ok(pairs)
}

/// The user and group that hooks and the main process run as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunAs {
    /// A user name or UID.
    pub user: String,
    /// A group name or GID. Defaults to the user's primary group.
    pub group: Option<String>,
}

impl RunAs {
    /// Parses `USER` or `USER:GROUP`.
    pub fn parse(text: &str) -> Result<RunAs, String> {
        let (user, group) = match text.split_once(':') {
            Some((user, group)) => (user, Some(group)),
            None => (text, None),
        };
        let is_name = |name: &str| {
            !name.is_empty() && !name.contains([':', ',']) && !name.contains(char::is_whitespace)
        };
        if !is_name(user) || group.is_some_and(|group| !is_name(group)) {
            return Err(format!(
                "invalid user {text:?}: expected USER or USER:GROUP, as names or numeric IDs"
            ));
        }
        Ok(RunAs {
            user: user.to_owned(),
            group: group.map(str::to_owned),
        })
    }
}

/// The target of signals for the program. `SIGKILL` always goes to all of the program's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignalTarget {
    /// The process that kubesup started.
    Process,
    /// The process group of the main process.
    Group,
}

/// The destination of the termination message that `kubectl describe pod` shows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum TerminationLog {
    /// `/dev/termination-log`, if the file exists and is writable.
    #[default]
    KubernetesDefault,
    /// This file, which is created if necessary.
    At(PathBuf),
    /// No termination message is written.
    Disabled,
}

/// The destination of the main process's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Output {
    /// A pipe to kubesup, which forwards the output and retains the last lines.
    #[default]
    Pipe,
    /// kubesup's own stdout and stderr.
    Inherit,
}

/// The format of output from child processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// Unmodified output.
    #[default]
    Plain,
    /// Lines with Habitat's prefixes.
    Habitat,
    /// Lines as JSON objects with Habitat's keys.
    Json,
}

/// The action when the health check fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnHealthFailure {
    /// Only report the failure.
    #[default]
    Ignore,
    /// Restart the main process when the number of consecutive failures reaches the threshold.
    Restart,
}

/// A built-in health check that replaces the hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthCheck {
    /// Send a GET request. As with kubelet probes, a status from 200 to 399 indicates success.
    Http(Url),
    /// Open a TCP connection.
    Tcp {
        /// The host.
        host: Host,
        /// The port.
        port: u16,
    },
    /// Send an empty UDP datagram. The check fails only if the port is closed.
    Udp {
        /// The host.
        host: Host,
        /// The port.
        port: u16,
    },
    /// Run a command without a shell. The exit status has the same meaning as for the hook.
    Exec(Vec<String>),
}

/// The target of an HTTP request to the program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url {
    /// Whether the scheme is `https`.
    pub is_https: bool,
    /// The host.
    pub host: Host,
    /// The port.
    pub port: u16,
    /// The path and query.
    pub path: String,
}

/// A host that requires no name resolution, which is unavailable in a `scratch` image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Host {
    /// The IPv4 and IPv6 loopback addresses.
    Localhost,
    /// The Pod's primary address, to which a Service and the kubelet's probes connect.
    PodIp,
    /// A specific IP address.
    Address(IpAddr),
}

impl HealthCheck {
    /// Parses `http[s]://HOST:PORT/PATH`, `tcp://HOST:PORT`, `udp://HOST:PORT` or `exec:COMMAND`.
    ///
    /// The host defaults to localhost. See [`command::parse`] for the command syntax.
    pub fn parse(text: &str) -> Result<HealthCheck, String> {
        if let Some((scheme @ ("http" | "https"), rest)) = text.split_once("://") {
            let is_https = scheme == "https";
            let (authority, path) = match rest.find('/') {
                Some(at) => rest.split_at(at),
                None => (rest, "/"),
            };
            if path.chars().any(|c| c.is_whitespace() || c.is_control()) {
                return Err(format!("{text:?}: the path must not contain whitespace"));
            }
            let (host, port) = authority_of(authority, Some(if is_https { 443 } else { 80 }))
                .map_err(|e| format!("{text:?}: {e}"))?;
            return Ok(HealthCheck::Http(Url {
                is_https,
                host,
                port,
                path: path.to_owned(),
            }));
        }
        if let Some((scheme @ ("tcp" | "udp"), rest)) = text.split_once("://") {
            let (host, port) = authority_of(rest.trim_end_matches('/'), None)
                .map_err(|e| format!("{text:?}: {e}"))?;
            return Ok(match scheme {
                "tcp" => HealthCheck::Tcp { host, port },
                _ => HealthCheck::Udp { host, port },
            });
        }
        if let Some(rest) = text.strip_prefix("exec:") {
            let words = command::parse(rest).map_err(|error| format!("{text:?}: {error}"))?;
            return Ok(HealthCheck::Exec(words));
        }
        Err(format!(
            "invalid health check {text:?}: expected http://:8080/health, tcp://:5432, udp://:53 or exec:COMMAND"
        ))
    }
}

fn authority_of(text: &str, default_port: Option<u16>) -> Result<(Host, u16), String> {
    let bracketed = text.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let (host, port) = match bracketed {
        Some((host, rest)) => (host, rest.strip_prefix(':')),
        None => match text.rsplit_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let port = match (port, default_port) {
        (Some(port), _) => port
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(|| format!("invalid port {port:?}"))?,
        (None, Some(port)) => port,
        (None, None) => return Err("missing port".to_owned()),
    };
    let host = match host {
        "" | "localhost" => Host::Localhost,
        "pod-ip" => Host::PodIp,
        _ => Host::Address(host.parse().map_err(|_| {
            format!("invalid host {host:?}: expected an IP address or localhost (DNS names are not supported)")
        })?),
    };
    Ok((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_exit_code_maps_to_zero() {
        for mapped in 0..256 {
            let remap = RemapExit::parse(&mapped.to_string()).expect("a table");
            for code in 0..256 {
                let expected = if code == mapped { 0 } else { code };
                assert_eq!(remap.apply(code), expected, "{mapped}: {code}");
            }
        }
    }

    #[test]
    fn unmapped_exit_code_is_unchanged() {
        for unmapped in 0..256 {
            let table: Vec<String> = (0..256)
                .filter(|code| *code != unmapped)
                .map(|code| format!("{code}={}", (code + 1) % 256))
                .collect();
            let remap = RemapExit::parse(&table.join(",")).expect("a table");
            for code in 0..256 {
                let expected = if code == unmapped {
                    code
                } else {
                    (code + 1) % 256
                };
                assert_eq!(remap.apply(code), expected, "{unmapped}: {code}");
            }
        }
    }

    #[test]
    fn rejects_invalid_exit_code_mappings() {
        for text in [
            "", ",", "256", "-1", "a", "1=", "=1", "1=2=3", "1=a", "1=256", "1=0,1=2", "+1", "1 2",
            "143=0,",
        ] {
            assert!(RemapExit::parse(text).is_err(), "{text:?}");
        }
        assert_eq!(
            RemapExit::parse(" 143 = 0 , 1=3")
                .expect("a table")
                .apply(1),
            3
        );
    }

    #[test]
    fn signals_are_rewritten_dropped_or_unchanged() {
        let table =
            RewriteSignals::parse("TERM=INT, int=SIGTERM, 1=none, 64=0, 10=64").expect("a table");
        assert_eq!(
            [15, 2, 1, 64, 10, 3].map(|signal| table.of(signal)),
            [
                Rewritten::To(2),
                Rewritten::To(15),
                Rewritten::Dropped,
                Rewritten::Dropped,
                Rewritten::To(64),
                Rewritten::Same
            ]
        );
        assert_eq!(
            [15, 1, 3].map(|signal| table.for_program(signal)),
            [2, 1, 3]
        );
    }

    #[test]
    fn rejects_invalid_signal_mappings() {
        for text in [
            "",
            "TERM",
            "TERM=",
            "=TERM",
            "TERM=NOPE",
            "NOPE=TERM",
            "65=1",
            "1=65",
            "0=1",
            "-1=1",
            "TERM:QUIT",
            "TERM=QUIT,15=INT",
            "TERM=QUIT=INT",
            "KILL=TERM",
            "STOP=TERM",
            "TERM=QUIT,",
        ] {
            assert!(RewriteSignals::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn parses_http_tcp_and_exec_health_checks() {
        let local = Host::Localhost;
        let here = Host::Address([127, 0, 0, 1].into());
        let words =
            |words: &[&str]| HealthCheck::Exec(words.iter().map(|w| (*w).to_owned()).collect());
        for (text, expected) in [
            (
                "http://:8080/health?a=b",
                HealthCheck::Http(Url {
                    is_https: false,
                    host: local,
                    port: 8080,
                    path: "/health?a=b".into(),
                }),
            ),
            (
                "https://127.0.0.1",
                HealthCheck::Http(Url {
                    is_https: true,
                    host: here,
                    port: 443,
                    path: "/".into(),
                }),
            ),
            (
                "tcp://localhost:5432",
                HealthCheck::Tcp {
                    host: local,
                    port: 5432,
                },
            ),
            (
                "tcp://[::1]:5432/",
                HealthCheck::Tcp {
                    host: Host::Address("::1".parse().expect("ip")),
                    port: 5432,
                },
            ),
            ("exec:pg_isready -q", words(&["pg_isready", "-q"])),
            (r#"exec:["a b", "c"]"#, words(&["a b", "c"])),
        ] {
            assert_eq!(HealthCheck::parse(text), Ok(expected), "{text}");
        }
        for text in [
            "",
            "8080",
            "ftp://:1/",
            "tcp://:",
            "tcp://localhost",
            "tcp://example.com:1",
            "tcp://:0",
            "tcp://:70000",
            "exec:",
            "exec:[1]",
            "exec:[]",
            "http://:80/a b",
        ] {
            assert!(HealthCheck::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn parses_user_with_optional_group() {
        let run_as = RunAs::parse("65534:0").expect("a user");
        assert_eq!(
            (run_as.user.as_str(), run_as.group.as_deref()),
            ("65534", Some("0"))
        );
        let run_as = RunAs::parse("hab").expect("a user");
        assert_eq!((run_as.user.as_str(), run_as.group), ("hab", None));
        for text in ["", ":", "a:", ":b", "a:b:c", "a b"] {
            assert!(RunAs::parse(text).is_err(), "{text:?}");
        }
    }
}
