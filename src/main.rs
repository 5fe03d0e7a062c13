//! The kubesup binary: parses the command line, prepares the process and runs the command.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use kubesup::app::{self, ProcessEnv, StartError};
use kubesup::commands::{self, Invocation};
use kubesup_http::auth::TOKEN_VARIABLE;
use kubesup_os::{log, process, stdio};
use kubesup_settings::printable;
use kubesup_settings::private::Audience;
use rustix::process::DumpableBehavior;

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if let Some(code) = process::launch(&arguments) {
        return ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX));
    }
    // Save the working directory before kubesup changes it.
    let directory = std::env::current_dir().ok();
    let (command, code) = match commands::parse(&arguments) {
        Ok(Invocation::Print(text)) => {
            // A closed pipe is not an error.
            let _ = std::io::stdout().write_all(text.as_bytes());
            ("", Ok(0))
        }
        Ok(Invocation::Run(arguments)) => ("run", run(*arguments, directory.as_deref())),
        Ok(Invocation::Render(arguments)) => {
            let process_env = process_env();
            let ready = start_log(&process_env, log::WriteMode::Direct);
            let done = ready.and_then(|()| commands::render::render(&arguments, &process_env));
            ("render", done.map(|()| 0))
        }
        Ok(Invocation::Config(arguments)) => {
            let process_env = process_env();
            let ready = start_log(&process_env, log::WriteMode::Direct);
            let done = ready.and_then(|()| commands::config::config(&arguments, &process_env));
            ("config", done.map(|()| 0))
        }
        Ok(Invocation::Install(directory)) => {
            ("install", commands::install::install(&directory).map(|_| 0))
        }
        Ok(Invocation::Rbac(arguments)) => ("rbac", run_async(commands::rbac::rbac, *arguments)),
        Ok(Invocation::Check(arguments)) => {
            let process_env = process_env();
            let ready = start_log(&process_env, log::WriteMode::Direct);
            let code = ready.and_then(|()| commands::check::check(&arguments, &process_env));
            ("check", code)
        }
        Ok(Invocation::Leader(arguments)) => {
            ("leader", run_async(commands::leader::leader, *arguments))
        }
        Ok(Invocation::Rollout(arguments)) => {
            ("rollout", run_async(commands::rollout::rollout, *arguments))
        }
        Ok(Invocation::Live(live_arguments)) => (
            commands::subcommand_name(&arguments).unwrap_or_default(),
            run_async(commands::live::live, *live_arguments),
        ),
        Err(problems) => {
            let command = commands::subcommand_name(&arguments);
            let format = commands::check::arguments::format(&arguments);
            (
                command.unwrap_or_default(),
                commands::check::failed(format, StartError::Usage(problems)),
            )
        }
    };
    let code = code.unwrap_or_else(|error| {
        if command == "run" {
            // `kubectl describe pod` does not show stderr.
            let variable = std::env::var_os(app::variable_name());
            app::write_termination_message(
                &arguments,
                variable.as_deref(),
                directory.as_deref(),
                &error,
            );
        }
        report_error(commands::program(&arguments), command, &error)
    });
    stdio::finish();
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}

fn process_env() -> ProcessEnv {
    let environment = std::env::vars_os()
        .filter(|(name, _)| name != TOKEN_VARIABLE)
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    ProcessEnv {
        token: std::env::var_os(TOKEN_VARIABLE).filter(|token| !token.is_empty()),
        environment: environment.collect(),
        hostname: rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned(),
        piped: kubesup_manifests::Piped::default(),
    }
}

fn start_log(process_env: &ProcessEnv, lines: log::WriteMode) -> Result<(), StartError> {
    let variable = process_env.environment.get("KUBESUP_LOG");
    let filter = log::filter(variable.map(String::as_str));
    log::start(
        filter.map_err(|problem| StartError::Usage(vec![problem]))?,
        lines,
    );
    Ok(())
}

fn run(arguments: app::Arguments, directory: Option<&Path>) -> Result<i32, StartError> {
    let unavailable = |action: &str, error: std::io::Error| {
        StartError::Unavailable(format!("cannot {action}: {error}"))
    };
    let piped = app::piped(&arguments, directory)?;
    process::close_inherited();
    process::prepare().map_err(|error| unavailable("prepare the process", error))?;
    let process_env = ProcessEnv {
        piped,
        ..process_env()
    };
    // The gateway token is the only secret that a program with the same user cannot read anyway. Hiding it also closes
    // `/proc/1/fd`, through which many programs and hooks write to the container's log.
    if process_env.token.as_ref().is_some_and(|it| !it.is_empty()) {
        rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)
            .map_err(|error| unavailable("make the process non-dumpable", error.into()))?;
    }
    start_log(&process_env, log::WriteMode::Queued)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(1)
        .build()
        .map_err(|error| unavailable("start the runtime", error))?;
    let code = runtime.block_on(app::run(arguments, process_env, directory));
    // Remaining tasks must not delay the exit.
    runtime.shutdown_background();
    code
}

/// Runs a command that may query the API server.
fn run_async<A, F: Future<Output = Result<i32, StartError>>>(
    command: fn(A, ProcessEnv) -> F,
    arguments: A,
) -> Result<i32, StartError> {
    let process_env = process_env();
    start_log(&process_env, log::WriteMode::Direct)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| StartError::Unavailable(format!("cannot start the runtime: {error}")))?;
    runtime.block_on(command(arguments, process_env))
}

fn report_error(program: &str, command: &str, error: &StartError) -> i32 {
    if matches!(error, StartError::ClosedPipe) {
        return error.exit_code();
    }
    let mut text = Audience::Trusted.view(&error.to_string()).into_owned();
    if error.exit_code() == app::EXIT_USAGE {
        let words: Vec<&str> = ["see", program, command, "--help"]
            .into_iter()
            .filter(|word| !word.is_empty())
            .collect();
        text = format!("{text}\n{}", words.join(" "));
    }
    if command == "run" {
        // A blocked stderr must not prevent the container from exiting.
        log::print_fatal(&text);
    } else {
        let mut lines = Vec::new();
        // Writing to memory cannot fail.
        for line in text.lines() {
            let _ = writeln!(lines, "kubesup: {}", printable::line(line));
        }
        let _ = std::io::stderr().write_all(&lines);
    }
    error.exit_code()
}
