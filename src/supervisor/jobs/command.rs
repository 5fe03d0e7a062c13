//! Builds the process specification of a job: program, environment, user and output.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use kubesup_os::process::{
    Format, Forwarding, GroupRole, Labels, OutputMode, ProcessSpec, StderrTo, Stdin,
};
use kubesup_render::package::{Environment, PackageMetadata, Run};
use kubesup_service::Service;
use kubesup_settings::Hook;
use kubesup_settings::{self as settings, HealthCheck, LogFormat, Output, Reconfigure, Settings};

use super::Jobs;
use super::log_filter::LogFilter;
use crate::disk::{CapturedOutput, SpawnContext};

/// The environment variable that lists the changed files for a reload hook, one path on each line.
const CHANGED_FILES: &str = "KUBESUP_CHANGED_FILES";

/// The maximum size of the list of changed files for a reload hook, in bytes.
///
/// Linux cannot start a process with an environment variable of more than 128 KiB. At the limit,
/// `KUBESUP_CHANGED_FILES` contains only `*`.
const MAX_CHANGED_FILES_BYTES: usize = 32 * 1024;

/// The variable that tells the `pre-stop` hook why the program is being stopped.
const STOP_REASON: &str = "KUBESUP_STOP_REASON";

impl Jobs {
    /// Returns the process specification of a job. The main process is the copy of the `run` hook, as in Habitat, or
    /// the command after `--`.
    pub(super) fn command(
        &self,
        job: Hook,
        service: &Service,
        context: Option<&SpawnContext>,
    ) -> Option<ProcessSpec> {
        let settings = service.settings();
        let configured = configured_command(job, settings).map(<[String]>::to_vec);
        let changed = matches!(job, Hook::Reconfigure | Hook::FileUpdated).then(|| {
            (
                CHANGED_FILES.into(),
                file_list(service.changed_files()).into(),
            )
        });
        let stop_reason =
            (job == Hook::PreStop).then(|| (STOP_REASON.into(), service.stop_reason().into()));
        let service = service.current()?;
        let context = context?;
        let SpawnContext {
            svc,
            run: copy,
            user,
            ..
        } = context;
        let run = service.package.run()?;
        let from_objects = self
            .run_environment
            .as_ref()
            .unwrap_or(&service.environment);
        let (program, args) = match (job, run, configured) {
            (Hook::Run, Run::Command(command), _) => {
                let args = command.args.iter().map(|word| from_objects.expand(word));
                (PathBuf::from(&command.program), args.collect())
            }
            (Hook::Run, Run::Hook(_), _) => (copy.clone()?, Vec::new()),
            (_, _, Some(command_line)) => {
                let (program, args) = command_line.split_first()?;
                (
                    PathBuf::from(program),
                    args.iter().map(OsString::from).collect(),
                )
            }
            _ => (svc.join("hooks").join(job.name()), Vec::new()),
        };
        let mut env = self.environment_of(&service.package.metadata, from_objects);
        env.extend(changed);
        env.extend(stop_reason);
        let text_watches = match job {
            Hook::Run => self.text_watches(settings),
            _ => Vec::new(),
        };
        Some(ProcessSpec {
            program,
            args,
            env,
            env_remove: removed(from_objects),
            current_dir: self.directory(),
            stdin: stdin(job, run, settings),
            output: match (job, settings.tty, settings.output) {
                (Hook::Run, true, _) => OutputMode::Terminal,
                (Hook::Run, false, Output::Inherit) if text_watches.is_empty() => {
                    OutputMode::Inherit
                }
                (Hook::Run, false, _) => OutputMode::Pipe,
                _ => OutputMode::Logged {
                    files: log_files(context, job),
                    forwarding: if LogFilter::applies_to(job) {
                        Forwarding::Deferred
                    } else {
                        Forwarding::Immediate
                    },
                },
            },
            format: format(job, settings),
            text_watches,
            user: user.clone(),
            group_role: if job == Hook::Run {
                GroupRole::Program
            } else {
                GroupRole::Background
            },
        })
    }

