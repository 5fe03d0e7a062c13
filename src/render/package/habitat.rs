//! Parses the metafiles of a Habitat package: identifier, dependencies, exports, binds, user and shutdown settings.
//!
//! A metafile is a small text file with an uppercase name in the package's top directory. `IDENT` marks the directory
//! as an installed package. The other metafiles are read with or without `IDENT`.

pub mod environment;

use std::collections::{BTreeMap, BTreeSet};

use super::ident::Ident;
use super::{Bind, PackageMetadata};

/// The metafiles that kubesup reads. Others, such as `MANIFEST` and `CFLAGS`, have no effect at run time.
pub const METAFILES: [&str; 15] = [
    "IDENT",
    "TDEPS",
    "DEPS",
    "PATH",
    "RUNTIME_PATH",
    "RUNTIME_ENVIRONMENT",
    "RUNTIME_ENVIRONMENT_PATHS",
    "EXPORTS",
    "EXPOSES",
    "BINDS",
    "BINDS_OPTIONAL",
    "SVC_USER",
    "SVC_GROUP",
    "SHUTDOWN_SIGNAL",
    "SHUTDOWN_TIMEOUT",
];

/// The signals that Habitat accepts in `SHUTDOWN_SIGNAL`.
const SIGNALS: [&str; 13] = [
    "INT", "ILL", "ABRT", "FPE", "KILL", "SEGV", "TERM", "HUP", "QUIT", "ALRM", "USR1", "USR2",
    "CHLD",
];

/// The content of each existing metafile, by name.
pub type Metafiles = BTreeMap<&'static str, String>;

/// An error in a metafile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The metafile's name.
    pub file: &'static str,
    /// The 1-based line number, or `None` if the error applies to the whole file.
    pub line: Option<usize>,
    /// The error message, on one line.
    pub reason: String,
}

/// Parses the metafiles and returns the metadata and all errors. [`environment`] handles variables and paths.
pub fn metadata(files: &Metafiles) -> (PackageMetadata, Vec<Problem>) {
    let mut reader = Reader {
        files,
        problems: Vec::new(),
    };
    let mut metadata = PackageMetadata::default();
    if let Some(ident) = reader.ident() {
        metadata.installed = true;
        metadata.origin = ident.origin;
        metadata.name = ident.name;
        metadata.version = ident.version;
        metadata.release = ident.release;
    }
    metadata.deps = reader.idents("TDEPS");
    metadata.exports = reader.pairs("EXPORTS", "NAME=PATH.IN.THE.CONFIGURATION");
    metadata.exposes = reader
        .text("EXPOSES")
        .split_whitespace()
        .map(str::to_owned)
        .collect();
    metadata.binds = reader.binds("BINDS");
    metadata.binds_optional = reader.binds("BINDS_OPTIONAL");
    reader.reject_duplicate_binds(&metadata);
    // As in Habitat, the user and group apply only if both are set.
    if let (Some(user), Some(group)) = (reader.word("SVC_USER"), reader.word("SVC_GROUP")) {
        (metadata.svc_user, metadata.svc_group) = (user, group);
    }
    metadata.shutdown_signal = reader.signal();
    metadata.shutdown_timeout = reader.seconds();
    (metadata, reader.problems)
}

struct Reader<'a> {
    files: &'a Metafiles,
    problems: Vec<Problem>,
}

impl<'a> Reader<'a> {
    /// Returns the trimmed content, or an empty string if the file does not exist.
    fn text(&self, file: &'static str) -> &'a str {
        self.files.get(file).map_or_default(|text| text.trim())
    }

    /// Returns the non-empty lines with their 1-based numbers.
    fn lines(&self, file: &'static str) -> impl Iterator<Item = (usize, &'a str)> + use<'a> {
        let text = self.files.get(file).map_or_default(String::as_str);
        text.lines()
            .enumerate()
            .map(|(index, line)| (index + 1, line.trim()))
            .filter(|(_, line)| !line.is_empty())
    }

    fn problem(&mut self, file: &'static str, line: Option<usize>, reason: String) {
        self.problems.push(Problem { file, line, reason });
    }

