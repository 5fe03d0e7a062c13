//! Checks that hooks can be started, before the running program is stopped.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use kubesup_os::process::{self, Ids, interpreter};
use kubesup_render::package::Run;
use kubesup_render::package::redaction::Secrets;
use kubesup_render::package::shebang::shebang;
use kubesup_render::renderer::RenderedConfig;
use kubesup_service::DiskError;
use kubesup_settings::private;

use super::Disk;

impl Disk {
    /// Returns an error for each new or changed hook that cannot be started, and for an oversized environment.
    pub(super) fn start_errors(&self, config: &RenderedConfig) -> Vec<DiskError> {
        let from_package = &config.package.metadata.env;
        let from_objects = config.environment.get("PATH").map(OsStr::from_bytes);
        let path = from_package
            .get("PATH")
            .or(self.path.as_ref())
            .map(OsStr::new);
        let lookup = InterpreterLookup {
            path: from_objects.or(path),
            user: self.user.as_ref(),
        };
        let mut errors = Vec::new();
        for (file, text) in config.files.iter() {
            if let Some(name) = file.strip_prefix("hooks/")
                && self.on_disk.get(file) != Some(text)
                && let Some(error) = lookup.error(text)
            {
                let mut cause = sanitize(&error, text, config);
                // An error about the interpreter quotes the hook's first line.
                if shebang(text).is_ok() {
                    cause = private::mark(&cause);
                }
                errors.push(DiskError::Hook {
                    name: name.to_owned(),
                    cause,
                });
            }
        }
        errors.extend(no_room(config));
        errors
    }
}

/// Removes Secret values from the error for a hook.
fn sanitize(error: &str, hook: &str, config: &RenderedConfig) -> String {
    let mut secrets = Secrets::default();
    secrets.add_config(&config.secret_paths, &config.cfg);
    secrets.add_environment(&config.environment);
    let line = hook.lines().next().unwrap_or_default();
    // The error quotes single words of the line, and redaction does not recognize part of a value.
    if line.starts_with("#!") && secrets.scrub([line]) != [line] {
        let line = secrets.sanitize([line]).concat();
        return format!(
            "cannot execute the interpreter in {line}; install it in the image, or change the #! line"
        );
    }
    secrets.sanitize([error]).concat()
}

/// Returns an error if the variables from ConfigMaps and Secrets push a process over the kernel's size limit.
fn no_room(config: &RenderedConfig) -> Option<DiskError> {
    if config.environment.is_empty() {
        return None;
    }
    let from_package = config
        .package
        .metadata
        .env
        .iter()
        .map(|(name, value)| (name.len(), value.len()));
    let from_objects = config
        .environment
        .iter()
        .map(|(name, value)| (name.len(), value.len()));
    let arguments = match config.package.run() {
        Some(Run::Command(command)) => command.args.iter().map(|argument| argument.len()).collect(),
        _ => Vec::new(),
    };
    let variables = from_package
        .chain(from_objects)
        .map(|(name, value)| name + 1 + value);
    let error = process::no_room(variables.chain(arguments))?;
    Some(DiskError::Environment(error))
}

/// The user and the search path for resolving interpreters.
struct InterpreterLookup<'a> {
    path: Option<&'a OsStr>,
    user: Option<&'a Ids>,
}

impl InterpreterLookup<'_> {
    fn error(&self, text: &str) -> Option<String> {
        let line = match shebang(text) {
            Ok(line) => line,
            Err(error) => return Some(error.to_string()),
        };
        // The path is relative to the hook's working directory, which is unknown here.
        if !line.interpreter.starts_with('/') {
            return None;
        }
        let suggestion = "install it in the image, or change the #! line";
        if let Some(error) = interpreter::exec_error(Path::new(line.interpreter), self.user) {
            return Some(format!("interpreter {error}; {suggestion}"));
        }
        let name = line.env_program()?;
        if name.contains('/') {
            let error = interpreter::exec_error(Path::new(name), self.user)?;
            return Some(format!("interpreter {error}; {suggestion}"));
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
                "interpreter {name} not found in PATH ({}); {suggestion}",
                self.path.unwrap_or_default().display()
            ));
        }
        None
    }
}