    /// Returns the variables that override kubesup's environment for a child. ConfigMaps and Secrets take precedence
    /// over the package.
    pub(super) fn environment_of(
        &self,
        metadata: &PackageMetadata,
        from_objects: &Environment,
    ) -> Vec<(OsString, OsString)> {
        let base = self
            .environment
            .iter()
            .map(|(name, value)| (name, value))
            .chain(&metadata.env)
            .map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let from_objects = from_objects
            .iter()
            .map(|(name, value)| (name.into(), OsString::from_vec(value.to_vec())));
        base.chain(from_objects).collect()
    }
}

/// Returns the value of [`CHANGED_FILES`].
fn file_list<'a>(paths: impl Iterator<Item = &'a str>) -> String {
    let mut list = String::new();
    for path in paths {
        list.extend([path, "\n"]);
        if list.len() > MAX_CHANGED_FILES_BYTES {
            return "*".to_owned();
        }
    }
    list.pop();
    list
}

/// Returns the variables to remove from every child's environment.
pub(super) fn removed(from_objects: &Environment) -> Vec<OsString> {
    let removed = from_objects.removed().iter().map(String::as_str);
    // The token is the supervisor's own secret.
    removed
        .chain([settings::keys::TOKEN_VARIABLE])
        .map(OsString::from)
        .collect()
}

/// Returns a hook's log files for stdout and stderr, or `None` if no logs may be written.
pub(super) fn log_files(context: &SpawnContext, hook: Hook) -> Option<[PathBuf; 2]> {
    if context.output == CapturedOutput::Withheld {
        return None;
    }
    let (logs, name) = (context.svc.join("logs"), hook.name());
    Some(["stdout", "stderr"].map(|stream| logs.join(format!("{name}.{stream}.log"))))
}

/// Returns the command that a setting defines in place of this hook.
fn configured_command(job: Hook, settings: &Settings) -> Option<&[String]> {
    match (job, &settings.health_check, &settings.reconfigure) {
        (Hook::HealthCheck, Some(HealthCheck::Exec(command_line)), _)
        | (Hook::Reconfigure, _, Some(Reconfigure::Exec(command_line))) => Some(command_line),
        (Hook::Check, ..) => settings.check.as_deref(),
        _ => None,
    }
}

/// Selects the stdin of a job. If kubesup acts as a transparent wrapper, the program inherits stdin.
fn stdin(job: Hook, run: Run<'_>, settings: &Settings) -> Stdin {
    let is_wrapper =
        settings.output == Output::Inherit || settings.once && matches!(run, Run::Command(_));
    if job == Hook::Run && is_wrapper {
        Stdin::Inherit
    } else {
        Stdin::Null
    }
}

/// Returns the output format of a job, with Habitat's labels.
pub(super) fn format(job: Hook, settings: &Settings) -> Format {
    let group = format!("{}.{}", settings.name, settings.group);
    let labels = match job {
        Hook::Run => Labels {
            hook: job.name(),
            preamble: group,
            stdout: "O",
            stderr: "E",
            stderr_to: StderrTo::Stderr,
        },
        _ => Labels {
            hook: job.name(),
            preamble: format!("{group} hook[{}]:", job.name()),
            stdout: "HK",
            stderr: "HK",
            stderr_to: match settings.log_format {
                LogFormat::Plain => StderrTo::Stderr,
                LogFormat::Habitat | LogFormat::Json => StderrTo::Stdout,
            },
        },
    };
    match settings.log_format {
        LogFormat::Plain if job == Hook::Run => Format::Plain,
        LogFormat::Plain => Format::Named(labels),
        LogFormat::Habitat => Format::Habitat(labels),
        LogFormat::Json => Format::Json(labels),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_file_list_becomes_wildcard() {
        let list = |count| file_list(std::iter::repeat_n("files/a", count));
        assert_eq!(list(0), "");
        assert_eq!(list(2), "files/a\nfiles/a");
        assert_eq!(list(MAX_CHANGED_FILES_BYTES), "*");
    }
}