    fn ident(&mut self) -> Option<Ident> {
        self.files.get("IDENT")?;
        Ident::parse(self.text("IDENT"))
            .map_err(|reason| self.problem("IDENT", None, reason))
            .ok()
    }

    fn idents(&mut self, file: &'static str) -> Vec<Ident> {
        let mut idents = Vec::new();
        for (line, text) in self.lines(file) {
            match Ident::parse(text) {
                Ok(ident) => idents.push(ident),
                Err(reason) => self.problem(file, Some(line), reason),
            }
        }
        idents
    }

    fn pairs(&mut self, file: &'static str, shape: &str) -> BTreeMap<String, String> {
        let mut pairs = BTreeMap::new();
        for (line, text) in self.lines(file) {
            match text.split_once('=') {
                Some((name, value)) if !name.is_empty() && !value.is_empty() => {
                    pairs.insert(name.to_owned(), value.to_owned());
                }
                _ => self.problem(
                    file,
                    Some(line),
                    format!("invalid entry {text:?}: expected {shape}"),
                ),
            }
        }
        pairs
    }

    fn binds(&mut self, file: &'static str) -> Vec<Bind> {
        let mut binds: Vec<Bind> = Vec::new();
        for (line, text) in self.lines(file) {
            match text.split_once('=') {
                Some((name, exports))
                    if !name.is_empty() && !name.contains(char::is_whitespace) =>
                {
                    binds.push(Bind {
                        name: name.to_owned(),
                        exports: exports.split_whitespace().map(str::to_owned).collect(),
                    });
                }
                _ => self.problem(
                    file,
                    Some(line),
                    format!(
                        "invalid bind {text:?}: expected NAME=EXPORT EXPORT, or NAME= for no exports"
                    ),
                ),
            }
        }
        binds
    }

    fn reject_duplicate_binds(&mut self, metadata: &PackageMetadata) {
        let mut seen = BTreeSet::new();
        let required = metadata.binds.iter().map(|bind| ("BINDS", bind));
        let optional = metadata
            .binds_optional
            .iter()
            .map(|bind| ("BINDS_OPTIONAL", bind));
        for (file, bind) in required.chain(optional) {
            if !seen.insert(bind.name.as_str()) {
                let reason = format!("duplicate bind {:?}", bind.name);
                self.problems.push(Problem {
                    file,
                    line: None,
                    reason,
                });
            }
        }
    }

