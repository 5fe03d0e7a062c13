//! Checks that hooks can be started, before the running program is stopped.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::Disk;
use kubesup_os::process::{self, Ids, interpreter};
use kubesup_render::package::Run;
use kubesup_render::package::shebang::shebang;
use kubesup_render::revision::Revision;

impl Disk {
    /// Returns an error for each new or changed hook that cannot be started, and for an oversized environment.
    pub(super) fn unstartable(&self, revision: &Revision) -> Vec<String> {
        let own = &revision.package.facts.env;
        let given = revision.environment.get("PATH").map(OsStr::from_bytes);
        let path = own.get("PATH").or(self.path.as_ref()).map(OsStr::new);
        let look = Look {
            path: given.or(path),
            user: self.user.as_ref(),
        };
        let hooks = revision.files.iter().filter_map(|(file, text)| {
            let name = file.strip_prefix("hooks/")?;
            (self.on_disk.get(file) != Some(text)).then_some((name, text))
        });
        let hooks = hooks.filter_map(|(name, text)| {
            let fault = look.fault(text)?;
            Some(format!("cannot start hook {name}: {fault}"))
        });
        hooks.chain(no_room(revision)).collect()
    }
}

/// Returns an error if the variables from ConfigMaps and Secrets push a process over the kernel's size limit.
fn no_room(revision: &Revision) -> Option<String> {
    if revision.environment.is_empty() {
        return None;
    }
    let own = revision.package.facts.env.iter();
    let own = own.map(|(name, value)| (name.len(), value.len()));
    let given = revision.environment.iter();
    let given = given.map(|(name, value)| (name.len(), value.len()));
    let words = match revision.package.run() {
        Some(Run::Command(command)) => command.args.iter().map(|word| word.len()).collect(),
        _ => Vec::new(),
    };
    let variables = own.chain(given).map(|(name, value)| name + 1 + value);
    let fault = process::no_room(variables.chain(words))?;
    Some(format!(
        "cannot use environment: {fault}; provide large values as files with kubesup.dev/files"
    ))
}

/// The user and the search path for resolving interpreters.
struct Look<'a> {
    path: Option<&'a OsStr>,
    user: Option<&'a Ids>,
}

impl Look<'_> {
    fn fault(&self, text: &str) -> Option<String> {
        let line = match shebang(text) {
            Ok(line) => line,
            Err(fault) => return Some(fault.to_string()),
        };
        // The path is relative to the hook's working directory, which is unknown here.
        if !line.interpreter.starts_with('/') {
            return None;
        }
        let remedy = "install it in the image, or change the #! line";
        if let Some(fault) = interpreter::fault(Path::new(line.interpreter), self.user) {
            return Some(format!("interpreter {fault}; {remedy}"));
        }
        let name = line.looked_up()?;
        if name.contains('/') {
            let fault = interpreter::fault(Path::new(name), self.user)?;
            return Some(format!("interpreter {fault}; {remedy}"));
        }
        if name.contains(char::is_whitespace) {
            let program = line.interpreter;
            return Some(format!(
                "{program} receives {name:?} as a single argument, and no such program exists; use {program} -S \
                 {name}"
            ));
        }
        if interpreter::find(name, self.path, self.user).is_none() {
            return Some(format!(
                "interpreter {name} not found in PATH ({}); {remedy}",
                self.path.unwrap_or_default().display()
            ));
        }
        None
    }
}
