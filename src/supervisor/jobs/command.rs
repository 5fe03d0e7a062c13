//! Builds the process specification of a job: program, environment, user and output.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use super::Jobs;
use super::routine::Routine;
use crate::disk::Place;
use kubesup_common::Hook;
use kubesup_common::settings::{self, HealthCheck, LogFormat, Output, Reconfigure, Settings};
use kubesup_os::process::{
    Format, Labels, Leaves, OutputMode, ProcessSpec, Readers, Shown, StderrTo, Stdin,
};
use kubesup_render::package::taint::Taint;
use kubesup_render::package::{Environment, Facts, Run};
use kubesup_service::Service;

/// Variables that contain the supervisor's secrets. Hooks and the program do not inherit them.
const SECRETS: [&str; 1] = ["HAB_SUP_GATEWAY_AUTH_TOKEN"];

impl Jobs {
    /// Returns the process specification of a job. The main process is the copy of the `run` hook, as in Habitat, or
    /// the command after `--`.
    pub(super) fn command(
        &self,
        job: Hook,
        service: &Service,
        place: Option<&Place>,
    ) -> Option<ProcessSpec> {
        let settings = service.settings();
        let service = service.in_force()?;
        let Place {
            svc,
            run: copy,
            user,
            ..
        } = place?;
        let run = service.package.run()?;
        let (program, args) = match (job, run, instead(job, settings)) {
            (Hook::Run, Run::Command(command), _) => {
                (PathBuf::from(&command.program), command.args.clone())
            }
            (Hook::Run, Run::Hook(_), _) => (copy.clone()?, Vec::new()),
            (_, _, Some(words)) => {
                let (program, args) = words.split_first()?;
                (
                    PathBuf::from(program),
                    args.iter().map(OsString::from).collect(),
                )
            }
            _ => (svc.join("hooks").join(job.name()), Vec::new()),
        };
        let log = |stream: &str| svc.join(format!("logs/{}.{stream}.log", job.name()));
        let given = self.given.as_ref().unwrap_or(&service.environment);
        Some(ProcessSpec {
            program,
            args,
            env: self.environment_of(&service.package.facts, given),
            env_remove: secrets(),
            current_dir: self.directory(),
            stdin: stdin(job, run, settings),
            output: match (job, settings.tty, settings.output) {
                (Hook::Run, true, _) => OutputMode::Terminal,
                (Hook::Run, false, Output::Inherit) => OutputMode::Inherit,
                (Hook::Run, false, Output::Pass) => OutputMode::Pass,
                _ => OutputMode::Logged {
                    stdout: log("stdout"),
                    stderr: log("stderr"),
                    readers: readers(&service.taint, given),
                    shown: if Routine::has(job) {
                        Shown::Later
                    } else {
                        Shown::AtOnce
                    },
                },
            },
            format: format(job, settings),
            user: user.clone(),
            leaves: if job == Hook::Run {
                Leaves::Program
            } else {
                Leaves::Background
            },
        })
    }

    /// Returns the variables that override kubesup's environment for a child. ConfigMaps and Secrets take precedence
    /// over the package.
    pub(super) fn environment_of(
        &self,
        facts: &Facts,
        given: &Environment,
    ) -> Vec<(OsString, OsString)> {
        let own = self.environment.iter().map(|(name, value)| (name, value));
        let own = own.chain(&facts.env);
        let own = own.map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let given = given.iter();
        let given = given.map(|(name, value)| (name.into(), OsString::from_vec(value.to_vec())));
        own.chain(given).collect()
    }
}

/// Returns the variables to remove from every child's environment.
pub(super) fn secrets() -> Vec<OsString> {
    SECRETS.iter().map(OsString::from).collect()
}

/// Returns the permissions of hook logs, which are restricted if the configuration or the environment contains Secret
/// values.
pub(super) fn readers(taint: &Taint, given: &Environment) -> Readers {
    if taint.is_empty() && !given.has_secrets() {
        Readers::All
    } else {
        Readers::Few
    }
}

/// Returns the command that a setting defines in place of this hook.
fn instead(job: Hook, settings: &Settings) -> Option<&[String]> {
    match (job, &settings.health_check, &settings.reconfigure) {
        (Hook::HealthCheck, Some(HealthCheck::Exec(words)), _)
        | (Hook::Reconfigure, _, Some(Reconfigure::Exec(words))) => Some(words),
        _ => None,
    }
}

/// Selects the stdin of a job. If kubesup acts as a transparent wrapper, the program inherits stdin by default.
fn stdin(job: Hook, run: Run<'_>, settings: &Settings) -> Stdin {
    let stands_in =
        settings.output == Output::Inherit || settings.once && matches!(run, Run::Command(_));
    match (job, settings.stdin) {
        (Hook::Run, Some(settings::Stdin::Inherit)) => Stdin::Inherit,
        (Hook::Run, None) if stands_in => Stdin::Inherit,
        _ => Stdin::Null,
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