    fn word(&mut self, file: &'static str) -> Option<String> {
        let text = self.text(file);
        if text.contains(char::is_whitespace) {
            self.problem(
                file,
                None,
                format!("invalid name {text:?}: expected a single word"),
            );
        }
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn signal(&mut self) -> Option<String> {
        let text = self.text("SHUTDOWN_SIGNAL");
        if text.is_empty() {
            return None;
        }
        if !SIGNALS.contains(&text) {
            let reason = format!(
                "invalid signal {text:?}: expected one of {}",
                SIGNALS.join(", ")
            );
            self.problem("SHUTDOWN_SIGNAL", None, reason);
            return None;
        }
        Some(text.to_owned())
    }

    fn seconds(&mut self) -> Option<u64> {
        let text = self.text("SHUTDOWN_TIMEOUT");
        if text.is_empty() {
            return None;
        }
        // Habitat uses `u32`, which far exceeds any grace period.
        let seconds = text.parse::<u32>().map(u64::from);
        seconds
            .map_err(|_| {
                let reason =
                    format!("invalid timeout {text:?}: expected a number of seconds, such as 30");
                self.problem("SHUTDOWN_TIMEOUT", None, reason);
            })
            .ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(files: &[(&'static str, &str)]) -> (PackageMetadata, Vec<String>) {
        let files = files
            .iter()
            .map(|(name, text)| (*name, (*text).to_owned()))
            .collect();
        let (metadata, problems) = metadata(&files);
        let line = |problem: Problem| {
            let line = problem.line.map_or_default(|line| format!(":{line}"));
            format!("{}{line}: {}", problem.file, problem.reason)
        };
        (metadata, problems.into_iter().map(line).collect())
    }

    #[test]
    fn parses_all_metafiles() {
        let (metadata, problems) = read(&[
            ("IDENT", "acme/web/1.2.3/20240101000000\n"),
            (
                "TDEPS",
                "core/glibc/2.35/20230101000000\ncore/acl/2.2.52/20161208223311\n",
            ),
            ("EXPORTS", "port=server.port\nhost=server.host\n"),
            ("EXPOSES", "8080 8443\n"),
            ("BINDS", "database=port username\nqueue=\n"),
            ("BINDS_OPTIONAL", "cache=port\n"),
            ("SVC_USER", "web\n"),
            ("SVC_GROUP", "www\n"),
            ("SHUTDOWN_SIGNAL", "QUIT\n"),
            ("SHUTDOWN_TIMEOUT", "20\n"),
        ]);
        assert_eq!(problems, [""; 0]);
        assert!(metadata.installed);
        assert_eq!(metadata.ident(), "acme/web/1.2.3/20240101000000");
        let deps: Vec<_> = metadata.deps.iter().map(ToString::to_string).collect();
        assert_eq!(
            deps,
            [
                "core/glibc/2.35/20230101000000",
                "core/acl/2.2.52/20161208223311"
            ],
            "dependencies keep the file order"
        );
        assert_eq!(metadata.exports["port"], "server.port");
        assert_eq!(metadata.exposes, ["8080", "8443"]);
        let bind = |name: &str, exports: &[&str]| Bind {
            name: name.into(),
            exports: exports.iter().map(|export| (*export).into()).collect(),
        };
        assert_eq!(
            metadata.binds,
            [bind("database", &["port", "username"]), bind("queue", &[])]
        );
        assert_eq!(metadata.binds_optional, [bind("cache", &["port"])]);
        assert_eq!((&*metadata.svc_user, &*metadata.svc_group), ("web", "www"));
        assert_eq!(metadata.shutdown_signal.as_deref(), Some("QUIT"));
        assert_eq!(metadata.shutdown_timeout, Some(20));
    }

    #[test]
    fn missing_metafiles_yield_default_metadata() {
        let (metadata, problems) = read(&[]);
        assert_eq!(problems, [""; 0]);
        assert_eq!(metadata, PackageMetadata::default());
    }

    #[test]
    fn user_and_group_are_ignored_unless_both_set() {
        assert_eq!(read(&[("SVC_USER", "web")]).0.svc_user, "");
        assert_eq!(read(&[("SVC_GROUP", "web")]).0.svc_group, "");
    }

    #[test]
    fn errors_include_file_and_line() {
        let (_, problems) = read(&[
            ("IDENT", "acme/web\n"),
            ("TDEPS", "core/glibc/2.35/20230101000000\n\ncore/acl\n"),
            ("EXPORTS", "port\nhost=\n"),
            ("BINDS", "database\ndb=port\n"),
            ("BINDS_OPTIONAL", "db=\n"),
            ("SVC_USER", "web user"),
            ("SVC_GROUP", "www"),
            ("SHUTDOWN_SIGNAL", "SIGTERM"),
            ("SHUTDOWN_TIMEOUT", "20s"),
        ]);
        let starts = [
            "IDENT: invalid package identifier \"acme/web\"",
            "TDEPS:3: invalid package identifier \"core/acl\"",
            "EXPORTS:1: invalid entry \"port\"",
            "EXPORTS:2: invalid entry \"host=\"",
            "BINDS:1: invalid bind \"database\"",
            "BINDS_OPTIONAL: duplicate bind \"db\"",
            "SVC_USER: invalid name \"web user\"",
            "SHUTDOWN_SIGNAL: invalid signal \"SIGTERM\": expected one of INT, ILL",
            "SHUTDOWN_TIMEOUT: invalid timeout \"20s\": expected a number of seconds",
        ];
        assert_eq!(problems.len(), starts.len(), "{problems:#?}");
        for (problem, start) in problems.iter().zip(starts) {
            assert!(
                problem.starts_with(start),
                "{problem} does not start with {start}"
            );
        }
    }
}
