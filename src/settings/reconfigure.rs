//! Parses the `reconfigure` setting, which replaces the `reconfigure` hook and works in images without a shell.

use std::path::PathBuf;

use super::supervision::{HealthCheck, Host, Url};
use crate::{LinePattern, signal};

/// The method for notifying the program of a configuration change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reconfigure {
    /// Send this signal to the main process.
    Signal(i32),
    /// Send a POST request. A 2xx response indicates success.
    Http(Url),
    /// Run a command without a shell. The exit status has the same meaning as for the hook.
    Exec(Vec<String>),
    /// Restart the program for any change.
    Restart,
    /// Only write the files, because the program watches them.
    None,
}

/// The evidence that the program has accepted a reload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirmation {
    /// The program has a new worker process that stays alive.
    Workers,
    /// The program prints this text.
    Output(String),
    /// The program prints a line that matches this pattern.
    Line(LinePattern),
}

impl Confirmation {
    /// Parses `workers`, `line:REGEX` or `output:TEXT`. Whitespace around the expression or the text is ignored.
    pub fn parse(text: &str) -> Result<Confirmation, String> {
        if let Some(pattern) = text.strip_prefix("line:") {
            return LinePattern::parse(pattern.trim()).map(Confirmation::Line);
        }
        match text.strip_prefix("output:").map(str::trim) {
            None if text == "workers" => Ok(Confirmation::Workers),
            Some(output) if !output.is_empty() => Ok(Confirmation::Output(output.to_owned())),
            _ => Err(format!(
                "invalid confirmation {text:?}: expected workers, line:REGEX or output:TEXT"
            )),
        }
    }
}

/// The file that contains the credentials for [`Reconfigure::Http`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// The service file with this path in `files/`.
    ServiceFile(String),
    /// The file with this absolute path.
    File(PathBuf),
}

impl Credentials {
    /// Parses `files/NAME` or an absolute path. The error omits the value, which could be a password by mistake.
    pub fn parse(text: &str) -> Result<Credentials, String> {
        match text.strip_prefix("files/") {
            Some(name) => Ok(Credentials::ServiceFile(name.to_owned())),
            None if text.starts_with('/') => Ok(Credentials::File(text.into())),
            None => Err("invalid file: expected files/NAME or an absolute path".to_owned()),
        }
    }
}

/// `SIGKILL` and `SIGSTOP`, which a program cannot handle.
const UNCATCHABLE: [i32; 2] = [9, 19];

impl Reconfigure {
    /// Parses `restart`, `none`, `signal:NAME`, `http[s]://HOST:PORT/PATH` or `exec:COMMAND`. The last two use the
    /// health check syntax.
    pub fn parse(text: &str) -> Result<Reconfigure, String> {
        match text {
            "restart" => return Ok(Reconfigure::Restart),
            "none" => return Ok(Reconfigure::None),
            _ => {}
        }
        if let Some(name) = text.strip_prefix("signal:") {
            return match signal::number(name.trim()) {
                None => Err(format!(
                    "{text:?}: invalid signal {name:?}: expected a name such as HUP, or a number from 1 to 64"
                )),
                Some(signal) if UNCATCHABLE.contains(&signal) => Err(format!(
                    "{text:?}: signal {name} cannot be caught; to restart the program on changes, use restart"
                )),
                Some(signal) => Ok(Reconfigure::Signal(signal)),
            };
        }
        let prefixes = ["http://", "https://", "exec:"];
        let check = if prefixes.iter().any(|prefix| text.starts_with(prefix)) {
            Some(HealthCheck::parse(text)?)
        } else {
            None
        };
        match check {
            Some(HealthCheck::Http(url)) if url.host != Host::PodIp => Ok(Reconfigure::Http(url)),
            Some(HealthCheck::Exec(words)) => Ok(Reconfigure::Exec(words)),
            _ => Err(format!(
                "invalid reconfigure method {text:?}: expected signal:HUP, http://:9090/-/reload, exec:COMMAND, restart or none"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_method() {
        let http = |host, port, path: &str| {
            Reconfigure::Http(Url {
                is_https: false,
                host,
                port,
                path: path.to_owned(),
            })
        };
        let words = |words: &[&str]| {
            Reconfigure::Exec(words.iter().map(|word| (*word).to_owned()).collect())
        };
        let address = Host::Address([10, 0, 0, 1].into());
        for (text, expected) in [
            ("restart", Reconfigure::Restart),
            ("none", Reconfigure::None),
            ("signal:HUP", Reconfigure::Signal(1)),
            ("signal: sigusr2", Reconfigure::Signal(12)),
            ("signal:10", Reconfigure::Signal(10)),
            (
                "http://:9090/-/reload",
                http(Host::Localhost, 9090, "/-/reload"),
            ),
            (
                "http://localhost/x?y=z",
                http(Host::Localhost, 80, "/x?y=z"),
            ),
            ("http://10.0.0.1:1", http(address, 1, "/")),
            ("exec:nginx -s reload", words(&["nginx", "-s", "reload"])),
            (r#"exec:["a b"]"#, words(&["a b"])),
        ] {
            assert_eq!(Reconfigure::parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn parses_confirmations() {
        assert_eq!(Confirmation::parse("workers"), Ok(Confirmation::Workers));
        let output = Confirmation::Output("level: reloaded".to_owned());
        assert_eq!(Confirmation::parse("output: level: reloaded"), Ok(output));
        for text in ["worker", "workers:2", "output", "output: ", "reloaded"] {
            let error = Confirmation::parse(text).expect_err(text);
            assert!(
                error.ends_with("expected workers, line:REGEX or output:TEXT"),
                "{error}"
            );
        }
    }

    #[test]
    fn rejects_invalid_method_with_suggestion() {
        for (text, message) in [
            (
                "",
                "expected signal:HUP, http://:9090/-/reload, exec:COMMAND, restart or none",
            ),
            ("HUP", "expected signal:HUP"),
            ("tcp://:80", "expected signal:HUP"),
            (
                "signal:",
                "invalid signal \"\": expected a name such as HUP",
            ),
            ("signal:65", "invalid signal"),
            ("signal:HUPP", "invalid signal \"HUPP\""),
            ("signal:KILL", "signal KILL cannot be caught"),
            ("signal:19", "signal 19 cannot be caught"),
            ("http://:0/", "invalid port"),
            (
                "http://prometheus:9090/",
                "expected an IP address or localhost",
            ),
            ("http://:9090/a b", "whitespace"),
            ("exec:", "missing command"),
        ] {
            let error = Reconfigure::parse(text).expect_err(text);
            assert!(error.contains(message), "{text:?}: {error}");
        }
    }
}
