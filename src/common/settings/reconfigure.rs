//! Parses the `reconfigure` setting, which replaces the `reconfigure` hook and works in images without a shell.

use super::supervision::{HealthCheck, Host};
use crate::signal;

/// The method for notifying the program of a configuration change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reconfigure {
    /// Send this signal to the main process.
    Signal(i32),
    /// Send a POST request. A 2xx response indicates success.
    Http {
        /// The host.
        host: Host,
        /// The port.
        port: u16,
        /// The path and query.
        path: String,
    },
    /// Run a command without a shell. The exit status has the same meaning as for the hook.
    Exec(Vec<String>),
}

/// `SIGKILL` and `SIGSTOP`, which a program cannot handle.
const UNCATCHABLE: [i32; 2] = [9, 19];

impl Reconfigure {
    /// Parses `signal:NAME`, `http://HOST:PORT/PATH` or `exec:COMMAND`. The last two use the health check syntax.
    pub fn parse(text: &str) -> Result<Reconfigure, String> {
        if let Some(name) = text.strip_prefix("signal:") {
            return match signal::number(name.trim()) {
                None => Err(format!(
                    "{text:?}: {name:?} is no signal; write a name such as HUP, or a number from 1 to 64"
                )),
                Some(signal) if UNCATCHABLE.contains(&signal) => Err(format!(
                    "{text:?}: no program can catch {name}; without this setting and without a hook a change restarts the program"
                )),
                Some(signal) => Ok(Reconfigure::Signal(signal)),
            };
        }
        if text.starts_with("https://") {
            return Err(format!(
                "{text:?}: kubesup asks the program in plain HTTP, as on the loopback; write http://, or exec: with a client that speaks HTTPS"
            ));
        }
        let known = text.starts_with("http://") || text.starts_with("exec:");
        match known.then(|| HealthCheck::parse(text)).transpose()? {
            Some(HealthCheck::Http { host, port, path }) => {
                Ok(Reconfigure::Http { host, port, path })
            }
            Some(HealthCheck::Exec(words)) => Ok(Reconfigure::Exec(words)),
            Some(HealthCheck::Tcp { .. }) | None => Err(format!(
                "{text:?} reconfigures nothing; write signal:HUP, http://:9090/-/reload or exec:COMMAND"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_signal_http_and_exec_methods() {
        let http = |host, port, path: &str| Reconfigure::Http {
            host,
            port,
            path: path.to_owned(),
        };
        let words = |words: &[&str]| {
            Reconfigure::Exec(words.iter().map(|word| (*word).to_owned()).collect())
        };
        let address = Host::Address([10, 0, 0, 1].into());
        for (text, expected) in [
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
    fn rejects_invalid_method_with_suggestion() {
        for (text, why) in [
            (
                "",
                "write signal:HUP, http://:9090/-/reload or exec:COMMAND",
            ),
            ("HUP", "write signal:HUP"),
            ("tcp://:80", "write signal:HUP"),
            ("signal:", "\"\" is no signal; write a name such as HUP"),
            ("signal:65", "is no signal"),
            ("signal:HUPP", "\"HUPP\" is no signal"),
            ("signal:KILL", "no program can catch KILL"),
            ("signal:19", "no program can catch 19"),
            ("https://:9090/-/reload", "write http://, or exec:"),
            ("http://:0/", "is no port"),
            (
                "http://prometheus:9090/",
                "neither an address nor localhost",
            ),
            ("http://:9090/a b", "white space"),
            ("exec:", "a command is missing"),
        ] {
            let refused = Reconfigure::parse(text).expect_err(text);
            assert!(refused.contains(why), "{text:?}: {refused}");
        }
    }
}
